package program_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"farm/embedded"
	"farm/internal/agent/leaderstream/uplink"
	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/internal/worker"
	"farm/internal/worker/internal/program"
	"farm/internal/worker/internal/program/testdata/objects"
	"farm/tasks"
)

var boxes = builder("objects", "objects")

// deployed calls the methods of a deployment, whose namespaces begin with a prefix.
type deployed struct {
	user
	prefix string
}

// deploy deploys the program of the user for new namespaces.
func (u user) deploy(d tasks.Deployment) deployed {
	u.Helper()
	out := deployed{user: u, prefix: "d" + tasks.NewID() + "-"}
	out.replace(d)
	return out
}

func (d deployed) replace(next tasks.Deployment) {
	d.Helper()
	next.Pattern, next.Program = d.prefix+"*", d.program
	next.Force = true // the receivers of these programs share namespaces on purpose
	_, err := d.Deploy(d.Context(), next)
	d.must(err)
}

func (d deployed) task(name, method string, args ...any) tasks.Task {
	t := tasks.Method(method, args...)
	t.Namespace = d.prefix + name
	return t
}

func (d deployed) finish(t tasks.Task) *tasks.Info {
	d.Helper()
	info, err := d.Run(d.Context(), t)
	if info == nil {
		d.Fatal(err)
	}
	return info
}

// place makes a call that must succeed, and returns its result.
func (d deployed) place(name, method string, args ...any) (p objects.Place) {
	d.Helper()
	info := d.finish(d.task(name, method, args...))
	d.must(info.Err())
	d.must(info.Decode(&p))
	return p
}

func (d deployed) do(name string, s objects.Step) *tasks.Info {
	d.Helper()
	return d.finish(d.task(name, "Box.Do", s))
}

func (d deployed) expectPlace(what string, got objects.Place, process, visits int) {
	d.Helper()
	if want := (objects.Place{Process: process, Visits: visits}); got != want {
		d.Errorf("%s: %+v, want %+v", what, got, want)
	}
}

func (d deployed) expectN(name string, want int) {
	d.Helper()
	var got int
	d.must(d.Namespace(d.prefix+name).Get(d.Context(), "N", &got))
	if got != want {
		d.Errorf("N in %s is %d, want %d", name, got, want)
	}
}

func awaitEnd(t *testing.T, pid int) {
	t.Helper()
	for begun := time.Now(); syscall.Kill(pid, 0) == nil; time.Sleep(time.Millisecond) {
		if time.Since(begun) > program.IdleTime/2 {
			t.Fatalf("process %d still runs", pid)
		}
	}
}

func TestObjectsShareAProcessAndKeepTheirCaches(t *testing.T) {
	tier.Nightly(t)
	d := use(t, boxes).deploy(tasks.Deployment{})
	process := d.place("tally", "Tally.Count").Process
	for round := 1; round <= 2; round++ {
		for _, name := range []string{"a", "b", "c"} {
			d.expectPlace(name, d.place(name, "Box.Visit"), process, round)
		}
	}
	d.expectFailure(d.do("a", objects.Step{Ending: "error"}), "error", "refused")
	d.expectFailure(d.finish(d.task("b", "Box.Do", "no step")), "error", "the arguments do not fit")
	d.expectPlace("after its error", d.place("a", "Box.Visit"), process, 1)
	d.expectPlace("after errors of others", d.place("c", "Box.Visit"), process, 3)
	d.expectPlace("another receiver in the namespace", d.place("c", "Tally.Count"), process, 1)

	d.must(d.do("a", objects.Step{Change: "resize", N: 2 << 20}).Err())
	d.expectPlace("a namespace that has grown large", d.place("a", "Box.Visit"), process, 2)
	other := d.place("b", "Box.Visit").Process
	if other == process {
		t.Error("a small namespace shares the process of a large one")
	}

	d.replace(tasks.Deployment{Files: map[string][]byte{"new": nil}})
	d.place("c", "Box.Visit")
	awaitEnd(t, process)
	awaitEnd(t, other)
}

