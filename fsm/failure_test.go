package fsm

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
	"farm/internal/work/problem"
	"farm/scheduler"
	"farm/scheduler/record"
)

func submit(id string, body string) *record.Submit {
	return &record.Submit{ID: id, Kind: record.Run, Body: []byte(body)}
}

func command(index uint64, cmds ...record.Command) []*raft.Log {
	return []*raft.Log{{Index: index, Term: 1, Type: raft.LogCommand, Data: EncodeEntry(int64(index), cmds)}}
}

// writeMarkedState creates a state file with a waiting task and a finished one. Their bodies are
// texts that flipBit can find in the file.
func writeMarkedState(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
	m.ApplyBatch(command(1, submit("live", "LIVEBODY"), submit("gone", "GONEBODY"), &record.Cancel{ID: "gone"},
		submit("a", ""), &record.Cancel{ID: "a"}, submit("z", ""), &record.Cancel{ID: "z"})) // Open checks the first and the last
	mustClose(t, m)
	return dir
}

// flipBit changes one bit in each occurrence of text in the state file.
func flipBit(t *testing.T, dir, text string) {
	t.Helper()
	path := filepath.Join(dir, stateFile)
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Contains(b, []byte(text)) {
		t.Fatalf("%q is not in the file", text)
	}
	changed := []byte(text)
	changed[0] ^= 1
	if err := os.WriteFile(path, bytes.ReplaceAll(b, []byte(text), changed), 0o600); err != nil {
		t.Fatal(err)
	}
}

// The machine detects a changed bit in a stored value at the latest when it reads the value. The
// error names the record.
func TestCorruptValue(t *testing.T) {
	dir := writeMarkedState(t)
	flipBit(t, dir, "LIVEBODY")
	if _, err := Open(MachineOptions{Dir: dir, Logger: quiet()}); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), `"q/live"`) {
		t.Errorf("open: %v", err)
	}

	dir = writeMarkedState(t)
	flipBit(t, dir, "GONEBODY")
	for name, read := range map[string]func(*Machine) error{
		"view": func(m *Machine) (err error) {
			defer func() { err, _ = recover().(error) }()
			m.View(func(s *scheduler.State) { s.Task("gone") })
			return nil
		},
		"apply": func(m *Machine) (err error) {
			defer func() { err, _ = recover().(error) }()
			m.ApplyBatch(command(2, submit("gone", "")))
			return nil
		},
		"verify": func(m *Machine) error { return m.Verify(t.Context()) },
	} {
		var fatal []error
		m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never, Fatal: func(err error) { fatal = append(fatal, err) }})
		err := read(m)
		if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), `"t/gone"`) {
			t.Errorf("%s: %v", name, err)
		}
		m.fail(err)
		if len(fatal) != 1 || !errors.Is(fatal[0], ErrCorrupt) {
			t.Errorf("%s: fatal %v", name, fatal)
		}
		if err := m.Close(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: close: %v", name, err)
		}
	}
}

// A changed bit in a key must not make its record, or those behind it, look absent.
func TestCorruptKey(t *testing.T) {
	dir := t.TempDir()
	m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
	ids := []string{"ant", "bee", "cat", "dog", "eel"}
	for i, id := range ids {
		m.ApplyBatch(command(uint64(i+1), submit("live-"+id, ""), submit("gone-"+id, ""), &record.Cancel{ID: "gone-" + id}))
	}
	mustClose(t, m)
	path := filepath.Join(dir, stateFile)
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	good = append(bytes.TrimRight(good, "\x00"), make([]byte, 4096)...)
	read := func(id string) (err error) {
		m, err := Open(MachineOptions{Dir: dir, FlushEvery: never, Logger: quiet(), Fatal: func(error) {}})
		if err != nil {
			return err
		}
		defer m.Close()
		defer func() { err, _ = recover().(error) }()
		m.View(func(s *scheduler.State) { s.Task(id) })
		return nil
	}
	for _, id := range ids[:seeds.Count(1, len(ids))] {
		for _, key := range []string{"q/live-" + id, "t/gone-" + id} {
			for bit := range 8 * len(key) {
				changed := []byte(key)
				changed[bit/8] ^= 1 << (bit % 8)
				if err := os.WriteFile(path, bytes.ReplaceAll(good, []byte(key), changed), 0o600); err != nil {
					t.Fatal(err)
				}
				if err := read(key[2:]); !errors.Is(err, ErrCorrupt) {
					t.Fatalf("%q became %q: %v", key, changed, err)
				}
			}
		}
	}
}

