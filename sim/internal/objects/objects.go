package objects

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"holdfast/node/backup"
	"holdfast/node/backup/replay"
)

// IP and Addr identify the machine that relays requests from the simulated network to the host.
const (
	IP   = "10.0.1.7"
	Addr = IP + ":9000"
)

// Method is the type of a request.
type Method string

// The types of requests.
const (
	Put    Method = "put"
	Get    Method = "get"
	Delete Method = "delete"
	List   Method = "list"
	// Discard is a Delete of a snapshot that the client has failed to read back, rather than one that it prunes.
	Discard Method = "discard"
)

// Request is a request to the store.
type Request struct {
	Client string // see [Client.ID]
	Method Method
	Name   string // a prefix for List
	Data   []byte
	// LogStart is the result of [Client.LogStart] for a Put, or 0.
	LogStart uint64
}

// Writes reports whether the request modifies the store.
func (r Request) Writes() bool { return r.Method != Get && r.Method != List }

// Machine returns the name of the machine that has sent the request.
func (r Request) Machine() string {
	name, _, _ := strings.Cut(r.Client, "/")
	return name
}

// Encode returns the input of [ParseRequest].
func (r Request) Encode() []byte {
	return fmt.Appendf(nil, "%s\n%s\n%s\n%d\n%s", r.Client, r.Method, r.Name, r.LogStart, r.Data)
}

// ParseRequest decodes a request. The result does not share memory with b.
func ParseRequest(b []byte) Request {
	var fields [5]string
	copy(fields[:], strings.SplitN(string(b), "\n", len(fields)))
	logStart, _ := strconv.ParseUint(fields[3], 10, 64) // cannot fail: Encode wrote it
	return Request{Client: fields[0], Method: Method(fields[1]), Name: fields[2], LogStart: logStart, Data: []byte(fields[4])}
}

// A response is one of these statuses. Only OK is followed by data.
const (
	OK          = "ok\n"
	Exists      = "exists"
	NotFound    = "not found"
	Unavailable = "service unavailable"
)

// Store maps the names of objects to their contents.
type Store map[string][]byte

// Serve executes a request and returns the response.
func (s Store) Serve(r Request) string {
	data, exists := s[r.Name]
	switch {
	case r.Method == List:
		var lines strings.Builder
		for _, name := range slices.Sorted(maps.Keys(s)) {
			if strings.HasPrefix(name, r.Name) {
				fmt.Fprintln(&lines, name, len(s[name]))
			}
		}
		return OK + lines.String()
	case r.Method == Put && exists:
		return Exists
	case r.Method == Put:
		s[r.Name] = r.Data
		return OK
	case r.Method == Delete || r.Method == Discard:
		delete(s, r.Name)
		return OK
	case !exists:
		return NotFound
	}
	return OK + string(data)
}

// Archivist is the ID of a client that also sees the objects that have been deleted.
const Archivist = "archivist"

// Client implements backup.Storage. It is safe for concurrent use if RoundTrip is.
type Client struct {
	// ID identifies the process to the checkers. It begins with the name of the machine, up to a slash.
	ID string
	// RoundTrip sends an encoded request and returns the response.
	RoundTrip func(ctx context.Context, request []byte) ([]byte, error)
	// LogStart, if not nil, returns an index from which the member's log has all applied entries, or 0 if it is unknown.
	LogStart func() uint64

	unread sync.Map // the names for which Open has failed
}

func (c *Client) call(ctx context.Context, method Method, name string, data []byte) ([]byte, error) {
	request := Request{Client: c.ID, Method: method, Name: name, Data: data}
	if method == Put && c.LogStart != nil {
		request.LogStart = c.LogStart()
	}
	response, err := c.RoundTrip(ctx, request.Encode())
	switch body, ok := bytes.CutPrefix(response, []byte(OK)); {
	case err != nil:
	case ok:
		return body, nil
	case string(response) == Exists:
		err = fs.ErrExist
	case string(response) == NotFound:
		err = fs.ErrNotExist
	default:
		err = fmt.Errorf("status %q", response)
	}
	return nil, fmt.Errorf("%s %s: %w", method, name, err)
}

// Create implements backup.Storage.
func (c *Client) Create(ctx context.Context, name string, write func(io.Writer) error) error {
	var data bytes.Buffer
	if err := write(&data); err != nil {
		return err
	}
	_, err := c.call(ctx, Put, name, data.Bytes())
	return err
}

// Open implements backup.Storage.
func (c *Client) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	data, err := c.call(ctx, Get, name, nil)
	if err != nil {
		c.unread.Store(name, true)
		return nil, err
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

// Remove implements backup.Storage.
func (c *Client) Remove(ctx context.Context, name string) error {
	method := Delete
	if _, failed := c.unread.Load(name); failed && strings.HasSuffix(name, replay.SnapshotSuffix) {
		method = Discard
	}
	_, err := c.call(ctx, method, name, nil)
	return err
}

// Find implements backup.Storage.
func (c *Client) Find(ctx context.Context, q backup.Query) iter.Seq2[backup.File, error] {
	return func(yield func(backup.File, error) bool) {
		prefix := strings.TrimPrefix(q.Dir+"/", "/")
		lines, err := c.call(ctx, List, prefix, nil)
		if err != nil {
			yield(backup.File{}, err)
			return
		}
		previous := ""
		for line := range strings.Lines(string(lines)) {
			name, size, _ := strings.Cut(strings.TrimSpace(line), " ")
			f := backup.File{Name: name}
			f.Size, _ = strconv.ParseInt(size, 10, 64) // cannot fail: Serve wrote it
			if subdir, _, nested := strings.Cut(name[len(prefix):], "/"); nested && !q.Recursive {
				f = backup.File{Name: prefix + subdir + "/"}
			}
			if f.Name != previous && q.Matches(f.Name) && !yield(f, nil) {
				return
			}
			previous = f.Name
		}
	}
}

// Close implements backup.Storage.
func (*Client) Close() error { return nil }
