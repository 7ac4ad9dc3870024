package auth

import (
	"encoding/base64"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/fair"
	"holdfast/kernel/access"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"
)

func basic(name, password string) []byte {
	return []byte("Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password)))
}

var client = fair.Client{Host: "127.0.0.1"}

func hashOf(t *testing.T, password string) string {
	t.Helper()
	hash, err := hashPassword(password, MinBcryptCost)
	require.NoError(t, err)
	return hash
}

// A user authenticates by name and password until the password changes or the user is deleted. The second check uses
// the cache.
func TestPasswordAuthenticatesUntilChanged(t *testing.T) {
	c := NewChecker(MinBcryptCost)
	hash, err := c.Hash("a:b", client)
	require.NoError(t, err)
	again, err := c.Hash("a:b", client)
	require.NoError(t, err)
	assert.NotEqual(t, hash, again, "each has its own salt")
	a := (&access.Access{}).WithUser(access.User{Name: "ann", Password: hash})
	for range 2 {
		u, err := c.Identify(a, basic("ann", "a:b"), client)
		require.NoError(t, err)
		assert.Equal(t, "ann", u.Name())
	}
	c.queue.Running = 0 // nothing can be computed now
	_, err = c.Identify(a, basic("ann", "a:b"), client)
	require.NoError(t, err)
	c.queue.Running = 1
	for name, header := range map[string][]byte{
		"another password": basic("ann", "a"), "another user": basic("bob", "a:b"), "another scheme": []byte("Bearer abc"),
		"no base64": []byte("Basic !!!"), "no colon": []byte("Basic YQ=="),
	} {
		_, err := c.Identify(a, header, client)
		assert.ErrorIs(t, err, ErrWrong, name)
	}
	for _, changed := range []*access.Access{
		a.WithoutUser("ann"),
		a.WithUser(access.User{Name: "ann", Password: hashOf(t, "new")}),
		a.WithUser(access.User{Name: "ann", Password: "damaged"}),
		a.WithUser(access.User{Name: "ann", Password: strings.Replace(hash, "$04$", "$31$", 1)}), // would take days
	} {
		_, err := c.Identify(changed, basic("ann", "a:b"), client)
		assert.ErrorIs(t, err, ErrWrong)
	}
}

func TestLongPasswordIsNeverTruncated(t *testing.T) {
	c := NewChecker(MinBcryptCost)
	longest := strings.Repeat("é", MaxPasswordBytes/2)
	_, err := c.Hash(longest+"x", client)
	require.ErrorIs(t, err, ErrPasswordTooLong)
	hash, err := c.Hash(longest, client)
	require.NoError(t, err)

	a := new(access.Access).WithUser(access.User{Name: "ann", Password: hash})
	for password, want := range map[string]error{longest: nil, longest + "x": ErrWrong, longest[:len(longest)-1]: ErrWrong} {
		_, err := c.Verify(a, "ann", password, client)
		assert.ErrorIs(t, err, want, len(password))
	}
}

func TestPasswordThatEtcdTruncatedKeepsWorking(t *testing.T) {
	c := NewChecker(MinBcryptCost)
	truncated := strings.Repeat("p", MaxPasswordBytes)
	hash, err := bcrypt.GenerateFromPassword([]byte(truncated), MinBcryptCost)
	require.NoError(t, err)
	a := new(access.Access).WithUser(access.User{Name: "ann", Password: string(hash)})
	for _, rest := range []string{"x", "y"} {
		_, err := c.Verify(a, "ann", truncated+rest, client)
		require.NoError(t, err)
		assert.Len(t, c.verified, 1)
	}
}

func TestHashTruncatedTruncatesOnlyLongPasswords(t *testing.T) {
	c := NewChecker(MinBcryptCost)
	longest := strings.Repeat("p", MaxPasswordBytes)
	for password, acceptsLonger := range map[string]bool{"short": false, longest: false, longest + "x": true} {
		hash, err := c.HashTruncated(password, client)
		require.NoError(t, err)
		assert.True(t, matches(hash, password))
		assert.False(t, matches(hash, "q"+password[1:]))
		assert.Equal(t, acceptsLonger, matches(hash, password+"y"))
	}
}

func TestCostAppliesOnlyToNewHashes(t *testing.T) {
	for configured, want := range map[int]int{0: 10, 3: 10, 4: 4, 14: 14, 31: 14} {
		assert.Equal(t, want, NewChecker(configured).cost)
	}

	c := NewChecker(5)
	hash, err := c.Hash("new", client)
	require.NoError(t, err)
	for _, hash := range []string{hash, unknownUserHash(c.cost)} {
		cost, err := bcrypt.Cost([]byte(hash))
		require.NoError(t, err)
		assert.Equal(t, 5, cost)
		// Any other error would be returned without the work of hashing.
		assert.ErrorIs(t, bcrypt.CompareHashAndPassword([]byte(hash), nil), bcrypt.ErrMismatchedHashAndPassword)
	}
	_, err = c.Verify(new(access.Access).WithUser(access.User{Name: "ann", Password: hashOf(t, "old")}), "ann", "old", client)
	assert.NoError(t, err)
}

// Any number of concurrent requests with the same password share one check.
func TestConcurrentPasswordChecksAreDeduplicated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewChecker(MinBcryptCost)
		a := (&access.Access{}).WithUser(access.User{Name: "ann", Password: hashOf(t, "secret")})
		c.queue.Running = 1
		require.True(t, c.queue.Acquire(client)) // nothing can be computed yet
		failed := make(chan error, 2*MaxWaitingPerClient)
		for range cap(failed) {
			go func() {
				_, err := c.Identify(a, basic("ann", "secret"), client)
				failed <- err
			}()
		}
		synctest.Wait()
		require.EqualValues(t, 1, c.Waiting().Now)
		c.queue.Release()
		for range cap(failed) {
			require.NoError(t, <-failed)
		}
		require.Zero(t, c.Waiting().Rejected)
	})
}

