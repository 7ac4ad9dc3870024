package etcdv3

import (
	"cmp"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"

	"holdfast/jepsen/anomaly"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// maxListed is the number of elements of a list that a description includes.
const maxListed = 3

// Summary describes the request in one line.
func (o *Op) Summary() string {
	if o.Request.Kind == Watch {
		var spans []Span
		for _, r := range o.Request.Stream {
			if r.Kind == CreateWatch {
				spans = append(spans, r.Span)
			}
		}
		if len(spans) == 0 {
			return "watch stream"
		}
		return "watch stream of " + text(spans)
	}
	if o.Repair != nil {
		return o.Request.name() + " " + text(o.Repair)
	}
	return text(o.Request)
}

// Method returns the name of the request's method without its service, such as "Put".
func (o *Op) Method() string { return path.Base(string(o.Request.Kind)) }

// FirstKey returns the key of the request or, for a transaction or a stream, the first key in it. It returns "" if there
// is none.
func (o *Op) FirstKey() string {
	r := &o.Request
	key := r.Key
	for _, c := range r.If {
		key = cmp.Or(key, c.Key)
	}
	for _, part := range slices.Concat(r.Stream, r.Then, r.Else) {
		key = cmp.Or(key, part.Key)
	}
	return key
}

// ResponseSummary describes the response in one line. It returns "" if the response has only a header.
func (o *Op) ResponseSummary() string {
	switch {
	case o.Request.Kind != Txn:
		return fields(reflect.ValueOf(o.Response))
	case o.Response.Succeeded:
		return `the "then" branch ran`
	}
	return `the "else" branch ran`
}

// result returns a verb phrase for the outcome.
func (o *Op) result() string {
	if o.Outcome == ok {
		return "succeeded"
	}
	return fmt.Sprintf("failed with %q", o.Error)
}

// String identifies the operation by its client, method and member.
func (o *Op) String() string {
	return fmt.Sprintf("client %d's %s via %s", o.Client, o.Request.name(), o.Member)
}

// Evidence implements [anomaly.Witness].
func (o *Op) Evidence() anomaly.Evidence {
	if o == nil {
		return anomaly.Evidence{}
	}
	return anomaly.Evidence{At: o.Call, Text: o.String(), Member: o.Member, Operation: true, Process: o.Process}
}

// origin returns the write that created a revision or, if none was acknowledged, the revision's first appearance.
func (c *checker) origin(number int64) anomaly.Evidence {
	if o := c.writers[number]; o != nil {
		return o.Evidence()
	}
	rev := c.at(number)
	if rev == nil || rev.events == nil {
		return anomaly.Evidence{}
	}
	return anomaly.Event("", c.seen.first(number), "The cluster has reached revision %d: %s", number, text(rev.events))
}

// name returns the method of a request, and its keys.
func (r *Request) name() string {
	if r.Key == "" {
		return path.Base(string(r.Kind))
	}
	return path.Base(string(r.Kind)) + " of " + text(r.Span)
}

// text describes a message, or a part of one, in words. It omits zero fields and abbreviates long lists.
func text(part any) string {
	switch p := part.(type) {
	case string:
		return fmt.Sprintf("%q", p)
	case Span:
		if p.End == "" {
			return text(p.Key)
		}
		return text(p.Key) + " to " + text(p.End)
	case KV:
		return fmt.Sprintf("%q = %q from revision %d", p.Key, p.Value, p.Mod)
	case Event:
		if p.Deleted {
			return fmt.Sprintf("deletion of %q in revision %d", p.Key, p.Mod)
		}
		return text(p.KV)
	case *Message:
		return p.describe()
	case Compare:
		return p.describe()
	case Request:
		name := p.name()
		p.Kind = ""
		p.Span = Span{}
		if options := fields(reflect.ValueOf(p)); options != "" {
			return name + " (" + options + ")"
		}
		return name
	}
	switch v := reflect.ValueOf(part); v.Kind() {
	case reflect.Pointer:
		return text(v.Elem().Interface())
	case reflect.Struct:
		return "(" + cmp.Or(fields(v), "empty") + ")"
	case reflect.Slice:
		return listing(v)
	}
	return fmt.Sprint(part)
}

// describe returns the condition as a formula.
func (c Compare) describe() string {
	operand := text(cmp.Or(c.Version, c.Create, c.Mod, c.Lease))
	if c.Target == pb.Compare_VALUE {
		operand = text(c.Value)
	}
	operators := map[pb.Compare_CompareResult]string{
		pb.Compare_EQUAL:     "=",
		pb.Compare_NOT_EQUAL: "!=",
		pb.Compare_LESS:      "<",
		pb.Compare_GREATER:   ">",
	}
	return fmt.Sprintf("%s(%s) %s %s", strings.ToLower(c.Target.String()), text(c.Span), operators[c.Result], operand)
}

// describe returns a noun phrase for the message.
func (m *Message) describe() string {
	switch {
	case m.Compacted != 0:
		return fmt.Sprintf("a cancellation because of a compaction at revision %d", m.Compacted)
	case m.Canceled:
		return fmt.Sprintf("a cancellation of watch %d with the reason %q", m.ID, m.Reason)
	case m.Created:
		return fmt.Sprintf("a confirmation of watch %d at revision %d", m.ID, m.Revision)
	case len(m.Events) == 0:
		return fmt.Sprintf("a progress notification for revision %d", m.Revision)
	}
	return fmt.Sprintf("events up to revision %d: %s", m.Revision, text(m.Events))
}

// fields describes the nonzero fields of a struct.
func fields(v reflect.Value) string {
	var parts []string
	for i := range v.NumField() {
		switch name, value := fieldName(v, i), v.Field(i); {
		case value.IsZero() || name == "-":
		case value.Kind() == reflect.Bool:
			parts = append(parts, name)
		default:
			parts = append(parts, strings.TrimSpace(name+" "+text(value.Interface())))
		}
	}
	return strings.Join(parts, ", ")
}

// fieldName returns the name that field i of a struct has in a history, which is empty for an embedded struct.
func fieldName(v reflect.Value, i int) string {
	name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
	return name
}

// listing describes the first elements of a slice.
func listing(v reflect.Value) string {
	var parts []string
	for i := range min(v.Len(), maxListed) {
		parts = append(parts, text(v.Index(i).Interface()))
	}
	if v.Len() > maxListed {
		parts = append(parts, fmt.Sprintf("%d more", v.Len()-maxListed))
	}
	return cmp.Or(strings.Join(parts, " and "), "none")
}

// difference describes the first difference between two parts of the same type, or returns "" if they are equal.
func difference(name string, got, want any) string {
	if reflect.DeepEqual(got, want) {
		return ""
	}
	a := reflect.ValueOf(got)
	b := reflect.ValueOf(want)
	inner := ""
	switch a.Kind() {
	case reflect.Struct:
		for i := 0; i < a.NumField() && inner == ""; i++ {
			inner = difference(strings.TrimSuffix(name+"."+fieldName(a, i), "."), a.Field(i).Interface(), b.Field(i).Interface())
		}
	case reflect.Slice:
		for i := 0; i < min(a.Len(), b.Len()) && inner == ""; i++ {
			inner = difference(fmt.Sprintf("%s[%d]", name, i), a.Index(i).Interface(), b.Index(i).Interface())
		}
	}
	return cmp.Or(inner, fmt.Sprintf("%s is %s; expected %s", name, text(got), text(want)))
}
