// Loads a store as three API servers of Kubernetes do, through the client that they use, and prints one line of JSON.
// bench/kubernetes.mjs builds and runs it; docs/bench.md describes the traffic.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	apiServers = 3
	writers    = 200
	podCount   = 20_000
	nodeCount  = 5_000
	pageKeys   = 500
	listEvery  = 5 * time.Second
	// Kubernetes compacts every five minutes. A run is shorter, and should contain a compaction.
	compactEvery = 20 * time.Second
	// Time for the watchers to receive their last events.
	drainTimeout = 60 * time.Second
)

var (
	endpoints = flag.String("endpoints", "", "URLs of the members, separated by commas")
	caFile    = flag.String("ca", "", "file with the CA of the members")
	create    = flag.Bool("create", false, "store the objects, and exit")
	rate      = flag.Int("rate", 0, "updates per second; 0 is as many as possible")
	duration  = flag.Duration("duration", 10*time.Second, "time for which updates are sent")

	started = time.Now()
	noise   = make([]byte, 1<<16)
)

// A resource is a kind of object. Each API server has one watcher for it.
type resource struct {
	prefix             string
	count              int
	sizeMin, sizeRange int
	// Last known modification revision of each object. An object has one writer.
	revisions []int64
}

var pods = &resource{prefix: "/registry/pods/", count: podCount, sizeMin: 2000, sizeRange: 6000}
var leases = &resource{prefix: "/registry/leases/", count: nodeCount, sizeMin: 500, sizeRange: 1}
var resources = []*resource{pods, leases}

func (r *resource) key(i int) string {
	return fmt.Sprintf("%snamespace-%03d/object-%07d", r.prefix, i%writers, i)
}

// value begins with the time at which it was made, from which watchers compute their delay.
func (r *resource) value(i int) string {
	value := binary.BigEndian.AppendUint64(nil, uint64(time.Since(started)))
	size := r.sizeMin + i%r.sizeRange
	return string(append(value, noise[rand.IntN(len(noise)-size):][:size]...))
}

type samples struct {
	sync.Mutex
	all []time.Duration
}

func (s *samples) add(d time.Duration) {
	s.Lock()
	defer s.Unlock()
	s.all = append(s.all, d)
}

func (s *samples) p99Ms() float64 {
	s.Lock()
	defer s.Unlock()
	if len(s.all) == 0 {
		log.Fatal("a figure has no samples")
	}
	slices.Sort(s.all)
	return s.all[len(s.all)*99/100].Seconds() * 1000
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func connect(server int) *clientv3.Client {
	urls := strings.Split(*endpoints, ",")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(*caFile)))
	return must(clientv3.New(clientv3.Config{
		Endpoints: []string{urls[server%len(urls)]},
		TLS:       &tls.Config{RootCAs: roots},
		Logger:    zap.NewNop(),
	}))
}

func main() {
	flag.Parse()
	for i := range noise {
		noise[i] = byte(rand.UintN(256))
	}
	var clients [apiServers]*clientv3.Client
	for i := range clients {
		clients[i] = connect(i)
	}
	if *create {
		eachWriter(func(writer int) {
			for _, r := range resources {
				for i := writer; i < r.count; i += writers {
					must(clients[writer%apiServers].Put(context.Background(), r.key(i), r.value(i)))
				}
			}
		})
		return
	}
	var updates, events, pages samples
	var revision int64
	for _, r := range resources {
		revision = r.readRevisions(clients[0])
		for server := range apiServers {
			go r.watch(connect(server), revision+1, &events)
		}
	}
	go list(clients[1], &pages)
	go compact(clients[0], revision)
	from := time.Now()
	eachWriter(func(writer int) { write(clients[writer%apiServers], writer, from, &updates) })
	took := time.Since(from)
	awaitEvents(&events, apiServers*len(updates.all))
	must(0, json.NewEncoder(os.Stdout).Encode(map[string]float64{
		"updates":     float64(len(updates.all)),
		"rate":        float64(len(updates.all)) / took.Seconds(),
		"updateP99Ms": updates.p99Ms(),
		"eventP99Ms":  events.p99Ms(),
		"pageP99Ms":   pages.p99Ms(),
	}))
}