// A user occupies one entry of the cache, however the header is spelled and however often the password changes.
func TestPasswordCacheHasOneEntryPerUser(t *testing.T) {
	c := NewChecker(MinBcryptCost)
	a := (&access.Access{}).WithUser(access.User{Name: "bob", Password: hashOf(t, "p")})
	_, err := c.Identify(a, basic("bob", "p"), client)
	require.NoError(t, err)
	for _, password := range []string{"old", "new"} {
		a = a.WithUser(access.User{Name: "ann", Password: hashOf(t, password)})
		for _, scheme := range []string{"basic", "BASIC", "Basic"} {
			_, err := c.Identify(a, append([]byte(scheme), basic("ann", password)[len(scheme):]...), client)
			require.NoError(t, err)
			assert.Len(t, c.verified, 2)
		}
	}
}

func FuzzParseBasic(f *testing.F) {
	f.Add([]byte("Basic YTpi"))
	f.Add([]byte("basic  YTpi"))
	f.Fuzz(func(t *testing.T, header []byte) {
		name, password, ok := parseBasic(header)
		if ok && strings.Contains(name, ":") {
			t.Fatalf("%q %q", name, password)
		}
	})
}

// A token grants its role's permissions until it expires or is revoked. Its text needs no URL escaping.
func TestTokenAuthenticatesUntilExpiredOrRevoked(t *testing.T) {
	c := NewChecker(MinBcryptCost)
	valid, text := NewToken("dev", time.Now().Add(time.Hour))
	expired, old := NewToken("dev", time.Now())
	a := (&access.Access{}).WithToken(expired, 0).WithToken(valid, 0)
	for _, scheme := range []string{"Bearer ", "ApiKey ", "bearer "} {
		who, err := c.Identify(a, []byte(scheme+text), client)
		require.NoError(t, err)
		assert.Equal(t, []string{"dev"}, who.Roles(a))
		assert.Empty(t, who.Roles(a.WithoutToken(valid.ID)))
		assert.Equal(t, who.Name(), NameIn(a, []byte(scheme+text)))
	}
	for _, wrong := range []string{old, text[:len(text)-4] + "AAAA", text[:10], "", "!"} {
		_, err := c.Identify(a, []byte("Bearer "+wrong), client)
		assert.ErrorIs(t, err, ErrWrong, wrong)
	}
	for range 100 {
		_, text := NewToken("", time.Time{})
		assert.Equal(t, url.QueryEscape(text), text)
	}
}

// Only the writer of the proof file is the owner, and only until the file is removed. Reading the file reveals nothing,
// and a planted symlink is not followed.
func TestDataDirOwnershipRequiresWriteAccess(t *testing.T) {
	file := filepath.Join(t.TempDir(), "owner")
	victim := filepath.Join(t.TempDir(), "victim")
	require.NoError(t, os.WriteFile(victim, []byte("untouched"), 0o600))
	require.NoError(t, os.Symlink(victim, file))
	header, done, err := ProveOwner(file)
	require.NoError(t, err)
	content, err := os.ReadFile(victim)
	require.NoError(t, err)
	assert.Equal(t, "untouched", string(content))
	assert.True(t, IsOwner(file, []byte(header)))
	content, err = os.ReadFile(file)
	require.NoError(t, err)
	for _, wrong := range []string{
		"", ownerScheme, ownerScheme + string(content), string(content), header + "x", "Basic abc",
	} {
		assert.False(t, IsOwner(file, []byte(wrong)), wrong)
	}
	assert.False(t, IsOwner(filepath.Join(t.TempDir(), "owner"), []byte(header)), "another member")
	assert.False(t, IsOwner("", []byte(header)))
	require.NoError(t, done())
	assert.False(t, IsOwner(file, []byte(header)))
	require.NoError(t, done())
	_, _, err = ProveOwner(filepath.Join(victim, "owner"))
	assert.Error(t, err)
}

