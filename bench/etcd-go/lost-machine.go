// etcd's own Go client for bench/lost-machine.mjs, with default options. Each line of its input names a call, which it
// answers with "NAME ok" or "NAME failed". It prints "watchN VALUE" for each event, with one watch at each member.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"go.etcd.io/etcd/clientv3"
)

// The client has no default. This is that of etcdctl, and of Quorate's clients.
const timeout = 5 * time.Second

func main() {
	prefix, endpoints := os.Args[1], os.Args[2:]
	clients := map[string]*clientv3.Client{}
	for _, name := range []string{"get", "put", "watch"} {
		client, err := clientv3.New(clientv3.Config{Endpoints: endpoints})
		if err != nil {
			log.Fatal(err)
		}
		// It takes the members in turn, once it is connected to all.
		for members := map[uint64]bool{}; len(members) < len(endpoints); {
			if response, err := client.Get(context.Background(), prefix); err == nil {
				members[response.Header.MemberId] = true
			}
		}
		clients[name] = client
	}
	for i := range endpoints {
		watcher := clientv3.NewWatcher(clients["watch"])
		responses := watcher.Watch(context.Background(), prefix+"watched", clientv3.WithCreatedNotify())
		<-responses
		go func(i int) {
			for response := range responses {
				for _, event := range response.Events {
					fmt.Printf("watch%d %s\n", i, event.Kv.Value)
				}
			}
		}(i)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		go call(clients[lines.Text()], lines.Text(), prefix+"go")
	}
}

func call(client *clientv3.Client, name, key string) {
	limited, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var err error
	if name == "get" {
		_, err = client.Get(limited, key)
	} else {
		_, err = client.Put(limited, key, "value")
	}
	if err == nil {
		fmt.Println(name, "ok")
	} else {
		fmt.Println(name, "failed")
	}
}
