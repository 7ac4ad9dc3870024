package link

import (
	"encoding/json"
	"testing"

	"holdfast/internal/golden"

	"github.com/stretchr/testify/require"
)

func TestFormatOfFrames(t *testing.T) {
	var s golden.Section
	add := func(name string, f frame, values ...any) { s.Add(name, f.append(nil), values...) }
	add("kindEcho request 258", frame{kind: kindEcho, number: 258})
	add("kindEcho response 258", frame{kind: kindEcho | responseBit, number: 258})
	add("kindError response 259", frame{kind: kindError, number: 259, payload: []byte("text")}, "text")
	for _, h := range golden.Examples[hello]() {
		payload, err := json.Marshal(h)
		require.NoError(t, err)
		add("kindHello", frame{kind: kindHello, payload: payload}, h)
	}
	s.Linef("kindHello is padded to %d bytes on the bulk lane", probeBytes)
	for _, p := range golden.Examples[ping]() {
		add("kindPing", frame{kind: kindPing, payload: p.encode()}, p)
	}
	s.Check(t, golden.Peers, "link")
}
