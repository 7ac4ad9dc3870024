package bucket

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/kernel"
	"holdfast/node/backup"
	"holdfast/node/backup/tables"
	"holdfast/transport/transporttest"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var fromEnvironment = Secret(Environment)

// service is an S3 service behind a fault-injecting proxy.
type service struct {
	host    transporttest.Host
	addr    string // receives all connections, whatever their host
	secret  Secret // provides the credentials for Open
	backend *s3mem.Backend
	next    http.Handler
	// fault intercepts a request, and returns true if it handled it. number counts the requests with the same method
	// and URL, starting at 1.
	fault func(w http.ResponseWriter, r *http.Request, number int) bool

	mu       sync.Mutex
	requests map[string]int
}

// ServeHTTP implements http.Handler.
func (s *service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	key := r.Method + r.URL.String()
	s.requests[key]++
	number, fault := s.requests[key], s.fault
	s.mu.Unlock()
	if fault == nil || !fault(w, r, number) {
		s.next.ServeHTTP(w, r)
	}
}

// setFault replaces the fault and resets the request counts.
func (s *service) setFault(fault func(w http.ResponseWriter, r *http.Request, number int) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = fault
	s.requests = map[string]int{}
}

// names returns the names of all objects.
func (s *service) names(t *testing.T) (names []string) {
	list, err := s.backend.ListBucket(testBucket, nil, gofakes3.ListBucketPage{})
	require.NoError(t, err)
	for _, o := range list.Contents {
		names = append(names, o.Key)
	}
	return names
}

func newService(t *testing.T) *service {
	s := &service{host: transporttest.NewMemory().Host("127.0.0.1"), secret: fromEnvironment, backend: s3mem.New()}
	s.setFault(nil)
	require.NoError(t, s.backend.CreateBucket(testBucket))
	s.next = gofakes3.New(s.backend).Server()
	server := s.newServer(t)
	server.Start()
	s.addr = server.Listener.Addr().String()
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for name, value := range map[string]string{
		"HOME":                      t.TempDir(),
		"AWS_EC2_METADATA_DISABLED": "true",
		"AWS_ENDPOINT_URL":          server.URL,
		"AWS_REGION":                "us-east-1",
		"AWS_ACCESS_KEY_ID":         "id",
		"AWS_SECRET_ACCESS_KEY":     "secret",
	} {
		t.Setenv(name, value)
	}
	return s
}

// newServer returns an unstarted server on the in-memory network.
func (s *service) newServer(t *testing.T) *httptest.Server {
	listener, err := s.host.Listen(":0")
	require.NoError(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: s}}
	t.Cleanup(func() {
		server.CloseClientConnections() // abort stalled requests
		server.Close()
	})
	return server
}

// partBytes keeps multipart uploads cheap. A part still exceeds the network's buffer.
const partBytes = 4 * transporttest.BufferSize

// Open is like [Secret.Open], but uses the in-memory network and small parts.
func (s *service) Open(ctx context.Context, bucket, path string) (backup.Storage, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return s.host.Dial(ctx, s.addr) }
	st, err := s.secret.open(ctx, bucket, path, dial)
	if err != nil {
		return nil, err
	}
	st.partBytes = partBytes
	st.transport.Proxy = nil
	st.transport.TLSClientConfig.ServerName = "example.com" // as in the certificate of httptest
	return st, nil
}

const testBucket = "backups"

func (s *service) mustOpen(t *testing.T, path string) backup.Storage {
	st, err := s.Open(t.Context(), testBucket, path)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, st.Close()) })
	return st
}

func writing(content []byte) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}
}

// Faults that the service can inject into a request.
func internalError(w http.ResponseWriter) {
	writeError(w, http.StatusInternalServerError, "<Code>InternalError</Code>")
}

func writeError(w http.ResponseWriter, status int, elements string) {
	w.WriteHeader(status)
	_, _ = io.WriteString(w, "<Error>"+elements+"</Error>")
}

// dropResponse executes the request, then closes the connection without responding.
func (s *service) dropResponse(w http.ResponseWriter, r *http.Request) {
	s.next.ServeHTTP(httptest.NewRecorder(), r)
	panic(http.ErrAbortHandler)
}

