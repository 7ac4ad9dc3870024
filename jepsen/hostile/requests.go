//go:build linux

package hostile

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

const (
	// largestMessage is just below the default limit on a v3 request, and largestBody below the limit on an HTTP body.
	largestMessage = 1_500_000
	largestBody    = 4_000_000
	// largestHeader is just below the limit on a URI.
	largestHeader = 12_000
	// maxTxnOps is the default limit on the operations of a transaction.
	maxTxnOps = 128
)

// A payload is the content of a request.
type payload struct {
	proto []byte // the message for gRPC
	text  []byte // the body for HTTP
	uri   string // replaces the target's path if it is not empty
	basic string // "name:password" that replaces the attacker's credentials if it is not empty
	// repeat is the number of times that the message is sent on a stream of requests. It is zero for other methods.
	repeat int
}

// payloads holds the requests for a target. They are valid for the attacker's user wherever that is possible, and they
// overwrite a fixed set of keys, so that they do not fill the storage quota.
type payloads struct {
	small       []payload // cheap to send, although some are expensive to serve
	largeInput  []payload
	largeOutput []payload
}

// payloadsFor returns the requests for a target, and whether any of them are specific to it.
func payloadsFor(t target) (p payloads, specific bool) {
	generic := genericRPCPayloads()
	build, specific := rpcPayloads[t.Method]
	if t.Method == "" {
		generic = genericHTTPPayloads(t)
		build, specific = routePayloads[t.Verb+" "+t.Path]
	}
	if specific {
		p = build()
	}
	if p.small == nil {
		p.small = generic.small
	}
	if p.largeOutput == nil {
		p.largeOutput = p.small
	}
	p.largeInput = slices.Concat(p.largeInput, generic.largeInput)
	return p, specific
}

// genericRPCPayloads suit every gRPC method, because they have only unknown fields.
var genericRPCPayloads = sync.OnceValue(func() payloads {
	const unknownField = 15
	return payloads{
		small: []payload{fields()},
		largeInput: []payload{
			fields(bytesField(unknownField, "unknown", filler(largestMessage))),
			emptyElements(unknownField, "unknown", largestMessage/2),
			fields(bytesField(unknownField, "unknown", filler(largestBody))), // exceeds the limit
		},
	}
})

var largeJSON = sync.OnceValue(func() []byte { return emptyElements(1, "unknown", largestBody/3).text })

// genericHTTPPayloads suit every HTTP route.
func genericHTTPPayloads(t target) payloads {
	var small payload
	if t.Verb == http.MethodPut || t.Verb == http.MethodPost {
		small.text = []byte("{}")
	}
	return payloads{
		small: []payload{small},
		largeInput: []payload{
			{text: largeJSON(), uri: t.uri() + "?ttl=1"},
			{uri: t.uri() + "?ttl=1" + strings.Repeat("&a=b", largestHeader/4)},
		},
	}
}

// rpcPayloads holds the requests for the gRPC methods that an ordinary user may call and that have arguments. The keys
// and leases are created by [populate].
var rpcPayloads = map[string]func() payloads{
	"/etcdserverpb.KV/Range":       sync.OnceValue(rangePayloads),
	"/etcdserverpb.KV/RangeStream": sync.OnceValue(rangePayloads),
	"/etcdserverpb.KV/Put":         sync.OnceValue(putPayloads),
	"/etcdserverpb.KV/DeleteRange": sync.OnceValue(deletePayloads),
	"/etcdserverpb.KV/Txn":         sync.OnceValue(txnPayloads),
	"/etcdserverpb.Watch/Watch":    sync.OnceValue(watchPayloads),
	authenticate:                   sync.OnceValue(loginPayloads),

	"/etcdserverpb.Lease/LeaseGrant": only(
		encode(&pb.LeaseGrantRequest{TTL: 2}),
		encode(&pb.LeaseGrantRequest{TTL: 2, ID: revokedLease})),
	"/etcdserverpb.Lease/LeaseRevoke":     only(encode(&pb.LeaseRevokeRequest{ID: revokedLease})),
	"/etcdserverpb.Lease/LeaseKeepAlive":  only(repeated(100, encode(&pb.LeaseKeepAliveRequest{ID: largeLease}))),
	"/etcdserverpb.Lease/LeaseTimeToLive": only(encode(&pb.LeaseTimeToLiveRequest{ID: largeLease, Keys: true})),
	"/etcdserverpb.Auth/UserGet":          only(encode(&pb.AuthUserGetRequest{Name: attackerUser})),
	"/etcdserverpb.Auth/RoleGet":          only(encode(&pb.AuthRoleGetRequest{Role: attackerUser})),

	"/v3lockpb.Lock/Lock":             sync.OnceValue(campaignPayloads),
	"/v3lockpb.Lock/Unlock":           only(fields(bytesField(1, "key", []byte("low/lock/0")))),
	"/v3electionpb.Election/Campaign": sync.OnceValue(campaignPayloads),
	"/v3electionpb.Election/Proclaim": sync.OnceValue(proclaimPayloads),
	"/v3electionpb.Election/Resign":   only(fields(leaderField("low/lock/0"))),
	"/v3electionpb.Election/Leader":   only(fields(bytesField(1, "name", []byte(election)))),
	"/v3electionpb.Election/Observe":  only(fields(bytesField(1, "name", []byte(election)))),
}

