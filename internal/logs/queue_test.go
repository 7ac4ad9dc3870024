package logs

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func countNotice(dropped int) []byte { return fmt.Appendf(nil, "dropped %d\n", dropped) }

func TestQueueDropsLinesWhileReaderIsStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		q := NewQueue(writer, countNotice)
		line := strings.Repeat("x", 1023) + "\n"
		fitting := maxQueuedBytes / len(line)
		began := time.Now()
		for i := range fitting + 7 {
			_, err := io.WriteString(q, line)
			require.Equal(t, i >= fitting, err != nil, i)
		}
		assert.Equal(t, writeTimeout, time.Since(began), "only the first line waits")
		q.Flush()
		q.Flush()
		assert.Equal(t, writeTimeout+flushTimeout, time.Since(began), "only the first flush waits")

		var read bytes.Buffer
		go func() { _, _ = read.ReadFrom(reader) }()
		synctest.Wait()
		_, err := io.WriteString(q, "next\n")
		require.NoError(t, err)
		require.NoError(t, writer.Close())
		synctest.Wait()
		assert.Equal(t, strings.Repeat(line, fitting)+"dropped 7\nnext\n", read.String())
	})
}

// smallDisk is a file on a slow disk with little free space.
type smallDisk struct {
	content []byte
	free    int
	delay   time.Duration
}

func (d *smallDisk) Write(p []byte) (int, error) {
	time.Sleep(d.delay)
	n := min(len(p), d.free)
	d.content = append(d.content, p[:n]...)
	d.free -= n
	if n < len(p) {
		return n, syscall.ENOSPC
	}
	return n, nil
}

func TestQueueReportsLinesLostOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &smallDisk{free: 3}
		q := NewQueue(disk, countNotice)
		for range 3 {
			_, err := io.WriteString(q, "first\n")
			require.ErrorIs(t, err, syscall.ENOSPC)
		}
		disk.free = 100
		_, err := io.WriteString(q, "next\n")
		require.NoError(t, err)
		assert.Equal(t, "fir\ndropped 3\nnext\n", string(disk.content))
	})
}

func TestFlushWaitsForSlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &smallDisk{free: 100, delay: 10 * writeTimeout}
		log := New(Options{Output: NewQueue(disk, countNotice), NoTime: true})
		log.Infof("first")
		log.Infof("last")
		log.Flush()
		assert.Equal(t, "[INFO]  first\n[INFO]  last\n", string(disk.content))
	})
}
