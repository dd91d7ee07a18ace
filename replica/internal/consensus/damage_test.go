package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"

	"farm/internal/testutil/damage"
)

// The log of TestDamageAnywhere has the entries damagedFirst to damagedLast, and the state on disk
// contains all of them.
const (
	damagedFirst = 4
	damagedLast  = 24
)

// damagedEntries returns entries of which some need more than one page of bbolt.
func damagedEntries(from, to uint64) []*raft.Log {
	logs := entries(from, to)
	for _, l := range logs {
		l.Data = bytes.Repeat(l.Data, []int{60, 5, 10, 1, 5, 10, 1}[l.Index%7])
		if l.Index%7 == 6 { // a wrong size lets the WAL read these bytes as a number that overflows
			l.Data = bytes.Repeat([]byte{0xff}, 127)
		}
	}
	return logs
}

// stateAt is a snapshot store whose state ends with an index.
type stateAt struct {
	raft.SnapshotStore
	meta raft.SnapshotMeta
}

func (s stateAt) List() ([]*raft.SnapshotMeta, error) { return []*raft.SnapshotMeta{&s.meta}, nil }

// withLog opens a log store for the duration of fn.
func withLog(dir, kind string, fn func(*guardedStore) error) error {
	g, err := openForCrash(dir, kind)
	if err != nil {
		return err
	}
	return errors.Join(fn(g), g.Close())
}

// appendInSteps stores entries in several writes.
func appendInSteps(g *guardedStore, from, to uint64) error {
	for ; from <= to; from += 3 {
		if err := g.StoreLogs(damagedEntries(from, min(from+2, to))); err != nil {
			return err
		}
	}
	return nil
}

// startAndVerify reads a log as Start and then Check do. The log must have the right term and vote,
// and the right entries up to last. It may have lost entries at its beginning, which the state
// contains.
func startAndVerify(g *guardedStore, last uint64) error {
	state := stateAt{meta: raft.SnapshotMeta{Index: last, Term: entries(last, last)[0].Term}}
	if err := prepareStart(g, state); err != nil {
		return err
	}
	if _, err := openSizedLog(g, &state.meta, keptBytes); err != nil {
		return err
	}
	term, err1 := g.GetUint64(currentTermKey)
	vote, err2 := g.Get(voteKey)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if term != 7 || string(vote) != "n2" {
		return fmt.Errorf("the term is %d and the vote %q", term, vote)
	}
	var newest uint64
	err := readEntries(g, func(l *raft.Log) error {
		newest = l.Index
		if want := damagedEntries(l.Index, l.Index)[0]; l.Term != want.Term || l.Type != want.Type || !bytes.Equal(l.Data, want.Data) {
			return fmt.Errorf("entry %d has changed", l.Index)
		}
		return nil
	})
	if err == nil && newest != last {
		return fmt.Errorf("the log ends with entry %d", newest)
	}
	return err
}

// tryLog returns the error with which a node or Check refuses a log. If there is none, the log must
// also be right after further writes.
func tryLog(dir, kind string) error {
	const later = damagedLast + 9
	var laterErr error
	err := withLog(dir, kind, func(g *guardedStore) error {
		if err := startAndVerify(g, damagedLast); err != nil {
			return err
		}
		laterErr = errors.Join(g.DeleteRange(damagedFirst, damagedLast/2), appendInSteps(g, damagedLast+1, later))
		return nil
	})
	if err != nil {
		return err
	}
	laterErr = errors.Join(laterErr, withLog(dir, kind, func(g *guardedStore) error { return startAndVerify(g, later) }))
	if laterErr != nil {
		return errors.New("the damage has spread: " + laterErr.Error())
	}
	return nil
}

// segmentStructure returns the offsets of the header of a WAL segment, and of the header and first
// bytes of each frame.
func segmentStructure(file []byte) (structure []int) {
	for at := range segmentHeaderSize {
		structure = append(structure, at)
	}
	for at := segmentHeaderSize; at < len(file) && file[at] != 0; {
		size := 0
		if file[at] != segment.FrameCommit {
			size = int(binary.LittleEndian.Uint32(file[at+4:]))
		}
		for i := range frameHeaderSize + min(size, frameHeaderSize) {
			structure = append(structure, at+i)
		}
		at += frameHeaderSize + (size+frameHeaderSize-1)&^(frameHeaderSize-1)
	}
	return structure
}

// readFolder returns the content of each file below dir.
func readFolder(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files[path], err = os.ReadFile(path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// A node or Check finds any inverted bit and any cut in raft.db or in a segment of the WAL, unless
// the damage has no effect even on later writes.
func TestDamageAnywhere(t *testing.T) {
	forEachStore(t, func(t *testing.T, kind string) {
		t.Parallel() // it mostly waits for the disk
		dir := t.TempDir()
		err := withLog(dir, kind, func(g *guardedStore) error {
			return errors.Join(g.SetUint64(currentTermKey, 6), appendInSteps(g, 1, damagedLast), g.DeleteRange(1, damagedFirst-1),
				g.SetUint64(currentTermKey, 7), g.Set(voteKey, []byte("n2")))
		})
		if err != nil {
			t.Fatal(err)
		}
		good := readFolder(t, dir)
		for _, path := range slices.Sorted(maps.Keys(good)) {
			switch {
			case filepath.Base(path) == "raft.db":
				tryCopies(t, dir, kind, good, path, damage.Copies(damage.ReadBolt(t, path)))
			case filepath.Ext(path) == ".wal" && len(bytes.Trim(good[path], "\x00")) > 0:
				tryCopies(t, dir, kind, good, path, damage.Copies(good[path], segmentStructure(good[path])))
			}
		}
	})
}

// tryCopies tries the files in good with each damaged copy of one of them.
func tryCopies(t *testing.T, dir, kind string, good map[string][]byte, path string, copies iter.Seq2[string, []byte]) {
	t.Helper()
	files := maps.Clone(good)
	try := func(file []byte) error {
		files[path] = file
		if err := errors.Join(os.RemoveAll(filepath.Dir(path)), os.MkdirAll(filepath.Dir(path), 0o700)); err != nil {
			t.Fatal(err)
		}
		for name, b := range files {
			if err := os.WriteFile(name, b, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return tryLog(dir, kind)
	}
	if err := try(good[path]); err != nil {
		t.Fatalf("without damage: %v", err)
	}
	found, harmless := 0, 0
	for what, file := range copies {
		switch err := try(file); {
		case err == nil:
			harmless++
		case errors.Is(err, ErrCorrupt):
			found++
		default:
			t.Errorf("%s: %s: %v", filepath.Base(path), what, err)
		}
	}
	t.Logf("%s: %d cases were found, and %d were harmless", filepath.Base(path), found, harmless)
}
