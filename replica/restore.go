package replica

import (
	"context"
	"fmt"
	"io"

	"farm/fsm"
	"farm/internal/credential"
	"farm/internal/work/names"
	"farm/replica/internal/folder"
	"farm/scheduler"
	"farm/scheduler/record"
)

// RestoreConfig describes the first node of a farm that Restore creates.
type RestoreConfig struct {
	Data        string // data folder; missing or empty
	ID          string // node ID; empty: a random one
	FailRunning bool   // tasks that were running fail, instead of being queued again
	Paused      bool   // the new farm begins paused
	// The backup of a secured farm needs either Secret or KeepTokens. Secret is a new secret, which
	// becomes the only token with which clients can connect. With KeepTokens, the tokens of the
	// backup stay valid.
	Secret     *credential.Token
	KeepTokens bool
	// Inspect, if set, receives the unchanged state of the backup, and reports whether the new farm
	// must begin paused. It must not keep references.
	Inspect func(*scheduler.State) (pauses bool)
}

func (c *RestoreConfig) validate(header *fsm.BackupHeader) error {
	var problem string
	switch {
	case c.Data == "":
		problem = "the path of the data folder is missing"
	case c.ID != "" && !record.ValidName(c.ID):
		problem = names.Name.Check("node ID", c.ID).Error()
	case c.Secret != nil && c.KeepTokens:
		problem = "use either --secret or --keep-tokens"
	case c.Secret != nil && !c.Secret.Founds():
		problem = `--secret needs a new file from "farm secret create", not the token of an existing farm`
	case header.Secured && c.Secret == nil && !c.KeepTokens:
		problem = `the backup is of a secured farm: pass --secret with a new file from "farm secret create", or --keep-tokens`
	case !header.Secured && c.KeepTokens:
		problem = "the backup is of an open farm, which has no tokens to keep: --secret secures the new farm"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s", ErrConfig, problem)
}

// Restore creates a new farm from the snapshot of a backup. It fills the data folder of the only
// member, which other nodes can join after its start. After an error the folder has no data. The
// error can be ErrConfig, ErrNotEmpty, ErrDataInUse, or an error of fsm.LoadBackup.
func Restore(ctx context.Context, header *fsm.BackupHeader, snapshot io.Reader, cfg RestoreConfig) error {
	if err := cfg.validate(header); err != nil {
		return err
	}
	return folder.Restore(ctx, header, snapshot, folder.Restoration(cfg))
}
