// One load of bench/small-requests.mjs. Each client has a connection of its own, and sends its next request when it has
// the response. Prints one line of JSON.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const patience = time.Minute

var (
	endpoints = flag.String("endpoints", "", "the members, over which the clients are spread")
	kind      = flag.String("kind", "put", "put, linearizable or serializable")
	clients   = flag.Int("clients", 100, "number of clients")
	keys      = flag.Int64("keys", 10_000, "number of keys, which the requests use in turn")
	duration  = flag.Duration("duration", 10*time.Second, "least duration; the load also reaches every key once")
	value     = strings.Repeat("v", 256)
)

func main() {
	flag.Parse()
	members := strings.Split(*endpoints, ",")
	pool := make([]*clientv3.Client, *clients)
	for i := range pool {
		pool[i] = connect(members[i%len(members)])
	}

	var sent atomic.Int64
	var running sync.WaitGroup
	latencies := make([][]time.Duration, len(pool))
	began := time.Now()
	for i, client := range pool {
		running.Go(func() {
			for n := sent.Add(1); n <= *keys || time.Since(began) < *duration; n = sent.Add(1) {
				sentAt := time.Now()
				// The factor is prime, so neighbouring requests get distant keys, and each key still has its turn.
				if err := send(client, fmt.Sprintf("%08d", n*7919%*keys)); err != nil {
					log.Fatal(err)
				}
				latencies[i] = append(latencies[i], time.Since(sentAt))
			}
		})
	}
	running.Wait()
	seconds := time.Since(began).Seconds()

	all := slices.Sorted(slices.Values(slices.Concat(latencies...)))
	calls, p99 := float64(len(all)), all[len(all)*99/100]
	result := map[string]float64{"calls": calls, "rate": calls / seconds, "p99Ms": p99.Seconds() * 1000}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		log.Fatal(err)
	}
}

// connect also makes a read, so that no latency includes the dialling, and the member has applied the last load's puts.
func connect(endpoint string) *clientv3.Client {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
	if err == nil {
		_, err = client.Get(ctx, "none")
	}
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func send(client *clientv3.Client, key string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	switch *kind {
	case "put":
		_, err := client.Put(ctx, key, value)
		return err
	case "linearizable":
		return read(ctx, client, key)
	case "serializable":
		return read(ctx, client, key, clientv3.WithSerializable())
	}
	return fmt.Errorf("unknown kind %q", *kind)
}

// read fails for a missing key, whose response would be cheaper than the one that is to be measured.
func read(ctx context.Context, client *clientv3.Client, key string, options ...clientv3.OpOption) error {
	response, err := client.Get(ctx, key, options...)
	if err == nil && len(response.Kvs) == 0 {
		return fmt.Errorf("key %s is missing", key)
	}
	return err
}
