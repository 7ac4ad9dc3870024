package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

func main() {
	hosts := os.Args[1:]
	clients := map[string]*clientv3.Client{}
	for _, host := range hosts {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{host + ":2379"}, Logger: zap.NewNop()})
		if err != nil {
			log.Fatal(err)
		}
		clients[host] = client
	}
	host := hosts[0]
	for i := 0; ; i++ {
		time.Sleep(rand.N(100 * time.Millisecond))
		// After an error, the outcome is unknown, so the client prints nothing, and tries another member.
		if err := request(clients[host], host, fmt.Sprint(os.Args[0], "-", i)); err != nil || rand.N(10) == 0 {
			host = hosts[rand.N(len(hosts))]
		}
	}
}

// request reads a random key, or writes a value to it.
func request(client *clientv3.Client, host, value string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
	defer cancel()
	key := fmt.Sprint("k", rand.N(8))
	if rand.N(3) > 0 {
		fmt.Println("call", key, value)
		r, err := client.Put(ctx, key, value)
		if err == nil {
			succeeded(value, r.Header.Revision, host)
		}
		return err
	}
	fmt.Println("call", key)
	r, err := client.Get(ctx, key)
	switch {
	case err != nil:
	case len(r.Kvs) == 0:
		fmt.Println("ok")
	default:
		succeeded(string(r.Kvs[0].Value), r.Kvs[0].ModRevision, host)
	}
	return err
}

func succeeded(value string, revision int64, host string) {
	fmt.Println("ok", value)
	fmt.Printf("saw %s at revision %d on %s\n", value, revision, host)
}