// Bucket credentials can be stored secrets, and changes take effect on the next use. A secret that the member cannot
// read produces a clear error.
func TestBucketCredentialsCanBeStoredSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		id := "first"
		var sent string
		s.setFault(func(_ http.ResponseWriter, r *http.Request, _ int) bool {
			sent = r.Header.Get("Authorization")
			return false
		})
		s.secret = Secret(func(name string) (string, error) {
			if id == "" {
				return "", errors.New("no key")
			}
			return map[string]string{accessKeyID: id, secretAccessKey: "s"}[name], nil
		})
		for _, id = range []string{"first", "second"} {
			st, err := s.Open(t.Context(), testBucket, "")
			require.NoError(t, err)
			_, err = backup.FindAll(t.Context(), st, "", true)
			require.NoError(t, err)
			require.Contains(t, sent, "Credential="+id+"/")
			require.NoError(t, st.Close())
		}
		id = ""
		_, err := s.secret.Open(t.Context(), testBucket, "")
		require.ErrorContains(t, err, "credentials: no key")
	})
}

// cutWriter closes the connection after some bytes.
type cutWriter struct {
	http.ResponseWriter
	left int
}

// Write implements io.Writer.
func (w *cutWriter) Write(p []byte) (int, error) {
	w.left -= len(p)
	if w.left < 0 {
		panic(http.ErrAbortHandler)
	}
	return w.ResponseWriter.Write(p)
}

// A file is either complete or absent, no matter how often the service fails.
func TestUploadIsAtomicUnderFaults(t *testing.T) {
	var s *service // each subtest has its own
	large := make([]byte, partBytes*2+5)
	random := rand.NewChaCha8([32]byte{1})
	_, _ = random.Read(large) // never fails
	for name, fault := range map[string]func(http.ResponseWriter, *http.Request, int) bool{
		"none": nil,
		"returns 500 once": func(w http.ResponseWriter, _ *http.Request, number int) bool {
			if number == 1 {
				internalError(w)
			}
			return number == 1
		},
		"cuts responses off": func(w http.ResponseWriter, r *http.Request, number int) bool {
			if number == 6 || r.Method != http.MethodGet {
				return false
			}
			s.next.ServeHTTP(&cutWriter{ResponseWriter: w, left: 3 * partBytes / 5}, r)
			return true
		},
		"cuts short responses off": func(w http.ResponseWriter, _ *http.Request, number int) bool {
			if number > 1 {
				return false
			}
			w.Header().Set("Content-Length", "9")
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, "<Er")
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		},
		"rejects conditions": func(w http.ResponseWriter, r *http.Request, _ int) bool {
			conditional := r.Header.Get("If-None-Match") != ""
			if conditional {
				w.WriteHeader(http.StatusNotImplemented)
			}
			return conditional
		},
		"loses responses": func(w http.ResponseWriter, r *http.Request, number int) bool {
			if number == 1 && r.Method == http.MethodPut {
				s.dropResponse(w, r)
			}
			return false
		},
		"stalls": func(_ http.ResponseWriter, r *http.Request, number int) bool {
			if number != 1 || r.URL.Query().Get("partNumber") > "1" {
				return false
			}
			_, _ = io.Copy(io.Discard, r.Body) // the server detects a disconnect only after reading the body
			<-r.Context().Done()
			return true
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s = newService(t)
				st := s.mustOpen(t, "path/"+name)
				for file, content := range map[string][]byte{"empty": {}, "small": []byte("x"), "large": large} {
					s.setFault(fault)
					require.NoError(t, st.Create(t.Context(), file, writing(content)))
					r, err := st.Open(t.Context(), file)
					require.NoError(t, err)
					got, err := io.ReadAll(r)
					require.NoError(t, err)
					require.NoError(t, r.Close())
					assert.True(t, bytes.Equal(content, got), file)

					s.setFault(nil)
					err = st.Create(t.Context(), file, writing([]byte("another")))
					assert.ErrorIs(t, err, fs.ErrExist, file)
					require.NoError(t, st.Remove(t.Context(), file))
					_, err = st.Open(t.Context(), file)
					assert.ErrorIs(t, err, fs.ErrNotExist)
				}
			})
		})
	}
}

