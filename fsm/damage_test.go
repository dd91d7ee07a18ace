package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"farm/internal/base/disk/boltfile"
	"farm/internal/chunk"
	"farm/internal/testutil/damage"
	"farm/scheduler/record"
)

// damageCase is a small state file with all kinds of pages, and the entries that follow it.
type damageCase struct {
	file          []byte
	structure     []int
	later         []*raft.Log
	before, after []byte // snapshots without and with the later entries
}

func newDamageCase(t *testing.T) *damageCase {
	t.Helper()
	dir := t.TempDir()
	m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
	g := newTraffic(1)
	large := bytes.Repeat([]byte("large"), ownBucketBytes/4)
	applyAndFlush(t, m, g.logs(24))
	g.index++
	upload := []record.Command{&record.RaiseLevel{Level: ownBucketLevel}, &record.Upload{Owner: "w0", Hash: chunk.HashOf(large), Bytes: large}}
	m.ApplyBatch([]*raft.Log{{Index: g.index, Term: 1 + g.index/10, Type: raft.LogCommand, Data: EncodeEntry(g.now, upload)}})
	c := &damageCase{before: mustSnapshot(t, m), later: g.logs(24)}
	c.file, c.structure = damage.ReadBolt(t, filepath.Join(dir, stateFile))
	applyAndFlush(t, m, c.later)
	c.after = mustSnapshot(t, m)
	mustClose(t, m)
	return c
}

// applyAndFlush applies entries in several commits, so that bbolt uses freed pages again.
func applyAndFlush(t *testing.T, m *Machine, logs []*raft.Log) {
	t.Helper()
	for batch := range slices.Chunk(logs, 8) {
		m.ApplyBatch(batch)
		mustHash(t, m)
	}
}

// try opens a file, and returns the error of Open or of the first Verify. If there is none, the
// file must have the right records, also after further writes.
func (c *damageCase) try(t *testing.T, dir string, file []byte) (refusal error) {
	t.Helper()
	path := filepath.Join(dir, stateFile)
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	m, err := Open(MachineOptions{Dir: dir, FlushEvery: never, Logger: quiet(), Fatal: func(error) {}})
	if err != nil {
		return err
	}
	defer m.Close()
	m.store.db.NoSync, m.store.db.NoGrowSync = true, true
	if err := m.Verify(t.Context()); err != nil {
		return err
	}
	if !bytes.Equal(mustSnapshot(t, m), c.before) {
		return errors.New("the records have changed")
	}
	for batch := range slices.Chunk(c.later, 8) {
		m.ApplyBatch(batch)
		if _, _, err := m.Hash(t.Context()); err != nil {
			return errors.New("a later write failed: " + err.Error())
		}
	}
	if err := errors.Join(m.Verify(t.Context()), boltfile.Check(t.Context(), path)); err != nil {
		return errors.New("the damage has spread: " + err.Error())
	}
	if !bytes.Equal(mustSnapshot(t, m), c.after) {
		return errors.New("the records have changed after further writes")
	}
	return nil
}

// Open or Verify finds any inverted bit and any cut, unless the damage has no effect even on later
// writes.
func TestDamageAnywhere(t *testing.T) {
	c, dir := newDamageCase(t), t.TempDir()
	if err := c.try(t, dir, c.file); err != nil {
		t.Fatalf("without damage: %v", err)
	}
	found, harmless := 0, 0
	for what, file := range damage.Copies(c.file, c.structure) {
		switch err := c.try(t, dir, file); {
		case err == nil:
			harmless++
		case errors.Is(err, ErrCorrupt):
			found++
		default:
			t.Errorf("%s: %v", what, err)
		}
	}
	t.Logf("%d pages; %d cases were found, and %d were harmless", len(c.file)/os.Getpagesize(), found, harmless)
}

// bbolt frees the old free list under the number in its header, and later overwrites the page with
// that number.
func TestWrongNumberOfTheFreeList(t *testing.T) {
	const kindAt, freeListKind = 8, 0x10
	c, dir, found := newDamageCase(t), t.TempDir(), 0
	for at := 0; at < len(c.file); at += os.Getpagesize() {
		if c.file[at+kindAt] != freeListKind { // free pages can contain older lists
			continue
		}
		for bit := range 5 {
			file := bytes.Clone(c.file)
			file[at] ^= 1 << bit
			if err := c.try(t, dir, file); errors.Is(err, boltfile.ErrDamaged) {
				found++
			} else if err != nil {
				t.Errorf("bit %d of byte %d: %v", bit, at, err)
			}
		}
	}
	if found == 0 {
		t.Error("Open found no damage")
	}
}

// A machine checks a large file after Open has returned. It writes nothing to a file that is
// damaged.
func TestLargeFileIsCheckedBeforeTheFirstWrite(t *testing.T) {
	c := newDamageCase(t)
	for _, damaged := range []bool{false, true} {
		t.Run(fmt.Sprint("damaged=", damaged), func(t *testing.T) {
			dir := t.TempDir()
			path, file := filepath.Join(dir, stateFile), bytes.Clone(c.file)
			if damaged { // the chunk claims further pages, which its removal would free
				size := os.Getpagesize()
				file[bytes.Index(file, []byte("largelarge"))/size*size+12] ^= 8
			}
			if err := os.WriteFile(path, file, 0o600); err != nil {
				t.Fatal(err)
			}
			var fatal error
			m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never, Fatal: func(err error) { fatal = err }, checkAtOnce: 1})
			if !damaged {
				applyAndFlush(t, m, c.later)
				mustClose(t, m)
				return
			}
			func() {
				defer func() { _ = recover() }() // the machine may have failed already
				m.ApplyBatch(c.later)
			}()
			verified, closed := m.Verify(t.Context()), m.Close()
			for _, err := range []error{verified, closed, fatal} {
				if !errors.Is(err, ErrCorrupt) {
					t.Errorf("got %v, want ErrCorrupt", err)
				}
			}
			if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, file) {
				t.Errorf("the machine wrote to the file: %v", err)
			}
		})
	}
}
