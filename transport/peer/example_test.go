package peer_test

import (
	"context"
	"fmt"
	"time"

	"holdfast/transport"
	"holdfast/transport/peer"
	"holdfast/transport/transporttest"
)

func Example() {
	service := peer.Service{Proto: transport.ProtoControl, MaxRequestBytes: 1 << 10, MaxResponseBytes: 1 << 10}
	greet := peer.Method[string, string]{Service: service, Name: "greet"}
	network := transporttest.NewMemory()
	cluster := transport.ClusterIdentity{Cluster: 1}

	port, err := network.Host("n1").Listen("n1:2380")
	if err != nil {
		panic(err)
	}
	mux := transport.NewMux(port, cluster)
	defer mux.Close()
	server := peer.NewServer(service, mux, time.Minute)
	greet.Handle(server, func(_ context.Context, _ peer.Caller, name string) (string, error) {
		return "hello, " + name, nil
	})
	go server.Serve(context.Background())

	fmt.Println(greet.Call(context.Background(), peer.Client{Network: network.Host("n2"), Identity: cluster}, "n1:2380",
		"n2"))
	// Output: hello, n2 <nil>
}