// only returns the payloads of a method whose requests are always small.
func only(small ...payload) func() payloads {
	return func() payloads { return payloads{small: small} }
}

func rangePayloads() payloads {
	return payloads{
		small: []payload{
			encode(&pb.RangeRequest{Key: []byte("low/k")}),
			encode(&pb.RangeRequest{
				Key:        []byte("low/"),
				RangeEnd:   []byte("low0"),
				Limit:      1,
				SortOrder:  pb.RangeRequest_DESCEND,
				SortTarget: pb.RangeRequest_VALUE,
			}),
		},
		largeInput:  []payload{encode(&pb.RangeRequest{Key: largeKey()})},
		largeOutput: []payload{encode(everything())},
	}
}

func putPayloads() payloads {
	return payloads{
		small: []payload{
			encode(&pb.PutRequest{Key: []byte("low/k"), Value: []byte("v")}),
			encode(&pb.PutRequest{Key: largeValueKey(1), IgnoreValue: true}),
		},
		largeInput:  []payload{encode(&pb.PutRequest{Key: largeValueKey(1), Value: filler(largestMessage)})},
		largeOutput: []payload{encode(&pb.PutRequest{Key: largeValueKey(1), IgnoreValue: true, PrevKv: true})},
	}
}

func deletePayloads() payloads {
	return payloads{
		small:       []payload{encode(&pb.DeleteRangeRequest{Key: []byte("low/k"), RangeEnd: []byte("low/l")})},
		largeInput:  []payload{encode(&pb.DeleteRangeRequest{Key: largeKey()})},
		largeOutput: []payload{encode(&pb.DeleteRangeRequest{Key: largeValueKey(0), PrevKv: true})},
	}
}

func txnPayloads() payloads {
	read := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: everything()}}
	allExist := &pb.Compare{
		Key:         []byte("low/"),
		RangeEnd:    []byte("low0"),
		Result:      pb.Compare_GREATER,
		Target:      pb.Compare_VERSION,
		TargetUnion: &pb.Compare_Version{},
	}
	return payloads{
		small: []payload{
			encode(&pb.TxnRequest{Success: []*pb.RequestOp{putOp("low/txn", nil)}}),
			encode(&pb.TxnRequest{
				Compare: slices.Repeat([]*pb.Compare{allExist}, maxTxnOps),
				Success: []*pb.RequestOp{putOp("low/txn", nil)},
			}),
		},
		largeInput: []payload{
			encode(&pb.TxnRequest{Success: []*pb.RequestOp{putOp("low/txn", filler(largestMessage))}}),
			// These are slow to decode, and need many times their size in memory.
			emptyElements(1, "compare", 16_000),
			emptyElements(1, "compare", largestMessage/2),
		},
		largeOutput: []payload{
			encode(&pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{read}, maxTxnOps)}),
			encode(&pb.TxnRequest{Success: []*pb.RequestOp{read, putOp("low/txn", nil)}}),
		},
	}
}

