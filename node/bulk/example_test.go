package bulk_test

import (
	"fmt"

	"holdfast/node/bulk"
)

func ExampleApply() {
	modRevisions := map[string]int64{"b": 9}
	writes := []bulk.Write{{Key: "a"}, {Key: "b", IfModRevision: 5}, {Key: "c"}}
	conflicts, err := bulk.Apply(writes, func(batch []bulk.Write) error {
		for _, w := range batch {
			if modRevisions[w.Key] != w.IfModRevision {
				return bulk.ErrConflict
			}
		}
		for _, w := range batch {
			fmt.Println("wrote", w.Key)
		}
		return nil
	})
	fmt.Println(conflicts, err)
	// Output:
	// wrote a
	// wrote c
	// [b] <nil>
}