// The machine detects a changed bit anywhere in the file, unless the bit has no effect.
func TestBitFlipAnywhere(t *testing.T) {
	dir := t.TempDir()
	m, _ := filledMachine(t, MachineOptions{Dir: dir}, 80)
	want := mustSnapshot(t, m)
	mustClose(t, m)
	good, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err != nil {
		t.Fatal(err)
	}
	good = bytes.TrimRight(good, "\x00") // remove the unused end of the file
	good = append(good, make([]byte, 4096)...)
	rnd := rand.New(rand.NewPCG(2, 2))
	found := 0
	for range 150 {
		at := rnd.IntN(len(good))
		bad := bytes.Clone(good)
		bad[at] ^= 1 << rnd.IntN(8)
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, stateFile), bad, 0o600); err != nil {
			t.Fatal(err)
		}
		m, err := Open(MachineOptions{Dir: dir, FlushEvery: never, Logger: quiet(), Fatal: func(error) {}})
		if err != nil {
			found++
			continue
		}
		if err := m.Verify(t.Context()); err != nil {
			found++
		} else if got := mustSnapshot(t, m); !bytes.Equal(got, want) {
			t.Errorf("the flip in byte %d went unnoticed", at)
		}
		m.Close()
	}
	if found < 20 {
		t.Errorf("only %d of 150 flips changed used bytes: too few for a useful test", found)
	}
}

// Open refuses a file that is not a bbolt file, and a bbolt file of another program.
func TestForeignFile(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, stateFile), bytes.Repeat([]byte("no state "), 4000), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(MachineOptions{Dir: dir, Logger: quiet()}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("open: %v", err)
	}
	dir = t.TempDir()
	editState(t, dir, func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket(recordsBucket)
		return err
	})
	if _, err := Open(MachineOptions{Dir: dir, Logger: quiet()}); !errors.Is(err, ErrCorrupt) {
		t.Errorf("open: %v", err)
	}
}

func editState(t *testing.T, dir string, fn func(*bbolt.Tx) error) {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(dir, stateFile), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Update(fn), db.Close()); err != nil {
		t.Fatal(err)
	}
}

