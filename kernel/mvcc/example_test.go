package mvcc_test

import (
	"fmt"

	"holdfast/kernel/author"
	"holdfast/kernel/mvcc"
)

// unlimited is an environment with unlimited space and no leases.
type unlimited struct{}

func (unlimited) HasLease(int64) bool { return false }
func (unlimited) HasSpace(int64) bool { return true }
func (unlimited) Now() int64          { return 0 }
func (unlimited) Stamp() author.Stamp { return author.Stamp{} }

// Example updates a key only if it is unchanged, and then reads its old value.
func Example() {
	s := mvcc.New()
	key := mvcc.Span{Key: "color"}
	first, _ := s.Do(&mvcc.Put{Key: "color", Value: "red"}, unlimited{})
	second, _ := s.Do(&mvcc.Txn{
		If:   []mvcc.Compare{{Span: key, Field: mvcc.FieldMod, Relation: mvcc.Equal, Number: first.Revision}},
		Then: []mvcc.Op{&mvcc.Put{Key: "color", Value: "blue"}},
	}, unlimited{})
	old, _ := s.Do(&mvcc.Range{Span: key, Revision: first.Revision}, nil)
	fmt.Println(second.Succeeded, second.Revision, s.Get("color").Value, old.Page().KVs[0].Value)
	// Output: true 3 blue red
}