func eachWriter(run func(writer int)) {
	var group sync.WaitGroup
	for writer := range writers {
		group.Go(func() { run(writer) })
	}
	group.Wait()
}

// readRevisions returns the revision of the store.
func (r *resource) readRevisions(client *clientv3.Client) int64 {
	response := must(client.Get(context.Background(), r.prefix, clientv3.WithPrefix(), clientv3.WithKeysOnly()))
	byKey := map[string]int64{}
	for _, kv := range response.Kvs {
		byKey[string(kv.Key)] = kv.ModRevision
	}
	for i := range r.count {
		r.revisions = append(r.revisions, byKey[r.key(i)])
	}
	return response.Header.Revision
}

// write updates random objects by compare-and-swap. At a fixed rate, latency counts from the time that an update was due.
func write(client *clientv3.Client, writer int, from time.Time, latencies *samples) {
	for n := writer; time.Since(from) < *duration; n += writers {
		due := time.Now()
		if *rate > 0 {
			due = from.Add(time.Duration(n) * time.Second / time.Duration(*rate))
			if due.Sub(from) >= *duration {
				return
			}
			time.Sleep(time.Until(due))
		}
		r := resources[rand.IntN(len(resources))]
		i := rand.IntN(r.count/writers)*writers + writer
		key := r.key(i)
		response := must(client.Txn(context.Background()).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", r.revisions[i])).
			Then(clientv3.OpPut(key, r.value(i))).
			Else(clientv3.OpGet(key)).
			Commit())
		if !response.Succeeded {
			log.Fatalf("%s was changed by nobody", key)
		}
		r.revisions[i] = response.Header.Revision
		latencies.add(time.Since(due))
	}
}

func (r *resource) watch(client *clientv3.Client, revision int64, delays *samples) {
	ctx := clientv3.WithRequireLeader(context.Background())
	options := []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify()}
	for response := range client.Watch(ctx, r.prefix, append(options, clientv3.WithRev(revision))...) {
		for _, event := range must(response.Events, response.Err()) {
			delays.add(time.Since(started) - time.Duration(binary.BigEndian.Uint64(event.Kv.Value)))
		}
	}
}

// awaitEvents waits for the events of all updates: a watcher that is behind at the end must show in the delays.
func awaitEvents(events *samples, count int) {
	for end := time.Now().Add(drainTimeout); ; time.Sleep(10 * time.Millisecond) {
		events.Lock()
		missing := count - len(events.all)
		events.Unlock()
		if missing == 0 {
			return
		}
		if time.Now().After(end) {
			log.Fatalf("%d events are missing", missing)
		}
	}
}

func list(client *clientv3.Client, latencies *samples) {
	end := clientv3.WithRange(clientv3.GetPrefixRangeEnd(pods.prefix))
	for ; ; time.Sleep(listEvery) {
		for key, revision, more := pods.prefix, int64(0), true; more; {
			sent := time.Now()
			page := must(client.Get(context.Background(), key, end, clientv3.WithLimit(pageKeys), clientv3.WithRev(revision)))
			latencies.add(time.Since(sent))
			if revision == 0 {
				revision = page.Header.Revision
			}
			key, more = string(page.Kvs[len(page.Kvs)-1].Key)+"\x00", page.More
		}
	}
}

// compact removes the history before the revision of its previous round.
func compact(client *clientv3.Client, revision int64) {
	for ; ; time.Sleep(compactEvery) {
		must(client.Compact(context.Background(), revision))
		revision = must(client.Get(context.Background(), "/")).Header.Revision
	}
}
