//go:build linux

package campaign

import (
	"context"
	"net/http"
)

// restore saves a snapshot, and restores an older one with the other version of the dataset. This also reverts the keys
// of the workloads.
func restore(ctx context.Context, in *injection) error {
	return in.switchDataset(ctx, in.saveSnapshot, func(ctx context.Context, version int) error {
		_, err := in.admin.Request(ctx, recoveryTimeout, http.MethodPut, in.anyMember().endpoint()+"/v1/snapshot",
			in.dataset.snapshots[version], nil)
		return err
	})
}

// saveSnapshot saves a snapshot of the store and records it as the given version of the dataset.
func (in *injection) saveSnapshot(ctx context.Context, version int) error {
	archive, err := in.admin.Request(ctx, requestTimeout, http.MethodGet, in.anyMember().endpoint()+"/v1/snapshot", nil, nil)
	if err == nil {
		in.dataset.snapshots[version] = archive
	}
	return err
}
