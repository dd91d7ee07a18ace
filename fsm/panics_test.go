package fsm

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/work/problem"
	"farm/scheduler"
	"farm/scheduler/record"
)

// wantBug checks that an error is a panic of the scheduler, and no damage.
func wantBug(t *testing.T, err error, entry uint64, text string) {
	t.Helper()
	b, isBug := errors.AsType[*problem.BugError](err)
	if !isBug || errors.Is(err, ErrCorrupt) {
		t.Fatalf("got %v, want a bug", err)
	}
	if b.Entry != entry || !strings.HasPrefix(b.Error(), text) || !bytes.Contains(b.Stack, []byte("panic(")) {
		t.Errorf("got entry %d: %s\nwant entry %d: %s", b.Entry, b.Report(), entry, text)
	}
}

// The process ends while the state is locked, and no part of the entry reaches the disk.
func TestPanicInStep(t *testing.T) {
	t.Cleanup(func() { problem.ProvokeBug = nil })
	for skipped, want := range map[int]string{
		0: "the scheduler panicked in log entry 2, while it advanced the clock: two lines",
		2: "the scheduler panicked in log entry 2, at command 2 of 3 (Cancel) for task a, token ann: two lines",
	} {
		problem.ProvokeBug = nil
		dir := t.TempDir()
		var m *Machine
		var fatal error
		m = mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never, Fatal: func(err error) {
			fatal = err
			if m.mu.TryRLock() {
				m.mu.RUnlock()
				t.Error("a reader can see half an entry")
			}
		}})
		m.ApplyBatch(command(1, submit("a", "")))
		mustHash(t, m)
		m.dirty = true
		problem.ProvokeBug = func(_, _ any) {
			skipped--
			if skipped < 0 {
				panic("two\nlines")
			}
		}
		func() {
			defer func() {
				if e, _ := recover().(*EntryError); e == nil || e.Index != 2 {
					t.Errorf("panic %v", e)
				}
			}()
			m.ApplyBatch(command(2, submit("half", ""), record.WithToken("ann", &record.Cancel{ID: "a"}), &record.Tick{}))
		}()
		wantBug(t, fatal, 2, want)
		if _, _, err := m.Hash(t.Context()); err == nil {
			t.Error("Hash succeeds after half an entry was applied")
		}
		if err := m.writeGeneration(); err != nil { // as if the flusher had already started
			t.Error(err)
		}
		m.Close()
		m = mustOpen(t, MachineOptions{Dir: dir})
		m.View(func(s *scheduler.State) {
			if s.Task("half") != nil || s.Task("a") == nil {
				t.Error("half an entry reached the disk")
			}
		})
		mustClose(t, m)
	}
}

func TestPanicAtADeadlineNamesItsTask(t *testing.T) {
	var fatal error
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never, Fatal: func(err error) { fatal = err }})
	defer m.Close()
	doomed := &record.Submit{ID: "doomed", Namespace: "shop", Kind: record.Run, Body: []byte("secret code")}
	doomed.Options = &record.TaskOptions{}
	doomed.Options.Within = 1
	doomed.Options.Unique = &record.UniqueKey{Key: "secret", While: record.WhileRunning}
	m.ApplyBatch(command(1, &record.RaiseLevel{Level: record.NewestLevel}, doomed))
	m.overlay.Put("gl/k secret", []byte{0}) // the failure of the task reads this record
	defer func() {
		_ = recover()
		wantBug(t, fatal, 2, "the scheduler panicked in log entry 2, while it advanced the clock for task doomed: ")
		if strings.Contains(fatal.Error(), "secret") {
			t.Errorf("the message has data of the user: %v", fatal)
		}
	}()
	m.step(2, m.state.Clock+1e9, nil)
}