// If the writer fails or the client disconnects, no object is left behind and the error is returned.
func TestAbortedUploadLeavesNoObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		st := s.mustOpen(t, "")
		for _, size := range []int{0, 10, partBytes + 10} {
			err := st.Create(t.Context(), "f", func(w io.Writer) error {
				if _, err := w.Write(make([]byte, size)); err != nil {
					return err
				}
				return io.ErrNoProgress
			})
			assert.ErrorIs(t, err, io.ErrNoProgress)
			ctx, cancel := context.WithCancel(t.Context())
			assert.Error(t, st.Create(ctx, "f", func(w io.Writer) error {
				cancel()
				_, err := w.Write(make([]byte, size))
				return err
			}))
			assert.Empty(t, s.names(t))
		}
	})
}

// If the service fails permanently, a backup either leaves no files or reports the leftover files.
func TestFailedBackupRemovesOrReportsFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		state := kernel.New()
		_, err := state.Apply(1, kernel.AppendOpening(nil, kernel.ClockSession{Term: 1}, 0))
		require.NoError(t, err)
		wire, err := kernel.AppendCommand(nil, &kernel.KeyCommand{Op: kernel.OpSet, Path: "/users/a", Value: "1"})
		require.NoError(t, err)
		_, err = state.Apply(2, kernel.AppendBatch(nil, kernel.ClockSession{Term: 1}, 0, 0, [][]byte{wire}))
		require.NoError(t, err)
		b := &tables.Creator{Locations: backup.Locations{S3: s}}
		view := func(context.Context) (*kernel.View, error) { return state.View(), nil }
		create := func(id string) error {
			_, err := b.Create(t.Context(), "", tables.Request{BackupID: id, Location: "s3://backups/x/y"}, view)
			return err
		}
		// Fail on the first, a middle, and the last file.
		for _, failing := range []string{"shard-1-_root-n.tar.zst", "users-n-metadata.json", "n-cluster-metadata.json"} {
			s.setFault(func(w http.ResponseWriter, r *http.Request, _ int) bool {
				fails := r.Method == http.MethodPut && strings.HasSuffix(r.URL.Path, failing)
				if fails {
					internalError(w)
				}
				return fails
			})
			require.ErrorContains(t, create("n"), failing)
			assert.Empty(t, s.names(t))
		}
		s.setFault(func(w http.ResponseWriter, r *http.Request, _ int) bool {
			fails := r.Method == http.MethodDelete ||
				strings.HasSuffix(r.URL.Path, "n-cluster-metadata.json") && r.Method == http.MethodPut
			if fails {
				w.WriteHeader(http.StatusForbidden)
			}
			return fails
		})
		require.ErrorContains(t, create("n"), "shard-1-_root-n.tar.zst was written and cannot be removed")
		s.setFault(nil)
		require.NoError(t, create("m"))
		listing, err := b.List(t.Context(), "s3://backups/")
		require.NoError(t, err)
		list := listing.Backups
		require.Len(t, list, 1)
		assert.Equal(t, "s3://backups/x/y m [_root users]",
			fmt.Sprint(list[0].Location, " ", list[0].BackupID, " ", list[0].Tables))
	})
}

// Errors never contain the credentials, regardless of the service's response.
func TestErrorsHideCredentials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		values := []string{"ACCESSKEY1", "secret/secret+1", "session==token"}
		for i, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"} {
			t.Setenv(name, values[i])
		}
		st := s.mustOpen(t, "")
		s.setFault(func(w http.ResponseWriter, _ *http.Request, _ int) bool {
			w.WriteHeader(http.StatusForbidden)
			_, _ = fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>wrong: %s</Message></Error>",
				strings.Join(values, " "))
			return true
		})
		_, openErr := st.Open(t.Context(), "n")
		_, findErr := backup.FindAll(t.Context(), st, "n", true)
		for what, err := range map[string]error{
			"open":   openErr,
			"find":   findErr,
			"remove": st.Remove(t.Context(), "n"),
			"create": st.Create(t.Context(), "n", writing([]byte("x"))),
		} {
			require.ErrorContains(t, err, "wrong: (hidden) (hidden) (hidden)", what)
			for _, value := range values {
				assert.NotContains(t, err.Error(), value, what)
			}
		}
	})
}

