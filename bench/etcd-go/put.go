// Requests by etcd's own Go client: so many clients in a closed loop, over all endpoints, each with a connection of its own.
// Prints a line when the time that counts begins and when it ends, then one JSON object: what was done in it, and how
// long it took.
package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"sort"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/pkg/transport"
)

const (
	putsOfTxn = 100
	watchers  = 1000
)

// Returns request number n of client number i.
func operation(kind string, all []*clientv3.Client, value string) func(client *clientv3.Client, i, n int) error {
	ctx := context.Background()
	// With `watch`, a request ends when every watcher has its event.
	var unseen sync.WaitGroup
	for i := 0; kind == "watch" && i < watchers; i++ {
		responses := all[i%len(all)].Watch(ctx, "go/watched", clientv3.WithCreatedNotify())
		<-responses
		go func() {
			for response := range responses {
				unseen.Add(-len(response.Events))
			}
		}()
	}
	return func(client *clientv3.Client, i, n int) (err error) {
		switch kind {
		case "put":
			_, err = client.Put(ctx, fmt.Sprintf("go/%03d/%07d", i, n), value)
		case "overwrite":
			_, err = client.Put(ctx, fmt.Sprintf("go/own/%03d", i), value)
		case "range":
			_, err = client.Get(ctx, "go/connected")
		case "txn":
			puts := make([]clientv3.Op, putsOfTxn)
			for k := range puts {
				puts[k] = clientv3.OpPut(fmt.Sprintf("go/txn/%03d/%03d", i, k), value)
			}
			_, err = client.Txn(ctx).Then(puts...).Commit()
		case "watch":
			unseen.Add(watchers)
			if _, err = client.Put(ctx, "go/watched", value); err != nil {
				log.Fatal(err)
			}
			unseen.Wait()
		default:
			log.Fatalf("unknown operation %s", kind)
		}
		return err
	}
}

func main() {
	endpoints := flag.String("endpoints", "", "host:port, commas between")
	clients := flag.Int("clients", 100, "")
	connections := flag.Int("connections", 0, "that the clients share; 0 gives each its own")
	warmUp := flag.Duration("warm-up", time.Second/2, "")
	measure := flag.Duration("for", 5*time.Second, "")
	size := flag.Int("value-bytes", 256, "")
	kind := flag.String("op", "put", "put, overwrite, range, txn or watch")
	authority := flag.String("cacert", "", "of the servers, for TLS")
	certificate := flag.String("cert", "", "of the clients")
	key := flag.String("key", "", "of that certificate")
	flag.Parse()

	var secure *tls.Config
	if *authority != "" {
		files := transport.TLSInfo{TrustedCAFile: *authority, CertFile: *certificate, KeyFile: *key}
		config, err := files.ClientConfig()
		if err != nil {
			log.Fatal(err)
		}
		secure = config
	}

	value := strings.Repeat("v", *size)
	all := strings.Split(*endpoints, ",")
	var group sync.WaitGroup
	opened := make([]*clientv3.Client, *clients)
	for i := range opened {
		if *connections > 0 && i >= *connections {
			opened[i] = opened[i%*connections]
			continue
		}
		client, err := clientv3.New(clientv3.Config{
			Endpoints:   []string{all[i%len(all)]},
			DialTimeout: 5 * time.Second,
			TLS:         secure,
		})
		if err != nil {
			log.Fatal(err)
		}
		defer client.Close()
		opened[i] = client
		group.Add(1)
		go func() {
			defer group.Done()
			client.Put(context.Background(), "go/connected", value)
		}()
	}
	group.Wait()

	do := operation(*kind, opened, value)
	began := time.Now().Add(*warmUp)
	ends := began.Add(*measure)
	var mutex sync.Mutex
	var took []time.Duration
	errors := 0
	senders := opened
	if *kind == "watch" {
		senders = opened[:1]
	}
	for i, client := range senders {
		group.Add(1)
		go func(i int, client *clientv3.Client) {
			defer group.Done()
			var mine []time.Duration
			failed := 0
			for n := 0; time.Now().Before(ends); n++ {
				start := time.Now()
				err := do(client, i, n)
				end := time.Now()
				if err != nil {
					failed++
				} else if end.After(began) && end.Before(ends) {
					mine = append(mine, end.Sub(start))
				}
			}
			mutex.Lock()
			took = append(took, mine...)
			errors += failed
			mutex.Unlock()
		}(i, client)
	}
	time.Sleep(time.Until(began))
	fmt.Println("began")
	time.Sleep(time.Until(ends))
	fmt.Println("ended")
	group.Wait()
	if *kind == "overwrite" || *kind == "txn" {
		// These would fill the store within a minute.
		if last, err := opened[0].Put(context.Background(), "go/connected", ""); err == nil {
			opened[0].Compact(context.Background(), last.Header.Revision, clientv3.WithCompactPhysical())
		}
	}
	sort.Slice(took, func(a, b int) bool { return took[a] < took[b] })
	at := func(share float64) float64 {
		if len(took) == 0 {
			return 0
		}
		return float64(took[int(float64(len(took)-1)*share)].Microseconds()) / 1000
	}
	json.NewEncoder(os.Stdout).Encode(map[string]interface{}{
		"opsPerSecond": int(float64(len(took)) / measure.Seconds()),
		"p50Ms":        at(0.5),
		"p99Ms":        at(0.99),
		"errors":       errors,
		"done":         len(took),
	})
}
