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
	scratch string // has the copies of the state and the log

	cluster string        // empty if the node has stopped before it stored the ID
	state   position      // last entry in the state
	pending []uint64      // the term of each later entry in the log
	applied uint64        // the node is known to have applied the log up to here
	servers []raft.Server // the newest configuration
}

// last returns the end of the node's log.
func (m *member) last() position {
	if len(m.pending) == 0 {
		return m.state
	}
	return position{term: m.pending[len(m.pending)-1], index: m.state.index + uint64(len(m.pending))}
}

// continues reports whether the log has all entries that another node is known to have applied.
func (m *member) continues(other *member) bool {
	if other.applied > m.last().index {
		return false
	}
	// The other's state must end at an entry that this log has with the same term.
	return other.state.index <= m.state.index || m.pending[other.state.index-m.state.index-1] == other.state.term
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
	m.state, m.servers = position{term: stored.Term, index: stored.Index}, stored.Configuration.Servers
	machine.View(func(s *scheduler.State) { m.cluster = s.Cluster() })
	panicked, err := problem.LastBugEntry(m.Dir)
	if err != nil {
		return err
	}
	// A node that has panicked at an entry has applied the one before it.
	m.applied = max(stored.Index, max(panicked, 1)-1)
	if logged, ok := machine.Snapshots().(interface{ Logged() uint64 }); ok {
		m.applied = max(m.applied, logged.Logged())
	}
	return folder.EachPending(ctx, m.logDir(), machine, func(l *raft.Log) error {
		m.pending = append(m.pending, l.Term)
		if l.Type == raft.LogConfiguration {
			m.servers = raft.DecodeConfiguration(l.Data).Servers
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
	// Otherwise the machine's first commit would wait for the whole file, and take the disk for
	// stuck.
	return errors.Join(err, target.Sync(), target.Close())
}
