package httpd

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"holdfast/node/replica"
)

// The answer without a quorum says once what is wrong, and that nothing has changed.
func TestRestoreRefusedWithoutQuorum(t *testing.T) {
	for _, err := range []error{replica.ErrNoLeader, fmt.Errorf("restore: %w (%w)", replica.ErrTimeout, replica.ErrNoLeader)} {
		status, text := refuseRestore(err)
		assert.Equal(t, 503, status)
		assert.Equal(t, "the cluster has no leader or has lost quorum; nothing was changed; try again when 'holdfast status' shows a leader", text)
	}
}