// TokenID accepts an ID or a complete token.
func TestTokenIDAcceptsIDOrCompleteToken(t *testing.T) {
	created, text := NewToken("ann", time.Time{})
	assert.Equal(t, created.ID, TokenID(text))
	assert.Equal(t, created.ID, TokenID(created.ID))
	const id = "YWI6Y2Rl" // also valid base64 for text that contains a colon
	assert.Equal(t, id, TokenID(id))
}

// A client whose queue is full cannot test passwords against the cache.
func TestThrottledClientCannotUsePasswordCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewChecker(MinBcryptCost)
		guesser := fair.Client{Host: "guesser"}
		a := new(access.Access).WithUser(access.User{Name: "root", Password: hashOf(t, "right")})
		_, err := c.Identify(a, basic("root", "right"), fair.Client{})
		require.NoError(t, err)

		c.queue.Running = 1
		c.queue.WaitingPerClient = 1
		require.True(t, c.queue.Acquire(guesser))
		waited := make(chan bool)
		go func() { waited <- c.queue.Acquire(guesser) }()
		synctest.Wait()
		require.EqualValues(t, 1, c.Waiting().Now)
		for _, password := range []string{"wrong", "right"} {
			_, err = c.Identify(a, basic("root", password), guesser)
			assert.ErrorIs(t, err, ErrBusy, password)
		}
		_, err = c.Identify(a, basic("root", "right"), fair.Client{Host: "other"})
		assert.NoError(t, err)
		c.queue.Release()
		require.True(t, <-waited)
	})
}

// A password is recognized without hashing only from a client that has already proved it, so guessing stays slow.
func TestRecognizeRequiresEarlierProofFromSameClient(t *testing.T) {
	c := NewChecker(MinBcryptCost)
	hash, err := c.Hash("secret", client)
	require.NoError(t, err)
	token, text := NewToken("app", time.Time{})
	a := (&access.Access{}).WithUser(access.User{Name: "ann", Password: hash}).WithToken(token, 0)
	password := basic("ann", "secret")
	assert.True(t, c.Recognize(a, password, client).IsGuest())
	_, err = c.Identify(a, password, client)
	require.NoError(t, err)

	assert.Equal(t, "ann", c.Recognize(a, password, client).Name())
	assert.True(t, c.Recognize(a, password, fair.Client{Host: "other"}).IsGuest())
	assert.True(t, c.Recognize(a, basic("ann", "guess"), client).IsGuest())
	assert.True(t, c.Recognize(a.WithUser(access.User{Name: "ann"}), password, client).IsGuest())
	assert.Equal(t, "token "+token.ID, c.Recognize(a, []byte("Bearer "+text), client).Name())
}

func TestEnablingLeavesOnlyConfiguredGuestRole(t *testing.T) {
	root := new(access.Access).WithUser(access.User{Name: access.RootName, Roles: []string{access.RootName}})
	open, err := SetEnabled(true)(root)
	require.NoError(t, err)
	require.Equal(t, "all", GuestAccessOf(open).Write)
	disabled, err := Disable(open)
	require.NoError(t, err)
	configured := root.WithRole(access.Role{Name: access.GuestRole, Read: []string{"/*"}, Write: []string{"/public/*"}})

	for _, enable := range []Change{Enable, EnableWithoutGuests} {
		for before, want := range map[*access.Access]string{root: "none", disabled: "none", configured: "some"} {
			after, err := enable(before)
			require.NoError(t, err)
			assert.Equal(t, want, GuestAccessOf(after).Write)
		}
	}

	// If authentication is already enabled, the guests keep their access.
	after, err := Enable(open)
	require.NoError(t, err)
	assert.Same(t, open, after)
	_, err = EnableWithoutGuests(open)
	assert.ErrorContains(t, err, "holdfast role remove guest")
	_, err = EnableWithoutGuests(open.WithoutRole(access.GuestRole))
	require.ErrorContains(t, err, "already enabled")
	assert.NotContains(t, err.Error(), "guest")
}
