// etcd's own Go client for bench/failover.mjs, with all endpoints. Prints "ready" once it is connected and its writers
// run. For each line of its input it repeats a Put until one is acknowledged, and prints "written".
package main

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
)

func main() {
	endpoints := flag.String("endpoints", "", "host:port, commas between")
	writers := flag.Int("writers", 0, "further clients that write in a closed loop")
	flag.Parse()

	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ",")})
	if err != nil {
		log.Fatal(err)
	}
	value := strings.Repeat("v", 256)
	put := func(key string) {
		for {
			if _, err := client.Put(context.Background(), key, value); err == nil {
				return
			}
			time.Sleep(time.Millisecond)
		}
	}
	for i := 0; i < 6; i++ {
		put("go")
	}
	for i := 0; i < *writers; i++ {
		go func(key string) {
			for {
				put(key)
			}
		}(fmt.Sprint("load/", i))
	}
	fmt.Println("ready")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		go func() {
			put("go")
			fmt.Println("written")
		}()
	}
}
