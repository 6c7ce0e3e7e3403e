// A load through etcd's own Go client, with its default retries. It prints one JSON object a line: the operations, in
// the format of Jepsen's histories, and the events of its watches. Each write has a value of its own. When its input
// ends, it writes once more, waits until each watch has seen that write, and prints the keys at that revision.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/mvcc/mvccpb"
	"go.uber.org/zap"
)

const (
	prefix = "go/"
	// The callers share this number of keys, and replace them regularly: a short history is quick to check.
	registers     = 3
	registerCalls = 60
	finalTimeout  = time.Minute
)

var (
	endpoints   = flag.String("endpoints", "", "host:port, commas between")
	callers     = flag.Int("callers", 1, "concurrent callers")
	watches     = flag.Int("watches", 1, "watches, each of a client of its own")
	deadlineMin = flag.Duration("deadline-min", time.Second, "the shortest deadline of a call")
	deadlineMax = flag.Duration("deadline-max", time.Second, "the longest deadline of a call")
	pause       = flag.Duration("pause", 0, "the mean pause between a caller's calls")
	putsOnly    = flag.Bool("puts-only", false, "only Puts, each to a new key")
	seed        = flag.Int64("seed", 1, "the seed of the operations")

	began   = time.Now()
	output  = json.NewEncoder(os.Stdout)
	printed sync.Mutex
	calls   int64
)

type line map[string]interface{}

func report(fields line) {
	printed.Lock()
	defer printed.Unlock()
	fields["time"] = time.Since(began).Nanoseconds()
	if err := output.Encode(fields); err != nil {
		log.Fatal(err)
	}
}

func reportPair(fields line, kv *mvccpb.KeyValue) {
	fields["key"], fields["value"] = string(kv.Key), number(kv.Value)
	fields["revision"], fields["version"] = kv.ModRevision, kv.Version
	report(fields)
}

func number(value []byte) int64 {
	parsed, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	return parsed
}

func connect() *clientv3.Client {
	// The client warns of each failed attempt.
	quiet := zap.NewProductionConfig()
	quiet.Level.SetLevel(zap.ErrorLevel)
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ","), LogConfig: &quiet})
	if err != nil {
		log.Fatal(err)
	}
	return client
}

type caller struct {
	client  *clientv3.Client
	random  *rand.Rand
	process int
	// The last value that it has read or written under each key.
	known map[string]int64
}

func (c *caller) call() {
	id := atomic.AddInt64(&calls, 1)
	key := fmt.Sprint(prefix, id/(registers*registerCalls)*registers+c.random.Int63n(registers))
	f := []string{"read", "write", "write", "cas"}[c.random.Intn(4)]
	if *putsOnly {
		key, f = fmt.Sprint(prefix, id), "write"
	}
	value := map[string]interface{}{"write": id, "cas": []int64{c.known[key], id}}[f]
	report(line{"process": c.process, "type": "invoke", "f": f, "key": key, "value": value})
	result := line{"process": c.process, "type": "ok", "f": f, "key": key, "value": value}
	if err := c.send(f, key, id, result); err != nil {
		result["type"], result["error"] = "fail", err.Error()
		if f != "read" {
			// The write may still take effect, so the caller continues under a new process id.
			result["type"] = "info"
			c.process += *callers
		}
	}
	report(result)
}

func (c *caller) send(f, key string, id int64, result line) error {
	// Each order of magnitude is equally likely, so that many deadlines pass while a write commits.
	factor := math.Pow(float64(*deadlineMax)/float64(*deadlineMin), c.random.Float64())
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(factor*float64(*deadlineMin)))
	defer cancel()
	switch f {
	case "read":
		response, err := c.client.Get(ctx, key)
		if err == nil && len(response.Kvs) > 0 {
			c.known[key] = number(response.Kvs[0].Value)
			result["value"] = c.known[key]
		}
		return err
	case "write":
		response, err := c.client.Put(ctx, key, fmt.Sprint(id))
		if err == nil {
			c.known[key], result["revision"] = id, response.Header.Revision
		}
		return err
	default:
		unchanged := clientv3.Compare(clientv3.Value(key), "=", fmt.Sprint(c.known[key]))
		response, err := c.client.Txn(ctx).If(unchanged).Then(clientv3.OpPut(key, fmt.Sprint(id))).Commit()
		if err == nil && response.Succeeded {
			c.known[key], result["revision"] = id, response.Header.Revision
		} else if err == nil {
			result["type"] = "fail"
		}
		return err
	}
}

func (c *caller) run(stop <-chan struct{}) {
	for {
		c.call()
		select {
		case <-stop:
			return
		case <-time.After(time.Duration(2 * c.random.Float64() * float64(*pause))):
		}
	}
}

func watch(id int, reached *int64) {
	for response := range connect().Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if err := response.Err(); err != nil {
			log.Fatalf("watch %d failed: %v", id, err)
		}
		for _, event := range response.Events {
			reportPair(line{"watch": id}, event.Kv)
			atomic.StoreInt64(reached, event.Kv.ModRevision)
		}
	}
	log.Fatalf("watch %d ended", id)
}

// await repeats a step until it succeeds, or exits.
func await(what string, step func(context.Context) error) {
	for end := time.Now().Add(finalTimeout); ; time.Sleep(50 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		err := step(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			log.Fatalf("%s: %v", what, err)
		}
	}
}

func finish(client *clientv3.Client, reached []int64) {
	var last int64
	await("the last write", func(ctx context.Context) error {
		response, err := client.Put(ctx, prefix+"end", fmt.Sprint(atomic.AddInt64(&calls, 1)))
		if err == nil {
			last = response.Header.Revision
		}
		return err
	})
	await("the watches", func(context.Context) error {
		for id := range reached {
			if at := atomic.LoadInt64(&reached[id]); at < last {
				return fmt.Errorf("watch %d is at revision %d of %d", id, at, last)
			}
		}
		return nil
	})
	await("the last read", func(ctx context.Context) error {
		response, err := client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(last))
		if err != nil {
			return err
		}
		for _, kv := range response.Kvs {
			reportPair(line{"storedAt": last}, kv)
		}
		return nil
	})
}

func main() {
	flag.Parse()
	client := connect()
	reached := make([]int64, *watches)
	for id := range reached {
		go watch(id, &reached[id])
	}
	stop := make(chan struct{})
	var running sync.WaitGroup
	for i := 0; i < *callers; i++ {
		c := caller{client, rand.New(rand.NewSource(*seed + int64(i))), i, map[string]int64{}}
		running.Add(1)
		go func() {
			defer running.Done()
			c.run(stop)
		}()
	}
	io.Copy(io.Discard, os.Stdin)
	close(stop)
	running.Wait()
	finish(client, reached)
	// Keeps the watches from printing half a line at the exit.
	printed.Lock()
}
