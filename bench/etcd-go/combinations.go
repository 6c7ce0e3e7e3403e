// The load of bench/combinations.mjs through etcd's Go client. Its argument is a row and its cluster, as JSON.
// For each number on its input it makes that many calls, and prints what it received. It exits if a call fails.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
	"go.etcd.io/etcd/pkg/transport"
)

var row struct {
	Operation, Prefix                                            string
	Callers, Connections, Keys, ValueBytes, Watchers, Contenders int
	Endpoints, Leases                                            []string
	TLS                                                          *struct{ CaFile, CertFile, KeyFile string }
	User                                                         struct{ Name, Password string }
}

var (
	ctx           = context.Background()
	values, bytes atomic.Int64
	// Counts the running callers, and the events that have yet to arrive.
	pending sync.WaitGroup
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](result T, err error) T {
	check(err)
	return result
}

func keyOf(i int) string { return fmt.Sprintf("%skey/%06d", row.Prefix, i) }

func receive(value []byte) {
	values.Add(1)
	bytes.Add(int64(len(value)))
}

func connect(endpoint string) *clientv3.Client {
	config := clientv3.Config{
		Endpoints:   []string{endpoint},
		DialTimeout: time.Minute,
		Username:    row.User.Name,
		Password:    row.User.Password,
	}
	if tls := row.TLS; tls != nil {
		files := transport.TLSInfo{TrustedCAFile: tls.CaFile, CertFile: tls.CertFile, KeyFile: tls.KeyFile}
		config.TLS = must(files.ClientConfig())
	}
	client := must(clientv3.New(config))
	must(client.Get(ctx, row.Prefix))
	return client
}

func watch(client *clientv3.Client) {
	responses := client.Watch(ctx, row.Prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-responses
	go func() {
		for response := range responses {
			check(response.Err())
			for _, event := range response.Events {
				receive(event.Kv.Value)
			}
			pending.Add(-len(response.Events))
		}
		log.Fatal("a watch was closed")
	}()
}

// Returns the function with which this caller makes call number i.
func newCaller(client *clientv3.Client, caller int) func(i int) {
	value := strings.Repeat("v", row.ValueBytes)
	read := func(key string, options ...clientv3.OpOption) {
		for _, kv := range must(client.Get(ctx, key, options...)).Kvs {
			receive(kv.Value)
		}
	}
	lease := func() int64 { return must(strconv.ParseInt(row.Leases[caller], 10, 64)) }
	switch row.Operation {
	case "put", "watch":
		return func(i int) { must(client.Put(ctx, keyOf(i%row.Keys), value)) }
	case "get":
		return func(i int) { read(keyOf(i % row.Keys)) }
	case "list":
		return func(int) { read(row.Prefix, clientv3.WithPrefix()) }
	case "txn":
		key, revision := keyOf(caller), int64(0)
		return func(int) {
			txn := client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision))
			response := must(txn.Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit())
			if !response.Succeeded {
				log.Fatal("the comparison of a transaction failed")
			}
			revision = response.Header.Revision
		}
	case "renew":
		// The stream stays open, as in KeepAlive. That method itself would wait a third of the TTL between calls.
		stream := must(pb.NewLeaseClient(client.ActiveConnection()).LeaseKeepAlive(ctx))
		request := &pb.LeaseKeepAliveRequest{ID: lease()}
		return func(int) {
			check(stream.Send(request))
			if must(stream.Recv()).TTL <= 0 {
				log.Fatal("a lease expired")
			}
		}
	case "lock":
		session := must(concurrency.NewSession(client, concurrency.WithLease(clientv3.LeaseID(lease()))))
		mutex := concurrency.NewMutex(session, fmt.Sprintf("%slock/%d", row.Prefix, caller/row.Contenders))
		return func(int) {
			check(mutex.Lock(ctx))
			check(mutex.Unlock(ctx))
		}
	}
	panic("unknown operation " + row.Operation)
}

func main() {
	check(json.Unmarshal([]byte(os.Args[1]), &row))
	clients := make([]*clientv3.Client, row.Connections)
	for i := range clients {
		clients[i] = connect(row.Endpoints[i%len(row.Endpoints)])
	}
	for i := 0; i < row.Watchers; i++ {
		watch(clients[i%len(clients)])
	}
	callers := make([]func(int), row.Callers)
	for i := range callers {
		callers[i] = newCaller(clients[i%len(clients)], i)
	}
	for {
		var calls int
		if _, err := fmt.Scan(&calls); err != nil {
			return
		}
		var started atomic.Int64
		pending.Add(len(callers) + calls*row.Watchers)
		for _, call := range callers {
			go func(call func(int)) {
				defer pending.Done()
				for n := int(started.Add(1)); n <= calls; n = int(started.Add(1)) {
					call(n - 1)
				}
			}(call)
		}
		pending.Wait()
		fmt.Printf("{\"values\":%d,\"bytes\":%d}\n", values.Swap(0), bytes.Swap(0))
	}
}
