//lint:file-ignore SA1019 raft v1.8.0 itself still sends and reads the fields Leader and Candidate.

package raftrpc

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// configuration is a valid encoded raft configuration.
var configuration = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{
	{Suffrage: raft.Voter, ID: "s1", Address: "s1:2380"},
	{Suffrage: raft.Nonvoter, ID: "s2", Address: "s2:2380"},
}})

func drawBytes(t *rapid.T, name string, limit int) []byte {
	b := rapid.SliceOfN(rapid.Byte(), 0, limit).Draw(t, name)
	if len(b) == 0 {
		return nil // nil and an empty slice are encoded alike
	}
	return b
}

func drawHeader(t *rapid.T) raft.RPCHeader {
	return raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersion(rapid.IntRange(0, 255).Draw(t, "protocol")),
		ID:              drawBytes(t, "id", 40),
		Addr:            drawBytes(t, "addr", 40),
	}
}

func drawTimeout(t *rapid.T) time.Duration {
	return time.Duration(rapid.IntRange(0, 60000).Draw(t, "ms")) * time.Millisecond
}

var u64 = rapid.Uint64()

func drawAppend(t *rapid.T) *raft.AppendEntriesRequest {
	r := &raft.AppendEntriesRequest{
		RPCHeader:         drawHeader(t),
		Leader:            drawBytes(t, "leader", 40),
		PrevLogEntry:      rapid.Uint64Max(math.MaxUint64-100).Draw(t, "prev"),
		PrevLogTerm:       rapid.Uint64Max(1000).Draw(t, "prev term"),
		LeaderCommitIndex: u64.Draw(t, "commit"),
	}
	term := r.PrevLogTerm
	for i := range rapid.IntRange(0, 5).Draw(t, "entries") {
		term += rapid.Uint64Max(3).Draw(t, "newer")
		l := &raft.Log{
			Index: r.PrevLogEntry + 1 + uint64(i), Term: term,
			Type: rapid.SampledFrom([]raft.LogType{
				raft.LogCommand, raft.LogNoop, raft.LogBarrier, raft.LogConfiguration,
			}).Draw(t, "type"),
			Data: drawBytes(t, "data", 100), Extensions: drawBytes(t, "extensions", 20),
		}
		if l.Type == raft.LogConfiguration {
			l.Data = configuration
		}
		if rapid.Bool().Draw(t, "timed") {
			l.AppendedAt = time.Unix(rapid.Int64Range(-1<<40, 1<<40).Draw(t, "s"),
				rapid.Int64Range(0, 999999999).Draw(t, "ns")).UTC()
		}
		r.Entries = append(r.Entries, l)
	}
	r.Term = term + rapid.Uint64Max(3).Draw(t, "term")
	return r
}

// Every message survives an encode and decode round trip.
func TestCodecRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		timeout := drawTimeout(t)
		h := drawHeader(t)
		a := u64.Draw(t, "a")
		b := u64.Draw(t, "b")
		c := u64.Draw(t, "c")
		yes := rapid.Bool().Draw(t, "yes")
		no := rapid.Bool().Draw(t, "no")
		some := drawBytes(t, "some", 40)
		same := func(wantTimeout, gotTimeout time.Duration, want, got any, err error) {
			require.NoError(t, err)
			require.Equal(t, wantTimeout, gotTimeout)
			require.Equal(t, want, got)
		}

		ar := drawAppend(t)
		gotTimeout, gar, err := decodeAppendRequest(appendAppendRequest(nil, timeout, ar))
		same(timeout, gotTimeout, ar, gar, err)
		vr := &raft.RequestVoteRequest{
			RPCHeader:          h,
			Term:               a,
			Candidate:          some,
			LastLogIndex:       b,
			LastLogTerm:        c,
			LeadershipTransfer: yes,
		}
		gotTimeout, gvr, err := decodeVoteRequest(appendVoteRequest(nil, timeout, vr))
		same(timeout, gotTimeout, vr, gvr, err)
		pr := &raft.RequestPreVoteRequest{RPCHeader: h, Term: a, LastLogIndex: b, LastLogTerm: c}
		gotTimeout, gpr, err := decodePreVoteRequest(appendPreVoteRequest(nil, timeout, pr))
		same(timeout, gotTimeout, pr, gpr, err)
		tr := &raft.TimeoutNowRequest{RPCHeader: h}
		gotTimeout, gtr, err := decodeTimeoutNowRequest(appendTimeoutNowRequest(nil, timeout, tr))
		same(timeout, gotTimeout, tr, gtr, err)
		ir := &raft.InstallSnapshotRequest{
			RPCHeader:          h,
			SnapshotVersion:    1,
			Term:               a,
			Leader:             some,
			LastLogIndex:       b,
			LastLogTerm:        c,
			Peers:              some,
			Configuration:      configuration,
			ConfigurationIndex: a,
			Size:               rapid.Int64Range(0, MaxSnapshotBytes).Draw(t, "size"),
		}
		gotTimeout, gir, err := decodeInstallRequest(appendInstallRequest(nil, timeout, ir))
		same(timeout, gotTimeout, ir, gir, err)

		const none = 0
		aa := raft.AppendEntriesResponse{RPCHeader: h, Term: a, LastLog: b, Success: yes, NoRetryBackoff: no}
		gaa := raft.AppendEntriesResponse{}
		same(none, none, aa, decoded(&gaa, decodeAppendResponse(appendAppendResponse(nil, &aa), &gaa)), nil)
		va := raft.RequestVoteResponse{RPCHeader: h, Term: a, Peers: some, Granted: yes}
		gva := raft.RequestVoteResponse{}
		same(none, none, va, decoded(&gva, decodeVoteResponse(appendVoteResponse(nil, &va), &gva)), nil)
		pa := raft.RequestPreVoteResponse{RPCHeader: h, Term: a, Granted: yes}
		gpa := raft.RequestPreVoteResponse{}
		same(none, none, pa, decoded(&gpa, decodePreVoteResponse(appendPreVoteResponse(nil, &pa), &gpa)), nil)
		ta := raft.TimeoutNowResponse{RPCHeader: h}
		gta := raft.TimeoutNowResponse{}
		same(none, none, ta, decoded(&gta, decodeTimeoutNowResponse(appendTimeoutNowResponse(nil, &ta), &gta)), nil)
		ia := raft.InstallSnapshotResponse{RPCHeader: h, Term: a, Success: yes}
		gia := raft.InstallSnapshotResponse{}
		same(none, none, ia, decoded(&gia, decodeInstallResponse(appendInstallResponse(nil, &ia), &gia)), nil)
	})
}

