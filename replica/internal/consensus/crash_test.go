package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"golang.org/x/sync/errgroup"

	"farm/internal/testutil/diskreplay"
	"farm/internal/testutil/tier"
)

// crashSegment is the size of a WAL segment in these tests. It is small, so that a short history
// fills many segments.
const crashSegment = 16 << 10

// openForCrash opens a log store with small segments.
func openForCrash(dir, kind string) (*guardedStore, error) {
	var s store
	var err error
	if kind == LogStoreBoltDB {
		s, err = openBoltDB(filepath.Join(dir, "raft.db"))
	} else {
		s, err = openWAL(filepath.Join(dir, "wal"), crashSegment, hclog.NewNullLogger())
	}
	if err != nil {
		return nil, err
	}
	return newGuardedStore(s, StallLimit), nil
}

// logState is the content of a log store.
type logState struct {
	entries map[uint64]int // index → size of the data in bytes
	vote    string
}

// step is a write to the log store, as raft makes it, and its effect on the content.
type step struct {
	do     func(*guardedStore) error // if nil, the store is closed and opened again
	change func(*logState)
}

func storeEntries(from, to uint64, size int) step {
	return step{
		func(g *guardedStore) error { return g.StoreLogs(entriesOfSize(from, to, size)) },
		func(s *logState) {
			for i := from; i <= to; i++ {
				s.entries[i] = size
			}
		},
	}
}

func deleteEntries(from, to uint64) step {
	return step{
		func(g *guardedStore) error { return g.DeleteRange(from, to) },
		func(s *logState) {
			maps.DeleteFunc(s.entries, func(i uint64, _ int) bool { return from <= i && i <= to })
		},
	}
}

func storeVote(name string) step {
	return step{
		func(g *guardedStore) error { return g.Set([]byte("vote"), []byte(name)) },
		func(s *logState) { s.vote = name },
	}
}

// shrinkFile does nothing to a WAL.
var shrinkFile = step{
	func(g *guardedStore) (err error) {
		if s, ok := g.store.(*boltStore); ok {
			fatal := s.shrink(func(skipped error) { err = skipped })
			err = errors.Join(err, fatal)
		}
		return err
	},
	func(*logState) {},
}

var reopen = step{change: func(*logState) {}}

func entriesOfSize(from, to uint64, size int) []*raft.Log {
	var logs []*raft.Log
	for i := from; i <= to; i++ {
		logs = append(logs, &raft.Log{Index: i, Term: 1, Data: bytes.Repeat([]byte{byte(i)}, size)})
	}
	return logs
}

// history contains all kinds of writes that raft makes, before, at and after the end of a segment.
var history = []step{
	storeVote("a"),
	storeEntries(1, 1, 100),
	storeEntries(2, 9, 1000),
	storeEntries(10, 17, 1000), // fills the first segment
	storeEntries(18, 20, 2000),
	storeEntries(21, 21, 20_000), // larger than a segment
	storeEntries(22, 22, 20_000),
	deleteEntries(22, 22), // in a full segment, as after a change of leader
	storeEntries(22, 26, 500),
	deleteEntries(24, 26), // a part of the last segment
	storeEntries(24, 30, 500),
	deleteEntries(15, 30), // several segments
	reopen,
	storeVote("b"),
	storeEntries(15, 40, 700),
	deleteEntries(1, 20), // the beginning of the log, as after a snapshot
	shrinkFile,
	storeEntries(41, 41, 30_000),
	reopen,
	storeEntries(42, 44, 10),
	deleteEntries(21, 44),        // all entries, as after a snapshot from another node
	storeEntries(100, 110, 1000), // entries after that snapshot
}

// perform executes the steps and calls mark after each one.
func perform(dir, kind string, steps []step, mark func(string)) error {
	g, err := openForCrash(dir, kind)
	if err != nil {
		return err
	}
	for i, s := range steps {
		if s.do == nil {
			if err := g.Close(); err != nil {
				return err
			}
			g, err = openForCrash(dir, kind)
		} else {
			err = s.do(g)
		}
		if err != nil {
			return fmt.Errorf("step %d: %w", i, err)
		}
		mark(strconv.Itoa(i))
	}
	return g.Close()
}

// stateAfter returns the content of the store after the first n steps.
func stateAfter(steps []step, n int) *logState {
	s := &logState{entries: map[uint64]int{}}
	for _, step := range steps[:min(n, len(steps))] {
		step.change(s)
	}
	return s
}

// checkContent returns an error if the content of the store differs from want.
func checkContent(g *guardedStore, want *logState) error {
	first, err1 := g.FirstIndex()
	last, err2 := g.LastIndex()
	vote, err3 := g.Get([]byte("vote"))
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	count := uint64(0)
	if last > 0 {
		count = last - first + 1
	}
	if count != uint64(len(want.entries)) || string(vote) != want.vote {
		return fmt.Errorf("it has entries %d to %d and the vote %q, want %d entries and the vote %q", first, last, vote, len(want.entries), want.vote)
	}
	for i, size := range want.entries {
		var l raft.Log
		if err := g.GetLog(i, &l); err != nil || !bytes.Equal(l.Data, bytes.Repeat([]byte{byte(i)}, size)) {
			return fmt.Errorf("entry %d has %d bytes (%w), want %d", i, len(l.Data), err, size)
		}
	}
	return nil
}

