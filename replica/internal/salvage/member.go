package salvage

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"farm/fsm"
	"farm/internal/work/problem"
	"farm/replica/internal/folder"
	"farm/scheduler"
)

// The parts of a data folder that opening can change.
const stateFile, logFolder = "state.db", "raft"

// position names a log entry.
type position struct{ term, index uint64 }

// compare orders the ends of two logs as an election does.
func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.term, q.term), cmp.Compare(p.index, q.index))
}

// member is the data folder of one node, with all that it knows about the log.
type member struct {
	*folder.ReadOnly
	scratch string // temporary folder with the copies of the state and the log

	cluster      string        // empty if the node has stopped before it stored the ID
	stateEntry   position      // last entry in the state
	pendingTerms []uint64      // the term of each later entry in the log
	appliedIndex uint64        // the node is known to have applied the log up to here
	servers      []raft.Server // the newest configuration
}

// lastEntry returns the end of the node's log.
func (m *member) lastEntry() position {
	if len(m.pendingTerms) == 0 {
		return m.stateEntry
	}
	return position{term: m.pendingTerms[len(m.pendingTerms)-1], index: m.stateEntry.index + uint64(len(m.pendingTerms))}
}

// hasEntriesOf reports whether the log has all entries that another node is known to have applied.
func (m *member) hasEntriesOf(other *member) bool {
	if other.appliedIndex > m.lastEntry().index {
		return false
	}
	if other.stateEntry.index <= m.stateEntry.index {
		return true // applied entries are committed, so the two states cannot disagree
	}
	// The other's state must end at an entry that this log has with the same term.
	firstPending := m.stateEntry.index + 1
	return m.pendingTerms[other.stateEntry.index-firstPending] == other.stateEntry.term
}

// inspect copies the state and the log into the scratch folder, and reads them.
func (m *member) inspect(ctx context.Context) (err error) {
	if err := m.copyFiles(ctx); err != nil {
		return err
	}
	machine, err := openMachine(m.scratch, nil)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, machine.Close()) }()
	stored, err := folder.Stored(machine)
	if err != nil {
		return err
	}
	m.stateEntry = position{term: stored.Term, index: stored.Index}
	m.servers = stored.Configuration.Servers
	machine.View(func(state *scheduler.State) { m.cluster = state.Cluster() })
	panicIndex, err := problem.LastBugEntry(m.Dir)
	if err != nil {
		return err
	}
	m.appliedIndex = stored.Index
	if panicIndex > 0 { // a node that has panicked at an entry has applied the one before it
		m.appliedIndex = max(m.appliedIndex, panicIndex-1)
	}
	// A running node also notes an applied index from time to time, which can be ahead of its
	// state.
	if logged, ok := machine.Snapshots().(interface{ Logged() uint64 }); ok {
		m.appliedIndex = max(m.appliedIndex, logged.Logged())
	}
	return folder.EachPending(ctx, m.logDir(), machine, func(entry *raft.Log) error {
		m.pendingTerms = append(m.pendingTerms, entry.Term)
		if entry.Type == raft.LogConfiguration {
			m.servers = raft.DecodeConfiguration(entry.Data).Servers
		}
		return nil
	})
}

func (m *member) logDir() string { return filepath.Join(m.scratch, logFolder) }

// openMachine opens a copy of a state. The machine returns its failures as errors. chunks can be
// nil.
func openMachine(dir string, chunks fsm.ChunkKeeper) (*fsm.Machine, error) {
	return fsm.Open(fsm.MachineOptions{Dir: dir, Chunks: chunks, Logger: slog.New(slog.DiscardHandler), Fatal: func(error) {}})
}

// copyFiles copies the state and the log into the scratch folder.
func (m *member) copyFiles(ctx context.Context) error {
	if err := os.Mkdir(m.scratch, 0o700); err != nil {
		return err
	}
	if err := copyTree(ctx, filepath.Join(m.scratch, stateFile), filepath.Join(m.Dir, stateFile)); err != nil {
		return err
	}
	log := filepath.Join(m.Dir, logFolder)
	if _, err := os.Lstat(log); errors.Is(err, fs.ErrNotExist) {
		return nil // folder.EachPending decides whether the node may lack it
	}
	return copyTree(ctx, m.logDir(), log)
}

// copyTree copies a file or folder. Unlike os.CopyFS it follows links, because a write through a
// copied link would change the original.
func copyTree(ctx context.Context, to, from string) error {
	info, err := os.Stat(from)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}
	if !info.IsDir() {
		return copyFile(to, from)
	}
	files, err := os.ReadDir(from)
	if err := cmp.Or(err, os.Mkdir(to, 0o700)); err != nil {
		return err
	}
	for _, f := range files {
		if err := copyTree(ctx, filepath.Join(to, f.Name()), filepath.Join(from, f.Name())); err != nil {
			return err
		}
	}
	return nil
}

func copyFile(to, from string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	// Without this Sync, the first commit of the state machine would have to sync the whole file,
	// which takes so long that the machine would report a stuck disk.
	return errors.Join(err, target.Sync(), target.Close())
}