// decoded returns the decoded request, or the error if there was one.
func decoded[T any](v *T, err error) any {
	if err != nil {
		return err
	}
	return *v
}

// Requests that violate what raft relies on are not decoded.
func TestInvalidAppendRequestsAreRejected(t *testing.T) {
	change := func(f func(r *raft.AppendEntriesRequest)) []byte {
		r := entries(5, 10, "a", "b")
		f(r)
		return appendAppendRequest(nil, senderTimeout, r)
	}
	tests := []struct {
		name    string
		payload []byte
		want    string
	}{
		{
			"gap after the previous index",
			change(func(r *raft.AppendEntriesRequest) { r.PrevLogEntry = 9 }),
			"entry 11 is out of sequence (previous index 9)",
		},
		{
			"gap between entries",
			change(func(r *raft.AppendEntriesRequest) { r.Entries[1].Index = 13 }),
			"entry 13 is out of sequence (previous index 11)",
		},
		{
			"same entry twice",
			change(func(r *raft.AppendEntriesRequest) { r.Entries[1].Index = 11 }),
			"entry 11 is out of sequence (previous index 11)",
		},
		{
			"index wraps",
			change(func(r *raft.AppendEntriesRequest) { r.PrevLogEntry = math.MaxUint64; r.Entries[0].Index = 0 }),
			"entry 0 is out of sequence",
		},
		{
			"term falls",
			change(func(r *raft.AppendEntriesRequest) { r.Entries[1].Term = 4 }),
			"term 4 is not between the previous entry's term 5",
		},
		{
			"term below the previous",
			change(func(r *raft.AppendEntriesRequest) { r.Entries[0].Term = 4 }),
			"term 4 is not between the previous entry's term 5",
		},
		{
			"term above the leader's",
			change(func(r *raft.AppendEntriesRequest) { r.Entries[1].Term = 6 }),
			"and the leader's term 5",
		},
		{"type unknown", change(func(r *raft.AppendEntriesRequest) { r.Entries[0].Type = 6 }), "type 6"},
		{
			"type deprecated",
			change(func(r *raft.AppendEntriesRequest) { r.Entries[0].Type = raft.LogAddPeerDeprecated }),
			"type 2",
		},
		{"membership raft would panic on", change(func(r *raft.AppendEntriesRequest) {
			r.Entries[0].Type = raft.LogConfiguration
			r.Entries[0].Data = []byte("\xff\xff")
		}), "configuration"},
		{
			"leader's address too long",
			change(func(r *raft.AppendEntriesRequest) { r.Leader = make([]byte, maxNameBytes+1) }),
			"leader",
		},
		{"trailing byte", append(change(func(*raft.AppendEntriesRequest) {}), 0), "1 trailing bytes"},
		{"count beyond the bytes", claimEntries(1000), "invalid entry count 1000 for a payload of 0 bytes"},
		{"count beyond the limit", append(claimEntries(1025), make([]byte, 100000)...), "invalid entry count 1025"},
		{"count overflows", claimEntries(math.MaxUint64), "invalid entry count"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, _, err := decodeAppendRequest(tt.payload)
			require.ErrorIs(t, err, ErrMalformed)
			require.ErrorContains(t, err, tt.want)
		})
	}
	_, _, err := decodeAppendRequest(change(func(*raft.AppendEntriesRequest) {}))
	require.NoError(t, err, "the unmodified request is valid")
}

