package etcdv2

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
)

// unchecked maps each Operation field that does not come from the response to its source.
var unchecked = map[string]string{
	"Process":      "the client",
	"Call":         "the client",
	"Return":       "the client",
	"Op":           "the request",
	"User":         "the request",
	"Key":          "the request",
	"Arg":          "the request",
	"Prev":         "the request",
	"PrevIndex":    "the request",
	"TTL":          "the request",
	"WaitIndex":    "the request",
	"Recursive":    "the request",
	"Variants":     "the request",
	"BackupID":     "the request",
	"Tables":       "the request",
	"Table":        "the request",
	"Mode":         "the request",
	"Archive":      "the request",
	"ArchiveEntry": "the request",
	"Member":       "the client",
	"Behavior":     "the client",
	"GaveUp":       "the client",
	"KeptConn":     "the client",
	"EventsAt":     "the client",
	"Error":        "free text; violations are recorded in Malformed",
	"SavedAccess":  "for snapshots, see TestManagementPermissionsAreChecked",
	"V3":           "for the v3 API, see package etcdv3",
	"Cluster":      "for runs with a formation, see TestFormationCheckersDetectViolations",
	"Saved":        "for backups of tables, see TestIncorrectTableRestoresAreDetected",
	"Outcome":      "derived from the response by the client",
}

// everyField builds a run whose responses populate every field.
func everyField(s *runBuilder) {
	do := func(o jepsen.Operation) { s.do(o) }
	do(jepsen.Operation{Op: jepsen.Write, Key: "/f/a", Arg: "a0", TTL: 9})
	do(jepsen.Operation{Op: jepsen.Write, Key: "/f/a", Arg: "a1", TTL: 5})
	do(jepsen.Operation{Op: jepsen.MakeDir, Key: "/f/d", TTL: 7})
	do(jepsen.Operation{Op: jepsen.InOrder, Key: "/f/d", Arg: "i0"})
	do(jepsen.Operation{Op: jepsen.Read, Key: "/f/a"})
	do(jepsen.Operation{Op: jepsen.Read, Key: "/f/none"})
	do(jepsen.Operation{Op: jepsen.List, Key: "/f"})
	do(jepsen.Operation{Op: jepsen.CAS, Key: "/f/a", Arg: "a2", Condition: jepsen.Condition{Prev: "other"}})
	do(jepsen.Operation{Op: jepsen.Refresh, Key: "/f/a", TTL: 3})
	from := uint64(s.Kernel.Index())
	do(jepsen.Operation{Op: jepsen.RemoveAll, Key: "/f/d"})
	i := s.poll(jepsen.Operation{
		Key:          "/f",
		WatchOptions: jepsen.WatchOptions{Recursive: true, WaitIndex: from},
	}, func() { s.Pass(100 * time.Millisecond) })
	for j := range s.Run.Commits {
		for _, e := range s.Run.Commits[j].Events {
			if o := &s.Run.History[i]; e.Index > from && len(o.Events) == 0 {
				o.Events = []jepsen.Event{visible(e)}
			}
		}
	}
	do(jepsen.Operation{Op: jepsen.Delete, Key: "/f/a"})
}

// other modifies a value of a response. It returns false if there is nothing to modify.
func other(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.String:
		v.SetString(v.String() + "x")
	case reflect.Int, reflect.Int64:
		v.SetInt(v.Int() + 1)
	case reflect.Uint64:
		v.SetUint(v.Uint() + 1000) // adding only 1 could select an entry that changed nothing
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	default:
		return false
	}
	return true
}

// eachValue calls f for each scalar in v, with its field path.
func eachValue(v reflect.Value, path string, f func(path string, v reflect.Value)) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			eachValue(v.Field(i), path+"."+v.Type().Field(i).Name, f)
		}
	case reflect.Slice:
		for i := range v.Len() {
			eachValue(v.Index(i), path, f)
		}
	default:
		f(path, v)
	}
}

// Corrupting any response field must cause a finding. This test fails for a new Operation field until a checker covers
// it.
func TestCheckersDetectCorruptionOfAnyResponseField(t *testing.T) {
	s := newRunBuilder(t)
	everyField(s)
	r := s.End()
	// Enable the checks that need configurations.
	r.Configurations = []jepsen.Configuration{{Member: "n9", Life: 1, At: 1, Stage: jepsen.Used}}
	requireValid(t, r)
	// These fields are redundant, or absent from this kind of response.
	same := map[string]string{
		".Nodes.Deadline":       "in saved snapshots only",
		".Events.Deadline":      "in the log only",
		".Events.Offset":        "in the log only",
		".Events.Refresh":       "in the log only",
		".Events.Now":           "in the log only",
		".Events.Archive":       "in the log only",
		".Events.ArchiveNow":    "in the log only",
		".Events.Table":         "in the log only",
		".Events.Overwrite":     "in the log only",
		".Events.IncludeLeased": "in the log only",
	}
	fired := map[string]bool{}
	tried := 0
	for i := range r.History {
		whole := reflect.ValueOf(&r.History[i]).Elem()
		for _, field := range reflect.VisibleFields(whole.Type()) {
			if field.Anonymous || unchecked[field.Name] != "" {
				continue
			}
			eachValue(whole.FieldByIndex(field.Index), "."+field.Name, func(path string, v reflect.Value) {
				before := reflect.New(v.Type()).Elem()
				before.Set(v)
				if same[path] != "" || !other(v) {
					return
				}
				tried++
				found := false
				for _, c := range Checkers() {
					found = found || len(c.Check(r, generousLimits).Findings) > 0
				}
				if !before.IsZero() {
					assert.True(t, found, "%s of %s is %v and not %v, and no checker minds",
						path, r.Describe(&r.History[i]), v, before)
				}
				fired[path] = fired[path] || found
				v.Set(before)
			})
		}
	}
	for path, found := range fired {
		assert.True(t, found, "no checker detects a wrong %s", path)
	}
	require.Greater(t, tried, 200)
}
