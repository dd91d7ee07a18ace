package fsm

import (
	"bytes"
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"

	"farm/internal/chunk"
	"farm/internal/testutil/diskreplay"
	"farm/internal/testutil/seeds"
	"farm/scheduler/record"
)

// wastefulLogs returns two entries that leave free pages in the file if each is flushed, and then n
// entries of traffic.
func wastefulLogs(seed uint64, n int) []*raft.Log {
	var uploads []record.Command
	for i := range 4 {
		b := bytes.Repeat([]byte{byte(i)}, 128<<10)
		uploads = append(uploads, &record.Upload{Hash: chunk.HashOf(b), Bytes: b})
	}
	g := newTraffic(seed)
	g.index = 2
	return append([]*raft.Log{
		{Index: 1, Term: 1, Data: EncodeEntry(1, uploads)},
		{Index: 2, Term: 1, Data: EncodeEntry(1+record.UploadLease, []record.Command{&record.Tick{}})},
	}, g.logs(n)...)
}

// wastefulMachine returns a machine that has flushed the first entries of wastefulLogs.
func wastefulMachine(t testingTB, dir string, logs []*raft.Log) *Machine {
	m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
	m.shrinkBytes = 1
	m.ApplyBatch(logs[:1])
	mustHash(t, m)
	m.ApplyBatch(logs[1:])
	mustHash(t, m)
	return m
}

func hashAfter(t *testing.T, logs []*raft.Log) string {
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	defer mustClose(t, m)
	m.ApplyBatch(logs)
	_, hash := mustHash(t, m)
	return hash
}

// The state does not depend on a copy, whatever is flushed during it and whatever is still in
// memory.
func TestShrinkKeepsTheState(t *testing.T) {
	for seed := range seeds.Range(2, 10) {
		logs, dir := wastefulLogs(seed, 80), t.TempDir()
		m := wastefulMachine(t, dir, logs[:20])
		flushed := 20 + 4*(seed%10)
		m.hook = func(point string) {
			if point == "shrink: copied" {
				m.ApplyBatch(logs[20:flushed])
				mustHash(t, m)
				m.ApplyBatch(logs[flushed:60])
			}
		}
		before := m.store.pageBytes()
		freed, err := m.Shrink(t.Context(), math.MaxUint64)
		if after := m.store.pageBytes(); err != nil || after > before/2 || freed < before-after {
			t.Fatalf("seed %d: the file went from %d to %d bytes, and Shrink reports %d, %v", seed, before, after, freed, err)
		}
		if again, err := m.Shrink(t.Context(), math.MaxUint64); again > 0 || err != nil {
			t.Errorf("seed %d: a second call frees %d bytes, %v", seed, again, err)
		}
		if seed%2 == 0 {
			crash(t, m)
			m = mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
		}
		m.ApplyBatch(logs)
		if _, got := mustHash(t, m); got != hashAfter(t, logs) || m.Verify(t.Context()) != nil || fileNames(t, dir) != stateFile {
			t.Errorf("seed %d: the state differs, or files remain: %s", seed, fileNames(t, dir))
		}
		mustClose(t, m)
	}
}

// Shrink leaves the file alone if the copy would be in the way.
func TestShrinkGivesWay(t *testing.T) {
	logs, dir := wastefulLogs(1, 20), t.TempDir()
	m := wastefulMachine(t, dir, logs[:10])
	defer mustClose(t, m)
	unchanged := func(ctx context.Context, why string, maxBytes uint64, want error) {
		t.Helper()
		if freed, err := m.Shrink(ctx, maxBytes); freed > 0 || !errors.Is(err, want) || fileNames(t, dir) != stateFile {
			t.Errorf("%s: freed %d bytes, %v; files: %s", why, freed, err, fileNames(t, dir))
		}
	}
	during := func(do func()) {
		m.hook = func(point string) {
			if point == "shrink: copied" {
				do()
			}
		}
	}
	unchanged(t.Context(), "no room", 100, nil)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	unchanged(ended, "cancelled", math.MaxUint64, context.Canceled)

	var stream *snapshotStream
	during(func() { _, stream, _ = m.openStream() })
	unchanged(t.Context(), "a snapshot opens", math.MaxUint64, nil)
	during(func() { t.Error("a copy began while a snapshot was open") })
	unchanged(t.Context(), "a snapshot is open", math.MaxUint64, nil)
	if _, err := stream.Read(make([]byte, 1)); errors.Join(err, stream.Close()) != nil {
		t.Errorf("the snapshot: %v", err)
	}

	other := wastefulMachine(t, t.TempDir(), logs)
	defer mustClose(t, other)
	during(func() {
		if err := receive(m, mustSnapshot(t, other), logs[len(logs)-1]); err != nil {
			t.Error(err)
		}
	})
	unchanged(t.Context(), "a snapshot arrives", math.MaxUint64, nil)
	if _, got := mustHash(t, m); got != hashAfter(t, logs) {
		t.Error("the copy has replaced a newer state")
	}
}

// After a crash at any moment of Shrink, the state is complete and no copy remains.
func TestShrinkSurvivesEveryCrash(t *testing.T) {
	logs, prepared := wastefulLogs(2, 20), t.TempDir()
	mustClose(t, wastefulMachine(t, prepared, logs[:10]))
	want := hashAfter(t, logs)
	r := diskreplay.Record(t, func(dir string) error {
		return os.Rename(filepath.Join(prepared, stateFile), filepath.Join(dir, stateFile))
	}, func(dir string, mark func(string)) error {
		m := mustOpen(panicTB{}, MachineOptions{Dir: dir, FlushEvery: never})
		m.shrinkBytes = 1
		m.ApplyBatch(logs[10:15])
		mustHash(panicTB{}, m)
		if freed, err := m.Shrink(context.Background(), math.MaxUint64); freed == 0 {
			return errors.Join(errors.New("the file did not shrink"), err)
		}
		m.ApplyBatch(logs[15:])
		mustHash(panicTB{}, m)
		mark("flushed")
		return m.Close()
	})
	for c := range sampleOfCuts(t, r) {
		dir := c.Store(t)
		m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
		if len(c.Marks) > 0 && m.Applied() != logs[len(logs)-1].Index {
			t.Errorf("%s: the state has lost a flush after the copy", c)
		}
		m.ApplyBatch(logs)
		if _, got := mustHash(t, m); got != want || fileNames(t, dir) != stateFile {
			t.Errorf("%s: the state differs, or files remain: %s", c, fileNames(t, dir))
		}
		mustClose(t, m)
	}
}

// A snapshot that arrives needs the space of one copy of the state, and a damaged one leaves
// nothing.
func TestArrivingSnapshotIsOneFile(t *testing.T) {
	source, logs := filledMachine(t, MachineOptions{}, 12)
	defer mustClose(t, source)
	data, dir := mustSnapshot(t, source), t.TempDir()
	m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
	defer mustClose(t, m)
	for _, bad := range [][]byte{data[:len(data)-1], data[1:], append(bytes.Clone(data), 0)} {
		if err := receive(m, bad, logs[len(logs)-1]); !errors.Is(err, ErrCorrupt) || fileNames(t, dir) != stateFile {
			t.Errorf("a damaged snapshot: %v; files: %s", err, fileNames(t, dir))
		}
	}
	m.hook = func(point string) {
		if files, _ := os.ReadDir(dir); point == "restore: built" && len(files) != 2 {
			t.Errorf("files: %s", fileNames(t, dir))
		}
	}
	if err := receive(m, data, logs[len(logs)-1]); err != nil {
		t.Error(err)
	}
}
