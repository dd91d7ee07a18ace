package salvage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/chunk/chunkdir"
	"farm/internal/work/problem"
	"farm/replica/internal/folder"
	"farm/scheduler"
)

// ErrRefused means that the folders do not fit together, or lack chunks.
var ErrRefused = errors.New("these folders give no backup")

// Farm is the state that the folders of stopped nodes lead to. Its folders stay locked until Close.
type Farm struct {
	// Panic has stopped the replay before the end of the log. It is nil if all entries were
	// applied.
	Panic *problem.BugError
	// Doubt is the reason why acknowledged changes may be missing. It is empty if none can be.
	Doubt string

	scratch string       // temporary folder for the copies
	members []*member    // one for each data folder
	machine *fsm.Machine // has the resulting state
}

// Open reads data folders, and replays their log.
func Open(ctx context.Context, dirs []string) (*Farm, error) {
	if len(dirs) == 0 {
		return nil, fmt.Errorf("%w: there are none", ErrRefused)
	}
	scratch, err := os.MkdirTemp("", "farm-backup-")
	if err != nil {
		return nil, err
	}
	f := &Farm{scratch: scratch}
	if err := f.load(ctx, dirs); err != nil {
		_ = f.Close() // its error can repeat the failure of the machine that err reports
		return nil, err
	}
	return f, nil
}

// load opens the most advanced state of the folders, replays the rest of the most up-to-date log on
// it, and checks whether the result is complete.
func (f *Farm) load(ctx context.Context, dirs []string) error {
	var chunks chunkDirs
	for i, dir := range dirs { // all locks come first, so that a running node is refused at once
		data, err := folder.OpenReadOnly(dir)
		if err != nil {
			return adviseOnDamage(fmt.Errorf("%s: %w", dir, err), len(dirs))
		}
		f.members = append(f.members, &member{ReadOnly: data, scratch: filepath.Join(f.scratch, strconv.Itoa(i))})
		chunks = append(chunks, chunkdir.In(dir))
	}
	base, err := f.inspect(ctx)
	if err != nil {
		return adviseOnDamage(err, len(dirs))
	}
	newest, err := chooseLog(f.members)
	if err != nil {
		return err
	}
	f.machine, err = openMachine(base.scratch, chunks)
	if err == nil {
		err = f.machine.Verify(ctx)
	}
	if err != nil {
		return adviseOnDamage(fmt.Errorf("%s: %w", base.Dir, err), len(dirs))
	}
	replayed := base.stateEntry.index
	if newest.lastEntry().index > replayed {
		if replayed, err = f.replay(ctx, newest); err != nil {
			return adviseOnDamage(fmt.Errorf("replay the log of %s: %w", newest.Dir, err), len(dirs))
		}
	}
	founded := false
	f.machine.View(func(state *scheduler.State) {
		founded = state.Cluster() != ""
		f.Doubt = explainDoubt(f.members, newest, state, replayed)
	})
	if f.Panic != nil && f.Panic.Late { // Late: the panic came only when the state stored the changes
		f.Doubt = fmt.Sprintf("the nodes can have answered entry %d and later ones before they tried to store them", f.Panic.Entry)
	}
	if !founded {
		return fmt.Errorf("%w: their nodes have stopped before they had a farm", ErrRefused)
	}
	return chunks.check(ctx, f.machine)
}

// adviseOnDamage adds the advice to leave out a folder that has caused an error. It adds nothing if
// there is only one folder, if the others would fail in the same way, or if the node still runs.
func adviseOnDamage(err error, folders int) error {
	_, isBug := errors.AsType[*problem.BugError](err)
	isOtherCause := func(cause error) bool { return errors.Is(err, cause) }
	otherCauses := []error{folder.ErrDataInUse, fsm.ErrNewerFormat, context.Canceled, context.DeadlineExceeded, syscall.ENOSPC}
	if folders == 1 || isBug || slices.ContainsFunc(otherCauses, isOtherCause) {
		return err
	}
	return fmt.Errorf("%w; if that folder is damaged or lost, name only the others: the folders of a majority of the voters give a complete backup", err)
}

// inspect reads all folders, and returns the member with the most advanced state. It keeps only the
// copy of that state, because a state can be large.
func (f *Farm) inspect(ctx context.Context) (base *member, err error) {
	for _, m := range f.members {
		if err := m.inspect(ctx); err != nil {
			return nil, fmt.Errorf("%s: %w", m.Dir, err)
		}
		switch {
		case base == nil:
			base = m
		case m.stateEntry.index > base.stateEntry.index:
			os.Remove(filepath.Join(base.scratch, stateFile))
			base = m
		default:
			os.Remove(filepath.Join(m.scratch, stateFile))
		}
	}
	return base, nil
}

// replay applies the rest of a member's log, up to the first entry that panics. It returns the
// index of the last entry that it has applied.
//
// A panic leaves half of an entry in the machine, which then stores nothing more. So a rehearsal
// in memory finds that entry first.
func (f *Farm) replay(ctx context.Context, from *member) (last uint64, err error) {
	last = from.lastEntry().index
	lastTried, err := folder.Rehearse(ctx, from.logDir(), f.machine)
	if panicked, isBug := errors.AsType[*problem.BugError](err); isBug && lastTried > 0 {
		panicked.Entry = lastTried // a panic while the changes are stored does not know its entry
		f.Panic = panicked
		last = lastTried - 1
	} else if err != nil {
		return 0, err
	}
	return last, folder.EachPending(ctx, from.logDir(), f.machine, func(entry *raft.Log) error {
		if entry.Index > last {
			return nil
		}
		return folder.Apply(f.machine, entry)
	})
}

// OpenBackup is like fsm.Machine.OpenBackup. The time in the header is that of the last entry.
func (f *Farm) OpenBackup(ctx context.Context) (*fsm.BackupHeader, io.ReadCloser, error) {
	header, snapshot, err := f.machine.OpenBackup(ctx)
	if err == nil {
		f.machine.View(func(state *scheduler.State) { header.Taken = state.Today() })
	}
	return header, snapshot, err
}

// Close removes the copies, and unlocks the folders.
func (f *Farm) Close() (err error) {
	if f.machine != nil {
		err = f.machine.Close()
	}
	for _, m := range f.members {
		err = cmp.Or(err, m.Close())
	}
	f.members = nil
	return cmp.Or(err, os.RemoveAll(f.scratch))
}
