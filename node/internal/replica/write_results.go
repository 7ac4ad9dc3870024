package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync"

	"holdfast/node/internal/request"
)

// resultTable passes results from the apply loop to the proposers on this member. It holds one element for each call of
// Propose in progress.
type resultTable struct {
	mu      sync.Mutex
	lastID  request.ID
	awaited map[request.ID]ProposeResult // the zero value until the command is applied
}

// newResultTable returns an empty table. IDs start at a random number, because the log also contains the IDs of other
// members and of earlier processes.
func newResultTable() *resultTable {
	return &resultTable{lastID: request.ID(rand.Uint64()), awaited: map[request.ID]ProposeResult{}}
}

// register returns a new request ID. Its result is retained until forget is called.
func (t *resultTable) register() request.ID {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastID++
	t.awaited[t.lastID] = ProposeResult{}
	return t.lastID
}

func (t *resultTable) forget(id request.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.awaited, id)
}

func (t *resultTable) len() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return uint64(len(t.awaited))
}

// get returns the result of a request, or the zero value if this member has not applied its command.
func (t *resultTable) get(id request.ID) ProposeResult {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.awaited[id]
}

// record stores the awaited results of an entry. ids holds the encoded request ID of each command. It must be called
// before the entry's index is published.
func (t *resultTable) record(ids []byte, entry *appliedEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range min(len(entry.results), len(ids)/request.IDBytes) {
		id := request.ID(binary.BigEndian.Uint64(ids[i*request.IDBytes:]))
		if _, isAwaited := t.awaited[id]; isAwaited {
			t.awaited[id] = ProposeResult{Result: entry.results[i], LogIndex: entry.index, Term: entry.term}
		}
	}
}

// verifyOutcome compares the leader's receipt or error with the local result, if the request has been applied.
func (t *resultTable) verifyOutcome(id request.ID, command []byte, receipt request.Receipt, err error) error {
	result := t.get(id)
	if result.LogIndex == 0 || errors.Is(err, ErrUnknown) {
		return nil
	}
	local := request.NewReceipt(result.LogIndex, result.Term, command, result.Result)
	if err != nil || !reflect.DeepEqual(receipt, local) {
		return fmt.Errorf("results: request %x was applied as %+v, but the leader reported %+v, %v", id, local, receipt, err)
	}
	return nil
}
