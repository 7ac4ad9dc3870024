//go:build linux

package campaign

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// backup backs up the dataset's tables, then restores an older backup that contains the other version.
func backup(ctx context.Context, in *injection) error {
	return in.switchDataset(ctx, in.backUpTables, in.restoreTables)
}

func (in *injection) backupRequest(id string) map[string]any {
	return map[string]any{"backup_id": id, "location": "file://" + in.file("backups"), "table_names": datasetTables}
}

// backUpTables backs up the dataset and records the backup as the given version.
func (in *injection) backUpTables(ctx context.Context, version int) error {
	id := fmt.Sprint("b", in.serial.Add(1))
	_, err := in.admin.Request(ctx, requestTimeout, http.MethodPost, in.anyMember().endpoint()+"/api/v1/backup",
		in.backupRequest(id), nil)
	if err == nil {
		in.dataset.backups[version] = id
	}
	return err
}

// restoreTables starts a restore and waits for it to finish.
func (in *injection) restoreTables(ctx context.Context, version int) error {
	type job struct {
		ID     string `json:"job_id"`
		Status string
	}
	var started, current job
	body := in.backupRequest(in.dataset.backups[version])
	body["restore_mode"] = "overwrite"
	if _, err := in.admin.Request(ctx, requestTimeout, http.MethodPost, in.anyMember().endpoint()+"/api/v1/restore", body,
		&started); err != nil {
		return err
	}
	var progress []byte
	err := retry(ctx, func(ctx context.Context) (err error) {
		progress, err = in.admin.Request(ctx, 2*time.Second, http.MethodGet, in.anyMember().endpoint()+"/api/v1/restore", nil,
			&current)
		if err == nil && (current.ID != started.ID || current.Status == "running") {
			err = fmt.Errorf("job %s has not ended: %s", started.ID, progress)
		}
		return err
	})
	if err == nil && current.Status != "completed" {
		err = fmt.Errorf("job %s failed: %s", started.ID, progress)
	}
	return err
}
