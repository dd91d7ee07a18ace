package fsm

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
)

// filledMachine returns a machine with some state and the log that produced it.
func filledMachine(t *testing.T, o MachineOptions, entries int) (*Machine, []*raft.Log) {
	t.Helper()
	logs := newTraffic(11).logs(entries)
	o.FlushEvery = never
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	m := mustOpen(t, o)
	m.ApplyBatch(logs)
	return m, logs
}

// fileNames returns the names of the files in dir.
func fileNames(t *testing.T, dir string) string {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range list {
		names = append(names, f.Name())
	}
	return strings.Join(names, " ")
}

// Restore refuses a snapshot with a changed bit, a missing end or additional bytes. The state does
// not change.
func TestDamagedSnapshot(t *testing.T) {
	source, _ := filledMachine(t, MachineOptions{}, 12)
	defer mustClose(t, source)
	good := mustSnapshot(t, source)

	dir := t.TempDir()
	m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
	defer mustClose(t, m)
	m.ApplyBatch(newTraffic(5).logs(3))
	_, before := mustHash(t, m)
	refused := func(what string, b []byte) {
		t.Helper()
		err := m.Restore(closer(b))
		if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrNewerFormat) {
			t.Fatalf("%s: %v", what, err)
		}
	}
	rnd := rand.New(rand.NewPCG(1, 1))
	head := len(source.store.durable.Load().header())
	third := seeds.Count(10, 50)
	for i := range 3 * third {
		at := rnd.IntN(len(good))
		if i < third {
			at = rnd.IntN(head)
		}
		bad := bytes.Clone(good)
		bad[at] ^= 1 << rnd.IntN(8)
		refused(fmt.Sprintf("bit flipped in byte %d", at), bad)
		if i < third {
			n := rnd.IntN(len(good))
			refused(fmt.Sprintf("cut off at %d", n), good[:n])
		}
	}
	refused("something behind it", append(bytes.Clone(good), 0))
	if _, after := mustHash(t, m); after != before {
		t.Error("a refused snapshot changed the state")
	}
	if f := fileNames(t, dir); f != stateFile {
		t.Errorf("a refused snapshot left files: %s", f)
	}
	if err := m.Restore(closer(good)); err != nil {
		t.Fatalf("the undamaged snapshot: %v", err)
	}
	_, want := mustHash(t, source)
	if _, got := mustHash(t, m); got != want {
		t.Error("the restored state differs")
	}
}

