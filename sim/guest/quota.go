//go:build wasip1

package main

import (
	"fmt"
	"slices"

	"holdfast/kernel"
	"holdfast/node"
)

// checkQuota checks that the quota is the operator's, or else the largest that a majority of the voters can hold and
// that one of their flags allows.
func checkQuota(a node.AppliedState) error {
	if a.Restored || len(a.Results) == 0 { // only a batch of commands updates the settings
		return nil
	}
	voters := slices.DeleteFunc(slices.Clone(a.State.MemberSettings()), func(m kernel.MemberSettings) bool {
		member, _ := a.State.Member(m.ID)
		return member.Learner
	})
	allowed := func(quota int64) bool {
		holders := 0
		for _, m := range voters {
			memory := m.Capacity.Memory
			if a.State.ClusterFeatureLevel() >= 2 {
				memory = min(2*memory, kernel.MaxQuotaBytes)
			}
			if quota <= memory && quota <= m.Capacity.Disk {
				holders++
			}
		}
		return 2*holders > len(voters) && slices.ContainsFunc(voters, func(m kernel.MemberSettings) bool { return quota <= m.QuotaBytes })
	}
	settings := a.State.Settings()
	correct := settings.QuotaBytes == settings.QuotaOverride
	if settings.QuotaOverride == 0 && len(voters) > 0 {
		correct = allowed(settings.QuotaBytes) && !allowed(settings.QuotaBytes+1)
	}
	if !correct {
		return fmt.Errorf("the quota in %+v does not follow from the voters' settings %+v", settings, voters)
	}
	return nil
}
