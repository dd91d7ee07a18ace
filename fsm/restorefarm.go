package fsm

import (
	"context"
	"errors"
	"io"
	"log/slog"

	"github.com/hashicorp/raft"

	"farm/scheduler"
	"farm/scheduler/record"
)

// LoadBackup creates a state in dir from the snapshot of a backup, and checks its records. dir must
// not have a state yet. The machine is not for raft: it returns failures as errors.
func LoadBackup(ctx context.Context, dir string, h *BackupHeader, snapshot io.Reader) (*Machine, error) {
	if err := checkLevel(h.Level); err != nil {
		return nil, err
	}
	m, err := Open(MachineOptions{Dir: dir, Logger: slog.New(slog.DiscardHandler), Fatal: func(error) {}})
	if err != nil {
		return nil, err
	}
	if err = m.restoreBackup(h, snapshot); err == nil {
		m.View(func(s *scheduler.State) {
			err = catchPanics("while it checked the records of the backup", func() error { return checkBackup(ctx, s, h, m.pos.Applied) })
		})
	}
	if err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

// checkBackup checks a restored state, which has reached the given log index, against the header of
// its backup. It also checks that all records fit together.
func checkBackup(ctx context.Context, s *scheduler.State, h *BackupHeader, index uint64) error {
	// A farm is secured from generation 1 of its keys on.
	if index != h.Index || s.Cluster() != h.Cluster || (s.Trust().Generation > 0 && !h.Secured) {
		return badSnapshot("it does not match the header of the backup")
	}
	err := s.CheckRecords(ctx.Err)
	if err != nil && ctx.Err() == nil {
		return recordsError(err)
	}
	return err
}

// RestoreFarm turns a machine from LoadBackup into the first state of a new farm, whose only member
// has the given address. For raft that state is an installed snapshot of the first term, so it
// needs no log. The state is on disk after Close.
func (m *Machine) RestoreFarm(c *record.FarmRestore, address string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	err := catchPanics("while it prepared the restored farm", func() error {
		defer m.runPanicHook(nil) // for tests, as after each advance of the clock
		return m.state.RestoreFarm(c)
	})
	if err != nil {
		return err
	}
	index := m.pos.Applied + 1
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(c.Member.Node), Address: raft.ServerAddress(address)}}}
	// The new farm begins its rolling hashes anew. applyClaim records the position of a snapshot.
	m.pos = position{}
	m.pos.applyClaim(&claim{index: index, term: 1, configuration: alone, configurationIndex: index})
	m.markApplied(&raft.Log{Index: index, Term: 1})
	return nil
}
