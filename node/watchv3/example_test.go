package watchv3_test

import (
	"fmt"

	"holdfast/kernel/mvcc"
	"holdfast/node/watchv3"
)

// unlimited is an environment with unlimited space and no leases.
type unlimited struct{}

func (unlimited) HasLease(int64) bool { return false }
func (unlimited) HasSpace(int64) bool { return true }

// Example watches one key of a store.
func Example() {
	store := mvcc.New()
	hub := watchv3.NewHub()
	stop := make(chan struct{})
	go hub.Run(stop)
	defer close(stop)
	stream := hub.NewStream("client")
	defer stream.Close()
	_, _, _, _ = stream.Add(watchv3.Request{Span: mvcc.Span{Key: "color"}})

	_, _ = store.Do(&mvcc.Put{Key: "color", Value: "red"}, unlimited{})
	hub.Publish(store.History())

	<-stream.Ready()
	_ = stream.Poll(func(r watchv3.Response) error {
		fmt.Println(r.Revision, r.Events[0].KV.Value)
		return nil
	})
	// Output: 2 red
}
