// Runs the commands of scenario.ts with etcd's clientv3. Arguments: HOST:PORT and the lease.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

var (
	outcomes   []chan string
	cancelLast context.CancelFunc
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func number(text string) int { return must(strconv.Atoi(text)) }

// codeOf restores the status code, which clientv3 replaces with errors of its own and of the context.
func codeOf(err error) codes.Code {
	var known rpctypes.EtcdError
	if errors.As(err, &known) {
		return known.Code()
	}
	if found, ok := status.FromError(err); ok {
		return found.Code()
	}
	return status.FromContextError(err).Code()
}

func start(count, timeoutUs int, call func(context.Context) (int, error)) {
	for i := 0; i < count; i++ {
		var ctx context.Context
		if timeoutUs == 0 {
			ctx, cancelLast = context.WithCancel(context.Background())
		} else {
			ctx, cancelLast = context.WithTimeout(context.Background(), time.Duration(timeoutUs)*time.Microsecond)
		}
		outcome := make(chan string, 1)
		outcomes = append(outcomes, outcome)
		go func() {
			if result, err := call(ctx); err != nil {
				outcome <- fmt.Sprintf("!%d", codeOf(err))
			} else {
				outcome <- strconv.Itoa(result)
			}
		}()
	}
}

// renewOnce sends one request, ends its side of the stream, and counts the responses.
func renewOnce(ctx context.Context, leases pb.LeaseClient, renewal *pb.LeaseKeepAliveRequest) (int, error) {
	stream, err := leases.LeaseKeepAlive(ctx)
	if err != nil {
		return 0, err
	}
	// Recv returns the failures of these two.
	_ = stream.Send(renewal)
	_ = stream.CloseSend()
	for count := 0; ; count++ {
		if _, err := stream.Recv(); err == io.EOF {
			return count, nil
		} else if err != nil {
			return 0, err
		}
	}
}

func main() {
	// By default, the client itself refuses requests that are too large for the server.
	config := clientv3.Config{Endpoints: os.Args[1:2], Logger: zap.NewNop(), MaxCallSendMsgSize: 16 << 20}
	client := must(clientv3.New(config))
	renewal := &pb.LeaseKeepAliveRequest{ID: int64(number(os.Args[2]))}
	leases := pb.NewLeaseClient(client.ActiveConnection())
	lasting, leave := context.WithCancel(context.Background())
	defer leave()
	// Client.KeepAlive renews by its own clock, and would replace a broken stream unnoticed.
	lease := must(leases.LeaseKeepAlive(lasting))
	watch := client.Watch(lasting, "watched", clientv3.WithCreatedNotify())
	<-watch
	fmt.Println("ready")

	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		switch args := strings.Fields(lines.Text()); args[0] {
		case "put":
			value := string(make([]byte, number(args[4])))
			start(number(args[1]), number(args[2]), func(ctx context.Context) (int, error) {
				_, err := client.Put(ctx, args[3], value)
				return 0, err
			})
		case "get":
			start(number(args[1]), number(args[2]), func(ctx context.Context) (bytes int, err error) {
				response, err := client.Get(ctx, args[3], clientv3.WithRange(args[4]))
				if err != nil {
					return 0, err
				}
				for _, pair := range response.Kvs {
					bytes += len(pair.Value)
				}
				return bytes, nil
			})
		case "streams":
			start(number(args[1]), 0, func(ctx context.Context) (int, error) { return renewOnce(ctx, leases, renewal) })
		case "cancel":
			cancelLast()
		case "collect":
			var all []string
			for _, outcome := range outcomes {
				all = append(all, <-outcome)
			}
			outcomes = nil
			fmt.Println(strings.Join(all, " "))
		case "event":
			fmt.Println(string((<-watch).Events[0].Kv.Value))
		case "renew":
			_ = lease.Send(renewal)
			fmt.Println(must(lease.Recv()).TTL)
		case "close":
			_ = client.Close()
			fmt.Println("closed")
		case "leave":
			leave()
			fmt.Println("left")
		default:
			panic(lines.Text())
		}
	}
}
