package changes_test

import (
	"strings"
	"testing"

	"holdfast/kernel"
	"holdfast/kernel/repair"
	"holdfast/node/changes"

	"github.com/stretchr/testify/assert"
)

func TestPreviewWarnsAboutTheDirectoryOfARunningProgram(t *testing.T) {
	for leasedKey, want := range map[string]bool{
		"/service/db/leader":      true,
		"/service/db/members/pg1": true,
		"/service/db2/leader":     false,
		"/service/leader":         false,
	} {
		preview := changes.NewPreview(changes.Lister{KeysOnly: true})
		held := &repair.Version{Value: "pg1", Lease: 1}
		preview.Add(repair.Rule{}.Plan(repair.Step{Key: leasedKey, From: held, To: held}))
		preview.Add(repair.Rule{}.Plan(repair.Step{Key: "/service/db/failover", To: &repair.Version{Value: "{}"}}))
		preview.Finish(kernel.Usage{}, 0)
		assert.Equal(t, want, strings.Contains(strings.Join(preview.Warnings, "\n"), "a running program uses: 1."), leasedKey)
	}
}