// Open refuses a folder if a newer version of farm wrote any part of it.
func TestNewerFormatIsRefused(t *testing.T) {
	for what, newer := range map[string]func(*bbolt.Tx) error{
		"file": func(tx *bbolt.Tx) error {
			return tx.Bucket(metaBucket).Put(formatKey, seal("format", wire.AppendUint(nil, storeVersion+1)))
		},
		"meta": func(tx *bbolt.Tx) error {
			return tx.Bucket(metaBucket).Put(metaKey, seal("meta", []byte{metaVersion + 1, 1, 2, 3}))
		},
		"level": func(tx *bbolt.Tx) error {
			m := &meta{}
			m.Level = record.NewestLevel + 1
			return putMeta(tx, m)
		},
		"record": func(tx *bbolt.Tx) error {
			return tx.Bucket(recordsBucket).Put([]byte("q/live"), seal("q/live", []byte{200}))
		},
	} {
		dir := writeMarkedState(t)
		editState(t, dir, newer)
		_, err := Open(MachineOptions{Dir: dir, Logger: quiet()})
		if !errors.Is(err, ErrNewerFormat) || !strings.Contains(err.Error(), " up to ") {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// Only one machine at a time can open a folder.
func TestFolderIsLocked(t *testing.T) {
	dir := t.TempDir()
	m := mustOpen(t, MachineOptions{Dir: dir})
	defer mustClose(t, m)
	if _, err := Open(MachineOptions{Dir: dir, Logger: quiet()}); !errors.Is(err, ErrLocked) {
		t.Errorf("open: %v", err)
	}
}

// An error of the disk is reported as fatal once, and ends all waits.
func TestFailingDisk(t *testing.T) {
	fatal := make(chan error, 10)
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never, Fatal: func(err error) { fatal <- err }})
	m.ApplyBatch(command(1, submit("a", "")))
	mustHash(t, m)
	// From now on all writes fail, as if the file system had disappeared.
	closeFile(t, m.store.db)
	m.ApplyBatch(command(2, submit("b", "")))
	for range 2 {
		if _, _, err := m.Hash(t.Context()); err == nil {
			t.Error("Hash succeeds although the state could not be written")
		}
	}
	if err := m.WaitApplied(t.Context(), 3); err == nil {
		t.Error("WaitApplied succeeds after a fatal error")
	}
	func() {
		defer func() {
			if recover() == nil {
				t.Error("the machine applied an entry after a fatal error")
			}
		}()
		m.ApplyBatch(command(3, submit("c", "")))
	}()
	m.Close()
	if len(fatal) != 1 {
		t.Errorf("Fatal was called %d times", len(fatal))
	}
	if m.Flushed() != 1 {
		t.Errorf("flushed %d", m.Flushed())
	}
}

// Only MachineOptions.Fatal may end the process after a failure. While it runs, the next entry must
// wait and must not cause a panic.
func TestNoPanicWhileFatalRuns(t *testing.T) {
	called, end := make(chan struct{}), make(chan struct{})
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never, Fatal: func(error) { close(called); <-end }})
	m.ApplyBatch(command(1, submit("a", "")))
	go m.fail(errCrash)
	<-called
	panicked := make(chan any, 1)
	go func() {
		defer func() { panicked <- recover() }()
		m.ApplyBatch(command(2, submit("b", "")))
	}()
	select {
	case p := <-panicked:
		t.Fatalf("the next entry did not wait for Fatal: %v", p)
	case <-time.After(50 * time.Millisecond):
	}
	close(end)
	if err, _ := (<-panicked).(error); !errors.Is(err, errCrash) {
		t.Errorf("panic %v", err)
	}
	m.Close()
}

// closeFile makes all later writes to the database fail.
func closeFile(t *testing.T, db *bbolt.DB) {
	t.Helper()
	fds, err := filepath.Glob("/proc/self/fd/*")
	if err != nil {
		t.Fatal(err)
	}
	for _, fd := range fds {
		if name, _ := os.Readlink(fd); name == db.Path() {
			replaceFD(t, filepath.Base(fd))
			return
		}
	}
	t.Skip("needs /proc to take a file away from a running machine")
}

// A commit that takes too long is fatal.
func TestStuckDisk(t *testing.T) {
	fatal := make(chan error, 1)
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never, Fatal: func(err error) { fatal <- err }})
	release := make(chan struct{})
	m.commitLimit = 20 * time.Millisecond
	m.hook = func(string) { <-release }
	m.ApplyBatch(command(1, submit("a", "")))
	if _, _, err := m.Hash(t.Context()); err == nil || !strings.Contains(err.Error(), "stuck") {
		t.Errorf("hash: %v", err)
	}
	<-fatal
	close(release)
	m.Close()
}

