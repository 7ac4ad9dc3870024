package daemoncmd

import (
	"context"
	"math"
	"testing"
	"testing/synctest"

	"holdfast/cmd/holdfast/internal/limits"
	"holdfast/httpd"

	"github.com/stretchr/testify/assert"
)

func TestClientLimitsFollowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const mib = 1 << 20
		l := newLender(new(Options), limits.For(limits.Machine{Files: 1 << 20, Memory: 512 * mib, Heap: math.MaxUint64, Disk: math.MaxUint64}))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var conns []int
		go l.run(ctx, func(current httpd.Limits) { conns = append(conns, current.MaxConns) })
		for _, size := range []int64{0, 108 * mib, 216 * mib, 215 * mib, 1000 * mib, 100 * mib} {
			l.onResize(size)
			synctest.Wait()
		}
		assert.Equal(t, []int{2430, 810, 2430}, conns)
	})
}
