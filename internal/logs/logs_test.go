package logs

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

// Each line has a timestamp, level, module and message, in text or JSON format.
func TestLogLinesAreWrittenAsTextOrJSON(t *testing.T) {
	var text, object strings.Builder
	New(Options{Output: &text}).Module("wal").Warnf("%d bytes", 3)
	require.Regexp(t, `^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}\S+ \[WARN\]  wal: 3 bytes\n$`, text.String())

	New(Options{Output: &object, JSON: true}).Module("wal").Raw().Info("a <b>\n", "msg", 1)
	require.Regexp(t, `^{"level":"info","ts":"[-\d]{10}T[:\d]{8}\.\d{6}(Z|[-+]\d{4})","logger":"wal",`+
		`"caller":"testing/testing.go:\d+","msg":"a <b>\\n","fields":{"msg":1}}\n$`, object.String())
}

// Messages below the level are dropped. A level change applies to all modules.
func TestMessagesBelowLogLevelAreDropped(t *testing.T) {
	var out strings.Builder
	l := New(Options{Output: &out, Level: hclog.Warn, NoTime: true})
	m := l.Module("m")
	m.Infof("one")
	l.SetLevel(hclog.Info)
	m.Infof("two")
	require.Equal(t, "[INFO]  m: two\n", out.String())
}

// A problem that recurs for an hour is logged initially, after ten seconds, every ten minutes, and when it is resolved.
func TestRecurringWarningIsRateLimited(t *testing.T) {
	lasts := func(log func(*Logger), end func(*Logger)) string {
		var out strings.Builder
		synctest.Test(t, func(*testing.T) {
			l := New(Options{Output: &out, NoTime: true})
			for began := time.Now(); time.Since(began) <= time.Hour; time.Sleep(250 * time.Millisecond) {
				log(l)
				l.ResolveIdle()
			}
			end(l)
		})
		return out.String()
	}
	later := "[WARN]  away: refused (41 times in 10s)\n"
	for i, times := range []int{2441, 4841, 7241, 9641, 12041} {
		later += fmt.Sprintf("[WARN]  away: refused (%d times in %dm10s)\n", times, 10*i+10)
	}
	exact := func(l *Logger) {
		time.Sleep(time.Second)
		l.Resolve("away")
		l.Resolve("away")
	}
	silence := func(l *Logger) {
		time.Sleep(idleTimeout)
		l.ResolveIdle()
		l.ResolveIdle()
	}
	require.Equal(t, "[WARN]  away: refused\n"+later+"[INFO]  resolved: away (14401 times in 1h0m1.3s)\n",
		lasts(func(l *Logger) { l.WarnRecurring("away", errors.New("refused")) }, exact))
	require.Equal(t, "[INFO]  away: refused\n"+later+"[INFO]  no longer occurring: away (14401 times in 1h0m0s)\n",
		lasts(func(l *Logger) { l.InfoRecurring("away", "refused") }, silence))
}

// A one-time warning gets no resolution message. InfoRecurring does, because the problem might have persisted.
func TestOneTimeWarningIsNotLoggedAsResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := New(Options{Output: &out, NoTime: true})
		for range 2 {
			l.Warnf("once")
			time.Sleep(idleTimeout)
			l.ResolveIdle()
		}
		require.Equal(t, "[WARN]  once\n[WARN]  once\n", out.String())
		out.Reset()
		l.InfoRecurring("away", "refused")
		time.Sleep(idleTimeout)
		l.ResolveIdle()
		require.Equal(t, "[INFO]  away: refused\n[INFO]  no longer occurring: away (once)\n", out.String())
		require.Empty(t, l.limiter.known)
	})
}

// A flood of distinct problems exhausts neither memory nor the log.
func TestDistinctWarningsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := New(Options{Output: &out, NoTime: true})
		for i := range 10 * maxProblems {
			l.WarnRecurring(fmt.Sprintf("peer %d", i)+strings.Repeat(" ", 2*maxWhatBytes), "refused")
		}
		require.Len(t, l.limiter.known, maxProblems+1)
		require.Equal(t, maxProblems+1, strings.Count(out.String(), "\n"))
		for key := range l.limiter.known {
			require.LessOrEqual(t, len(key), maxWhatBytes+1)
		}
	})
}

// A flood of different warnings from one statement does not suppress those of another, even through a wrapper.
func TestRateLimitIsPerCallSite(t *testing.T) {
	var out strings.Builder
	l := New(Options{Output: &out, NoTime: true})
	warnf := func(format string, args ...any) { l.Warnf(format, args...) }
	for i := range 10 * maxProblems {
		warnf("client %d: %s", i, strings.Repeat("x", 4*maxLineBytes))
		l.WarnRecurring(fmt.Sprint("peer ", i), "refused")
	}
	require.Less(t, out.Len(), 2*maxProblems*maxLineBytes)
	out.Reset()
	warnf("disk %s", "full")
	l.WarnRecurring("snapshot", "failed")
	require.Equal(t, "[WARN]  disk full\n[WARN]  snapshot: failed\n", out.String())
}

// No logging method lets its input inject a line break or a terminal control sequence.
func TestControlCharactersAreEscaped(t *testing.T) {
	const hostile = "a\n[ERROR] forged\r\x1b[2J\x7f\u009b\u2028\u202e\x9bé"
	for _, asJSON := range []bool{false, true} {
		var out strings.Builder
		l := New(Options{Output: &out, JSON: asJSON})
		l.Infof("%s", hostile)
		l.Errorf("%s", hostile)
		l.Warnf("%s", hostile)
		l.WarnRecurring(hostile+"!", hostile)
		l.Resolve(hostile + "!")
		l.Raw().With("k", hostile).Error(hostile, hostile, hostile)
		require.Equal(t, 6, strings.Count(out.String(), "\n"))
		l.Panic("panic", hostile)
		require.Contains(t, out.String(), "logs.TestControlCharactersAreEscaped")
		for line := range strings.Lines(out.String()) {
			require.Regexp(t, `^[{\d][ -~é]*\n$`, line)
			require.Equal(t, asJSON, json.Valid([]byte(line)))
		}
	}
}

// A nil Logger discards everything.
func TestNilLoggerDiscardsEverything(t *testing.T) {
	var l *Logger
	l = l.Module("m")
	l.SetLevel(hclog.Debug)
	l.Infof("a")
	l.Warnf("a")
	l.WarnRecurring("a", "b")
	l.InfoRecurring("a", "b")
	l.Resolve("a")
	l.ResolveIdle()
	l.Raw().Error("a")
}