// claimEntries returns a request that announces n entries but contains none.
func claimEntries(n uint64) []byte {
	b := appendAppendRequest(nil, senderTimeout, heartbeat(1))
	return binary.AppendUvarint(b[:len(b)-1], n)
}

func TestInvalidInstallRequestsAreRejected(t *testing.T) {
	good := raft.InstallSnapshotRequest{SnapshotVersion: 1, Term: 1, LastLogIndex: 1, Configuration: configuration, Size: 1}
	tests := []struct {
		name   string
		change func(r *raft.InstallSnapshotRequest)
		want   string
	}{
		{"size beyond the limit", func(r *raft.InstallSnapshotRequest) { r.Size = MaxSnapshotBytes + 1 }, "size"},
		{"negative size", func(r *raft.InstallSnapshotRequest) { r.Size = -1 }, "size"},
		{
			"membership raft would panic on",
			func(r *raft.InstallSnapshotRequest) { r.Configuration = []byte{0xc1} },
			"configuration",
		},
		{"no membership", func(r *raft.InstallSnapshotRequest) { r.Configuration = nil }, "configuration"},
		{
			"membership too large",
			func(r *raft.InstallSnapshotRequest) { r.Configuration = make([]byte, maxConfigurationBytes+1) },
			"configuration",
		},
		{"version too large", func(r *raft.InstallSnapshotRequest) { r.SnapshotVersion = 256 }, "snapshot version"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := good
			tt.change(&r)
			_, _, err := decodeInstallRequest(appendInstallRequest(nil, senderTimeout, &r))
			require.ErrorIs(t, err, ErrMalformed)
			require.ErrorContains(t, err, tt.want)
		})
	}
	_, _, err := decodeInstallRequest(appendInstallRequest(nil, senderTimeout, &good))
	require.NoError(t, err)
}

// Flags must be zero or one, and the sender's timeout is limited.
func TestDecodeChecksFieldRanges(t *testing.T) {
	b := appendPreVoteResponse(nil, &raft.RequestPreVoteResponse{})
	b[len(b)-1] = 2
	require.ErrorIs(t, decodePreVoteResponse(b, new(raft.RequestPreVoteResponse)), ErrMalformed)

	b = binary.AppendUvarint(nil, math.MaxUint64)
	require.Equal(t, maxRaftWait, (&decoder{b: b}).timeout())
}

// A response that cannot be decoded does not change the caller's value.
func TestInvalidResponseLeavesResultUnchanged(t *testing.T) {
	resp := raft.AppendEntriesResponse{Term: 7, Success: true}
	require.Error(t, decodeAppendResponse([]byte{3, 0, 0, 9, 9}, &resp))
	require.Equal(t, raft.AppendEntriesResponse{Term: 7, Success: true}, resp)
}

// Appending to bytes from a payload does not overwrite the rest of the payload.
func TestDecodedEntriesDoNotOverlapInMemory(t *testing.T) {
	_, r, err := decodeAppendRequest(appendAppendRequest(nil, senderTimeout, entries(1, 0, "first", "second")))
	require.NoError(t, err)
	_ = append(r.Entries[0].Data, strings.Repeat("x", 10)...) // few enough to fit the payload
	require.Equal(t, "second", string(r.Entries[1].Data))
}

func TestFitEntriesRespectsRequestLimits(t *testing.T) {
	sized := func(sizes ...int) []*raft.Log {
		var all []*raft.Log
		for _, n := range sizes {
			all = append(all, &raft.Log{Data: make([]byte, n)})
		}
		return all
	}
	const quarter = appendSoftBytes / 4
	require.Equal(t, 0, fitEntries(nil))
	require.Equal(t, 3, fitEntries(sized(1, 2, 3)))
	require.Equal(t, 3, fitEntries(sized(quarter, quarter, quarter, quarter, quarter)))
	require.Equal(t, 1, fitEntries(sized(10*quarter, 1)))
	require.Equal(t, 1, fitEntries(sized(1, 10*quarter)))
	require.Equal(t, maxEntries, fitEntries(sized(make([]int, maxEntries+5)...)))
}

