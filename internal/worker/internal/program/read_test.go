package program_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/internal/work/kinds"
	"farm/internal/work/taskopts"
	"farm/tasks"
)

var shelves = builder("reads", "reads")

// sight is a copy of the type Sight in testdata/reads. If the module is renamed, only farm can
// build that package.
type sight struct{ N, Size, First, Looks, Process int }

// shelfSizes give an object in the log, a small one in chunks, and a large one.
var shelfSizes = []int{8, kinds.SmallObjectBytes * 3 / 4, 2 * kinds.SmallObjectBytes}

func (d deployed) put(name string, size int) (s sight) {
	d.Helper()
	info := d.finish(d.task(name, "Shelf.Put", size))
	d.must(info.Err())
	d.must(info.Decode(&s))
	return s
}

func (d deployed) tryLook(name string) (s sight, err error) {
	t := d.task(name, "Shelf.Look")
	t.Timeout = taskopts.MaxReadTimeout
	info, err := d.ReadObject(d.Context(), t)
	if err == nil {
		err = info.Decode(&s)
	}
	return s, err
}

// look reads an object that has had n calls of Put.
func (d deployed) look(name string, n int) sight {
	d.Helper()
	s, err := d.tryLook(name)
	d.must(err)
	if s.N != n || s.First != n {
		d.Fatalf("a read of %s sees %+v, want %d", name, s, n)
	}
	return s
}

func (d deployed) expectRefusal(t tasks.Task, want error) {
	d.Helper()
	if _, err := d.ReadObject(d.Context(), t); !errors.Is(err, want) {
		d.Errorf("a read of %s in %s ends with %v, want %v", t.Call, t.Namespace, err, want)
	}
}

