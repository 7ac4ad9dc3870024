package raftrpc

import (
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/golden"
	"holdfast/transport/link"
	"holdfast/transport/transporttest"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// addRequests adds the examples of a request. makeValid corrects the fields that the decoder restricts.
func addRequests[T any](
	t *testing.T, s *golden.Section, kind string,
	encode func([]byte, time.Duration, *T) []byte, decode func([]byte) (time.Duration, *T, error), makeValid ...func(*T),
) {
	const timeout = 1500 * time.Millisecond
	for _, request := range messageExamples[T]() {
		for _, correct := range makeValid {
			correct(request)
		}
		encoded := encode(nil, timeout, request)
		s.Add(kind+" request", encoded, timeout, request)
		decodedTimeout, decoded, err := decode(encoded)
		require.NoError(t, err, kind)
		assert.Equal(t, timeout, decodedTimeout)
		assert.Equal(t, request, decoded)
	}
}

func addResponses[T any](t *testing.T, s *golden.Section, kind string, encode func([]byte, *T) []byte, decode func([]byte, *T) error) {
	for _, response := range messageExamples[T]() {
		encoded := encode(nil, response)
		s.Add(kind+" response", encoded, response)
		decoded := new(T)
		require.NoError(t, decode(encoded, decoded), kind)
		assert.Equal(t, response, decoded)
	}
}

func messageExamples[T any]() []*T {
	examples := golden.Examples[T]()
	for _, message := range examples {
		reflect.ValueOf(message).Elem().FieldByName("ProtocolVersion").SetInt(raft.ProtocolVersionMax)
	}
	return examples
}

func TestFormatOfRaftMessages(t *testing.T) {
	s := new(golden.Section)
	configuration := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{
		{Suffrage: raft.Voter, ID: "a1", Address: "a:2380"},
		{Suffrage: raft.Nonvoter, ID: "b2", Address: "b:2380"},
	}})
	addRequests(t, s, "KindAppend", appendAppendRequest, decodeAppendRequest, func(r *raft.AppendEntriesRequest) {
		r.Term = r.PrevLogTerm + 10
		r.Entries[0].Type = raft.LogCommand
		r.Entries = append(r.Entries,
			&raft.Log{Type: raft.LogNoop}, &raft.Log{Type: raft.LogBarrier}, &raft.Log{Type: raft.LogConfiguration, Data: configuration})
		for i, entry := range r.Entries {
			entry.Index = r.PrevLogEntry + uint64(i) + 1
			entry.Term = r.PrevLogTerm + uint64(i) + 1
		}
	})
	addResponses(t, s, "KindAppend", appendAppendResponse, decodeAppendResponse)
	addRequests(t, s, "KindHeartbeat", appendAppendRequest, decodeAppendRequest, func(r *raft.AppendEntriesRequest) {
		*r = raft.AppendEntriesRequest{RPCHeader: r.RPCHeader, Term: r.Term}
	})
	addRequests(t, s, "KindVote", appendVoteRequest, decodeVoteRequest)
	addResponses(t, s, "KindVote", appendVoteResponse, decodeVoteResponse)
	addRequests(t, s, "KindPreVote", appendPreVoteRequest, decodePreVoteRequest)
	addResponses(t, s, "KindPreVote", appendPreVoteResponse, decodePreVoteResponse)
	addRequests(t, s, "KindTimeoutNow", appendTimeoutNowRequest, decodeTimeoutNowRequest)
	addResponses(t, s, "KindTimeoutNow", appendTimeoutNowResponse, decodeTimeoutNowResponse)
	addRequests(t, s, "KindInstall", appendInstallRequest, decodeInstallRequest, func(r *raft.InstallSnapshotRequest) {
		r.SnapshotVersion = raft.SnapshotVersionMax
		r.Configuration = configuration
	})
	addResponses(t, s, "KindInstall", appendInstallResponse, decodeInstallResponse)
	synctest.Test(t, func(t *testing.T) { addTransfer(t, s) })
	s.Check(t, golden.Peers, "raftrpc")
}

// addTransfer adds the messages that a peer receives for a snapshot.
func addTransfer(t *testing.T, s *golden.Section) {
	network := transporttest.NewMemory()
	port, err := network.Host("s2").Listen("s2:2380")
	require.NoError(t, err)
	receiver := newLinks(t, network.Host("s2"), port, "s2")
	payloads := make(chan []byte, 2)
	record := func(r *link.Request) {
		payloads <- r.Payload
		r.Respond(appendInstallResponse(nil, &raft.InstallSnapshotResponse{}))
	}
	receiver.Handle(link.KindInstall, record)
	receiver.Handle(link.KindChunk, record)
	receiver.Start()

	sender := newTransport(t, network, "s1", func(c *Config) { c.InstallProgressTimeout = time.Minute })
	sender.lastTransfer.Store(300)
	request := install(2, 3, 4)
	err = attachFake(t, sender, agree).sendInstall("s2", "s2:2380", request, new(raft.InstallSnapshotResponse), strings.NewReader("data"))
	require.NoError(t, err)
	s.Add("KindInstall of transfer 301", <-payloads, request)
	s.Add("KindChunk of transfer 301", <-payloads, "data")
	s.Linef("KindChunk has up to %d bytes", chunkBytes)
}