// checkRecovery opens a folder after a crash and returns an error if the store did not recover. The
// store must contain the effects of all finished steps, and may contain the effect of the step
// that was in progress. It must accept new entries and still have them after another start.
func checkRecovery(dir, kind string, steps []step, done int) error {
	g, err := openForCrash(dir, kind)
	if err != nil {
		return err
	}
	state := stateAfter(steps, done)
	if err := checkContent(g, state); err != nil {
		state = stateAfter(steps, done+1)
		if with := checkContent(g, state); with != nil {
			return errors.Join(err, with, g.Close())
		}
	}
	last, err := g.LastIndex()
	if err != nil {
		return err
	}
	more := []step{storeEntries(last+1, last+1, 10), storeVote("c"), storeEntries(last+2, last+30, 1000), deleteEntries(last+30, last+30), storeEntries(last+30, last+30, 3)}
	for _, s := range more {
		if err := s.do(g); err != nil {
			return errors.Join(err, g.Close())
		}
		s.change(state)
	}
	if err := g.Close(); err != nil {
		return err
	}
	if g, err = openForCrash(dir, kind); err != nil {
		return fmt.Errorf("at the second start: %w", err)
	}
	return errors.Join(checkContent(g, state), g.Close())
}

// checkCuts checks the folders that crashes can leave. It checks several at a time, because each
// check mostly waits for the disk.
func checkCuts(t *testing.T, r *diskreplay.Recording, kind string, steps []step) {
	t.Helper()
	var checks errgroup.Group
	checks.SetLimit(16)
	for c := range r.Cuts(t) {
		dir, name, done := c.Store(t), c.String(), len(c.Marks)
		checks.Go(func() error {
			if err := checkRecovery(dir, kind, steps, done); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			return nil
		})
	}
	_ = checks.Wait()
}

// After a crash at any moment the log can be opened, contains all acknowledged entries, and
// accepts new ones.
func TestLogSurvivesEveryCrash(t *testing.T) {
	tier.NoRace(t, "the test repeats one path with many values")
	forEachStore(t, func(t *testing.T, kind string) {
		r := diskreplay.Record(t, nil, func(dir string, mark func(string)) error { return perform(dir, kind, history, mark) })
		checkCuts(t, r, kind, history)
	})
}

// A node can crash again while it recovers from a crash.
func TestRecoverySurvivesEveryCrash(t *testing.T) {
	before := []step{storeEntries(1, 3, 1000), storeEntries(4, 20, 1000)} // the last step fills a segment
	steps := slices.Concat(before, []step{reopen, storeEntries(21, 30, 100)})
	prepare := func(dir string) error {
		if err := perform(dir, LogStoreWAL, before, func(string) {}); err != nil {
			return err
		}
		return unseal(filepath.Join(dir, "wal"))
	}
	r := diskreplay.Record(t, prepare, func(dir string, mark func(string)) error {
		for range before {
			mark("before")
		}
		return perform(dir, LogStoreWAL, steps[len(before):], mark)
	})
	checkCuts(t, r, LogStoreWAL, steps)
}

// unseal restores the state of a WAL at the moment when its last segment was full and the next one
// did not exist yet.
func unseal(dir string) error {
	meta := &metadb.BoltMetaDB{}
	log, err := meta.Load(dir)
	if err != nil {
		return err
	}
	n := len(log.Segments) - 1
	if n == 0 {
		return meta.Close() // the WAL was closed at that moment, so nothing needs to change
	}
	next, full := log.Segments[n], &log.Segments[n-1]
	full.SealTime, full.MaxIndex, full.IndexStart = time.Time{}, 0, 0
	log.Segments = log.Segments[:n]
	log.NextSegmentID--
	return errors.Join(meta.CommitState(log), meta.Close(), os.Remove(filepath.Join(dir, segment.FileName(next))))
}

// A shorter write replaces the beginning of an incomplete one. The log must not contain the rest
// of the incomplete write.
func TestRemainsOfAWriteAreRemoved(t *testing.T) {
	dir := t.TempDir()
	if err := perform(dir, LogStoreWAL, []step{storeEntries(1, 2, 100)}, func(string) {}); err != nil {
		t.Fatal(err)
	}
	paths, err := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	if err != nil || len(paths) != 1 {
		t.Fatal(paths, err)
	}
	f, err := os.OpenFile(paths[0], os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	end, err := contentEnd(f, crashSegment)
	if err != nil {
		t.Fatal(err)
	}
	end = (end + frameHeaderSize - 1) &^ (frameHeaderSize - 1)
	// These are an entry and the list of entries of a full segment, without the commit frame.
	remains := []byte{segment.FrameEntry, 0, 0, 0, 8, 0, 0, 0, 1, 1, 1, 1, 1, 1, 1, 1, segment.FrameIndex, 0, 0, 0, 4, 0, 0, 0, 9, 9, 9, 9, 0, 0, 0, 0}
	if _, err := f.WriteAt(remains, end); err != nil {
		t.Fatal(err)
	}
	if err := checkRecovery(dir, LogStoreWAL, []step{storeEntries(1, 2, 100)}, 1); err != nil {
		t.Error(err)
	}
}