func watchPayloads() payloads {
	create := func(count int, r *pb.WatchCreateRequest) payload {
		return repeated(count, encode(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
	}
	progress := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
	return payloads{
		small: []payload{
			create(1, &pb.WatchCreateRequest{Key: []byte("low/k")}),
			create(1000, &pb.WatchCreateRequest{Key: []byte("low/"), RangeEnd: []byte("low0")}),
			repeated(1000, encode(&pb.WatchRequest{RequestUnion: progress})),
		},
		largeInput: []payload{create(2, &pb.WatchCreateRequest{Key: largeKey()})},
		largeOutput: []payload{
			create(1, &pb.WatchCreateRequest{Key: []byte("low/"), RangeEnd: []byte("low0"), PrevKv: true}),
			create(10, &pb.WatchCreateRequest{Key: []byte("low/"), RangeEnd: []byte("low0"), StartRevision: 1}),
		},
	}
}

// loginPayloads vary the credentials, so that a cache of failed logins does not help. The bystander's name is among
// them. Only the user's rows add the valid password; see [plan.calls].
func loginPayloads() (p payloads) {
	for i := range 32 {
		for _, name := range []string{bystanderUser, fmt.Sprint("unknown", i)} {
			p.small = append(p.small, encode(&pb.AuthenticateRequest{Name: name, Password: fmt.Sprint(i)}))
		}
	}
	for i := range 8 {
		request := &pb.AuthenticateRequest{Name: fmt.Sprint("unknown", i), Password: string(filler(largestMessage))}
		p.largeInput = append(p.largeInput, encode(request))
	}
	return p
}

// campaignPayloads suit both Lock and Campaign, whose requests have the same fields. They wait for the leader.
func campaignPayloads() payloads {
	name := bytesField(1, "name", []byte(election))
	lease := numberField(2, "lease", waitingLease)
	return payloads{
		small:      []payload{fields(name, lease)},
		largeInput: []payload{fields(name, lease, bytesField(3, "value", filler(largestMessage)))},
	}
}

func proclaimPayloads() payloads {
	leader := leaderField(leaderKey)
	return payloads{
		small:      []payload{fields(leader, bytesField(2, "value", []byte("v")))},
		largeInput: []payload{fields(leader, bytesField(2, "value", filler(largestMessage)))},
	}
}

// routePayloads holds the requests for the HTTP routes whose cost depends on their arguments.
var routePayloads = map[string]func() payloads{
	"GET " + v2Keys: func() payloads {
		return payloads{
			small: []payload{{}, {uri: "/v2/keys/low/k?quorum=true"}, {uri: "/v2/keys/low/k?wait=true"}},
			largeOutput: []payload{
				{uri: "/v2/keys/low/?recursive=true&sorted=true"},
				{uri: "/v2/keys/low/large/0"},
				{uri: "/v2/keys/low/?recursive=true&wait=true&stream=true"},
				{uri: "/v2/keys/low/?recursive=true&wait=true&stream=true&waitIndex=1"},
			},
		}
	},
	"PUT " + v2Keys: func() payloads {
		return payloads{
			small:      []payload{{text: []byte("value=v")}},
			largeInput: []payload{{uri: "/v2/keys/low/large/1", text: largeForm()}},
			largeOutput: []payload{
				{uri: "/v2/keys/low/large/1?refresh=true&ttl=3600"},
				{uri: "/v2/keys/low/large/1?prevValue=other"}, // the error quotes the stored value
			},
		}
	},
	"GET /v1/leases": func() payloads {
		return payloads{
			small:       []payload{{uri: "/v1/leases?prefix=low/none"}},
			largeOutput: []payload{{uri: "/v1/leases"}, {uri: fmt.Sprintf("/v1/leases?id=%x", largeLease)}},
		}
	},
	"GET /v1/locks": func() payloads {
		return payloads{
			small:       []payload{{uri: "/v1/locks"}},
			largeOutput: []payload{{uri: "/v1/locks?name=low"}}, // every key of the user counts as a waiter
		}
	},
	"POST " + v2Keys: only(payload{uri: "/v2/keys/low/queue", text: []byte("value=v&ttl=1")}),
	"GET /v1/history": func() payloads {
		return payloads{
			small:       []payload{{uri: "/v1/history?prefix=low/small/&limit=1"}, {uri: "/v1/history?prefix=low/&author=absent"}},
			largeOutput: []payload{{uri: "/v1/history?prefix=low/&limit=1000"}, {uri: "/v1/history?prefix=low/large/"}},
		}
	},
	"GET /v1/revert": func() payloads {
		return payloads{
			small:       []payload{{uri: "/v1/revert?prefix=low/small/&to=1s"}},
			largeOutput: []payload{{uri: "/v1/revert?prefix=low/&to=1"}, {uri: "/v1/revert?prefix=low/leased/&to=1"}},
		}
	},
	// This visits the whole history, but keeps the keys that other rows need.
	"POST /v1/revert": only(payload{uri: "/v1/revert?prefix=low/&from=1&to=1"}),
	"GET /v1/browse": func() payloads {
		return payloads{
			small: []payload{{uri: "/v1/browse?space=v3&prefix=low/small/"}},
			largeOutput: []payload{
				{uri: "/v1/browse?space=v3&prefix=low/leased/&limit=250"},
				{uri: "/v1/browse?space=v3&prefix=low/&totals=true"},
				{uri: "/v1/browse?space=v3&prefix=low/&contains=none"},
				{uri: "/v1/browse?space=v3&key=low/large/0"},
				{uri: "/v1/browse?key=/low/large/0"},
			},
		}
	},
	"GET /v1/top": func() payloads {
		return payloads{
			small:       []payload{{uri: "/v1/top"}},
			largeOutput: []payload{{uri: "/v1/top?sort=bytes&limit=200"}},
		}
	},
	"GET " + passwordCheck: func() (p payloads) {
		for i := range 32 {
			p.small = append(p.small, payload{basic: fmt.Sprint(bystanderUser, ":", i)})
		}
		p.largeInput = []payload{{basic: bystanderUser + ":" + string(filler(largestHeader*3/4))}}
		return p
	},
}

// largeForm sets a v2 value whose bytes take six times as much space in JSON.
var largeForm = sync.OnceValue(func() []byte { return []byte("value=" + strings.Repeat("\x01", largeValueSize)) })

func filler(size int) []byte { return bytes.Repeat([]byte("x"), size) }

func largeKey() []byte { return append([]byte("low/"), filler(largestMessage)...) }

// everything requests all keys of the attacker's user.
func everything() *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte("low/"), RangeEnd: []byte("low0")}
}

