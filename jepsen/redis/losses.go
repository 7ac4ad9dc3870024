package redis

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"holdfast/jepsen/members"
)

// trio brings up a cluster of three.
func (r *run) trio(ctx context.Context) ([]*node, error) {
	nodes, err := r.placeAll()
	if err == nil {
		err = errors.Join(startAll(nodes), inTurn(ctx, scripts[0], nodes))
	}
	return nodes, err
}

// replace loses a node with its disk, and lets a new one take its place, while clients work.
func (r *run) replace(ctx context.Context) error {
	nodes, err := r.trio(ctx)
	if err != nil {
		return err
	}
	left := []string{nodes[0].ClientURL, nodes[1].ClientURL}
	report, err := members.UnderLoad(ctx, left, user, func(use func([]string)) error {
		if err := errors.Join(nodes[2].Kill(), os.RemoveAll(nodes[2].DataDir), os.RemoveAll(nodes[2].persistent)); err != nil {
			return err
		}
		n, err := r.place(4)
		if err == nil {
			err = n.Start()
		}
		if err == nil {
			_, err = n.await(ctx, "", "idle")
		}
		if err != nil {
			return err
		}
		body := n.body("join_cluster", object{"nodes": []string{nodes[0].host, nodes[2].host}})
		body["node"].(object)["identity"] = object{"rack_id": "rack-3"}
		for status := 0; status != http.StatusNotAcceptable; pause(ctx, pollPause) { // the others notice the loss after a moment
			if status, _, err = n.call(ctx, http.MethodPost, "/v1/bootstrap/validate/join_cluster", "", body); err != nil {
				return err
			}
		}
		details, err := n.fails(ctx, "join_cluster", body, "repair_required")
		if err != nil {
			return err
		}
		if fmt.Sprint(details["replace_candidate"]) != "3" || !strings.Contains(fmt.Sprint(details["failed_nodes"]), "rack_id:rack-3 uid:3") {
			return fmt.Errorf("repair_required with %v", details)
		}
		body["node"].(object)["identity"] = object{"rack_id": "rack-3", "uid": details["replace_candidate"]}
		if _, _, err := n.call(ctx, http.MethodPost, "/v1/bootstrap/join_cluster", "", body); err != nil {
			return err
		}
		if s, err := n.await(ctx, "", "completed", "error"); err != nil || s.Bootstrap.State == "error" {
			return fmt.Errorf("the replacement: %+v: %w", s.Bootstrap, errors.Join(err, errRefused))
		}
		use(append(left, n.ClientURL))
		nodes[2] = n
		if err := complete(ctx, nodes, 3); err != nil {
			return err
		}
		list, err := n.list(ctx)
		if err != nil || list[2].UID != 3 || list[2].Addr != n.host {
			return fmt.Errorf("the new node has not taken the place of the old one: %+v: %w", list, errors.Join(err, errRefused))
		}
		return nil
	})
	if err != nil {
		return err
	}
	fmt.Fprintf(r.Out, "              %d writes acknowledged, %d lost or missed by the watch\n", report.Writes, len(report.Wrong))
	return report.Err()
}

// restartAll kills all nodes, and starts them again. Nobody has to help.
func (r *run) restartAll(ctx context.Context) error {
	nodes, err := r.trio(ctx)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		err = errors.Join(err, n.Kill())
	}
	if err = errors.Join(err, startAll(nodes)); err != nil {
		return err
	}
	for _, n := range nodes {
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
		if _, err := n.await(ctx, "", "completed"); err != nil {
			return err
		}
	}
	return complete(ctx, nodes, 3)
}

const keys = 200

func (n *node) fill(ctx context.Context) error {
	for i := range keys {
		if status, answer, err := n.call(ctx, http.MethodPut, fmt.Sprintf("/v2/keys/kept/%d?value=%d", i, i), user, nil); err != nil || status/100 != 2 {
			return fmt.Errorf("write: %d %s: %w", status, answer, errors.Join(err, errRefused))
		}
	}
	return nil
}

