package migrate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strings"
	"time"

	"holdfast/internal/client"
	"holdfast/kernel"
	"holdfast/kernel/access"

	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
)

// progressInterval is the minimum interval between progress messages.
const progressInterval = 2 * time.Second

// Config describes the source etcd cluster.
type Config struct {
	// URL is the client URL of one member. TLS is used if the URL's scheme is https.
	URL *url.URL
	TLS *tls.Config
	// User and Password are used for both APIs, unless User is empty.
	User, Password string
	// V2 and V3 select the key spaces. If both are set, v2 is skipped for an etcd that does not serve it.
	V2, V3 bool
	// Hidden lists hidden v2 keys and directories, which etcd omits from listings.
	Hidden []string
	// Timeout limits each request.
	Timeout time.Duration
	// Logf reports progress and warnings.
	Logf func(format string, args ...any)
}

// Source is a read-only client of a running etcd cluster. It is not safe for concurrent use.
type Source struct {
	cfg      Config
	v2       *v2Source // v2 and v3 are nil if their key space is not imported
	v3       *v3Source
	progress rate.Sometimes
}

// Open connects to etcd. The caller must close the result.
func Open(ctx context.Context, cfg Config) (*Source, error) {
	s := &Source{cfg: cfg, progress: rate.Sometimes{Interval: progressInterval}}
	s.progress.Do(func() {}) // a short copy needs no progress message
	if cfg.V2 {
		c := client.ForURL(cfg.URL, cfg.Timeout)
		c.UseTLS(cfg.TLS)
		if cfg.User != "" {
			c.Authenticate(cfg.User, cfg.Password)
		}
		s.v2 = newV2Source(c, cfg.Hidden)
		if _, err := s.v2.currentIndex(ctx); err != nil {
			c.Close()
			canSkipV2 := cfg.V3 && len(cfg.Hidden) == 0
			if client.StatusOf(err) != http.StatusNotFound || !canSkipV2 {
				return nil, fmt.Errorf("v2 API: %w", err)
			}
			cfg.Logf("The source does not serve the v2 API, so only v3 keys are imported.")
			s.v2 = nil
		}
	}
	if cfg.V3 {
		conn, err := dialV3(cfg)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("v3 API: %w", err)
		}
		s.v3 = &v3Source{cfg: cfg, conn: conn, progress: &s.progress, pageKeys: pageKeys}
	}
	return s, nil
}

func dialV3(cfg Config) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if cfg.URL.Scheme == "https" {
		security = credentials.NewTLS(cfg.TLS)
	}
	return grpc.NewClient("passthrough:///"+url.PathEscape(cfg.URL.Host),
		grpc.WithAuthority(cfg.URL.Host),
		grpc.WithNoProxy(),
		grpc.WithTransportCredentials(security),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)))
}

// Close closes the connections.
func (s *Source) Close() {
	if s.v2 != nil {
		s.v2.client.Close()
	}
	if s.v3 != nil {
		_ = s.v3.conn.Close() // nothing was written
	}
}

// Follow catches up with the changes that the source has made so far, and periodically logs its progress.
func (s *Source) Follow(ctx context.Context) error {
	var reached []string
	if s.v2 != nil {
		before := s.v2.scanned
		if err := s.v2.scanForHiddenPaths(ctx, followWait); err != nil {
			return fmt.Errorf("v2 API: %w", err)
		}
		if s.v2.scanned != before {
			reached = append(reached, fmt.Sprint("v2 index ", s.v2.scanned))
		}
	}
	if s.v3 != nil {
		before := s.v3.revision
		if err := s.v3.retry(ctx, s.v3.catchUp); err != nil {
			return fmt.Errorf("v3 API: %w", err)
		}
		if s.v3.revision != before {
			reached = append(reached, fmt.Sprint("v3 revision ", s.v3.revision))
		}
	}
	if len(reached) > 0 {
		s.progress.Do(func() {
			s.cfg.Logf("The source has changed; caught up to %s.", strings.Join(reached, " and "))
		})
	}
	return nil
}

// Copy is the data of a source at one point in time.
type Copy struct {
	kernel.Import
	// Warnings describe source data that could not be copied.
	Warnings []string

	read   time.Time     // when the first TTL was requested
	access access.Access // a running etcd does not reveal passwords
}