// If one of the two credentials is missing, the error identifies it and no request is sent.
func TestIncompleteCredentialsSendNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newService(t)
		t.Setenv("AWS_SECRET_ACCESS_KEY", "")
		_, err := fromEnvironment.Open(t.Context(), testBucket, "")
		assert.EqualError(t, err, "credentials: secret aws.access_key_id is set, but aws.secret_access_key is missing; "+
			"set AWS_SECRET_ACCESS_KEY in the environment")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
		t.Setenv("AWS_ACCESS_KEY_ID", "")
		_, err = fromEnvironment.Open(t.Context(), testBucket, "")
		assert.ErrorContains(t, err, "but aws.access_key_id is missing; ")
	})
}

// slowBody is a request body that arrives in small pieces, each before the stall timeout.
type slowBody struct{ io.ReadCloser }

func (b slowBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p[:min(len(p), 4096)])
	time.Sleep(time.Duration(n) * stallTimeout / (2 * transporttest.BufferSize))
	return n, err
}

func TestUploadMayTakeLongerThanStallTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.setFault(func(_ http.ResponseWriter, r *http.Request, number int) bool {
			assert.Equal(t, 1, number, "%s %s was repeated", r.Method, r.URL)
			r.Body = slowBody{ReadCloser: r.Body}
			return false
		})
		require.NoError(t, s.mustOpen(t, "").Create(t.Context(), "f", writing(make([]byte, partBytes-1))))
	})
}

func TestConflictOfConditionalWriteIsRetried(t *testing.T) {
	for _, size := range []int{1, partBytes + 1} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t)
			var conflicts atomic.Int32
			s.setFault(func(w http.ResponseWriter, r *http.Request, number int) bool {
				if r.Header.Get("If-None-Match") != "*" || number > 1 {
					return false
				}
				conflicts.Add(1)
				writeError(w, http.StatusConflict, "<Code>ConditionalRequestConflict</Code>")
				return true
			})
			require.NoError(t, s.mustOpen(t, "").Create(t.Context(), "f", writing(make([]byte, size))))
			assert.EqualValues(t, 1, conflicts.Load())
			assert.Equal(t, []string{"f"}, s.names(t))
		})
	}
}

// Bodies have a signature and the checksum that Object Lock requires, and requests have nothing that other services reject.
func TestRequestsAreWhatAllServicesAccept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.useTLS(t)
		var uploads atomic.Int32
		s.setFault(func(_ http.ResponseWriter, r *http.Request, _ int) bool {
			for name := range r.Header {
				assert.NotRegexp(t, "Checksum|Trailer|Encoding|Expect", name)
			}
			if r.Method == http.MethodPut {
				uploads.Add(1)
				body, err := io.ReadAll(r.Body)
				assert.NoError(t, err)
				assert.Equal(t, *contentMD5(body), r.Header.Get("Content-Md5"))
				assert.Equal(t, fmt.Sprintf("%x", sha256.Sum256(body)), r.Header.Get("X-Amz-Content-Sha256"))
				r.Body = io.NopCloser(bytes.NewReader(body))
			}
			return false
		})
		s.useAllRequests(t, func() backup.Storage { return s.mustOpen(t, "") })
		assert.EqualValues(t, 3, uploads.Load())
	})
}

// useAllRequests stores, lists, reads and removes a small and a large file. It calls open for each step.
func (s *service) useAllRequests(t *testing.T, open func() backup.Storage) {
	for _, size := range []int{1, partBytes + 1} {
		const name = "a b+c%20&.snap"
		content := strings.Repeat("x", size)
		require.NoError(t, open().Create(t.Context(), name, writing([]byte(content))))
		found, err := backup.FindAll(t.Context(), open(), "", false)
		require.NoError(t, err)
		require.Len(t, found, 1)
		got, err := readObject(t, open(), found[0].Name)
		require.NoError(t, err)
		require.Equal(t, content, got)
		require.NoError(t, open().Remove(t.Context(), name))
		require.Empty(t, s.names(t))
	}
}

func TestBucketNameCannotSelectEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locations := backup.Locations{S3: newService(t)}
		for _, location := range []string{"s3://arn:aws:s3:us-east-1:123456789012:accesspoint:1/x", "s3://host:9000/x", "s3://../x"} {
			_, err := locations.Open(t.Context(), location, "")
			assert.ErrorContains(t, err, "invalid", location)
		}
	})
}
