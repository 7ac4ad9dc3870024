//go:build wasip1

package main

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"holdfast/kernel"
	"holdfast/node"
	"holdfast/wal"
)

// injectOperatorErrors starts the named member with wrong flags and damaged files, as an operator might after a
// disaster. Each start must fail, and must not prevent the member from starting once the mistake is corrected.
func (d *drill) injectOperatorErrors(name string) {
	dir := dataDir(name)
	start := func(adjust func(*node.Config)) error {
		cfg := d.configure(name, d.IP)
		adjust(cfg)
		n := node.New(*cfg)
		if err := n.Start(context.Background()); err != nil {
			return err
		}
		return n.Close()
	}
	rejected := func(mistake string, adjust func(*node.Config)) {
		if start(adjust) == nil {
			must(mistake, errors.New("the member started"))
		}
	}
	asServer := func(cfg *node.Config) { cfg.Mode = node.ModeServer }

	rejected("peer URL without a port", func(cfg *node.Config) { cfg.PeerURLs = []string{"http://" + d.IP} })
	rejected("long name", func(cfg *node.Config) { cfg.Name = strings.Repeat("n", kernel.MaxNameBytes+1) })
	rejected("peer port in use", func(cfg *node.Config) { cfg.ListenPeer = append(cfg.ListenPeer, cfg.ListenPeer...) })

	must("create etcd's directories", errors.Join(os.MkdirAll("/etcd/member/snap", 0o700), os.Mkdir("/etcd/member/wal", 0o700)))
	for _, wrong := range []string{"/etcd/member", "/etcd", node.RaftDir(dir), filepath.Join(dir, "raft")} {
		if _, err := node.CheckDataDir(wrong); !node.HasEtcdData(wrong) { // only a start examines etcd's files
			mustFail("check "+wrong, err, node.ErrNotDataDirectory)
		}
		mustFail("start in "+wrong, start(func(cfg *node.Config) { asServer(cfg); cfg.DataDir = wrong }),
			node.ErrNotDataDirectory)
		mustFail("recover "+wrong, d.checkRecovery(wrong), node.ErrNoData)
	}
	_, err := node.CheckDataDir("/new/data")
	must("check a new directory", err)

	member := node.RaftDir(dir)
	must("unmount the log's disk", errors.Join(os.Rename(member, "/unmounted"), os.Symlink("/mnt/member", member)))
	mustFail("start without the log's disk", start(asServer), fs.ErrNotExist)
	must("mount the log's disk", errors.Join(os.Mkdir("/mnt", 0o700), os.Rename("/unmounted", "/mnt/member")))

	edit := func(file, old, replacement string, try func()) {
		path := filepath.Join(member, file)
		content, err := os.ReadFile(path)
		must("read "+path, err)
		must("edit "+path, os.WriteFile(path, bytes.Replace(content, []byte(old), []byte(replacement), 1), 0o600))
		try()
		must("repair "+path, os.WriteFile(path, content, 0o600))
	}
	for _, field := range []string{`{`, `"member_id":"`, `"cluster_id":"`, `"lineage_id":"`} {
		edit("id", field, field+"x", func() {
			_, err := node.CheckDataDir(dir)
			mustFail("check a damaged ID file", err, node.ErrDamaged)
			mustFail("start with a damaged ID file", start(asServer), node.ErrDamaged)
			mustFail("recover with a damaged ID file", d.checkRecovery(dir), node.ErrDamaged)
		})
	}
	edit("id", `"version":`, `"version":1`, func() { rejected("data of a later version", asServer) })
	edit("id", `{`, `{"recovering":true,`, func() {
		mustFail("start during a recovery", start(asServer), node.ErrRecovering)
	})
	edit("log/header", "", "x", func() { mustFail("recover a damaged log", d.checkRecovery(dir), wal.ErrCorrupt) })

	// Flags that apply only to a new cluster are ignored, and so is a peer URL that other hosts cannot reach.
	s := d.start("renamed", d.IP, func(cfg *node.Config) {
		cfg.DataDir = dir
		cfg.Token = "other"
		cfg.PeerURLs = []string{"http://127.0.0.1:2380"}
		cfg.Initial = []node.InitialMember{
			{Name: cfg.Name, PeerURLs: cfg.PeerURLs},
			{Name: secondName, PeerURLs: []string{"http://" + secondIP + ":2380"}},
		}
	})
	s.awaitReady().request("PUT", "/v2/keys/drill?value=kept", nil)
	d.addUnreachable(s)
}

// addUnreachable adds a member that listens on the wrong port, and therefore receives no entries. It must keep waiting
// while s is running, and give up once s has stopped.
func (d *drill) addUnreachable(s *server) {
	ctx, cfg := context.Background(), d.configure(secondName, secondIP)
	cfg.Existing = true
	cfg.BootstrapTimeout = time.Second
	cfg.ListenPeer = []string{secondIP + ":2381"}
	cfg.Fatal = nil
	cfg.Initial = []node.InitialMember{
		{Name: cfg.Name, PeerURLs: cfg.PeerURLs},
		{Name: firstName, PeerURLs: []string{"http://" + s.ip + ":2380"}},
	}
	mustFail("start before being added", node.New(*cfg).Start(ctx), node.ErrNotMember)
	_, err := s.Member().AddMember(ctx, node.Embedder(), cfg.PeerURLs, false)
	must("add a member", err)
	n := node.New(*cfg)
	must("start the added member", n.Start(ctx))
	time.Sleep(2 * cfg.BootstrapTimeout)
	must("wait for the first entry", n.Err())
	s.stop()
	await("give up without peers", func() bool { return n.Err() != nil })
	mustFail("give up without peers", n.Err(), node.ErrUnverified)
}
