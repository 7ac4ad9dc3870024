package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"unicode"

	"github.com/valyala/fasthttp"
)

const (
	keysPath      = "/v2/keys/"
	valuePrefix   = "value="
	quorumQuery   = "?quorum=true"
	modifiedIndex = `"modifiedIndex":`
	// bufferBytes is the size of a connection's read buffer, which limits the length of a response header.
	bufferBytes = 16 << 10
	// sampleBytes is the maximum number of bytes of an error response to show.
	sampleBytes = 160
)

// httpSession is a session with etcd's v2 API. It reuses its buffers, because the generator usually
// shares its CPUs with the servers that it measures.
type httpSession struct {
	*socket
	headers  string // rest of the request line, and the headers common to all requests
	request  []byte
	in       *bufio.Reader
	response fasthttp.Response
}

func newHTTPSession(s *socket) *httpSession {
	return &httpSession{
		socket:  s,
		in:      bufio.NewReaderSize(nil, bufferBytes),
		headers: " HTTP/1.1\r\nHost: " + s.address,
	}
}

// begin starts a request. A nonzero number is appended to the query.
func (s *httpSession) begin(method string, key []byte, query string, number uint64) {
	s.request = append(append(append(append(append(s.request[:0], method...), ' '), keysPath...), key...), query...)
	if number > 0 {
		s.request = strconv.AppendUint(s.request, number, 10)
	}
	s.request = append(s.request, s.headers...)
}

// end completes a request that has no body.
func (s *httpSession) end() []byte {
	s.request = append(s.request, "\r\n\r\n"...)
	return s.request
}

// endWithValue completes a PUT request.
func (s *httpSession) endWithValue(value []byte) []byte {
	s.request = append(s.request, "\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: "...)
	s.request = strconv.AppendInt(s.request, int64(len(valuePrefix)+len(value)), 10)
	s.request = append(append(s.end(), valuePrefix...), value...)
	return s.request
}

func (s *httpSession) connect() error {
	if s.raw != nil {
		return nil
	}
	raw, err := s.dial()
	s.in.Reset(raw)
	return err
}

// send sends a request and reads s.response. If stream is set, a chunked body is left for the caller to read.
func (s *httpSession) send(request []byte, stream bool) error {
	err := s.connect()
	if err == nil {
		_, err = s.raw.Write(request)
	}
	s.response.StreamBody = stream
	if err == nil {
		err = s.response.Read(s.in)
	}
	if err != nil || !stream && s.response.ConnectionClose() {
		s.drop()
	}
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("the server closed the connection: %w", err)
	}
	return err
}

// exchange sends a request and returns the response body, which is valid until the next request. An unsuccessful status
// is an error.
func (s *httpSession) exchange(request []byte) ([]byte, error) {
	if err := s.send(request, false); err != nil {
		return nil, err
	}
	return s.response.Body(), checkStatus(s.response.StatusCode(), s.response.Body())
}

func checkStatus(status int, body []byte) error {
	if status == http.StatusOK || status == http.StatusCreated {
		return nil
	}
	// Replace control characters, because the body may be printed to a terminal.
	text := bytes.TrimSpace(bytes.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, body[:min(len(body), sampleBytes)]))
	if status == http.StatusNotFound {
		return fmt.Errorf("%w: status %d: %s", errNotFound, status, text)
	}
	return fmt.Errorf("status %d: %s", status, text)
}

func (s *httpSession) put(key, value []byte) error {
	s.begin(http.MethodPut, key, "", 0)
	_, err := s.exchange(s.endWithValue(value))
	return err
}

func (s *httpSession) get(key []byte, quorum bool) error {
	query := ""
	if quorum {
		query = quorumQuery
	}
	s.begin(http.MethodGet, key, query, 0)
	_, err := s.exchange(s.end())
	return err
}

func (s *httpSession) index(key []byte) (uint64, error) {
	s.begin(http.MethodGet, key, quorumQuery, 0)
	body, err := s.exchange(s.end())
	return numberAfter(body, modifiedIndex), err
}

func (s *httpSession) watch(key []byte, after uint64, stream bool, registered, event func()) error {
	query := "?wait=true"
	if stream {
		query += "&stream=true"
	}
	indexed := query + "&waitIndex="
	buffer := make([]byte, 4<<10)
	for first := true; ; first = false {
		if after > 0 {
			s.begin(http.MethodGet, key, indexed, after+1)
		} else {
			s.begin(http.MethodGet, key, query, 0)
		}
		// The server sends the response header when it has registered the watch.
		if err := s.send(s.end(), true); err != nil {
			return err
		}
		if status := s.response.StatusCode(); status != http.StatusOK {
			return cmp.Or(checkStatus(status, s.response.Body()), errors.New("the response is not a watch"))
		}
		if first {
			registered()
		}
		// Each event is a line. A server may end a poll without an event.
		lines := bufio.NewScanner(s.response.BodyStream())
		for lines.Buffer(buffer, math.MaxInt32); lines.Scan(); {
			if index := numberAfter(lines.Bytes(), modifiedIndex); index > 0 {
				after = index
				event()
			}
		}
		if err := errors.Join(lines.Err(), s.response.CloseBodyStream()); err != nil || stream {
			return errors.Join(errors.New("the server closed the connection"), err)
		}
		if s.response.ConnectionClose() {
			s.drop()
		}
	}
}

// numberAfter returns the number that follows prefix in text, or 0 if there is none.
func numberAfter(text []byte, prefix string) (n uint64) {
	_, digits, _ := bytes.Cut(text, []byte(prefix))
	for _, b := range digits {
		if b < '0' || b > '9' {
			break
		}
		n = n*10 + uint64(b-'0')
	}
	return n
}
