package node_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"holdfast/internal/bubble"
	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/auth"
	"holdfast/node/backup/tables"
	"holdfast/node/internal/request"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestErrorsMapToOutcomes(t *testing.T) {
	tests := []struct {
		name      string
		err       error
		want      node.Outcome
		temporary error
	}{
		{name: "success", err: nil, want: node.Applied},
		{name: "unrecognized error", err: io.ErrUnexpectedEOF, want: node.Unknown},
		{name: "canceled context", err: context.Canceled, want: node.Unknown},
		{name: "unknown", err: node.ErrUnknown, want: node.Unknown},
		{name: "unknown with a temporary cause", err: errors.Join(node.ErrUnknown, node.ErrStopped), want: node.Unknown},
		{name: "unknown marked as rejected", err: request.Reject(node.ErrUnknown), want: node.Unknown},
		{name: "canceled restore without a result", err: tables.ErrNoResult, want: node.Unknown},
		{name: "marked as rejected", err: request.Reject(io.ErrUnexpectedEOF), want: node.Rejected},
		{name: "rejected by the kernel", err: &kernel.Error{Code: kernel.CodeTestFailed}, want: node.Rejected},
		{name: "invalid user", err: &auth.Error{Reason: auth.Invalid}, want: node.Rejected},
		{name: "password queue full", err: auth.ErrBusy, want: node.Rejected},
		{name: "unauthenticated", err: node.ErrUnauthenticated, want: node.Rejected},
		{name: "permissions unknown", err: node.ErrNotCaughtUp, want: node.Rejected},
		{name: "leader cannot decode", err: request.ErrUnreadable, want: node.Rejected},
		{name: "no leader", err: fmt.Errorf("x: %w", node.ErrNoLeader), want: node.Rejected, temporary: node.ErrNoLeader},
		{name: "read timeout", err: node.ErrTimeout, want: node.Rejected, temporary: node.ErrTimeout},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, node.OutcomeOf(tt.err))
			assert.Equal(t, tt.temporary, node.Temporary(tt.err))
		})
	}
}

func TestErrorsWithoutSideEffectsHaveRejectedOutcome(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		n := startNode(t)
		m := n.Member()
		ctx := t.Context()
		root := node.Embedder()
		v3 := m.V3(root)
		write := func(command kernel.KeyCommand) error { return errorOf(m.Write(ctx, root, &command, false)) }
		restore := func(archive io.Reader) error {
			r, err := m.BeginRestore(root)
			require.NoError(t, err)
			defer r.Close()
			return r.Run(ctx, archive)
		}
		_, _, leaseErr := v3.Grant(ctx, 1, 1<<40)
		_, _, tokenErr := m.CreateToken(ctx, root, "missing", 0)
		_, _, changeErr := m.ChangeAccess(ctx, root, func(*access.Access) (*access.Access, error) { return nil, io.EOF })
		missing := tables.Request{BackupID: "b", Location: "file://" + filepath.Join(t.TempDir(), "missing")}

		for name, err := range map[string]error{
			"v2 invalid path":          write(kernel.KeyCommand{Op: kernel.OpSet, Path: "relative"}),
			"v2 missing key":           write(kernel.KeyCommand{Op: kernel.OpDelete, Path: "/missing"}),
			"v3 empty key":             errorOf(v3.Do(ctx, &mvcc.Put{}, false)),
			"v3 missing lease":         errorOf(v3.Do(ctx, &mvcc.Put{Key: "k", Lease: 7}, false)),
			"v3 future read":           errorOf(v3.Do(ctx, &mvcc.Range{Span: mvcc.Span{Key: "k"}, Revision: 99}, false)),
			"v3 future compaction":     errorOf(v3.Compact(ctx, 99)),
			"v3 missing candidate":     errorOf(v3.Proclaim(ctx, node.Candidate{Key: "e/1", Create: 9}, "v")),
			"lease TTL too large":      leaseErr,
			"token for a missing role": tokenErr,
			"failed access change":     changeErr,
			"login without auth":       errorOf(m.Login(ctx, root, "ann", "secret")),
			"invalid quota":            m.SetQuota(ctx, root, 1),
			"missing member":           m.RemoveMember(ctx, root, m.ID()+1),
			"promotion of a voter":     m.PromoteMember(ctx, root, m.ID()),
			"removal of the last one":  m.RemoveServer(ctx, root, m.ID()),
			"missing node":             n.ForceLeave(ctx, root, "missing", false),
			"missing secret":           m.DeleteSecret(ctx, root, "missing"),
			"damaged archive":          restore(strings.NewReader("not an archive")),
			"broken upload":            restore(iotest.ErrReader(io.ErrClosedPipe)),
			"backup location":          errorOf(m.BackupTables(ctx, root, missing)),
			"restore location":         errorOf(m.RestoreTables(ctx, root, tables.RestoreRequest{Request: missing})),
		} {
			assert.Equal(t, node.Rejected, node.OutcomeOf(err), "%s: %v", name, err)
		}
	})
}

func errorOf[T any](_ T, err error) error { return err }