// Restore refuses a snapshot with a correct checksum if its records are not in order or do not
// match its header.
func TestSnapshotRecordsMustMatchHeader(t *testing.T) {
	m := mustOpen(t, MachineOptions{Dir: t.TempDir()})
	defer mustClose(t, m)
	build := func(lie func(*meta), keys ...string) []byte {
		h := &meta{}
		h.Applied, h.Term = 5, 1
		var records []byte
		for _, k := range keys {
			h.add(k, nil)
			records = wire.AppendBytes(wire.AppendString(records, k), nil)
		}
		lie(h)
		b := append(h.header(), records...)
		end := sha256.Sum256(b)
		return append(b, end[:]...)
	}
	for what, b := range map[string][]byte{
		"hash":  build(func(h *meta) { h.Sum[3]++ }, "t/a", "t/b"),
		"bytes": build(func(h *meta) { h.Bytes++ }, "t/a", "t/b"),
		"fewer": build(func(h *meta) { h.Count-- }, "t/a", "t/b"),
		"more":  build(func(h *meta) { h.Count++ }, "t/a", "t/b"),
		"order": build(func(*meta) {}, "t/b", "t/a"),
		"twice": build(func(*meta) {}, "t/a", "t/a"),
		"key":   build(func(*meta) {}, strings.Repeat("k", maxKeyBytes+1)),
	} {
		if err := m.Restore(closer(b)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if err := m.Restore(closer(build(func(*meta) {}, "t/a", "t/b"))); err != nil || m.Applied() != 5 {
		t.Errorf("the truth: %v", err)
	}
}

// The error for a snapshot from a newer version of farm names both format versions.
func TestNewerSnapshot(t *testing.T) {
	m, _ := filledMachine(t, MachineOptions{}, 12)
	defer mustClose(t, m)
	b := mustSnapshot(t, m)
	b[len(snapshotMagic)]++
	err := m.Restore(closer(b))
	if !errors.Is(err, ErrNewerFormat) || !strings.Contains(err.Error(), "format 2, this farm knows up to 1") {
		t.Fatalf("error %v", err)
	}
}

// Restore never replaces the state by an older one.
func TestOlderSnapshot(t *testing.T) {
	m, _ := filledMachine(t, MachineOptions{}, 12)
	defer mustClose(t, m)
	old := mustSnapshot(t, m)
	g := newTraffic(11)
	g.logs(12)
	m.ApplyBatch(g.logs(5))
	at, want := mustHash(t, m)
	if err := m.Restore(closer(old)); err != nil {
		t.Fatal(err)
	}
	if now, got := mustHash(t, m); now != at || got != want {
		t.Errorf("an older snapshot replaced the state: the index is %d, want %d", now, at)
	}
}

type stopHere struct{}

// After a crash at any point of a restore, the folder contains either the complete old state or
// the complete new one, and no other files.
func TestCrashInRestore(t *testing.T) {
	source, _ := filledMachine(t, MachineOptions{}, 30)
	defer mustClose(t, source)
	b := mustSnapshot(t, source)
	_, newHash := mustHash(t, source)
	for _, point := range []string{"restore: built", "restore: renamed", "while read"} {
		t.Run(point, func(t *testing.T) {
			dir := t.TempDir()
			m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
			m.ApplyBatch(newTraffic(5).logs(3))
			_, oldHash := mustHash(t, m)
			m.hook = func(p string) {
				if p == point {
					panic(stopHere{})
				}
			}
			func() {
				defer func() {
					if p := recover(); p != (stopHere{}) {
						t.Fatalf("the restore did not stop at the point: %v", p)
					}
				}()
				rc := closer(b)
				if point == "while read" {
					rc = io.NopCloser(io.MultiReader(bytes.NewReader(b[:len(b)/2]), panicReader{}))
				}
				if err := m.Restore(rc); err != nil {
					t.Fatal(err)
				}
			}()
			// A crashed process leaves the folder as it is now.
			left := t.TempDir()
			if err := os.CopyFS(left, os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
			m = mustOpen(t, MachineOptions{Dir: left, FlushEvery: never})
			defer mustClose(t, m)
			want := oldHash
			if point == "restore: renamed" {
				want = newHash
			}
			if _, got := mustHash(t, m); got != want {
				t.Error("the folder contains the wrong state")
			}
			if err := m.Verify(t.Context()); err != nil {
				t.Error(err)
			}
			if f := fileNames(t, left); f != stateFile {
				t.Errorf("files left: %s", f)
			}
		})
	}
}

type panicReader struct{}

func (panicReader) Read([]byte) (int, error) { panic(stopHere{}) }

// The test makes the same calls as raft when another replica sends a snapshot.
func TestReceivedSnapshot(t *testing.T) {
	source, _ := filledMachine(t, MachineOptions{}, 12)
	defer mustClose(t, source)
	good := mustSnapshot(t, source)
	index := source.Applied()

	dir := t.TempDir()
	m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
	store := m.Snapshots()
	conf := raft.Configuration{Servers: []raft.Server{{ID: "x", Address: "x"}}}
	create := func() raft.SnapshotSink {
		k, err := store.Create(1, index+7, 9, conf, index, nil)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	if err := create().Close(); !errors.Is(err, ErrCorrupt) {
		t.Errorf("Close of an empty snapshot: %v, want ErrCorrupt", err)
	}
	if list, err := store.List(); err != nil || len(list) != 0 {
		t.Errorf("a new folder lists %v, %v", list, err)
	}
	k := create()
	k.Write(good[:10])
	if err := k.Cancel(); err != nil {
		t.Error(err)
	}
	k = create()
	if _, err := io.Copy(k, bytes.NewReader(good)); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(k.Close(), k.Close()); err != nil {
		t.Fatal(err)
	}
	meta, rc, err := store.Open(k.ID())
	if err != nil {
		t.Fatal(err)
	}
	if size, err := io.Copy(io.Discard, rc); err != nil || meta.Size != size || meta.Index != index+7 || meta.Term != 9 {
		t.Errorf("description of the snapshot: %+v", meta)
	}
	if err := errors.Join(m.Restore(rc), rc.Close()); err != nil {
		t.Fatal(err)
	}
	if f := fileNames(t, dir); f != stateFile {
		t.Errorf("files left: %s", f)
	}
	crash(t, m)

	m = mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
	defer mustClose(t, m)
	list, err := m.Snapshots().List()
	if err != nil || len(list) != 1 || list[0].Index != index+7 || list[0].Term != 9 || list[0].Configuration.Servers[0].ID != "x" {
		t.Errorf("snapshots after a restart: %+v, %v", list, err)
	}
	if m.Applied() != index {
		t.Errorf("applied %d, want %d", m.Applied(), index)
	}
	if _, _, err := m.Snapshots().Open("../../etc/passwd"); err == nil {
		t.Error("Open accepts a file that is not a snapshot")
	}
}

// A stream contains the state at one moment, although the machine continues to write. It returns
// an error after the machine has closed. Close does not wait for readers.
func TestStreamIsConsistentUntilClose(t *testing.T) {
	g := newTraffic(3)
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	m.ApplyBatch(g.logs(50))
	want := mustSnapshot(t, m)
	_, rc, err := m.Snapshots().Open(stateID)
	if err != nil {
		t.Fatal(err)
	}
	_, idle, err := m.Snapshots().Open(stateID)
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		m.ApplyBatch(g.logs(5))
		mustHash(t, m)
	}
	got, err := io.ReadAll(rc)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("the stream changed while it was read: %v", err)
	}
	mustClose(t, m)
	if _, err := io.ReadAll(idle); !errors.Is(err, ErrClosed) {
		t.Errorf("a stream of a closed machine: %v", err)
	}
	if err := errors.Join(rc.Close(), idle.Close(), idle.Close()); err != nil {
		t.Error(err)
	}
	if _, err := m.Snapshot(); err != nil {
		t.Error(err)
	}
	if _, _, err := m.Hash(context.Background()); !errors.Is(err, ErrClosed) {
		t.Errorf("hash of a closed machine: %v", err)
	}
}

// Open removes temporary files that a crash left, and keeps all other files.
func TestOpenRemovesTemporaryFiles(t *testing.T) {
	dir := t.TempDir()
	for _, n := range []string{restorePrefix + "1", incomingPrefix + "2", "mine"} {
		if err := os.WriteFile(filepath.Join(dir, n), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m := mustOpen(t, MachineOptions{Dir: dir})
	defer mustClose(t, m)
	if f := fileNames(t, dir); f != "mine "+stateFile {
		t.Errorf("files left: %s", f)
	}
}
