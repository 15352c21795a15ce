// The clients of an application, with default settings and all endpoints (bench/support/applications.mjs). It prints
// "ready", calls from the first line of its input until the input ends, and prints its figures as JSON.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const key = "application"

// figures has the start of each failed call, in milliseconds since the first call.
type figures struct {
	FailedPutsMs  []int64 `json:"failedPutsMs"`
	FailedReadsMs []int64 `json:"failedReadsMs"`
	LostSessions  int     `json:"lostSessions"`
	SilenceMs     int64   `json:"silenceMs"`
}

func main() {
	endpoints := flag.String("endpoints", "", "client URLs, separated by commas")
	count := flag.Int("clients", 0, "number of clients")
	ttl := flag.Int("ttl", 0, "TTL of the sessions, in seconds")
	interval := flag.Duration("interval", 0, "time between two puts, and between two reads")
	deadline := flag.Duration("deadline", 0, "time limit of a call")
	flag.Parse()

	var mutex sync.Mutex
	locked := func(change func()) {
		mutex.Lock()
		defer mutex.Unlock()
		change()
	}
	result := figures{FailedPutsMs: []int64{}, FailedReadsMs: []int64{}}
	heard := make([]time.Time, *count)
	hear := func(i int) {
		locked(func() {
			if !heard[i].IsZero() {
				result.SilenceMs = max(result.SilenceMs, time.Since(heard[i]).Milliseconds())
			}
			heard[i] = time.Now()
		})
	}
	clients := make([]*clientv3.Client, *count)
	for i := range clients {
		client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ","), Logger: zap.NewNop()})
		if err != nil {
			log.Fatal(err)
		}
		// Each call moves the balancer on, so the streams of the clients end up at all members.
		for range 10 + i {
			if _, err := client.Get(context.Background(), key); err != nil {
				log.Fatal(err)
			}
		}
		session, err := concurrency.NewSession(client, concurrency.WithTTL(*ttl))
		if err != nil {
			log.Fatal(err)
		}
		events := client.Watch(context.Background(), key)
		go func() {
			<-session.Done()
			locked(func() { result.LostSessions++ })
		}()
		go func() {
			for range events {
				hear(i)
			}
		}()
		clients[i] = client
	}

	fmt.Println("ready")
	input := bufio.NewReader(os.Stdin)
	input.ReadString('\n')
	running, stop := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, input)
		stop()
	}()
	for i := range clients {
		hear(i)
	}
	var calls sync.WaitGroup
	began, ticks := time.Now(), time.Tick(*interval)
	call := func(client *clientv3.Client, op clientv3.Op, failed *[]int64) {
		startMs := time.Since(began).Milliseconds()
		ctx, cancel := context.WithTimeout(context.Background(), *deadline)
		defer cancel()
		if _, err := client.Do(ctx, op); err != nil {
			locked(func() { *failed = append(*failed, startMs) })
		}
	}
	for n := 0; running.Err() == nil; n++ {
		client := clients[n%len(clients)]
		calls.Go(func() { call(client, clientv3.OpPut(key, "v"), &result.FailedPutsMs) })
		calls.Go(func() { call(client, clientv3.OpGet(key), &result.FailedReadsMs) })
		<-ticks
	}
	for i := range clients {
		hear(i)
	}
	locked(func() { clear(heard) })
	calls.Wait()
	locked(func() { json.NewEncoder(os.Stdout).Encode(result) })
}
