package transport_test

import (
	"context"
	"fmt"
	"io"

	"holdfast/transport"
	"holdfast/transport/transporttest"
)

// Two protocols share one port; each server only sees its own connections.
func Example() {
	network := transporttest.NewMemory() // transport.TCP() in a daemon
	n1 := network.Host("n1")
	n2 := network.Host("n2")

	l, err := n1.Listen(":2380")
	if err != nil {
		fmt.Println(err)
		return
	}
	mux := transport.NewMux(l, transport.ClusterIdentity{Cluster: 1})
	defer mux.Close()
	forward := mux.Listener(transport.ProtoNode)

	go func() {
		c, _, err := transport.DialProto(context.Background(), n2, "n1:2380", transport.ProtoNode,
			transport.ClusterIdentity{Cluster: 1})
		if err != nil {
			fmt.Println(err)
			return
		}
		defer c.Close()
		io.WriteString(c, "a request from n2")
	}()

	c, err := forward.Accept()
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()
	b, err := io.ReadAll(c)
	fmt.Println(string(b), err)
	// Output: a request from n2 <nil>
}

// Memory loses nothing: what is sent while the link is cut arrives when it is healed.
func ExampleMemory() {
	network := transporttest.NewMemory()
	l, err := network.Host("n1").Listen(":1")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer l.Close()
	c, err := network.Host("n2").Dial(context.Background(), "n1:1")
	if err != nil {
		fmt.Println(err)
		return
	}
	network.Cut("n1", "n2")
	io.WriteString(c, "late")
	c.Close()
	network.Heal("n1", "n2")

	s, err := l.Accept()
	if err != nil {
		fmt.Println(err)
		return
	}
	defer s.Close()
	b, err := io.ReadAll(s)
	fmt.Println(string(b), err)
	// Output: late <nil>
}
