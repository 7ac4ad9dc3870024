package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// beginning sends the beginning of a response and then calls then.
func beginning(then func(r *http.Request)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "begin")
		if err := http.NewResponseController(w).Flush(); err != nil {
			panic(err)
		}
		then(r)
	}
}

// A member that is down, silent or without a leader is skipped. If no member sends a snapshot,
// the error of one that responded is returned.
func TestSnapshotTriesNextEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refusing := func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "503 no leader: the request was not processed; try again", http.StatusServiceUnavailable)
		}
		good := func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL) }
		c := inMemory(t, 100*time.Millisecond, nil, unresponsive, refusing, good)
		for stale, want := range map[bool]string{false: "/v1/snapshot", true: "/v1/snapshot?stale=true"} {
			s, err := c.Snapshot(t.Context(), stale)
			require.NoError(t, err)
			assert.Equal(t, c.Endpoints()[3], s.Endpoint)
			body, err := io.ReadAll(s)
			require.NoError(t, err)
			assert.Equal(t, want, string(body))
			require.NoError(t, s.Close())
		}
		_, err := inMemory(t, time.Second, refusing, nil).Snapshot(t.Context(), false)
		var refusal *StoreError
		require.ErrorAs(t, err, &refusal)
		assert.Equal(t, "no leader: the request was not processed (status 503)", refusal.Error())
		_, err = inMemory(t, 50*time.Millisecond, unresponsive).Snapshot(t.Context(), false)
		var unreachable *UnreachableError
		require.ErrorAs(t, err, &unreachable)
		assert.ErrorContains(t, err, "timed out")
	})
}

// A response that is not a snapshot gives an error and is not read completely.
func TestSnapshotRejectsInvalidResponse(t *testing.T) {
	for name, handler := range map[string]http.HandlerFunc{
		"another service": http.NotFound,
		"a proxy's page": func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusBadGateway)
			fmt.Fprint(w, "<html>")
		},
		"a redirect": func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/x", http.StatusFound) },
		"an endless refusal": func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusForbidden)
			for r.Context().Err() == nil {
				if _, err := w.Write(make([]byte, 1<<16)); err != nil {
					return
				}
			}
		},
	} {
		_, err := inMemory(t, 5*time.Second, handler).Snapshot(t.Context(), false)
		require.Error(t, err, name)
		protocol, ok := errors.AsType[*ProtocolError](err)
		if assert.True(t, ok, "%s: %v", name, err) {
			assert.LessOrEqual(t, len(protocol.Body), snippetBytes)
		}
	}
}

// A snapshot may take longer than the timeout, but not stall. If the connection ends early, the
// reader returns an error.
func TestStalledOrTruncatedSnapshotDownloadFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := beginning(func(*http.Request) { <-time.After(200 * time.Millisecond) })
		s, err := inMemory(t, 100*time.Millisecond, slow).Snapshot(t.Context(), false)
		require.NoError(t, err)
		body, err := io.ReadAll(s)
		require.NoError(t, err)
		assert.Equal(t, "begin", string(body))
		require.NoError(t, s.Close())

		hangs := beginning(func(r *http.Request) { <-r.Context().Done() })
		c := inMemory(t, 5*time.Second, hangs)
		c.stallTimeout = 50 * time.Millisecond
		s, err = c.Snapshot(t.Context(), false)
		require.NoError(t, err)
		_, err = io.ReadAll(s)
		require.ErrorIs(t, err, ErrStalled)
		require.NoError(t, s.Close())

		ctx, cancel := context.WithCancel(t.Context())
		s, err = inMemory(t, 5*time.Second, hangs).Snapshot(ctx, false)
		require.NoError(t, err)
		cancel()
		_, err = io.ReadAll(s)
		require.ErrorIs(t, err, context.Canceled)
		require.NoError(t, s.Close())

		breaks := beginning(func(*http.Request) { panic(http.ErrAbortHandler) })
		s, err = inMemory(t, 5*time.Second, breaks).Snapshot(t.Context(), false)
		require.NoError(t, err)
		_, err = io.ReadAll(s)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.NoError(t, s.Close())
	})
}