func (n *node) kept(ctx context.Context) error {
	_, answer, err := n.call(ctx, http.MethodGet, "/v2/keys/kept", user, nil)
	if count := bytes.Count(answer, []byte(`"key":"/kept/`)); err != nil || count != keys {
		return fmt.Errorf("%s has %d of %d keys: %w", n.Name, count, keys, errors.Join(err, errRefused))
	}
	return nil
}

// recoverFromData loses two of three disks. A new node goes on with raft/ of the third.
func (r *run) recoverFromData(ctx context.Context) error {
	nodes, err := r.trio(ctx)
	if err == nil {
		err = nodes[0].fill(ctx)
	}
	for _, n := range nodes {
		err = errors.Join(err, n.Kill())
	}
	if err != nil {
		return err
	}
	if err := r.recoverCluster(ctx, nodes, filepath.Join(nodes[0].persistent, "raft")); err != nil {
		return err
	}
	// The old node must not use the same log.
	if err := nodes[0].Start(); err != nil {
		return err
	}
	if code, _, err := nodes[0].Wait(ctx); err != nil || code != 1 || !strings.Contains(nodes[0].LogTail(), "in use") {
		return fmt.Errorf("an old node starts on data that another one uses: exit code %d: %w", code, errors.Join(err, errRefused))
	}
	return nil
}

// recoverFromArchive loses all three nodes. A new one begins with an archive.
func (r *run) recoverFromArchive(ctx context.Context) error {
	nodes, err := r.trio(ctx)
	if err == nil {
		err = nodes[0].fill(ctx)
	}
	if err != nil {
		return err
	}
	status, archive, err := nodes[1].call(ctx, http.MethodGet, "/v1/snapshot", user, nil)
	if err != nil || status != http.StatusOK {
		return fmt.Errorf("save: %d: %w", status, errors.Join(err, errRefused))
	}
	file := filepath.Join(r.Dir, "saved.snap")
	for _, n := range nodes {
		err = errors.Join(err, n.Kill())
	}
	if err = errors.Join(err, os.WriteFile(file, archive, 0o600)); err != nil {
		return err
	}
	return r.recoverCluster(ctx, nodes, file)
}

// recoverCluster makes a new cluster from what is saved, and grows it to three. An old node that comes back with its disk has
// no part in it.
func (r *run) recoverCluster(ctx context.Context, old []*node, from string) error {
	var nodes []*node
	for i := range 3 {
		n, err := r.place(4 + i)
		if err != nil {
			return err
		}
		nodes = append(nodes, n)
	}
	if err := startAll(nodes); err != nil {
		return err
	}
	for i, n := range nodes {
		action, body := "join_cluster", n.body("join_cluster", object{"nodes": []string{nodes[0].host}})
		if i == 0 {
			action, body = "recover_cluster", n.body("recover_cluster", object{})
			body["recovery_filename"] = from
		}
		body["node"].(object)["identity"] = object{"rack_id": fmt.Sprint("rack-", i+1), "uid": i + 1}
		if _, err := n.await(ctx, "", "idle"); err != nil {
			return err
		}
		if status, answer, err := n.call(ctx, http.MethodPost, "/v1/bootstrap/"+action, "", body); err != nil || status != http.StatusOK {
			return fmt.Errorf("%s: %d %s: %w", action, status, answer, errors.Join(err, errRefused))
		}
		if s, err := n.await(ctx, "", "completed", "error"); err != nil || s.Bootstrap.State == "error" {
			return fmt.Errorf("%s: %+v: %w", action, s.Bootstrap, errors.Join(err, errRefused))
		}
		if i == 0 {
			if err := old[1].Start(); err != nil {
				return err
			}
		}
	}
	if err := complete(ctx, nodes, 3); err != nil {
		return err
	}
	for i, n := range nodes {
		if err := n.kept(ctx); err != nil {
			return err
		}
		if list, err := n.list(ctx); err != nil || len(list) != 3 || list[i].UID != i+1 || list[i].Addr != n.host {
			return fmt.Errorf("%s sees %+v: %w", n.Name, list, errors.Join(err, errRefused))
		}
	}
	short, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := old[1].use(short); err == nil {
		return errors.New("an old node still accepts writes alongside the recovered cluster")
	}
	return nil
}

