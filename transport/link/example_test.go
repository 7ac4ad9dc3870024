package link_test

import (
	"context"
	"fmt"
	"net"

	"holdfast/transport"
	"holdfast/transport/link"
	"holdfast/transport/transporttest"
)

func Example() {
	network := transporttest.NewMemory()
	cluster := transport.ClusterIdentity{Cluster: 1}
	managers := map[string]*link.Manager{}
	for _, id := range []string{"n1", "n2"} {
		host := network.Host(id)
		port, err := host.Listen(":2380")
		if err != nil {
			panic(err)
		}
		mux := transport.NewMux(port, cluster)
		defer mux.Close()

		m := link.NewManager(link.Config{
			MemberID: id,
			Addr:     func() string { return id + ":2380" },
			Mux:      mux,
			Dial: func(ctx context.Context, addr string) (net.Conn, error) {
				conn, _, err := transport.DialProto(ctx, host, addr, transport.ProtoLink, cluster)
				return conn, err
			},
		})
		m.Handle(link.KindCall, func(r *link.Request) {
			r.Respond(fmt.Appendf(nil, "%s, %s", r.Payload, r.Link.MemberID()))
		})
		m.Start()
		defer m.Close()
		managers[id] = m
	}

	l, err := managers["n2"].Get(context.Background(), "n1:2380")
	if err != nil {
		panic(err)
	}
	response, err := l.Call(context.Background(), link.KindCall, []byte("hello"))
	fmt.Println(string(response), err)
	// Output: hello, n2 <nil>
}
