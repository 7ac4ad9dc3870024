package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"holdfast/node/internal/bubble"
)

// A voucher is valid only while its proxied request is in progress.
func TestVoucher(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		voucher, done := c.live[0].Vouchers().Issue("ann")
		user, err := c.live[1].Vouchers().Verify(voucher)
		require.NoError(t, err)
		assert.Equal(t, "ann", user)
		for _, wrong := range []string{"", "x", "/", voucher + "x", "ffff" + voucher} {
			_, err := c.live[1].Vouchers().Verify(wrong)
			assert.ErrorIs(t, err, errNoVoucher, wrong)
		}
		_, err = c.live[0].Vouchers().Verify(voucher)
		assert.ErrorIs(t, err, errNoVoucher, "its own")
		done()
		_, err = c.live[1].Vouchers().Verify(voucher)
		assert.ErrorIs(t, err, errNoVoucher)
	})
}
