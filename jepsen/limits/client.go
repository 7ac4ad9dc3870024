//go:build linux

package limits

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"holdfast/jepsen/process"
)

// ErrBeyond is wrapped by errors about a figure beyond its bound.
var ErrBeyond = errors.New("beyond the bound")

// Config has the settings of all measurements.
type Config struct {
	Program process.Program
	// Dir is the directory for data and logs.
	Dir string
	// Report gets a line for each figure.
	Report io.Writer
}

const (
	startTime  = 30 * time.Second // for members to start
	answerTime = 30 * time.Second // for an answer
)

// start starts members in a directory of their own.
func start(ctx context.Context, cfg Config, name string, members int, args ...string) (*process.Cluster, error) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	dir := filepath.Join(cfg.Dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	return process.StartCluster(ctx, cfg.Program, dir, members, args...)
}

// client is one connection to a member.
type client struct {
	net.Conn
	from *bufio.Reader
}

func dial(member string) (*client, error) { return dialFrom(nil, member) }

// dialFrom connects from a local address, or from any if it is nil.
func dialFrom(local net.Addr, member string) (*client, error) {
	u, err := url.Parse(member)
	if err != nil {
		return nil, fmt.Errorf("dial: %w", err)
	}
	c, err := (&net.Dialer{Timeout: answerTime, LocalAddr: local}).Dial("tcp", u.Host)
	if err != nil {
		return nil, err
	}
	return &client{c, bufio.NewReader(c)}, nil
}

// ask sends a request and reads the head of the answer.
func (c *client) ask(method, target, body string) (*http.Response, error) {
	if err := c.SetDeadline(time.Now().Add(answerTime)); err != nil {
		return nil, err
	}
	request := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: h\r\n", method, target)
	if body != "" {
		request += fmt.Sprintf("Content-Type: application/x-www-form-urlencoded\r\nContent-Length: %d\r\n", len(body))
	}
	// The request may be refused before its end. The answer has the reason.
	_, unsent := io.WriteString(c, request+"\r\n"+body)
	answer, err := http.ReadResponse(c.from, nil)
	if err != nil {
		return nil, errors.Join(err, unsent)
	}
	return answer, nil
}

// put writes a key.
func (c *client) put(key, value string) error {
	answer, err := c.ask(http.MethodPut, "/v2/keys"+key+"?noValueOnSuccess=true", "value="+value)
	if err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	text, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode/100 != 2 {
		err = fmt.Errorf("status %d: %.200s", answer.StatusCode, text)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", key, err)
	}
	return nil
}

// countLines reads lines, one per event, until there are most of them, or the end.
func countLines(from io.Reader, most int) (n int) {
	lines := bufio.NewReader(from)
	for n < most {
		_, err := lines.ReadSlice('\n')
		if err == nil {
			n++
		} else if !errors.Is(err, bufio.ErrBufferFull) {
			break
		}
	}
	return n
}