// encode returns the payload for a message.
func encode(m proto.Message) payload {
	binary, binaryErr := proto.Marshal(m)
	text, textErr := protojson.Marshal(m)
	if err := cmp.Or(binaryErr, textErr); err != nil {
		panic(err) // the message is a constant
	}
	return payload{proto: binary, text: text}
}

func repeated(count int, p payload) payload {
	p.repeat = count
	return p
}

// A field is an encoded field of a message that has no generated Go type.
type field struct {
	proto []byte
	json  string
}

// fields returns the payload for a message with the given fields.
func fields(list ...field) (p payload) {
	var members []string
	for _, f := range list {
		p.proto = append(p.proto, f.proto...)
		members = append(members, f.json)
	}
	p.text = []byte("{" + strings.Join(members, ",") + "}")
	return p
}

func bytesField(number protowire.Number, name string, value []byte) field {
	return field{
		proto: protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value),
		json:  `"` + name + `":"` + base64.StdEncoding.EncodeToString(value) + `"`,
	}
}

func numberField(number protowire.Number, name string, value uint64) field {
	return field{
		proto: protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), value),
		json:  fmt.Sprintf("%q:%d", name, value),
	}
}

// leaderField returns the field that identifies a leader in Proclaim and Resign.
func leaderField(key string) field {
	leader := fields(
		bytesField(1, "name", []byte(election)),
		bytesField(2, "key", []byte(key)),
		numberField(3, "rev", leaderRevision),
		numberField(4, "lease", leaderLease))
	f := bytesField(1, "leader", leader.proto)
	f.json = `"leader":` + string(leader.text)
	return f
}

// emptyElements returns the payload for a message with one repeated field, whose elements are empty messages.
func emptyElements(number protowire.Number, name string, count int) payload {
	return fields(field{
		proto: bytes.Repeat(bytesField(number, name, nil).proto, count),
		json:  `"` + name + `":[` + strings.Repeat("{},", count-1) + "{}]",
	})
}
