package client

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEachAttemptReadsTheClock(t *testing.T) {
	clocks := make(chan string, 2)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		clocks <- r.URL.Query().Get("clock")
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	c, err := New([]string{server.URL, server.URL}, time.Minute)
	require.NoError(t, err)
	defer c.Close()
	_, err = c.GetWithClock(t.Context(), "/", nil)
	require.Error(t, err)
	require.Len(t, clocks, 2)
	assert.NotEqual(t, <-clocks, <-clocks)
}
