package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"farm/fsm"
	"farm/internal/base/sys/durable"
	"farm/internal/base/sys/owner"
	"farm/internal/credential"
	"farm/internal/work/kinds"
	"farm/internal/work/remark"
	"farm/replica"
	"farm/scheduler"
	"farm/tasks"
)

// RestoreOptions configure a restore.
type RestoreOptions struct {
	Keys []AgeKey // needed if the backup is encrypted
	// FailInterrupted makes the tasks fail that were running. Otherwise they are queued again.
	FailInterrupted bool
	// Paused lets the new farm start nothing, expire nothing and take no new work until
	// [tasks.Client.Unpause]. Clients can read, cancel and remove meanwhile. The backup of a paused
	// farm gives a paused farm in any case.
	Paused bool

	// NodeID is the ID of the first node; empty: a random one.
	NodeID string
	// Secret is a new secret from "farm secret create". It secures the new farm, and is its only
	// usable token. Tasks and schedules keep the rights of their earlier tokens.
	Secret string
	// KeepTokens lets the new farm accept the tokens in the backup, including those that were
	// revoked since. The backup of a secured farm needs either Secret or KeepTokens.
	KeepTokens bool
}

// Inventory describes a backup and counts its content.
type Inventory struct {
	Description
	Namespaces, Schedules int
	Tasks                 tasks.TaskCounts
	Paused                bool // it was taken of a paused farm, see RestoreOptions.Paused
}

// Restore creates a new farm from a backup. It fills dir, which must be missing or empty, as the data
// folder of the first node. The other nodes join that one with empty folders. Schedules skip the time
// since the backup, and Restore logs a warning for each one that loses runs.
func Restore(ctx context.Context, r io.Reader, dir string, o RestoreOptions) (v *Inventory, err error) {
	v = &Inventory{}
	c := replica.RestoreConfig{Data: dir, ID: o.NodeID, FailRunning: o.FailInterrupted, Paused: o.Paused, KeepTokens: o.KeepTokens}
	c.Inspect = func(s *scheduler.State) {
		v.Namespaces, v.Schedules, v.Tasks = len(s.Namespaces("", scheduler.MaxNamespaces)), len(s.Schedules()), tasks.TaskCounts(s.Counts())
		v.Paused = s.Paused()
	}
	if o.Secret != "" {
		secret, err := credential.Parse(o.Secret)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", tasks.ErrInvalid, err)
		}
		c.Secret = &secret
	}
	var remarks []string // they wait until the whole file is checked
	noting := remark.To(ctx, func(text string) { remarks = append(remarks, text) })
	v.Description, err = unpack(ctx, r, o.Keys, func(h *fsm.BackupHeader, snapshot io.Reader) error { return replica.Restore(noting, h, snapshot, c) })
	if err != nil {
		return nil, err
	}
	for _, text := range remarks {
		warn(ctx, text)
	}
	return v, nil
}

