package clustertime_test

import (
	"fmt"

	"holdfast/kernel/clustertime"
)

func ExampleQueue() {
	deadlines := map[string]clustertime.Time{"c": 1, "b": 2, "a": 2, "later": 3}
	queue := clustertime.NewQueue[string]()
	for key, deadline := range deadlines {
		queue.Add(key, deadline)
	}
	queue.Expire(2, 10, func(key string) {
		fmt.Println(key)
		queue.Remove(key, deadlines[key])
	})
	// Output:
	// c
	// a
	// b
}
