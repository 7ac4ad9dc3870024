package etcdv3

import (
	"reflect"

	"google.golang.org/protobuf/reflect/protoreflect"

	"holdfast/jepsen/internal/swarm"
)

const (
	// One in unvalidatedOneIn requests may be invalid. In such a request, one in defectOneIn choices is made badly on
	// purpose.
	unvalidatedOneIn = 8
	defectOneIn      = 12
	// maxAttempts limits the attempts to generate a valid request. Some methods have none.
	maxAttempts = 6
	// maxDepth limits the nesting of transactions.
	maxDepth = 3
	// Lists have up to shortList elements. One in longListOneIn outermost lists can be as long as the seed allows.
	shortList     = 3
	longListOneIn = 6
)

// variantWeights holds the relative frequencies of the requests in a transaction and on a watch stream.
var variantWeights = map[Kind]int{
	Range: 3, Put: 4, Delete: 2, Txn: 2,
	CreateWatch: 4, CancelWatch: 1, RequestProgress: 3,
}

// generator generates requests by walking the descriptors of their messages. It decides which fields are present, and
// takes their values from a vocabulary.
type generator struct {
	*vocabulary
	// unvalidated and depth describe the request that is being generated.
	unvalidated bool
	depth       int
}

// generate returns a random request for a method.
func (g *generator) generate(method Kind) Request {
	if !method.descriptor().IsStreamingClient() {
		return g.message(method)
	}
	r := Request{Kind: method}
	for range g.listLength() {
		r.Stream = append(r.Stream, g.message(method))
	}
	return r
}

// message returns one random message for a method. Most messages are valid.
func (g *generator) message(method Kind) (r Request) {
	g.unvalidated = g.oneIn(unvalidatedOneIn)
	for range maxAttempts {
		r = Request{Kind: method}
		g.fill(method.descriptor().Input(), recordOf(&r), &r)
		if g.unvalidated || r.defects() == nil {
			break
		}
	}
	return r
}

// injectsDefect reports whether the next choice should be an invalid one.
func (g *generator) injectsDefect() bool { return g.unvalidated && g.oneIn(defectOneIn) }

// fill sets random fields of a message in record, which is r or one of its comparisons.
func (g *generator) fill(message protoreflect.MessageDescriptor, record reflect.Value, r *Request) {
	fields := bindings(message, record.Type())
	if len(fields) > 0 && fields[0].variant != "" {
		r.Kind = g.variant(fields)
	}
	for _, b := range fields {
		switch field := record.FieldByIndex(b.index); {
		case !b.appliesTo(record):
		case b.inline():
			g.fill(b.Message(), record, r)
		case !g.includes(b, record, r.Kind):
		case b.IsList():
			g.fillList(b, field, r)
		default:
			assign(field, g.scalar(b, r.Kind))
		}
	}
	// These flags are infrequent, so injectsDefect would almost never let them conflict with another field.
	if r.IgnoreValue && !g.unvalidated {
		r.Value = ""
	}
	if r.IgnoreLease && !g.unvalidated {
		r.Lease = 0
	}
}

// variant selects one of the alternatives of a message, or none.
func (g *generator) variant(alternatives []*binding) Kind {
	if g.depth > maxDepth {
		return alternatives[0].variant
	}
	if g.injectsDefect() && g.oneIn(len(alternatives)) {
		return ""
	}
	return swarm.Pick(g.rng, alternatives, func(b *binding) int {
		if b.variant == CreateWatch || b.variant == Txn { // streams need watches, and nesting grows exponentially
			return variantWeights[b.variant]
		}
		return variantWeights[b.variant] * swarm.Factor(g.env.Seed, string(b.variant))
	}).variant
}

// includes decides whether a field is present in a request of some kind.
func (g *generator) includes(b *binding, record reflect.Value, kind Kind) bool {
	if oneof := b.ContainingOneof(); oneof != nil { // the operands of a comparison, in the order of its targets
		target := int(record.FieldByName("Target").Int())
		if g.unvalidated {
			target = g.written // an operand of the wrong type counts as zero
		}
		return oneof.Fields().Get(target%oneof.Fields().Len()) == b.FieldDescriptor
	}
	percent := swarm.Choose(g.env.Seed, string(b.FullName()), 0, 20, 40, 40, 60, 90)
	switch frequencyOf(b.name, kind) {
	case always:
		return true
	case required:
		return !g.injectsDefect() || !g.oneIn(1+2*g.depth) // a transaction has many keys
	case frequent:
		percent = 50 + percent/2
	case infrequent:
		percent /= 3
	}
	return g.rng.IntN(100) < percent
}

// frequency describes how often a field is present.
type frequency int

const (
	optional   frequency = iota // as often as the seed determines, which may be never
	infrequent                  // a third as often, because the field hides the effects of others
	frequent                    // in at least half of the requests
	required                    // in all valid requests
	always
)

// frequencyOf returns the frequency of a field of [Request] or [Compare].
func frequencyOf(field string, kind Kind) frequency {
	switch field {
	case "Election", "Member": // the zero values are outside of what the workloads may change
		return always
	case "Key", "Value", "User", "Role", "Password", "TTL", "Create":
		return required
	case "Then", "Else", "If", "Target", "Result", "Permission", "Start":
		return frequent
	case "CountOnly", "MinMod", "MaxMod", "MinCreate", "MaxCreate", "IgnoreValue", "IgnoreLease", "NoPassword":
		return infrequent
	}
	switch {
	case field == "Lease" && !kind.is(Put, Grant), field == "Revision" && kind == Compact:
		return required
	case field == "End" && !kind.is(Delete, Txn):
		return frequent
	}
	return optional
}

func (g *generator) listLength() int {
	if g.depth == 0 && g.oneIn(longListOneIn) {
		return 1 + g.rng.IntN(swarm.Choose(g.env.Seed, "list length", shortList, 8, 8, 24))
	}
	return 1 + g.rng.IntN(shortList)
}

func (g *generator) fillList(b *binding, list reflect.Value, r *Request) {
	if branch, isBranch := list.Addr().Interface().(*[]Request); isBranch {
		*branch = g.branch(b.Message())
		return
	}
	// These lists are conjunctions, so long ones would rarely select anything.
	for range pick(g.client, 1, 1, 1, 2, shortList) {
		if b.Message() != nil {
			g.fill(b.Message(), appendZero(list), r)
		} else {
			assign(appendZero(list), g.scalar(b, r.Kind))
		}
	}
}

// branch returns a branch of a transaction. It usually drops the operations that conflict with earlier ones.
func (g *generator) branch(operation protoreflect.MessageDescriptor) (list []Request) {
	length := g.listLength()
	g.depth++
	var earlier []*Request
	for range length {
		r := new(Request)
		g.fill(operation, recordOf(r), r)
		if !r.conflictsWith(earlier) || g.unvalidated {
			list = append(list, *r)
			earlier = append(earlier, r.all()...)
		}
	}
	g.depth--
	return list
}

// scalar returns a value for a field that is not a message.
func (g *generator) scalar(b *binding, kind Kind) any {
	switch b.Kind() {
	case protoreflect.BoolKind:
		return true
	case protoreflect.EnumKind:
		defined := b.Enum().Values()
		if g.injectsDefect() {
			return defined.Len()
		}
		if b.IsList() {
			return g.rng.IntN(defined.Len())
		}
		return 1 + g.rng.IntN(defined.Len()-1) // an absent field has the value 0
	}
	return g.valueFor(b.name, kind)
}
