package etcdv2

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/jepsen"
)

// explained returns the explanation for a history that is not linearizable.
func explained(t *testing.T, key string, h jepsen.History) *Explanation {
	t.Helper()
	e := Explain(&jepsen.Run{History: h}, key, 10*time.Second)
	require.NotNil(t, e, "it is linearizable")
	return e
}

// The explanation states why each operation cannot come next, and includes the state.
func TestExplanationStatesWhyHistoryIsNotLinearizable(t *testing.T) {
	wrote := jepsen.Operation{
		Process:    1,
		Call:       10,
		Return:     20,
		Op:         jepsen.Write,
		Key:        "/k",
		Arg:        "a",
		Outcome:    jepsen.OK,
		NodeResult: jepsen.NodeResult{ModifiedIndex: 5},
	}
	for why, o := range map[string]jepsen.Operation{
		`it returned "b", but the key is "a" (index = 5)`: {
			Op:         jepsen.Read,
			Outcome:    jepsen.OK,
			Result:     "b",
			NodeResult: jepsen.NodeResult{ModifiedIndex: 6},
		},
		`it returned index 4, but the key is "a" (index = 5)`: {
			Op:         jepsen.Read,
			Outcome:    jepsen.OK,
			Result:     "a",
			NodeResult: jepsen.NodeResult{ModifiedIndex: 4},
		},
		`it did not find the key, but the key is "a" (index = 5)`: {
			Op:         jepsen.Read,
			Outcome:    jepsen.OK,
			NodeResult: jepsen.NodeResult{Missing: true},
		},
		`it created the key, but the key is already "a" (index = 5)`: {
			Op:         jepsen.Create,
			Arg:        "x",
			Outcome:    jepsen.OK,
			NodeResult: jepsen.NodeResult{ModifiedIndex: 6},
		},
		`it succeeded with a condition that requires "z", but the key is "a" (index = 5)`: {
			Op:         jepsen.CAS,
			Arg:        "x",
			Outcome:    jepsen.OK,
			Condition:  jepsen.Condition{Prev: "z"},
			NodeResult: jepsen.NodeResult{ModifiedIndex: 6},
		},
		`it succeeded with a condition that requires index 3, but the key is "a" (index = 5)`: {
			Op:         jepsen.CAD,
			Outcome:    jepsen.OK,
			Condition:  jepsen.Condition{PrevIndex: 3},
			NodeResult: jepsen.NodeResult{ModifiedIndex: 6},
		},
		`it has index 5, but the last write had an index of at least 5`: {
			Op:         jepsen.Update,
			Arg:        "x",
			Outcome:    jepsen.OK,
			NodeResult: jepsen.NodeResult{ModifiedIndex: 5},
		},
		`it reported replacing "q", but the key is "a" (index = 5)`: {
			Op:         jepsen.Write,
			Arg:        "x",
			Result:     "q",
			Outcome:    jepsen.OK,
			NodeResult: jepsen.NodeResult{ModifiedIndex: 6},
		},
		`it was rejected because the key was absent, but the key is "a" (index = 5)`: {
			Op:       jepsen.Update,
			Arg:      "x",
			Outcome:  jepsen.Fail,
			Response: jepsen.Response{ErrorCode: 100},
		},
		`it was rejected because the value was "c", but the key is "a" (index = 5)`: {
			Op:        jepsen.CAS,
			Arg:       "x",
			Result:    "c",
			Outcome:   jepsen.Fail,
			Condition: jepsen.Condition{Prev: "z"},
			Response:  jepsen.Response{ErrorCode: 101},
		},
		`it was rejected with a condition that requires "a", but the key is "a" (index = 5), so it should have succeeded`: {
			Op:        jepsen.CAS,
			Arg:       "x",
			Outcome:   jepsen.Fail,
			Condition: jepsen.Condition{Prev: "a"},
			Response:  jepsen.Response{ErrorCode: 101},
		},
	} {
		o.Process = 2
		o.Call = 30
		o.Return = 40
		o.Key = "/k"
		e := explained(t, "/k", jepsen.History{o, wrote})
		assert.Equal(t, []int{0}, e.Order)
		assert.Equal(t, []string{`"a" (index = 5)`}, e.States)
		assert.Equal(t, []Rejection{{Op: 1, Why: why}}, e.Next, why)
	}
}

// Only the first invalid operation is reported. Operations with an unknown outcome may or may not be linearized.
func TestExplainReportsFirstInvalidOperation(t *testing.T) {
	e := explained(t, "/k", jepsen.History{
		{
			Process:    1,
			Call:       10,
			Return:     20,
			Op:         jepsen.Write,
			Key:        "/k",
			Arg:        "a",
			Outcome:    jepsen.OK,
			NodeResult: jepsen.NodeResult{ModifiedIndex: 5},
		},
		{Process: 2, Call: 30, Return: 40, Op: jepsen.Read, Key: "/k", Result: "z", Outcome: jepsen.OK},
		{Process: 3, Call: 35, Return: 60, Op: jepsen.Read, Key: "/k", Result: "y", Outcome: jepsen.OK},
		{Process: 1, Call: 50, Return: 70, Op: jepsen.Read, Key: "/k", Result: "x", Outcome: jepsen.OK},
	})
	require.Len(t, e.Next, 2)
	assert.Equal(t, 2, e.Ops[e.Next[0].Op].Process)
	assert.Equal(t, 3, e.Ops[e.Next[1].Op].Process)
}

// A linearizable history has no explanation.
func TestLinearizableHistoryHasNoExplanation(t *testing.T) {
	h := jepsen.History{{
		Process:    1,
		Call:       10,
		Return:     20,
		Op:         jepsen.Write,
		Key:        "/k",
		Arg:        "a",
		Outcome:    jepsen.OK,
		NodeResult: jepsen.NodeResult{ModifiedIndex: 5},
	}}
	assert.Nil(t, Explain(&jepsen.Run{History: h}, "/k", time.Second))
	assert.Nil(t, Explain(&jepsen.Run{History: h}, "/other", time.Second))
}