func TestReadThatWritesLeavesNoTrace(t *testing.T) {
	tier.Gate(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	for _, size := range shelfSizes {
		name := fmt.Sprint(size)
		d.put(name, size)
		for i, c := range []struct{ deed, kind, text string }{
			{"field", "not-allowed", "changed the field N"}, {"element", "not-allowed", "changed the field Data"},
			{"field and error", "not-allowed", "changed the field N"}, {"error", "error", "declined"},
			{"message", "not-allowed", "sent a message"}, {"task", "not-allowed", "sent a message"},
			{"timer", "not-allowed", "cancelled a timer"}, {"removal", "not-allowed", "removed its namespace"}, {"panic", "call", "panic: on purpose"},
		} {
			offend := func() {
				info, err := d.ReadObject(t.Context(), d.task(name, "Shelf.Do", c.deed))
				if info == nil {
					t.Fatal(err)
				}
				d.expectFailure(info, c.kind, c.text)
			}
			offend()
			d.look(name, i+1)
			offend()
			if s := d.put(name, size); s.N != i+2 {
				t.Fatalf("after a read with %s, a call sees %+v", c.deed, s)
			}
		}
	}
}

// The oracle is a counter. Removals let an object reach the same version with another value.
func TestReadsFollowEveryKindOfChange(t *testing.T) {
	tier.Nightly(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	random, ns := rand.New(rand.NewPCG(1, 2)), d.Namespace(d.prefix+"a")
	for life := range 6 {
		d.expectRefusal(d.task("a", "Shelf.Look"), tasks.ErrNotFound)
		n := 10 * life
		d.must(ns.Set(t.Context(), "N", int32(n)))
		for range max(1, life-1) {
			d.put("a", shelfSizes[random.IntN(len(shelfSizes))])
			n++
			d.look("a", n)
		}
		if life > 1 {
			d.finish(tasks.Task{Namespace: ns.Name(), Source: "N++; Data[0]++"})
			d.look("a", n+1)
		}
		d.must(ns.Drop(t.Context()))
	}
}

func TestReadsBesideCallsAreLinearizable(t *testing.T) {
	tier.Gate(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	for _, size := range shelfSizes {
		const calls = 20
		name := fmt.Sprint(size)
		first := d.put(name, size)
		var known atomic.Int64 // a value that a client has seen
		var readers sync.WaitGroup
		for range 3 {
			readers.Go(func() {
				for s := first; s.N < calls; {
					floor := known.Load()
					var committed int
					var err error
					s, err = d.tryLook(name)
					err = errors.Join(err, d.Namespace(d.prefix+name).Get(t.Context(), "N", &committed))
					isPossible := int(floor) <= s.N && s.N <= committed && s.First == s.N
					loadedTwice := size > kinds.SmallObjectBytes && s.Process != first.Process
					if err != nil || !isPossible || loadedTwice {
						t.Errorf("between %d and %d, a read sees %+v, %v; the first call saw %+v", floor, committed, s, err, first)
						return
					}
					known.Store(int64(committed))
				}
			})
		}
		for range calls - 1 {
			_, err := d.Submit(t.Context(), d.task(name, "Shelf.Put", size))
			d.must(err)
		}
		readers.Wait()
		if s := d.look(name, calls); size > kinds.SmallObjectBytes && s.Looks < calls {
			t.Errorf("the large object has been decoded again: %+v", s)
		}
	}
}

func TestReadsAndCallsDoNotWaitForEachOther(t *testing.T) {
	tier.Nightly(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	d.put("a", 1)
	d.put("b", 1)
	call, err := d.Submit(t.Context(), d.task("a", "Shelf.Do", "hang"))
	d.must(err)
	for info := (&tasks.Info{}); info.Progress == nil; time.Sleep(time.Millisecond) {
		info, err = call.Get(t.Context())
		d.must(err)
	}
	d.look("a", 1)
	_, err = d.Cancel(t.Context(), call.ID)
	d.must(err)

	hang := d.task("a", "Shelf.Do", "hang")
	hang.Timeout = 50 * time.Millisecond
	d.expectRefusal(hang, tasks.ErrTimeout)

	token, _, err := d.CreateToken(t.Context(), tasks.TokenOptions{Role: tasks.RoleCall})
	d.must(err)
	other, err := tasks.Options{Token: token}.Dial(t.Context(), shared.farm.Addrs()...)
	d.must(err)
	hang.Timeout = taskopts.MaxReadTimeout
	const limit = 2048
	ends := make(chan error, limit+1)
	for range cap(ends) {
		go func() {
			_, err := other.ReadObject(context.Background(), hang)
			ends <- err
		}()
	}
	if err := <-ends; !errors.Is(err, tasks.ErrNoRoom) {
		t.Errorf("the read beyond the limit ends with %v", err)
	}
	d.put("a", 1)
	d.look("b", 1)
	if _, err := other.ReadObject(t.Context(), d.task("b", "Shelf.Look")); err != nil {
		t.Errorf("the token cannot read another object: %v", err)
	}
	other.Close()
	d.look("a", 2)
}

// The count Looks would begin again if the read decoded the object.
func TestReadAfterAChangeUsesTheFieldsOfTheCall(t *testing.T) {
	tier.Gate(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	for _, size := range []int{2 * kinds.TinyObjectBytes, kinds.SmallObjectBytes * 3 / 4, 2 * kinds.SmallObjectBytes} {
		name := fmt.Sprint(size)
		for n := 1; n <= 3; n++ {
			call := d.put(name, size)
			if read := d.look(name, n); call.Looks != 2*n-1 || read.Looks != 2*n {
				t.Errorf("with %d bytes, call %d sees %+v, and its read %+v", size, n, call, read)
			}
		}
	}
}

func TestChangeEmptiesTheCacheOfReads(t *testing.T) {
	tier.Gate(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	for _, receiver := range []string{"Tally", "Ledger"} {
		for _, least := range []int{2 * kinds.TinyObjectBytes, 2 * kinds.SmallObjectBytes} {
			name := fmt.Sprint(receiver, least)
			for size := least; size < least+4; size++ {
				d.must(d.finish(d.task(name, receiver+".Put", size)).Err())
				info, err := d.ReadObject(t.Context(), d.task(name, receiver+".Size"))
				d.must(err)
				if string(info.Value) != fmt.Sprint(size) {
					t.Errorf("a read of %s gets the size %s, want %d", name, info.Value, size)
				}
				if size == least {
					continue
				}
				// Put does not empty the cache of the calls, so they keep the size that their first
				// Size has found.
				if got := d.finish(d.task(name, receiver+".Size")).Value; size == least+1 && string(got) != fmt.Sprint(size) {
					t.Errorf("a call of %s gets the size %s, want %d", name, got, size)
				}
			}
		}
	}
}

// awaitReadProblem waits for a problem with the reads of the deployment.
func (d deployed) awaitReadProblem(text string) {
	d.Helper()
	isWanted := func(p tasks.Problem) bool {
		return p.Kind == "reads" && p.Subject == d.prefix+"*" && strings.Contains(p.Message, text)
	}
	for status := (&tasks.Status{}); !slices.ContainsFunc(status.Problems, isWanted); time.Sleep(10 * time.Millisecond) {
		var err error
		status, err = d.Status(d.Context())
		d.must(err)
	}
}

// The reads of a large object run one at a time, so each one needs the end of the one before.
func TestAbandonedReadsEndAndAreAProblem(t *testing.T) {
	tier.Gate(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	d.put("a", 2*kinds.SmallObjectBytes)
	hang := d.task("a", "Shelf.Do", "hang")
	hang.Timeout = taskopts.MaxReadTimeout
	ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
	defer cancel()
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			if _, err := d.ReadObject(ctx, hang); !errors.Is(err, tasks.ErrTimeout) {
				t.Errorf("a read that hangs ends with %v", err)
			}
		})
	}
	callers.Wait()
	_, err := d.ReadObject(t.Context(), d.task("a", "Shelf.Look"))
	d.must(err)
	hang.Timeout = time.Millisecond
	for range 3 { // on a busy machine, the callers above can have left before their reads have waited long
		d.expectRefusal(hang, tasks.ErrTimeout)
	}
	d.awaitReadProblem("reads of Shelf.Do keep timing out")
}

// Each caller leaves before the cache is full, and comes back at once with another argument.
func TestImpatientCallersFillACache(t *testing.T) {
	tier.Nightly(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	for _, size := range []int{8, 2 * kinds.SmallObjectBytes} {
		name := fmt.Sprint(size)
		d.must(d.finish(d.task(name, "Catalogue.Put", size)).Err())
		var isAnswered atomic.Bool
		var callers sync.WaitGroup
		for range 3 {
			callers.Go(func() {
				for try := 0; try < 200 && !isAnswered.Load(); try++ {
					ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
					info, err := d.ReadObject(ctx, d.task(name, "Catalogue.Find", try))
					cancel()
					if err == nil && string(info.Value) == name {
						isAnswered.Store(true)
					}
				}
			})
		}
		callers.Wait()
		if !isAnswered.Load() {
			t.Errorf("with %d bytes, no caller gets an answer", size)
		}
	}
}

func TestReadsWithoutAWorkerAreAProblem(t *testing.T) {
	tier.Nightly(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	only := d.finish(d.task("a", "Shelf.Put", 1)).Worker
	drain := func(undo bool) {
		_, err := d.DrainWorker(t.Context(), only, undo)
		d.must(err)
	}
	drain(false)
	defer drain(true)
	look := d.task("a", "Shelf.Look")
	look.Timeout = time.Millisecond
	d.expectRefusal(look, tasks.ErrTimeout)
	d.awaitReadProblem("no worker can run the reads")
}

func TestLimitsOfARead(t *testing.T) {
	tier.Nightly(t)
	d := use(t, shelves).deploy(tasks.Deployment{CPUs: 1, Memory: 256 << 20})
	d.put("a", 1)
	d.expectRefusal(d.task("a", "Shelf.Put", 1), tasks.ErrConflict)
	d.expectRefusal(d.task("a", "Shelf.Gone"), tasks.ErrNotFound)
	d.expectRefusal(d.task("a", "Shelf.Gone"), tasks.ErrNoMethod)
	if _, err := d.tryLook("missing"); !errors.Is(err, tasks.ErrNotFound) || errors.Is(err, tasks.ErrNoMethod) {
		t.Errorf("the read of a missing object ends with %v", err)
	}
	d.expectRefusal(d.task("a/b", "Shelf.Look"), tasks.ErrInvalid)
	d.expectRefusal(d.task("a", "Shelf.Do", strings.Repeat("x", kinds.MaxReadArguments)), tasks.ErrLimit)
	const size = kinds.MaxReadResult - 100
	info, err := d.ReadObject(t.Context(), d.task("a", "Shelf.Text", size))
	d.must(err)
	var text string
	if err := info.Decode(&text); len(text) != size {
		t.Errorf("the result has %d bytes, %v", len(text), err)
	}
	info, _ = d.ReadObject(t.Context(), d.task("a", "Shelf.Text", kinds.MaxReadResult))
	d.expectFailure(info, "limit", "the limit for a read")
}

// The conversion of a field is no change, and the next call must still store it.
func TestReadConvertsTheFieldsOfAnEarlierVersion(t *testing.T) {
	tier.Nightly(t)
	d := use(t, shelves).deploy(tasks.Deployment{})
	for _, size := range shelfSizes {
		d.put(fmt.Sprint(size), size)
		d.look(fmt.Sprint(size), 1)
	}
	source, err := os.ReadFile("testdata/reads/reads.go")
	d.must(err)
	edit := strings.NewReplacer("int32", "int64; Added []string", "//farm:read\nfunc (s *Shelf) Text", "func (s *Shelf) Text")
	dir := t.TempDir()
	d.must(os.WriteFile(filepath.Join(dir, "reads.go"), []byte(edit.Replace(string(source))), 0o600))
	d.must(os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module reads\n\ngo 1.26\n"), 0o600))
	next, err := d.Build(t.Context(), dir, tasks.BuildOptions{})
	d.must(err)
	version, err := d.Deploy(t.Context(), tasks.Deployment{Pattern: d.prefix + "*", Program: next})
	d.must(err)
	if !strings.Contains(fmt.Sprint(version.Warnings), "Shelf.Text has lost the line //farm:read") {
		t.Errorf("the deployment warns of %q", version.Warnings)
	}
	for _, size := range shelfSizes {
		name := fmt.Sprint(size)
		d.expectRefusal(d.task(name, "Shelf.Text", 1), tasks.ErrConflict)
		d.look(name, 1)
		info, _ := d.ReadObject(t.Context(), d.task(name, "Shelf.Do", "field"))
		d.expectFailure(info, "not-allowed", "changed the field N,")
		d.look(name, 1)
		d.must(d.finish(d.task(name, "Shelf.Look")).Err())
		if info := d.finish(tasks.Task{Namespace: d.prefix + name, Source: "N + int64(len(Added))"}); string(info.Value) != "1" {
			t.Errorf("after the call, a cell gets %s, %v", info.Value, info.Err())
		}
	}
}