// hostile sends what no script should.
func (r *run) hostile(ctx context.Context) error {
	nodes, err := r.placeAll()
	if err != nil {
		return err
	}
	n := nodes[0]
	if err := n.Start(); err != nil {
		return err
	}
	if _, err := n.await(ctx, "", "idle"); err != nil {
		return err
	}
	const path = "/v1/bootstrap/create_cluster"
	body := n.body("create_cluster", object{"name": clusterName})
	for _, h := range []struct {
		name, kind, content string
		want                int
		origin              string
	}{
		{"10 MiB", "application/json", strings.Repeat(" ", 10<<20), http.StatusRequestEntityTooLarge, ""},
		{"deep JSON", "application/json", strings.Repeat(`{"a":`, 1<<19), http.StatusBadRequest, ""},
		{"a form", "application/x-www-form-urlencoded", `{"cluster":{"name":"a"}}`, http.StatusBadRequest, ""},
		{"plain text", "text/plain", `{"cluster":{"name":"a"}}`, http.StatusBadRequest, ""},
		{"a script of a web page", "application/json", `{"cluster":{"name":"a"}}`, http.StatusForbidden, "http://" + n.host + ":2379"},
	} {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, n.ClientURL+path, strings.NewReader(h.content))
		if err != nil {
			return err
		}
		request.Header.Set("Content-Type", h.kind)
		if h.origin != "" {
			request.Header.Set("Origin", h.origin)
		}
		response, err := client.Do(request)
		if err != nil {
			return fmt.Errorf("%s: %w", h.name, err)
		}
		if err := response.Body.Close(); err != nil || response.StatusCode != h.want || h.want == http.StatusBadRequest && response.Header.Get("Access-Control-Allow-Origin") != "" {
			return fmt.Errorf("%s: %d with %v: %w", h.name, response.StatusCode, response.Header, errors.Join(err, errRefused))
		}
	}
	if err := r.race(ctx, n, path, body); err != nil {
		return err
	}
	log, err := os.ReadFile(n.LogFile)
	if err != nil || bytes.Contains(log, []byte("Basic ")) || bytes.Contains(log, []byte("password")) {
		return fmt.Errorf("the log has credentials: %w", errors.Join(err, errRefused))
	}
	return n.use(ctx)
}

// race sends many requests at once, of which one may be accepted.
func (r *run) race(ctx context.Context, n *node, path string, body any) error {
	const posts, atOnce = 10_000, 100
	var mu sync.Mutex
	accepted, work := 0, make(chan struct{}, posts)
	for range posts {
		work <- struct{}{}
	}
	close(work)
	errs := make([]error, atOnce)
	var wg sync.WaitGroup
	for i := range atOnce {
		wg.Go(func() {
			for range work {
				status, answer, err := n.call(ctx, http.MethodPost, path, "", body)
				switch {
				case err == nil && status == http.StatusOK:
					mu.Lock()
					accepted++
					mu.Unlock()
				case err != nil || status != http.StatusConflict:
					errs[i] = fmt.Errorf("one of many at once: %d %s: %w", status, answer, errors.Join(err, errRefused))
					return
				}
			}
		})
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil || accepted != 1 {
		return fmt.Errorf("%d of %d concurrent requests were accepted: %w", accepted, posts, errors.Join(err, io.EOF))
	}
	_, err := n.await(ctx, "", "completed")
	return err
}
