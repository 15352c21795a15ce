// Relays TCP connections on 127.0.0.1 as a long link would: each direction takes half of the round trip, and a new
// connection a whole one more. Arguments are pairs of ports, FROM:TO. Prints "ready" when it listens.
package main

import (
	"bytes"
	"flag"
	"fmt"
	"log"
	"net"
	"strings"
	"sync"
	"time"
)

// Bytes under way in one direction, like a TCP window. Beyond them the sender waits.
const windowBytes = 16 << 20

var roundTrip = flag.Duration("rtt", 0, "round trip")

func main() {
	flag.Parse()
	for _, pair := range flag.Args() {
		from, to, _ := strings.Cut(pair, ":")
		listener, err := net.Listen("tcp", "127.0.0.1:"+from)
		if err != nil {
			log.Fatal(err)
		}
		go serve(listener, "127.0.0.1:"+to)
	}
	fmt.Println("ready")
	select {}
}

func serve(listener net.Listener, target string) {
	for {
		near, err := listener.Accept()
		if err != nil {
			log.Print(err)
			time.Sleep(100 * time.Millisecond)
			continue
		}
		time.AfterFunc(*roundTrip, func() {
			far, err := net.Dial("tcp", target)
			if err != nil {
				near.Close()
				return
			}
			go carry(near, far)
			carry(far, near)
		})
	}
}

// chunk is a node of the list of bytes under way. The last one has no data, and closes the connection.
type chunk struct {
	data []byte
	due  time.Time
	next chan *chunk
}

func carry(from, to net.Conn) {
	underWay, room := 0, sync.NewCond(new(sync.Mutex))
	tail := make(chan *chunk, 1)
	go func(head chan *chunk) {
		defer to.Close()
		for c := <-head; ; c = <-c.next {
			time.Sleep(time.Until(c.due))
			if len(c.data) == 0 {
				return
			}
			// After an error the other direction closes `from`, which ends the list.
			to.Write(c.data)
			room.L.Lock()
			underWay -= len(c.data)
			room.L.Unlock()
			room.Signal()
		}
	}(tail)
	// Small at first, since etcd opens a connection for each forwarded renewal.
	buffer := make([]byte, 1024)
	for {
		size, _ := from.Read(buffer)
		c := &chunk{bytes.Clone(buffer[:size]), time.Now().Add(*roundTrip / 2), make(chan *chunk, 1)}
		tail <- c
		tail = c.next
		if size == 0 {
			return
		}
		if size == len(buffer) && size < 256<<10 {
			buffer = make([]byte, 4*size)
		}
		room.L.Lock()
		for underWay += size; underWay > windowBytes; {
			room.Wait()
		}
		room.L.Unlock()
	}
}
