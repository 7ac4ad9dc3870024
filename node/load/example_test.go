package load_test

import (
	"fmt"

	"holdfast/internal/fair"
	"holdfast/node/load"
)

func Example() {
	meter := load.NewMeter()
	meter.Record(&load.Activity{
		Client:    load.NewClient(fair.Client{Host: "10.0.0.7"}, "kube-apiserver"),
		Operation: "Range",
		Prefix:    load.PrefixOf("/registry/pods/default/web"),
	}, load.Usage{Requests: 1, SentBytes: 4096})

	for _, row := range meter.Report(nil).Top(load.ByBytes, 10).Activities {
		fmt.Printf("%s: %s of %s\n", row.Name, row.Operation, row.Prefix)
	}
	// Output: kube-apiserver: Range of /registry/pods/
}
