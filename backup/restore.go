package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"farm/fsm"
	"farm/internal/base/disk"
	"farm/internal/command/argv"
	"farm/internal/credential"
	"farm/internal/work/warning"
	"farm/replica"
	"farm/scheduler"
	"farm/scheduler/record"
	"farm/tasks"
)

// RestoreOptions configure a restore.
type RestoreOptions struct {
	Keys []AgeKey // needed if the backup is encrypted
	// FailInterrupted makes the tasks fail that were running. Otherwise they are queued again.
	FailInterrupted bool
	// Paused lets the new farm start nothing, expire nothing and take no new work until
	// [tasks.Client.Unpause]. Clients can read, cancel and remove meanwhile. A backup with
	// unfinished tasks, loops or schedules gives a paused farm in any case, and so does that of a
	// paused farm.
	Paused bool

	// NodeID is the ID of the first node; empty: a random one.
	NodeID string
	// Secret is a new secret from "farm secret create". It secures the new farm, and is its only
	// usable token. Tasks and schedules keep the rights of their earlier tokens.
	Secret string
	// KeepTokens lets the new farm accept the tokens in the backup, including those that were
	// revoked since. The backup of a secured farm needs either Secret or KeepTokens.
	KeepTokens bool

	unpause string // the command that ends the pause, if it needs further flags
}

// Inventory describes a backup and counts its content.
type Inventory struct {
	Description
	Namespaces, Schedules int
	Tasks                 tasks.TaskCounts
	Paused                bool // the new farm begins paused, see RestoreOptions.Paused
}

// Restore creates a new farm from a backup. It fills dir, which must be missing or empty, as the
// data folder of the first node. The other nodes join that one with empty folders. Schedules skip
// the time since the backup, and Restore logs a warning for each one that loses runs.
//
// The original farm may have done the unfinished work of the backup since. So if there is any, the
// new farm is paused until [tasks.Client.Unpause], and Restore logs that too.
func Restore(ctx context.Context, r io.Reader, dir string, o RestoreOptions) (v *Inventory, err error) {
	v = &Inventory{}
	c := replica.RestoreConfig{Data: dir, ID: o.NodeID, FailRunning: o.FailInterrupted, KeepTokens: o.KeepTokens}
	// Inspect sees the state of the backup, and reports whether the new farm must begin paused.
	c.Inspect = func(s *scheduler.State) bool {
		v.Namespaces, v.Schedules, v.Tasks = len(s.Namespaces("", record.MaxNamespaces)), len(s.Schedules()), tasks.TaskCounts(s.Counts())
		hasLoop := slices.ContainsFunc(s.Loops(nil), func(x *record.StepInfo) bool { return !x.State.Final() })
		hasWork := v.Tasks.Queued+v.Tasks.Running > 0 || v.Schedules > 0 || hasLoop
		v.Paused = o.Paused || s.Paused() || hasWork
		return v.Paused
	}
	if o.Secret != "" {
		secret, err := credential.Parse(o.Secret)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", tasks.ErrInvalid, err)
		}
		c.Secret = &secret
	}
	var remarks []string // they wait until the whole file is checked
	noting := warning.To(ctx, func(text string) { remarks = append(remarks, text) })
	v.Description, err = unpack(ctx, r, o.Keys, func(h *fsm.BackupHeader, snapshot io.Reader) error { return replica.Restore(noting, h, snapshot, c) })
	if err != nil {
		return nil, err
	}
	for _, text := range remarks {
		warn(ctx, text)
	}
	if v.Paused {
		warn(ctx, "the new farm begins paused, because the original may have done its unfinished work since the backup. "+
			"When it runs, this lets it work: "+cmp.Or(o.unpause, "farm restore --unpause"))
	}
	return v, nil
}

// RestoreLocal is Restore for the folder of "farm dev" or package embedded. The farm gets a new
// secret, so o must not have NodeID, Secret or KeepTokens.
func RestoreLocal(ctx context.Context, r io.Reader, dir string, o RestoreOptions) (*Inventory, error) {
	if o.NodeID != "" || o.Secret != "" || o.KeepTokens {
		return nil, fmt.Errorf("%w: a local farm chooses its node IDs and its secret itself", tasks.ErrInvalid)
	}
	o.unpause = argv.Quote([]string{"farm", "restore", "--unpause", "--dir", dir})
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	switch files, err := os.ReadDir(dir); {
	case len(files) > 0:
		return nil, fmt.Errorf("%w, but %s is not empty: stop its farm and move it away, or choose another folder", ErrNotEmpty, dir)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	parent := filepath.Dir(dir)
	if err := disk.MkdirAllSynced(parent); err != nil {
		return nil, err
	}
	building, err := os.MkdirTemp(parent, ".farm-restore-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(building)
	secret, err := credential.LocalSecret(building, false)
	if err := errors.Join(err, disk.WriteSynced(filepath.Join(building, ".gitignore"), []byte("*\n"))); err != nil {
		return nil, err
	}
	o.NodeID, o.Secret = "n1", secret.Text()
	v, err := Restore(ctx, r, filepath.Join(building, o.NodeID), o)
	if err != nil {
		return nil, err
	}
	if err := disk.OwnerOf(dir).Give(building, func(string) bool { return true }); err != nil {
		return nil, err
	}
	if err := syscall.Rename(building, dir); err != nil { // unlike os.Rename, it replaces an empty folder
		return nil, fmt.Errorf("create %s: %w", dir, err)
	}
	return v, disk.SyncFolder(parent)
}

// Verify checks a backup by restoring it into a temporary folder.
func Verify(ctx context.Context, r io.Reader, keys ...AgeKey) (*Inventory, error) {
	dir, err := os.MkdirTemp("", "farm-backup-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	// Nobody runs this farm, so warnings about skipped runs of schedules do not apply.
	silent := warning.To(ctx, func(string) {})
	return Restore(silent, r, dir, RestoreOptions{Keys: keys, Secret: credential.NewFounder().Text()})
}

func warn(ctx context.Context, text string) {
	if !warning.Tell(ctx, text) {
		slog.Warn("farm: " + text)
	}
}
