package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: server SELF MEMBER...")
	}
	s := &server{fsm: &fsm{state: newState()}, bug: os.Getenv("BUG")}
	if s.bug != "" && s.bug != "stale-read" && s.bug != "early-ack" {
		log.Fatalf("BUG=%s: specify stale-read or early-ack", s.bug)
	}
	var err error
	if s.raft, err = startRaft(os.Args[1], os.Args[2:], s.fsm); err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(":8000", s))
}

type server struct {
	raft *raft.Raft
	fsm  *fsm
	bug  string
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	value, err := s.execute(command{Key: r.FormValue("key"), Value: r.FormValue("value")})
	switch {
	case errors.Is(err, raft.ErrNotLeader): // the command is not in the log
		http.Error(w, err.Error(), http.StatusMisdirectedRequest)
	case err != nil: // the command may still be committed
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		fmt.Fprint(w, value)
	}
}

// execute replicates a command, and returns its result. Reads go through the log too, which is the simplest way to make
// them linearizable.
func (s *server) execute(c command) (string, error) {
	isLeader := s.raft.State() == raft.Leader
	if s.bug == "stale-read" && isLeader && c.Value == "" {
		// Wrong: a new leader may not have applied all committed writes, and an old one may have been replaced.
		return s.fsm.current().Values[c.Key], nil
	}
	data, err := json.Marshal(c)
	if err != nil {
		return "", err
	}
	applied := s.raft.Apply(data, time.Second)
	if s.bug == "early-ack" && isLeader && c.Value != "" {
		// Wrong: the write is lost if the leader fails before a majority has stored it.
		return c.Value, nil
	}
	if err := applied.Error(); err != nil {
		return "", err
	}
	return applied.Response().(string), nil
}
