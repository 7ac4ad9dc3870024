package main

import "maps"

// command is an entry of the log. It reads a key, after writing Value unless that is empty.
type command struct {
	Key, Value string
}

// state is the state machine. It uses no clock, randomness, goroutine or lock, so all members that apply the same
// commands reach the same state.
type state struct {
	Index  uint64 // of the last command in the log
	Values map[string]string
}

func newState() state { return state{Values: map[string]string{}} }

func (s *state) apply(index uint64, c command) (value string) {
	s.Index = index
	if c.Value != "" {
		s.Values[c.Key] = c.Value
	}
	return s.Values[c.Key]
}

func (s *state) clone() state { return state{Index: s.Index, Values: maps.Clone(s.Values)} }
