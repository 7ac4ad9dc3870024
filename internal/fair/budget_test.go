package fair

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// acquireAll acquires single units until the client would have to wait, and returns their number.
func acquireAll(b *Budget, c Client) (units int) {
	for b.TryAcquire(c, 1) {
		units++
	}
	return units
}

func TestBudgetGivesEachClientItsShareImmediately(t *testing.T) {
	b := NewBudget(96)
	assert.Equal(t, 96, acquireAll(b, Client{User: "first", Host: "a"}))
	assert.Zero(t, acquireAll(b, Client{User: "first", Host: "b"}), "a user's addresses have one share")
	assert.Equal(t, 48, acquireAll(b, Client{User: "second", Host: "a"}))
	assert.Equal(t, 32, acquireAll(b, Client{Host: "c"}))
	assert.Zero(t, acquireAll(b, Client{Host: "c", Origin: "forged"}))
	assert.True(t, b.TryAcquire(Client{Host: "d"}, 1000), "a client that holds nothing gets any amount")
}

func TestGuestsShareSmallPartOfBudget(t *testing.T) {
	b := NewBudget(96)
	assert.Equal(t, 6, acquireAll(b, Client{User: Guests, Host: "a"}))
	assert.Zero(t, acquireAll(b, Client{User: Guests, Host: "b"}))
}

func TestAddressesOfUserTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(1)
		user := Client{User: "u"}
		require.NoError(t, b.Acquire(t.Context(), user, 1))
		var granted []string
		for _, name := range []string{"a1", "a2", "a3", "b1", "b2"} {
			go func() {
				assert.NoError(t, b.Acquire(t.Context(), Client{User: "u", Host: name[:1]}, 1))
				granted = append(granted, name)
			}()
			synctest.Wait()
		}
		for range 5 {
			b.Release(user, 1)
			synctest.Wait()
		}
		assert.Equal(t, []string{"a1", "b1", "a2", "b2", "a3"}, granted)
	})
}

// Whatever the order of acquisitions, releases and cancellations, no request is left waiting and nothing leaks.
func TestBudgetServesEveryRequest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			b := NewBudget(32)
			var finish []context.CancelFunc
			requests := rapid.IntRange(1, 30).Draw(t, "requests")
			for range requests {
				c := Client{
					User: rapid.SampledFrom([]string{"", "u", Guests}).Draw(t, "user"),
					Host: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "host"),
				}
				amount := rapid.IntRange(0, 40).Draw(t, "amount")
				ctx, cancel := context.WithCancel(context.Background())
				finish = append(finish, cancel)
				go func() {
					if b.Acquire(ctx, c, amount) == nil {
						<-ctx.Done()
						b.Release(c, amount)
					}
				}()
				synctest.Wait()
			}
			for _, cancel := range rapid.Permutation(finish).Draw(t, "order") {
				cancel()
				synctest.Wait()
				for owner := range b.claims {
					require.Positive(t, b.held[owner], "no release would wake the requests of %q", owner)
				}
			}
			held, waiting := b.Load()
			assert.Zero(t, held+waiting+len(b.held)+len(b.claims))
		})
	})
}

func TestBudgetAssertionDetectsReleaseByAnotherClient(t *testing.T) {
	b := NewBudget(10)
	require.NoError(t, b.Acquire(t.Context(), Client{User: "alice"}, 1))
	require.Panics(t, func() { b.Release(Client{User: "bob"}, 1) })
}