// fuzzDecoder checks that a decoder never panics, and that what it decodes is the same after it is
// encoded and decoded again.
func fuzzDecoder[T any](
	f *testing.F, decode func([]byte) (time.Duration, *T, error), encode func([]byte, time.Duration, *T) []byte, seeds ...*T,
) {
	for _, s := range seeds {
		f.Add(encode(nil, senderTimeout, s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		timeout, v, err := decode(b)
		if err != nil {
			require.ErrorIs(t, err, ErrMalformed)
			return
		}
		again, w, err := decode(encode(nil, timeout, v))
		require.NoError(t, err)
		require.Equal(t, timeout, again)
		require.Equal(t, v, w)
	})
}

func FuzzDecodeAppendRequest(f *testing.F) {
	timed := entries(3, 9, "x", "yy")
	timed.Entries[0].AppendedAt = time.Unix(1, 2)
	timed.Entries[1].Type = raft.LogConfiguration
	timed.Entries[1].Data = configuration
	fuzzDecoder(f, decodeAppendRequest, appendAppendRequest, heartbeat(1), entries(1, 0, "a"), timed)
}

func FuzzDecodeVoteRequest(f *testing.F) {
	fuzzDecoder(f, decodeVoteRequest, appendVoteRequest, &raft.RequestVoteRequest{RPCHeader: headerOf("s1"), Term: 300})
}

func FuzzDecodePreVoteRequest(f *testing.F) {
	fuzzDecoder(f, decodePreVoteRequest, appendPreVoteRequest, &raft.RequestPreVoteRequest{
		RPCHeader: headerOf("s1"),
		Term:      300,
	})
}

func FuzzDecodeTimeoutNowRequest(f *testing.F) {
	fuzzDecoder(f, decodeTimeoutNowRequest, appendTimeoutNowRequest, &raft.TimeoutNowRequest{RPCHeader: headerOf("s1")})
}

func FuzzDecodeInstallRequest(f *testing.F) {
	fuzzDecoder(f, decodeInstallRequest, appendInstallRequest,
		&raft.InstallSnapshotRequest{
			RPCHeader:       headerOf("s1"),
			SnapshotVersion: 1,
			Configuration:   configuration,
			Size:            1 << 20,
		})
}

// fuzzResponse is fuzzDecoder for responses.
func fuzzResponse[T any](f *testing.F, decode func([]byte, *T) error, encode func([]byte, *T) []byte, seed *T) {
	fuzzDecoder(f,
		func(b []byte) (time.Duration, *T, error) {
			v := new(T)
			return 0, v, decode(b, v)
		},
		func(b []byte, _ time.Duration, v *T) []byte { return encode(b, v) },
		seed)
}

func FuzzDecodeAppendResponse(f *testing.F) {
	fuzzResponse(f, decodeAppendResponse, appendAppendResponse, &raft.AppendEntriesResponse{
		RPCHeader: headerOf("s2"),
		LastLog:   1 << 40,
		Success:   true,
	})
}

func FuzzDecodeVoteResponse(f *testing.F) {
	fuzzResponse(f, decodeVoteResponse, appendVoteResponse, &raft.RequestVoteResponse{
		RPCHeader: headerOf("s2"),
		Peers:     []byte("p"),
		Granted:   true,
	})
}

func FuzzDecodePreVoteResponse(f *testing.F) {
	fuzzResponse(f, decodePreVoteResponse, appendPreVoteResponse, &raft.RequestPreVoteResponse{
		RPCHeader: headerOf("s2"),
		Granted:   true,
	})
}

func FuzzDecodeTimeoutNowResponse(f *testing.F) {
	fuzzResponse(f, decodeTimeoutNowResponse, appendTimeoutNowResponse, &raft.TimeoutNowResponse{RPCHeader: headerOf("s2")})
}

func FuzzDecodeInstallResponse(f *testing.F) {
	fuzzResponse(f, decodeInstallResponse, appendInstallResponse, &raft.InstallSnapshotResponse{
		RPCHeader: headerOf("s2"),
		Success:   true,
	})
}

// benchmarkRequest has one entry of 64 KiB, the size of a large batch.
func benchmarkRequest() *raft.AppendEntriesRequest {
	r := entries(7, 1<<40, string(bytes.Repeat([]byte{'v'}, 64<<10)))
	r.Entries[0].AppendedAt = time.Unix(1.7e9, 5)
	return r
}

func BenchmarkEncodeAppend64KiB(b *testing.B) {
	r := benchmarkRequest()
	buf := make([]byte, 0, 128<<10)
	b.SetBytes(64 << 10)
	b.ReportAllocs()
	for b.Loop() {
		buf = appendAppendRequest(buf[:0], senderTimeout, r)
	}
}

func BenchmarkDecodeAppend64KiB(b *testing.B) {
	payload := appendAppendRequest(nil, senderTimeout, benchmarkRequest())
	b.SetBytes(64 << 10)
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := decodeAppendRequest(payload); err != nil {
			b.Fatal(err)
		}
	}
}
