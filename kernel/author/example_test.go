package author_test

import (
	"fmt"

	"holdfast/kernel/author"
)

func ExampleCache_Intern() {
	var cache author.Cache
	alice := author.Author{Kind: author.Client, Name: "alice", Address: "10.0.0.7"}
	first := author.Stamp{UnixMilli: 1000, Author: cache.Intern(alice)}
	second := author.Stamp{UnixMilli: 2000, Author: cache.Intern(alice)}
	fmt.Println(second.Author.Name, first.Author == second.Author)
	// Output: alice true
}
