package subtree_test

import (
	"fmt"
	"strings"

	"holdfast/internal/subtree"
)

func ExampleFile_Narrow() {
	file, err := subtree.ReadFile(strings.NewReader(`{"version": 1, "prefix": "/", "v2": [
		{"key": "/sessions", "dir": true, "ttl": 60}, {"key": "/sessions/a", "value": "1"}, {"key": "/size", "value": "3"}]}`))
	if err != nil {
		panic(err)
	}
	file.Narrow("/sessions/a", nil)
	fmt.Printf("%+v\n", file.V2)
	// Output: [{Key:/sessions/a Value:1 Dir:false TTL:60}]
}
