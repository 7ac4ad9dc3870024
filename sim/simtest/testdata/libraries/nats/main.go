// Command nats is a client that publishes to a replicated JetStream stream, and prints the sequence numbers.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"libraries/kv"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func main() {
	servers := os.Args[1:]
	conn := kv.Must(nats.Connect(strings.Join(servers, ","),
		nats.RetryOnFailedConnect(true), nats.MaxReconnects(-1), nats.ReconnectWait(200*time.Millisecond)))
	js := kv.Must(jetstream.New(conn))
	created := false
	for i := 0; ; i++ {
		time.Sleep(rand.N(200 * time.Millisecond))
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		var err error
		if created {
			err = publish(ctx, js, fmt.Append(nil, os.Args[0], "-", i))
		} else {
			_, err = js.CreateStream(ctx, jetstream.StreamConfig{Name: "s", Subjects: []string{"k"}, Replicas: len(servers)})
			created = err == nil
		}
		if err != nil {
			log.Print(err)
		}
		cancel()
	}
}

func publish(ctx context.Context, js jetstream.JetStream, message []byte) error {
	ack, err := js.Publish(ctx, "k", message)
	if err == nil {
		fmt.Println("acknowledged", ack.Sequence)
	}
	return err
}
