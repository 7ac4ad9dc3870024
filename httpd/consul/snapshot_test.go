package consul

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"holdfast/node"
)

// The response without a quorum says once what is wrong, and that nothing has changed.
func TestRestoreIsRejectedWithoutQuorum(t *testing.T) {
	for _, err := range []error{node.ErrNoLeader, fmt.Errorf("restore: %w (%w)", node.ErrTimeout, node.ErrNoLeader)} {
		status, text := restoreStatus(nil /* member */, err)
		assert.Equal(t, 503, status)
		assert.Equal(t,
			"the cluster has no leader or has lost quorum; nothing was changed; try again when 'holdfast status' shows a leader", text)
	}
}
