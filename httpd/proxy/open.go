package proxy

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// Open sends a long-running request to a member on a dedicated connection and reads the response headers. The caller
// must close the connection, which also interrupts reads of the body. An error means that the member did not respond or
// rejected the request.
func (r *Request) Open(ctx context.Context, networks Networks, member string) (*http.Response, net.Conn, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := networks.Dial(dialing, member)
	if err != nil {
		return nil, nil, err
	}
	resp, err := r.exchangeOn(ctx, c)
	if err != nil {
		_ = c.Close()
		return nil, nil, fmt.Errorf("proxy to %s: %w", member, err)
	}
	return resp, c, nil
}

func (r *Request) exchangeOn(ctx context.Context, c net.Conn) (*http.Response, error) {
	if end, ok := ctx.Deadline(); ok {
		if err := c.SetDeadline(end); err != nil {
			return nil, err
		}
	}
	if _, err := c.Write(r.append(nil)); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(c), &http.Request{Method: string(r.Header.Method())})
	if err != nil {
		return nil, err
	}
	if resp.Header.Get(MarkHeader) != "" {
		why, _ := io.ReadAll(io.LimitReader(resp.Body, maxReason))
		return nil, fmt.Errorf("request rejected: %s", bytes.TrimSpace(why))
	}
	return resp, c.SetDeadline(time.Time{})
}