// A panic belongs to the code that has raised it, also in the middle of a scan.
func TestPanicsOfTheFileAndOfTheScheduler(t *testing.T) {
	m := mustOpen(t, MachineOptions{Dir: writeMarkedState(t), FlushEvery: never, Fatal: func(error) {}})
	defer m.Close()
	scan := func(visit func(string, []byte) bool) error {
		return catchPanics("while it loaded the state", func() error {
			m.overlay.Scan("q/", "", visit)
			return nil
		})
	}
	wantBug(t, scan(func(string, []byte) bool { panic("no") }), 0, "the scheduler panicked while it loaded the state: no")
	if err := m.failed(); err != nil {
		t.Fatalf("the file got the blame: %v", err)
	}

	r := m.store.acquire()
	r.tx.Rollback() // bbolt panics at the next use of this reader
	m.store.release(r)
	get := func() error {
		m.overlay.Get("q/live")
		return nil
	}
	for _, err := range []error{scan(func(string, []byte) bool { return true }), catchPanics("in a test", get), m.failed()} {
		if _, isBug := errors.AsType[*problem.BugError](err); isBug || !errors.Is(err, ErrCorrupt) {
			t.Errorf("a panic of bbolt: %v", err)
		}
	}
}

// A record with a correct checksum is as the scheduler has written it, so its panic is no damage.
func TestPanicAtARecordOfABackup(t *testing.T) {
	m := mustOpen(t, MachineOptions{Dir: t.TempDir(), FlushEvery: never})
	defer mustClose(t, m)
	m.overlay.Put("i/sales/total", []byte{2}) // the format of an item with chunks, and nothing else
	m.ApplyBatch(command(1, submit("a", "")))
	h, snapshot, err := m.OpenBackup(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Close()
	_, err = LoadBackup(t.Context(), t.TempDir(), h, snapshot)
	wantBug(t, err, 0, "the scheduler panicked while it checked the records of the backup")
}

func TestRehearsal(t *testing.T) {
	dir := writeMarkedState(t)
	m := mustOpen(t, MachineOptions{Dir: dir, FlushEvery: never})
	before, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err != nil {
		t.Fatal(err)
	}
	r, err := m.Rehearsal()
	if err != nil {
		t.Fatal(err)
	}
	r.ApplyBatch(command(1, submit("again", ""))) // the state has this entry
	r.ApplyBatch(command(2, &record.Cancel{ID: "live"}))
	r.ApplyBatch(command(3, submit("new", "")))
	r.View(func(s *scheduler.State) {
		if s.Task("again") != nil || s.Task("new") == nil || s.Task("live").State != record.Cancelled {
			t.Error("the rehearsal does not continue the state")
		}
	})
	if r.overlay.Get("q/live") != nil {
		t.Error("a deleted record has returned from the file")
	}
	mustClose(t, m)
	if after, err := os.ReadFile(filepath.Join(dir, stateFile)); err != nil || !bytes.Equal(before, after) {
		t.Errorf("the file has changed: %v", err)
	}
}

func TestPanicNamesTheWorkButNoData(t *testing.T) {
	m := mustOpen(t, MachineOptions{Dir: t.TempDir()})
	defer mustClose(t, m)
	m.ApplyBatch(command(1, &record.Submit{ID: "invoice", Namespace: "shop", Kind: record.Run}))
	secret := []byte("secret")
	for want, c := range map[string]record.Command{
		"(Complete) for task invoice, namespace shop, worker w": &record.Complete{Task: "invoice", Worker: "w", Cause: "secret", Outcome: secret},
		`(Submit) for task "a\nb", job j, token ann`:            record.WithToken("ann", &record.Submit{ID: "a\nb", Job: "j", Body: secret}),
		"(FireSchedule) for schedule meter":                     &record.FireSchedule{Name: "meter"},
		"(SealJob) for job j":                                   &record.SealJob{ID: "j"},
		"(OpenStep) for step heat":                              &record.OpenStep{ID: "heat"},
		"(KeepReceipt)":                                         &record.KeepReceipt{Key: "secret", Note: "secret"},
	} {
		m.View(func(s *scheduler.State) {
			if got := describePosition(s, 2, []record.Command{c}, 0); got != "in log entry 2, at command 1 of 1 "+want {
				t.Errorf("got %q, want the end %q", got, want)
			}
		})
	}
}
