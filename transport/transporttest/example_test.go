package transporttest_test

import (
	"context"
	"fmt"
	"io"
	"log"

	"holdfast/transport/transporttest"
)

// Data sent during a partition is delivered when the link is healed.
func Example() {
	network := transporttest.NewMemory()
	listener, err := network.Host("n1").Listen(":2380")
	if err != nil {
		log.Fatal(err)
	}
	defer listener.Close()
	client, err := network.Host("n2").Dial(context.Background(), "n1:2380")
	if err != nil {
		log.Fatal(err)
	}
	server, err := listener.Accept()
	if err != nil {
		log.Fatal(err)
	}
	defer server.Close()

	network.Cut("n1", "n2")
	fmt.Fprint(client, "hello")
	client.Close()
	network.Heal("n1", "n2")

	received, err := io.ReadAll(server)
	fmt.Println(string(received), err)
	// Output: hello <nil>
}