// RestoreLocal is Restore for the folder of "farm dev" or package embedded. The farm gets a new
// secret, so o must not have NodeID, Secret or KeepTokens.
func RestoreLocal(ctx context.Context, r io.Reader, dir string, o RestoreOptions) (*Inventory, error) {
	if o.NodeID != "" || o.Secret != "" || o.KeepTokens {
		return nil, fmt.Errorf("%w: a local farm chooses its node IDs and its secret itself", tasks.ErrInvalid)
	}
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
	if err := durable.MkdirAll(parent); err != nil {
		return nil, err
	}
	building, err := os.MkdirTemp(parent, ".farm-restore-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(building)
	secret, err := credential.LocalSecret(building, false)
	if err := errors.Join(err, durable.WriteFile(filepath.Join(building, ".gitignore"), []byte("*\n"))); err != nil {
		return nil, err
	}
	o.NodeID, o.Secret = "n1", secret.Text()
	v, err := Restore(ctx, r, filepath.Join(building, o.NodeID), o)
	if err != nil {
		return nil, err
	}
	if err := owner.Of(dir).Give(building, func(string) bool { return true }); err != nil {
		return nil, err
	}
	if err := syscall.Rename(building, dir); err != nil { // unlike os.Rename, it replaces an empty folder
		return nil, fmt.Errorf("create %s: %w", dir, err)
	}
	return v, durable.SyncFolder(parent)
}

// Verify checks a backup by restoring it into a temporary folder.
func Verify(ctx context.Context, r io.Reader, keys ...AgeKey) (*Inventory, error) {
	dir, err := os.MkdirTemp("", "farm-backup-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	silent := remark.To(ctx, func(string) {}) // nobody runs this farm, so it skips nothing
	return Restore(silent, r, dir, RestoreOptions{Keys: keys, Secret: credential.NewFounder().Text()})
}

// ReadNamespace returns one namespace of a backup, for [tasks.Namespace.Import]. It loads and checks
// the whole backup in a temporary folder. The error is tasks.ErrNotFound if the namespace is missing.
// The content has no timers and open requests, so ReadNamespace logs a warning that names those in the backup.
// It also warns of a loop in the middle of a round.
func ReadNamespace(ctx context.Context, r io.Reader, name string, keys ...AgeKey) (*tasks.Contents, error) {
	dir, err := os.MkdirTemp("", "farm-backup-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	var c *tasks.Contents
	_, err = unpack(ctx, r, keys, func(h *fsm.BackupHeader, snapshot io.Reader) error {
		m, err := fsm.LoadBackup(ctx, dir, h, snapshot)
		if err != nil {
			return err
		}
		m.View(func(s *scheduler.State) {
			content := s.AfterRounds([]string{name}, s.Membership)
			if n := content.Namespace(name); n != nil && n.Exists() {
				c = &tasks.Contents{Version: n.Version, Items: map[string][]byte{}}
				content.Items(name, 0, func(key string, value []byte, _ uint64) { c.Items[key] = value })
				remarkOnTimers(ctx, s, name)
				remarkOnRequests(ctx, s, name)
				remarkOnLoop(ctx, s, name)
			}
		})
		return m.Close()
	})
	if err == nil && c == nil {
		err = fmt.Errorf("%w: the backup has no namespace %s", tasks.ErrNotFound, name)
	}
	return c, err
}

// remarkOnTimers names the timers of a namespace in a backup, with their times, so that the user can set them again.
func remarkOnTimers(ctx context.Context, s *scheduler.State, name string) {
	timers := s.Timers(name)
	if len(timers) == 0 {
		return
	}
	var titles []string
	for _, t := range timers[:min(len(timers), kinds.NamedTimers)] {
		due := time.Unix(0, max(t.NotBefore, s.Clock)+s.Shift)
		titles = append(titles, kinds.TimerTitle(t.ID, t.Method())+" for "+due.UTC().Format(time.RFC3339))
	}
	warn(ctx, fmt.Sprintf("timers are not restored, and in the backup %s has %s", name, kinds.TimerList(len(timers), titles)))
}

// remarkOnRequests names the requests for whose replies the restored content may wait.
func remarkOnRequests(ctx context.Context, s *scheduler.State, name string) {
	if list := kinds.RequestList(s.OpenRequests(name, func(*scheduler.TaskRecord) bool { return true })); list != "" {
		warn(ctx, fmt.Sprintf("replies are not restored, and in the backup %s waits for %s", name, list))
	}
}

// remarkOnLoop warns if the backup has met a loop in the middle of a round.
func remarkOnLoop(ctx context.Context, s *scheduler.State, name string) {
	_, loops := s.StepsIn(name)
	if len(loops) == 0 || s.Membership(name).WholeRounds {
		return
	}
	storedRounds := map[string]int{}
	if x := s.StepInfo(loops[0], nil); x.StoreEvery != 0 {
		storedRounds[x.ID] = int(x.Done)
	}
	warn(ctx, remark.UnfinishedLoop(loops[0], storedRounds, "only a restore of the whole farm brings back the loop and its messages from this backup"))
}

func warn(ctx context.Context, text string) {
	if !remark.Tell(ctx, text) {
		slog.Warn("farm: " + text)
	}
}
