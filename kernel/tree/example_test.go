package tree_test

import (
	"fmt"

	"holdfast/kernel/tree"
)

func Example() {
	keys := tree.New()
	keys.Put(&tree.Node{Path: "/app/color", Value: "blue", Created: 1, Modified: 1})
	view := keys.View()
	keys.Delete("/app")

	fmt.Println(view.Len(), view.Get("/app/color").Value)
	fmt.Println(keys.Len())
	// Output:
	// 2 blue
	// 0
}
