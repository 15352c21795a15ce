package main

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	smallKey    = "small"
	root        = "root"
	ttlSeconds  = 10
	watchedKeys = 50
)

// action is the work of client i. It counts its own successes, and the failures that no fault excuses.
type action func(c *crowd, client *clientv3.Client, i int) error

type kind struct {
	// connections is the most that the clients share.
	connections int
	// user is the name and password of the probe.
	user    string
	prepare func(c *crowd)
	act     action
	// observe runs during the measurement, and finds failures that no single client sees.
	observe func(c *crowd)
}

var kinds = map[string]kind{
	"sessions":    {connections: 1000, act: keepSession},
	"connections": {connections: math.MaxInt, act: request(getSmallKey)},
	"watchers":    {connections: 1000, prepare: changeWatchedKeys, act: watch, observe: observeWatchers},
	"readers":     {connections: 100, prepare: storeList, act: request(getList)},
	"writers":     {connections: 100, act: request(put)},
	"waiters":     {connections: 100, act: takeTurns, observe: observeLock},
	"logins":      {connections: 100, user: root, prepare: enableAuth, act: request(logIn)},
}

func request(send func(ctx context.Context, client *clientv3.Client, i int) (any, error)) action {
	return func(c *crowd, client *clientv3.Client, i int) error {
		ctx, cancel := context.WithTimeout(context.Background(), *patience)
		defer cancel()
		_, err := send(ctx, client, i)
		if err == nil {
			c.successes.Add(1)
		}
		return err
	}
}

func getSmallKey(ctx context.Context, client *clientv3.Client, _ int) (any, error) {
	return client.Get(ctx, smallKey)
}

func storeList(c *crowd) {
	var puts []clientv3.Op
	for i := range 20 {
		puts = append(puts, clientv3.OpPut(fmt.Sprint("list/", i), strings.Repeat("x", 4200)))
	}
	must(c.bystander.Txn(c.ctx).Then(puts...).Commit())
}

func getList(ctx context.Context, client *clientv3.Client, _ int) (any, error) {
	return client.Get(ctx, "list/", clientv3.WithPrefix())
}

func put(ctx context.Context, client *clientv3.Client, i int) (any, error) {
	return client.Put(ctx, fmt.Sprint("written/", i), strings.Repeat("x", 256))
}

func enableAuth(c *crowd) {
	must(c.bystander.UserAdd(c.ctx, root, root))
	must(c.bystander.UserGrantRole(c.ctx, root, root))
	must(c.bystander.AuthEnable(c.ctx))
	// Lets the crowd's member apply it too.
	time.Sleep(*ramp / 5)
}

func logIn(ctx context.Context, client *clientv3.Client, _ int) (any, error) {
	return client.Authenticate(ctx, root, root)
}

// keepSession counts a renewal only if it was due: the client repeats unanswered ones, and each gets a response.
func keepSession(c *crowd, client *clientv3.Client, _ int) error {
	ctx, cancel := context.WithTimeout(context.Background(), *patience)
	lease, err := client.Grant(ctx, ttlSeconds)
	cancel()
	if err != nil {
		return fmt.Errorf("grant: %w", err)
	}
	renewals, err := client.KeepAlive(context.Background(), lease.ID)
	if err != nil {
		return err
	}
	var counted time.Time
	for range renewals {
		if time.Since(counted) > ttlSeconds*time.Second/4 {
			counted = time.Now()
			c.successes.Add(1)
		}
	}
	if counted.IsZero() {
		return fmt.Errorf("no first renewal")
	}
	c.fail("session lost")
	return nil
}

// seen holds for each watcher the time at which its newest event was sent, or at which it began.
var seen []atomic.Int64

func watchedKey(i int) string {
	return fmt.Sprintf("watched/%02d", i%watchedKeys)
}

func changeWatchedKeys(c *crowd) {
	seen = make([]atomic.Int64, *size)
	for i := range watchedKeys {
		time.AfterFunc(time.Second*time.Duration(i)/watchedKeys, func() {
			// Puts that keep failing show as watchers without events.
			c.everySecond(func() { go c.bystander.Put(c.ctx, watchedKey(i), fmt.Sprint(time.Now().UnixNano())) })
		})
	}
}

// watch uses a range of its own around a common key, so that a proxy cannot merge the watchers.
func watch(c *crowd, client *clientv3.Client, i int) error {
	seen[i].Store(time.Now().UnixNano())
	key, version := watchedKey(i), int64(0)
	var err error
	for response := range client.Watch(c.ctx, key, clientv3.WithRange(fmt.Sprint(key, "/", i))) {
		err = response.Err()
		for _, event := range response.Events {
			if version != 0 && event.Kv.Version != version+1 {
				c.fail("event missed or repeated")
			}
			version = event.Kv.Version
			seen[i].Store(must(strconv.ParseInt(string(event.Kv.Value), 10, 64)))
			c.successes.Add(1)
		}
	}
	c.fail(fmt.Sprint("watch ended: ", err))
	return nil
}

func observeWatchers(c *crowd) {
	isLate := make([]bool, *size)
	go c.everySecond(func() {
		for i := range seen {
			// The next event was sent a second after the one that was seen.
			if sent := seen[i].Load(); sent != 0 && !isLate[i] && c.isOverdue(sent+time.Second.Nanoseconds()) {
				isLate[i] = true
				c.fail("watcher late")
			}
		}
	})
}

// takeTurns locks and unlocks. Its lease outlasts the step, so that renewals play no part. After an error it tries
// again with the same key, which would otherwise block the queue.
func takeTurns(c *crowd, client *clientv3.Client, _ int) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(3600), concurrency.WithContext(c.ctx))
	if err != nil {
		return err
	}
	session.Orphan()
	mutex := concurrency.NewMutex(session, "lock")
	c.everySecond(func() {
		began := time.Now()
		err := mutex.Lock(c.ctx)
		if err == nil {
			c.successes.Add(1)
			err = mutex.Unlock(c.ctx)
		}
		c.judge(began, err)
	})
	return nil
}

// observeLock demands that the lock keeps changing hands, and that in the end all but its last holders are queued.
func observeLock(c *crowd) {
	turns, changed := int64(0), time.Now()
	for began := changed; time.Since(began) < *duration; time.Sleep(100 * time.Millisecond) {
		if now := c.successes.Load(); now != turns {
			turns, changed = now, time.Now()
		} else if c.isOverdue(changed.UnixNano()) {
			c.fail("lock not handed over")
			changed = time.Now()
		}
	}
	ctx, cancel := context.WithTimeout(c.ctx, *patience)
	defer cancel()
	queue, err := c.bystander.Get(ctx, "lock/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil {
		c.fail(err.Error())
	} else if queue.Count+c.successes.Load()+1 < int64(*size) {
		c.fail("waiters not queued")
	}
}
