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
)

// dialect holds the differences between etcd's v2 API and Consul's key-value API.
type dialect struct {
	root                     string // path prefix of all keys
	valuePrefix              string // precedes the value in the body of a PUT
	local, quorum, recursive string // query strings
}

var dialects = map[Protocol]*dialect{
	EtcdV2: {root: "/v2/keys/", valuePrefix: "value=", quorum: "?quorum=true", recursive: "?recursive=true"},
	Consul: {root: "/v1/kv/", local: "?stale=true", quorum: "?consistent=true", recursive: "?recurse=true"},
}

const (
	modifiedIndex = `"modifiedIndex":`
	// wholeBody is a size limit that retains the entire response body, which is needed to read the index after a node's
	// value.
	wholeBody = math.MaxInt32
)

// httpSession is a session with etcd's v2 API or with Consul.
type httpSession struct {
	conn
	*dialect
	headers string // rest of the request line, and the headers common to all requests
	request []byte // buffer reused across requests
}

func newHTTPSession(s *socket, t Target) *httpSession {
	headers := " HTTP/1.1\r\nHost: " + s.address
	if t.Authorization != "" {
		headers += "\r\nAuthorization: " + t.Authorization
	}
	return &httpSession{conn: conn{socket: s, in: bufio.NewReaderSize(nil, bufferBytes)}, dialect: dialects[t.Protocol], headers: headers}
}

// begin starts a request. A nonzero number is appended to the query.
func (s *httpSession) begin(method string, key []byte, query string, number uint64) {
	s.request = append(append(append(append(append(s.request[:0], method...), ' '), s.root...), key...), query...)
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
	s.request = strconv.AppendInt(s.request, int64(len(s.valuePrefix)+len(value)), 10)
	s.request = append(append(s.end(), s.valuePrefix...), value...)
	return s.request
}

// exchange is like do, but returns an error for an unsuccessful status.
func (s *httpSession) exchange(request []byte, keep int) ([]byte, error) {
	status, body, err := s.do(request, keep)
	if err != nil {
		return nil, err
	}
	return body, checkStatus(status, body)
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

func (s *httpSession) put(key, value []byte, ttl int) error {
	query := ""
	if ttl > 0 {
		query = "?ttl="
	}
	s.begin(http.MethodPut, key, query, uint64(ttl))
	_, err := s.exchange(s.endWithValue(value), 0)
	return err
}

func (s *httpSession) get(key []byte, quorum bool) error {
	query := s.local
	if quorum {
		query = s.quorum
	}
	s.begin(http.MethodGet, key, query, 0)
	_, err := s.exchange(s.end(), 0)
	return err
}

func (s *httpSession) list(dir []byte) error {
	s.begin(http.MethodGet, dir, s.recursive, 0)
	_, err := s.exchange(s.end(), 0)
	return err
}

func (s *httpSession) removeAll(dir []byte) error {
	s.begin(http.MethodDelete, dir, s.recursive, 0)
	if _, err := s.exchange(s.end(), 0); !errors.Is(err, errNotFound) {
		return err
	}
	return nil
}

func (s *httpSession) index(key []byte) (uint64, error) {
	s.begin(http.MethodGet, key, s.quorum, 0)
	body, err := s.exchange(s.end(), wholeBody)
	return numberAfter(body, modifiedIndex), err
}

func (s *httpSession) swap(key, value []byte, index uint64) (uint64, bool, error) {
	s.begin(http.MethodPut, key, "?prevIndex=", index)
	status, body, err := s.do(s.endWithValue(value), wholeBody)
	switch {
	case err != nil:
		return 0, false, err
	case status == http.StatusPreconditionFailed: // the cause is "[sent index != current index]"
		return numberAfter(body, " != "), false, nil
	}
	return numberAfter(body, modifiedIndex), status == http.StatusOK, checkStatus(status, body)
}

func (s *httpSession) watch(key []byte, after uint64, stream bool, registered, event func()) error {
	query := "?wait=true"
	if stream {
		query += "&stream=true"
	}
	indexed := query + "&waitIndex="
	for first := true; ; first = false {
		if after > 0 {
			s.begin(http.MethodGet, key, indexed, after+1)
		} else {
			s.begin(http.MethodGet, key, query, 0)
		}
		// The server sends the response header when it has registered the watch.
		h, err := s.send(s.end())
		if err != nil {
			return err
		}
		if first && h.status == http.StatusOK {
			registered()
		}
		if stream && h.status == http.StatusOK && h.chunked {
			return s.readStream(event)
		}
		if err := cmp.Or(s.readBody(h, wholeBody), checkStatus(h.status, s.kept)); err != nil {
			return err
		}
		if stream {
			return errors.New("the response is not a stream")
		}
		if h.last {
			s.drop()
		}
		// A server may end a poll without an event.
		if index := numberAfter(s.kept, modifiedIndex); index > 0 {
			after = index
			event()
		}
	}
}

// readStream calls event for each line of a chunked body.
func (s *httpSession) readStream(event func()) error {
	for {
		n, err := s.chunk()
		if err != nil {
			return err
		}
		if n == 0 {
			return errors.New("the server closed the stream")
		}
		s.kept = s.kept[:0]
		if err := s.readBytes(n, n); err != nil {
			return err
		}
		for range bytes.Count(s.kept, []byte{'\n'}) {
			event()
		}
		if err := s.chunkEnd(); err != nil {
			return err
		}
	}
}

// snapshot downloads /v1/snapshot to w. Holdfast and Consul serve this endpoint, but etcd does not.
func (s *httpSession) snapshot(w io.Writer) error {
	defer s.drop()
	if err := s.connect(); err != nil {
		return err
	}
	if _, err := io.WriteString(s.raw, "GET /v1/snapshot"+s.headers+"\r\n\r\n"); err != nil {
		return err
	}
	response, err := http.ReadResponse(s.in, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", response.StatusCode)
	}
	n, err := io.Copy(w, response.Body)
	if err == nil && n == 0 {
		return io.ErrUnexpectedEOF
	}
	return err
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
