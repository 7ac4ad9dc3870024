package etcdv3

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"holdfast/httpd"
	"holdfast/node"

	"github.com/valyala/fasthttp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// prefixBytes is the size of the prefix of a gRPC message: a flag for compression, and the length as a big-endian uint32.
const prefixBytes = 5

// http1Call is a gRPC call that has arrived over HTTP/1.1. It also implements the call's stream.
type http1Call struct {
	call
	exchange *httpd.Exchange
	// mayCompress is set if the client has announced gzip. Each message still has its own flag.
	mayCompress    bool
	messageTimeout time.Duration
	// request is the message that readMessage has read last, and requestErr its result.
	request    heldBuffer
	requestErr error
}

// serveHTTP1 serves a gRPC call as serveGRPC does, with the HTTP headers as its metadata.
func (s *server) serveHTTP1(ctx *fasthttp.RequestCtx, r *httpd.Request) {
	conn := r.CallConn()
	encoding := string(r.Header.Peek("Grpc-Encoding"))
	c := &http1Call{
		call:           call{server: s, method: findMethod(string(r.Path)), conn: conn, caller: conn.Caller()},
		mayCompress:    encoding == gzipName,
		messageTimeout: r.BodyTimeout(),
		request:        heldBuffer{memory: conn.NewBuffer()},
	}
	c.stream = c
	c.readMetadata(func(key string) string { return string(r.Header.Peek(key)) })
	const isGateway = false
	deadline, err := deadlineOf(r.Header, isGateway)
	if !c.mayCompress && encoding != "" && encoding != "identity" {
		err = status.Errorf(codes.Unimplemented, "grpc-encoding %.40q is not supported; use gzip", encoding)
	}
	r.Exchange(ctx, func(e *httpd.Exchange) http.Header {
		if err != nil {
			return trailersOf(err)
		}
		callCtx, cancel := withDeadline(node.WithEarlyRejection(e.Context()), deadline)
		defer cancel()
		c.ctx = callCtx
		c.exchange = e
		if c.method.shape != bidiStream && methodsByName()[c.method.Name] != nil { // an unknown method may be a stream
			// A disconnect is noticed only after the request's end. It must cancel a write that waits for the member.
			c.requestErr = c.readMessage()
			defer c.dropRequest()
		}
		return trailersOf(c.run())
	})
}

// trailersOf returns the trailers that report a gRPC status.
func trailersOf(err error) http.Header {
	trailers := http.Header{"Grpc-Status": {strconv.Itoa(int(status.Code(err)))}}
	if err != nil {
		// gRPC uses percent-encoding, but leaves spaces readable.
		trailers.Set("Grpc-Message", strings.ReplaceAll(url.PathEscape(status.Convert(err).Message()), "%20", " "))
	}
	return trailers
}

// RecvMsg implements stream.
func (c *http1Call) RecvMsg(v any) error {
	defer c.dropRequest() // the call's grant counts it from here on
	if c.method.shape == bidiStream {
		c.requestErr = c.readMessage()
	}
	v.(*incoming).data = mem.SliceBuffer(c.request.bytes)
	return c.requestErr
}

func (c *http1Call) dropRequest() {
	c.request.bytes = nil
	c.request.memory.Release()
}

// readMessage reads the next message into c.request. A stream of requests may be idle between its messages. For any other
// method, the body must end after the message.
func (c *http1Call) readMessage() error {
	var prefix [prefixBytes]byte
	started := 0
	if c.method.shape == bidiStream {
		started = 1
		c.exchange.SetReadDeadline(time.Time{})
		if _, err := io.ReadFull(c.exchange, prefix[:started]); err != nil {
			return c.statusOfRead(err)
		}
	}
	c.exchange.SetReadDeadline(time.Now().Add(c.messageTimeout))
	if n, err := io.ReadFull(c.exchange, prefix[started:]); err != nil {
		if started+n > 0 {
			err = unexpected(err)
		}
		return c.statusOfRead(err)
	}
	isCompressed, size := prefix[0] == 1, int64(binary.BigEndian.Uint32(prefix[1:]))
	if prefix[0] > 1 || (isCompressed && !c.mayCompress) {
		return status.Errorf(codes.Internal, "a message has the compression flag %d, which does not match grpc-encoding", prefix[0])
	}
	if err := checkMessageSize(c.server.limits, size); err != nil {
		return err
	}

	if err := c.request.readFull(c.exchange, int(size)); err != nil {
		return c.statusOfRead(unexpected(err))
	}
	if isCompressed && !isGzip(c.request.bytes) {
		return statusOfExpansion(errNotGzip)
	}
	if c.method.shape != bidiStream {
		if _, err := io.ReadFull(c.exchange, prefix[:1]); err != io.EOF { // never wrapped
			return cmp.Or(c.statusOfRead(err), errSurplusMessage)
		}
	}
	return nil
}

// unexpected converts the end of the body in the middle of a message to an error.
func unexpected(err error) error {
	if err == io.EOF { // never wrapped
		return io.ErrUnexpectedEOF
	}
	return err
}

// statusOfRead converts an error of the request's body to a gRPC status. It returns nil and io.EOF unchanged.
func (c *http1Call) statusOfRead(err error) error {
	if err == nil || err == io.EOF { // never wrapped
		return err
	}
	select {
	case <-c.conn.Stopping():
		return node.ErrStopped
	default:
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errMessageTimeout
	}
	// A proxy cancels a call by closing the connection.
	return status.Errorf(codes.Canceled, "the request is incomplete: %v", err)
}

// SendMsg implements stream. The only response of a call is sent together with the trailers.
func (c *http1Call) SendMsg(v any) error {
	pieces := v.(*message).pieces
	_, err := c.exchange.Write(binary.BigEndian.AppendUint32(make([]byte, 1, prefixBytes), uint32(pieces.Len())))
	for _, piece := range pieces {
		if err == nil {
			_, err = c.exchange.Write(piece.ReadOnlyData())
		}
		piece.Free() // immediately, because a long response is encoded piece by piece
	}
	if err == nil && c.method.shape.streamsResponses() {
		err = c.exchange.Flush()
	}
	if err != nil {
		_ = c.conn.Close() // the client cannot receive a status either
		return context.Canceled
	}
	return nil
}
