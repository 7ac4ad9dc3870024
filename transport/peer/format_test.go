package peer

import (
	"encoding/json"
	"testing"

	"holdfast/internal/golden"

	"github.com/stretchr/testify/require"
)

// The section "declarations" of the golden file has the parameters, the results and the error codes of all calls.
func TestFormatOfCalls(t *testing.T) {
	var s golden.Section
	encoded, err := Method[int, int]{Name: "name"}.encodeRequest(301)
	require.NoError(t, err)
	s.Linef("KindCall request\n\t%s", encoded)
	for _, r := range []response{{Result: json.RawMessage("302")}, {Error: "text", Code: "denied"}} {
		encoded, err := json.Marshal(r)
		require.NoError(t, err)
		s.Linef("KindCall response\n\t%s", encoded)
	}
	s.Check(t, golden.Peers, "peer")
}
