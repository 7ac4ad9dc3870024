package antfly

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"holdfast/kernel"
	"holdfast/kernel/access"
	"holdfast/node/health"
	"holdfast/transport"
)

// Everybody may ask for the status. With users it does not tell the names of tables.
func TestStatusHidesTableNamesWhenAuthIsEnabled(t *testing.T) {
	for _, enabled := range []bool{false, true} {
		job := &kernel.RestoreJob{
			ID:          "j",
			Revision:    1,
			RestoreStep: kernel.RestoreStep{Text: `{"begun":{"tables":[{"name":"accounts"}]}}`},
		}
		body, err := json.Marshal(newStatus(health.UnknownReport(""), &kernel.View{
			Job:    job,
			Access: &access.Access{Enabled: enabled},
		}, transport.ClusterIdentity{}))
		assert.NoError(t, err)
		assert.Equal(t, !enabled, strings.Contains(string(body), "accounts"), string(body))
	}
}