// CopyOf returns the selected key spaces of a snapshot, with its users and roles.
func CopyOf(state *kernel.State, v2, v3 bool) *Copy {
	c := &Copy{Import: kernel.ImportOf(state)}
	if !v2 {
		c.Nodes = nil
	}
	if !v3 {
		c.Keys = nil
		c.Leases = nil
	}
	a := state.Access()
	if a.Enabled {
		defined, _ := combineAccess(a, new(access.Access)) // drops grants of missing roles; one API causes no warnings
		c.access = *defined
	} else if len(a.Users)+len(a.Roles) > 0 {
		c.warn("users and roles are not imported: %v", errUnprotected)
	}
	return c
}

// Read returns the current keys, leases, users and roles. After the first call, it transfers only those v3 keys that
// have changed.
func (s *Source) Read(ctx context.Context) (*Copy, error) {
	c := &Copy{read: time.Now()}
	if s.v2 != nil {
		if err := s.v2.read(ctx, c); err != nil {
			return nil, fmt.Errorf("v2 API: %w", err)
		}
	}
	if s.v3 != nil {
		if err := s.v3.retry(ctx, func(ctx context.Context) error { return s.v3.read(ctx, c) }); err != nil {
			return nil, fmt.Errorf("v3 API: %w", err)
		}
	}
	c.access = s.readAccess(ctx, c)
	return c, nil
}

// errUnprotected is the reason why the users and roles of an API without authentication are not imported.
var errUnprotected = errors.New("authentication is disabled for that API, so anyone could have created them")

// readAccess returns the users and roles of both APIs. Reading them requires more permissions than reading keys, so a
// failure only adds a warning to c.
func (s *Source) readAccess(ctx context.Context, c *Copy) access.Access {
	v2, v3 := new(access.Access), new(access.Access)
	if s.v2 != nil {
		if found, err := s.v2.readAccess(ctx); err != nil {
			c.warn("v2 users and roles are not imported: %v", err)
		} else {
			v2 = found
		}
	}
	if s.v3 != nil {
		if found, err := s.v3.readAccess(ctx); err != nil {
			c.warn("v3 users and roles are not imported: %v", err)
		} else {
			v3 = found
		}
	}
	combined, warnings := combineAccess(v2, v3)
	c.Warnings = append(c.Warnings, warnings...)
	return *combined
}

func (c *Copy) warn(format string, args ...any) {
	c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...))
}

// String returns a summary of the number of keys and leases in c.
func (c *Copy) String() string {
	return fmt.Sprintf("%d v2 keys and directories, %d v3 keys and %d leases", len(c.Nodes), len(c.Keys), len(c.Leases))
}

// ErrDiffers is returned, wrapped, by [Verify] if the stores are not equal.
var ErrDiffers = errors.New("the stores are not equal")

// Verify reads all keys of both stores again, and compares them with the copy that was loaded.
func Verify(ctx context.Context, source *Source, target *client.Client, loaded *Copy) error {
	state, err := Download(ctx, target)
	if err != nil {
		return fmt.Errorf("read the target: %w", err)
	}
	if differing := loaded.describeDifferences(contents(state.View()), true /* withLeases */); differing != "" {
		return fmt.Errorf("%w: the target has changed since the cutover: %s", ErrDiffers, differing)
	}
	var reread Copy
	if source.v2 != nil {
		err = source.v2.read(ctx, &reread)
	}
	if source.v3 != nil && err == nil {
		err = source.v3.retry(ctx, source.v3.copyAllKeys)
		reread.Keys = source.v3.sortedKeys()
	}
	if err != nil {
		return fmt.Errorf("read the source: %w", err)
	}
	if differing := loaded.describeDifferences(reread.Import, false /* withLeases */); differing != "" {
		return fmt.Errorf("%w: the source has changed since the cutover: %s", ErrDiffers, differing)
	}
	return nil
}

// formatNames formats the first few names for use in a message.
func formatNames(names []string) string {
	const shown = 10
	more := ""
	if len(names) > shown {
		more = fmt.Sprintf(" and %d more", len(names)-shown)
	}
	text := fmt.Sprintf("%.200q", names[:min(len(names), shown)])
	withoutBrackets := text[1 : len(text)-1]
	return cmp.Or(withoutBrackets, "none") + more
}
