package fsm

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"farm/internal/testutil/diskreplay"
)

// panicTB implements testingTB in a process that has no test to fail.
type panicTB struct{}

func (panicTB) Helper()                           {}
func (panicTB) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// entriesAfter returns the entries whose index is greater than the given one.
func entriesAfter(logs []*raft.Log, index uint64) []*raft.Log {
	for i, l := range logs {
		if l.Index > index {
			return logs[i:]
		}
	}
	return nil
}

// After a crash at any moment, the state can be opened. It is the state at one entry of the log
// and contains everything that was written. When the machine then applies the rest of the log, it
// reaches the same state as without a crash.
func TestStateSurvivesEveryCrash(t *testing.T) {
	logs := newTraffic(3).logs(60)
	written, installed := logs[:40], logs[:50] // contained in flushes, and in a snapshot from another node
	elsewhere := t.TempDir()
	r := diskreplay.Record(t, nil, func(dir string, mark func(string)) error {
		m := mustOpen(panicTB{}, MachineOptions{Dir: dir, FlushEvery: never})
		for i := 0; i < len(written); i += 10 {
			m.ApplyBatch(written[i : i+10])
			if err := m.flush(context.Background()); err != nil {
				return err
			}
			mark(strconv.FormatUint(written[i+9].Index, 10))
		}
		other := mustOpen(panicTB{}, MachineOptions{Dir: elsewhere, FlushEvery: never})
		other.ApplyBatch(installed)
		if err := receive(m, mustSnapshot(panicTB{}, other), installed[len(installed)-1]); err != nil {
			return err
		}
		mark(strconv.FormatUint(installed[len(installed)-1].Index, 10))
		return m.Close()
	})
	straight := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	defer mustClose(t, straight)
	straight.ApplyBatch(logs)
	_, want := mustHash(t, straight)
	var checks errgroup.Group
	checks.SetLimit(16)
	for c := range sampleOfCuts(t, r) {
		dir, name := c.Store(t), c.String()
		least := uint64(0)
		if n := len(c.Marks); n > 0 {
			least, _ = strconv.ParseUint(c.Marks[n-1], 10, 64)
		}
		checks.Go(func() error {
			m, err := Open(MachineOptions{Dir: dir, FlushEvery: never, Logger: quiet()})
			if err != nil {
				t.Errorf("%s: %v", name, err)
				return nil
			}
			defer m.Close()
			if m.Applied() < least {
				t.Errorf("%s: the state has entry %d, %d was written", name, m.Applied(), least)
			}
			m.ApplyBatch(entriesAfter(logs, m.Applied()))
			if _, hash, err := m.Hash(context.Background()); err != nil || hash != want {
				t.Errorf("%s: the state differs, %v", name, err)
			}
			return nil
		})
	}
	_ = checks.Wait()
}

// receive installs a snapshot with the calls that raft makes.
func receive(m *Machine, stream []byte, last *raft.Log) error {
	sink, err := m.Snapshots().Create(raft.SnapshotVersionMax, last.Index, last.Term, raft.Configuration{}, 0, nil)
	if err != nil {
		return err
	}
	if _, err := sink.Write(stream); err != nil {
		return err
	}
	if err := sink.Close(); err != nil {
		return err
	}
	var from io.ReadCloser
	if _, from, err = m.Snapshots().Open(sink.ID()); err != nil {
		return err
	}
	return m.Restore(from)
}
