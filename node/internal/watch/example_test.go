package watch_test

import (
	"fmt"

	"holdfast/kernel/author"
	"holdfast/kernel/mvcc"
	"holdfast/node/internal/watch"
	"holdfast/node/load"
)

// unlimited is an environment with unlimited space and no leases.
type unlimited struct{}

func (unlimited) HasLease(int64) bool { return false }
func (unlimited) HasSpace(int64) bool { return true }
func (unlimited) Now() int64          { return 0 }
func (unlimited) Stamp() author.Stamp { return author.Stamp{} }

// This example watches one key of a store.
func ExampleV3Hub() {
	store := mvcc.New()
	hub := watch.NewV3Hub(watch.Limits{})
	stop := make(chan struct{})
	go hub.Run(stop)
	defer close(stop)
	stream := hub.NewStream(load.Client{})
	defer stream.Close()
	_, _, _, _ = stream.Add(watch.V3Request{Span: mvcc.Span{Key: "color"}})

	_, _ = store.Do(&mvcc.Put{Key: "color", Value: "red"}, unlimited{})
	hub.Publish(store.History())

	<-stream.Ready()
	_ = stream.Poll(func(r watch.V3Response) error {
		fmt.Println(r.Revision, r.Events[0].KV.Value)
		return nil
	})
	// Output: 2 red
}
