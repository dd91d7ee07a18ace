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

// firstLocalNode is the ID and the folder name of the first node of a local or embedded farm.
const firstLocalNode = "n1"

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

	unpauseCommand string // the command that ends the pause, if it needs further flags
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
func Restore(ctx context.Context, r io.Reader, dir string, opts RestoreOptions) (inventory *Inventory, err error) {
	inventory = &Inventory{}
	config := replica.RestoreConfig{Data: dir, ID: opts.NodeID, FailRunning: opts.FailInterrupted, KeepTokens: opts.KeepTokens}
	// Inspect sees the state of the backup, and reports whether the new farm must begin paused.
	config.Inspect = func(s *scheduler.State) bool {
		inventory.Namespaces = len(s.Namespaces("", record.MaxNamespaces))
		inventory.Schedules = len(s.Schedules())
		inventory.Tasks = tasks.TaskCounts(s.Counts())
		hasLoop := slices.ContainsFunc(s.Loops(nil), func(loop *record.StepInfo) bool { return !loop.State.Final() })
		hasWork := inventory.Tasks.Queued+inventory.Tasks.Running > 0 || inventory.Schedules > 0 || hasLoop
		inventory.Paused = opts.Paused || s.Paused() || hasWork
		return inventory.Paused
	}
	if opts.Secret != "" {
		secret, err := credential.Parse(opts.Secret)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", tasks.ErrInvalid, err)
		}
		config.Secret = &secret
	}
	// Hold the warnings back until the whole file is checked.
	var remarks []string
	collecting := warning.To(ctx, func(text string) { remarks = append(remarks, text) })
	inventory.Description, err = unpack(ctx, r, opts.Keys, func(h *fsm.BackupHeader, snapshot io.Reader) error {
		return replica.Restore(collecting, h, snapshot, config)
	})
	if err != nil {
		return nil, err
	}
	for _, text := range remarks {
		warn(ctx, text)
	}
	if inventory.Paused {
		warn(ctx, "the new farm begins paused, because the original may have done its unfinished work since the backup. "+
			"When it runs, this lets it work: "+cmp.Or(opts.unpauseCommand, "farm restore --unpause"))
	}
	return inventory, nil
}

// RestoreLocal is Restore for the folder of "farm dev" or package embedded. The farm gets a new
// secret, so opts must not have NodeID, Secret or KeepTokens.
func RestoreLocal(ctx context.Context, r io.Reader, dir string, opts RestoreOptions) (*Inventory, error) {
	if opts.NodeID != "" || opts.Secret != "" || opts.KeepTokens {
		return nil, fmt.Errorf("%w: a local farm chooses its node IDs and its secret itself", tasks.ErrInvalid)
	}
	opts.unpauseCommand = argv.Quote([]string{"farm", "restore", "--unpause", "--dir", dir})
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
	// Build the farm in a folder beside dir, so that a failure leaves nothing behind.
	parent := filepath.Dir(dir)
	if err := disk.MkdirAllSynced(parent); err != nil {
		return nil, err
	}
	staging, err := os.MkdirTemp(parent, ".farm-restore-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(staging)
	const openFarm = false
	secret, err := credential.LocalSecret(staging, openFarm)
	if err := errors.Join(err, disk.WriteSynced(filepath.Join(staging, ".gitignore"), []byte("*\n"))); err != nil {
		return nil, err
	}
	opts.NodeID, opts.Secret = firstLocalNode, secret.Text()
	inventory, err := Restore(ctx, r, filepath.Join(staging, opts.NodeID), opts)
	if err != nil {
		return nil, err
	}
	// The files must belong to the owner of dir, also if root runs the restore.
	everything := func(string) bool { return true }
	if err := disk.OwnerOf(dir).Give(staging, everything); err != nil {
		return nil, err
	}
	if err := syscall.Rename(staging, dir); err != nil { // unlike os.Rename, it replaces an empty folder
		return nil, fmt.Errorf("create %s: %w", dir, err)
	}
	return inventory, disk.SyncFolder(parent)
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

// warn passes a warning to the receiver that ctx names, or logs it if there is none.
func warn(ctx context.Context, text string) {
	if !warning.Tell(ctx, text) {
		slog.Warn("farm: " + text)
	}
}