// A small record beside a large one rewrites both, which takes longer.
func TestCommitHasTimeForItsPages(t *testing.T) {
	fatal := make(chan error, 1)
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never, Fatal: func(err error) { fatal <- err }})
	defer m.Close()
	m.ApplyBatch(command(1, submit("a", strings.Repeat("x", 128<<10))))
	mustHash(t, m)
	m.commitLimit = 0
	m.hook = func(string) { <-m.reported }
	m.ApplyBatch(command(2, submit("b", "")))
	m.requestFlush() // the commit goes on after the report, so a wait for it could still succeed
	err := <-fatal
	_, text, _ := strings.Cut(err.Error(), "longer than ")
	if limit, _ := time.ParseDuration(text); limit < time.Second/8 {
		t.Errorf("%v, want a limit of a second for each MiB", err)
	}
}

// A committed entry that cannot be decoded causes a panic that names the entry and the cause.
func TestDamagedEntry(t *testing.T) {
	good := EncodeEntry(5, []record.Command{submit("a", "body"), &record.Tick{}})
	resealed := func(fn func(b []byte) []byte) []byte {
		b := fn(bytes.Clone(good[:len(good)-crcBytes]))
		return seal("", b)
	}
	for name, c := range map[string]struct {
		data []byte
		want error
		text string
	}{
		"empty":         {nil, ErrEntry, "0 bytes"},
		"cut off":       {good[:len(good)-1], ErrEntry, "checksum"},
		"newer version": {resealed(func(b []byte) []byte { b[0] = 2; return b }), ErrNewerFormat, "log entry has format 2, this farm knows up to 1"},
		"flags":         {resealed(func(b []byte) []byte { b[1] = 1; return b }), ErrNewerFormat, "flags"},
		"version 0":     {resealed(func(b []byte) []byte { b[0] = 0; return b }), ErrEntry, "version 0"},
		"command type":  {resealed(func(b []byte) []byte { b[len(b)-1] = 99; return b }), ErrNewerFormat, "command 1"},
		"short":         {resealed(func(b []byte) []byte { return b[:len(b)-1] }), ErrEntry, "command 1"},
		"left over":     {resealed(func(b []byte) []byte { return append(b, 1) }), ErrEntry, ""},
	} {
		m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never, Fatal: func(error) {}})
		func() {
			defer func() {
				err, _ := recover().(error)
				var e *EntryError
				if !errors.As(err, &e) || e.Index != 17 || !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
					t.Errorf("%s: %v", name, err)
				}
			}()
			m.ApplyBatch([]*raft.Log{{Index: 17, Term: 1, Type: raft.LogCommand, Data: c.data}})
		}()
		if m.Applied() != 0 {
			t.Errorf("%s: the entry counts as applied", name)
		}
		err := m.Close()
		if _, isBug := errors.AsType[*problem.BugError](err); !errors.Is(err, c.want) || isBug == errors.Is(err, ErrNewerFormat) {
			t.Errorf("%s: close: %v", name, err)
		}
	}
	for at := range len(good) * 8 {
		bad := bytes.Clone(good)
		bad[at/8] ^= 1 << (at % 8)
		if _, _, err := DecodeEntry(bad); err == nil {
			t.Fatalf("the flip of bit %d went unnoticed", at)
		}
	}
}

// Applying an entry blocks while too many changes wait for the disk. No change is lost.
func TestBacklog(t *testing.T) {
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never, FlushRecords: 10})
	release := make(chan struct{})
	m.hook = func(string) { <-release }
	var applied atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		for i, l := range newTraffic(9).logs(200) {
			m.ApplyBatch([]*raft.Log{l})
			applied.Store(int64(i + 1))
		}
	}()
	eventually(t, "a flush begins", func() bool { return len(m.flushRequests) == 1 })
	if n := applied.Load(); n > 150 {
		t.Errorf("%d entries were applied while nothing could be written", n)
	}
	close(release)
	<-done
	hash, _ := expected(t, newTraffic(9).logs(200))
	if _, got := mustHash(t, m); got != hash {
		t.Error("the state does not match the log")
	}
	mustClose(t, m)
}