func TestObjectDeclaresOnlyItsOwnTypes(t *testing.T) {
	tier.Nightly(t)
	d := use(t, boxes).deploy(tasks.Deployment{})
	for _, c := range []struct{ name, change string }{{"first", "any"}, {"plain", "add"}, {"second", "any"}} {
		d.must(d.do(c.name, objects.Step{Change: c.change}).Err())
		items, err := d.Namespace(d.prefix + c.name).Items(t.Context())
		d.must(err)
		if got, want := items["d/Extra"] != nil, c.change == "any"; got != want {
			t.Errorf("%s declares Extra: %v, want %v", c.name, got, want)
		}
	}
}

func TestObjectCannotChangeAnother(t *testing.T) {
	tier.Nightly(t)
	d := use(t, boxes).deploy(tasks.Deployment{})
	d.must(d.do("victim", objects.Step{Change: "resize", N: 300 << 10}).Err()) // the tracker follows so large a field
	want := d.do("victim", objects.Step{Change: "leak"}).Value
	for n, field := range []string{"N", "Words", "Items", "Any", "Bulk"} {
		d.must(d.do("culprit", objects.Step{}).Err())
		if info := d.do("victim", objects.Step{}); info.Stderr != "" {
			t.Errorf("a harmless neighbour causes the output %q", info.Stderr)
		}
		d.must(d.do("culprit", objects.Step{Change: "meddle", N: n}).Err())
		info := d.do("victim", objects.Step{})
		if !slices.Equal(info.Value, want) {
			t.Errorf("after a write to %s the object is %s, want %s", field, info.Value, want)
		}
		if !strings.Contains(info.Stderr, "warning: Box."+field+" has changed between two calls") {
			t.Errorf("after a write to %s the output is %q", field, info.Stderr)
		}
	}
}

func TestFailureIsChargedOnlyToItsCall(t *testing.T) {
	tier.Nightly(t)
	d := use(t, boxes).deploy(tasks.Deployment{Memory: 96 << 20})
	slow := d.task("bad", "Box.Sleep")
	slow.Timeout = 100 * time.Millisecond
	d.must(d.do("bad", objects.Step{}).Err())
	for i, c := range []struct {
		task       tasks.Task
		kind, text string
	}{
		{d.task("bad", "Box.Do", objects.Step{Change: "add", N: 1, Ending: "panic"}), "call", "panic: broken"},
		{d.task("bad", "Box.Do", objects.Step{Change: "add", N: 1, Ending: "exit"}), "exit", "3"},
		{d.task("bad", "Box.Linger"), "call", "a goroutine still runs"},
		{d.task("bad", "Box.Cache", 2000), "memory", "limit 96MiB"},
		{slow, "timeout", "100ms"},
	} {
		d.must(d.do("good", objects.Step{Change: "add", N: 1}).Err())
		d.expectFailure(d.finish(c.task), c.kind, c.text)
		d.expectN("good", i+1)
		d.expectN("bad", 0)
	}
	d.must(d.finish(d.task("bad", "Box.Arm")).Err())
	d.place("good", "Box.Wait") // the timer crashes its first process
	d.must(d.finish(d.task("bad", "Box.ArmEndless")).Err())
	d.place("good", "Box.Wait") // the timer's goroutine outlasts the call in its first process
}

// The caches of all objects together need twice the memory of a call.
func TestCachesOfOtherObjectsAreEvicted(t *testing.T) {
	tier.Nightly(t)
	const count = 64
	d := use(t, boxes).deploy(tasks.Deployment{Memory: 256 << 20})
	process := d.place("0", "Box.Cache", 8).Process
	for i := 1; i < count; i++ {
		d.expectPlace(fmt.Sprint("object ", i), d.place(fmt.Sprint(i), "Box.Cache", 8), process, 1)
	}
	d.expectPlace("the newest object", d.place(fmt.Sprint(count-1), "Box.Visit"), process, 2)
	d.expectPlace("the oldest object", d.place("0", "Box.Visit"), process, 1)
}

// onWorker returns a user of a new farm, whose programs run on a worker with three slots and this
// much memory for namespaces.
func onWorker(t *testing.T, cacheBytes int64) user {
	u := use(t, boxes)
	farm, err := embedded.Open(t.Context(), t.TempDir(), embedded.Options{Slots: 1, Open: true})
	u.must(err)
	log := slog.New(slog.DiscardHandler)
	link := uplink.New(uplink.Config{Worker: "far", Join: farm.Addrs(), Level: api.FloorLevel, Log: log})
	w, err := worker.New(worker.Setup{ID: "far", Slots: 3, Dial: link.Dial, Parts: link, Logger: log,
		Allow: worker.Allowance{Kinds: []string{"programs"}, WorkDir: t.TempDir()}, Limits: worker.Limits{CacheBytes: cacheBytes}})
	u.must(err)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- w.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		u.must(<-ended)
		u.must(farm.Close())
	})
	u.Client = farm.Client()
	return u
}

func TestLeastRecentlyUsedObjectLeaves(t *testing.T) {
	tier.Nightly(t)
	const count = 40 // the agent keeps them all, but the process does not
	d := onWorker(t, 128<<10).deploy(tasks.Deployment{})
	process := d.place("cold", "Box.Visit").Process
	for i := range count {
		d.place(fmt.Sprint(i), "Box.Visit")
		d.expectPlace("the object in use", d.place("hot", "Box.Visit"), process, i+1)
	}
	d.expectPlace("the unused object", d.place("cold", "Box.Visit"), process, 1)
}

// Several clients call their own namespaces at the same time, so the objects move between the
// processes.
func TestObjectsEqualPlainValues(t *testing.T) {
	tier.Nightly(t)
	for seed, cacheBytes := range []int64{0, 48 << 10} {
		d := onWorker(t, cacheBytes).deploy(tasks.Deployment{})
		var clients sync.WaitGroup
		for client := range 5 {
			clients.Go(func() {
				h := history{deployed: d, random: rand.New(rand.NewPCG(uint64(seed), uint64(client))), values: map[string]*objects.Box{}}
				for round := range 40 {
					name := fmt.Sprint(client, "-", h.random.IntN(6))
					if err := h.extend(name); err != nil {
						t.Errorf("seed %d, round %d in %s: %v", seed, round, name, err)
						return
					}
				}
			})
		}
		clients.Wait()
	}
}

// history makes the same changes in namespaces and in plain values.
type history struct {
	deployed
	random *rand.Rand
	values map[string]*objects.Box
}

// extend changes a namespace from outside, or submits several calls before it waits for them.
func (h history) extend(name string) error {
	ctx, ns, old := h.Context(), h.Namespace(h.prefix+name), h.values[name]
	switch n := h.random.IntN(20); {
	case old == nil:
		h.values[name] = &objects.Box{}
	case n == 0:
		delete(h.values, name)
		return ns.Drop(ctx)
	case n < 3:
		h.values[name] = &objects.Box{N: h.random.IntN(1000), Words: old.Words, Items: old.Items, Any: old.Any, Bulk: old.Bulk}
		return ns.Set(ctx, "N", h.values[name].N)
	}
	var ids, wanted []string
	for i := range 1 + h.random.IntN(3) {
		s := h.randomStep()
		if old == nil && i == 0 { // creates the namespace
			s.Ending = ""
		}
		submitted, err := h.Submit(ctx, h.task(name, "Box.Do", s))
		if err != nil {
			return err
		}
		ids, wanted = append(ids, submitted.ID), append(wanted, h.predict(name, s))
	}
	for i, id := range ids {
		info, err := h.Wait(ctx, id)
		if info == nil {
			return err
		}
		got := ""
		if info.Err() == nil {
			err = info.Decode(&got)
		}
		if got != wanted[i] {
			return fmt.Errorf("call %d: %q and the error %w, want %q", i, got, err, wanted[i])
		}
	}
	return nil
}

func (h history) randomStep() objects.Step {
	changes := []string{"add", "word", "item", "any", "resize", "touch", "leak", "leak", "meddle", "meddle", "meddle"}
	s := objects.Step{Change: changes[h.random.IntN(len(changes))], N: h.random.IntN(1000)}
	if s.Change == "resize" {
		s.N = []int{0, 10, 100 << 10, 300 << 10, 1100 << 10}[s.N%5]
	}
	switch n := h.random.IntN(100); {
	case n < 10:
		s.Ending = "error"
	case n < 12:
		s.Ending = "panic"
	case n < 13:
		s.Ending = "exit"
	}
	return s
}

// predict returns the result of a call, or "" if it fails. Failed calls, and writes to other
// objects, have no effect.
func (h history) predict(name string, s objects.Step) string {
	if s.Ending != "" {
		return ""
	}
	if s.Change == "leak" || s.Change == "meddle" {
		s.Change = ""
	}
	result, _ := h.values[name].Do(s) // only an ending causes an error
	return result
}
