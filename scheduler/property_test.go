package scheduler

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/base/wire"
	"farm/internal/testutil/seeds"
	"farm/scheduler/record"
)

// history records the effects of commands, independently of the state, for later checks.
type history struct {
	ended      map[string]bool               // finished tasks that the state still keeps
	ticks      map[string]int64              // newest time that ran, by schedule
	answer     record.Code                   // code of the recorded command
	after      map[string]*awaited           // live tasks that have or had dependencies
	namespaces map[string]*expectedNamespace // expected namespaces, according to the tasks that succeeded
	flow       flow                          // attempts by queue and key
}

// expectedNamespace is the expected content of a namespace, with all its versions.
type expectedNamespace struct {
	items    map[string]string
	versions []map[string]string // by version number, minus 1
}

func newHistory() *history {
	return &history{
		ended:      map[string]bool{},
		ticks:      map[string]int64{},
		answer:     record.OK,
		after:      map[string]*awaited{},
		namespaces: map[string]*expectedNamespace{},
		flow:       newFlow(),
	}
}

func (h *history) namespace(name string) *expectedNamespace {
	if h.namespaces[name] == nil {
		h.namespaces[name] = &expectedNamespace{items: map[string]string{}}
	}
	return h.namespaces[name]
}

func (sp *expectedNamespace) now(items map[string]string) {
	sp.items = items
	sp.versions = append(sp.versions, items)
}

func (sp *expectedNamespace) change(c *record.Delta) {
	if c.Empty() {
		return
	}
	items := maps.Clone(sp.items)
	for _, k := range c.Delete {
		delete(items, k)
	}
	for _, it := range c.Put {
		items[it.Key] = valueOf(it)
	}
	sp.now(items)
}

// restorable reports whether a version exists and the history still contains it.
func (sp *expectedNamespace) restorable(v uint64) bool {
	return v > 0 && v <= uint64(len(sp.versions)) && v+record.HistoryVersions > uint64(len(sp.versions))
}

// record follows the effects of a command.
func (h *history) record(s *State, c record.Command, effects []record.Effect) error {
	if err := h.flow.record(s, effects); err != nil {
		return err
	}
	h.recordLive(s, c, effects)
	if err := h.checkFired(s, c); err != nil {
		return err
	}
	for _, e := range effects {
		if e.Kind != record.TaskEnded {
			continue
		}
		t := e.Task
		h.taskEnded(t)
		if h.ended[t.ID] {
			return fmt.Errorf("task %s ended twice", t.ID)
		}
		h.ended[t.ID] = true
		if !t.State.Final() || s.tasks.Live(t.ID) != nil || s.rec.Get("t/"+t.ID) == nil {
			return fmt.Errorf("task %s ended as %s, but not everywhere", t.ID, t.State)
		}
		if err := h.follow(t, c); err != nil {
			return fmt.Errorf("task %s ended as %s %q: %w", t.ID, t.State, t.Causes, err)
		}
	}
	for id := range h.ended {
		if s.rec.Get("t/"+id) == nil { // the task expired, and its ID can be used again
			delete(h.ended, id)
		}
	}
	return nil
}

// follow applies a task that ended to the expected namespaces.
func (h *history) follow(t *record.Task, c record.Command) error {
	if kind, _ := t.Verdict(); kind != "" {
		return nil // it was not executed
	}
	if t.IsTransaction() {
		h.followTransaction(t, c)
		return nil
	}
	if t.Namespace == "" || t.State == record.Cancelled || (t.State == record.Failed && t.Kind != record.Restore && t.Kind != record.Fork) {
		return nil
	}
	sp := h.namespace(t.Namespace)
	done := t.State == record.Succeeded
	switch t.Kind {
	case record.Drop:
		delete(h.namespaces, t.Namespace)
	case record.Patch, record.PatchChunks:
		p, err := record.DecodeDelta(t.Body)
		if err != nil {
			return err
		}
		sp.change(&p)
	case record.Restore:
		v := wire.NewReader(t.Body).Uint()
		if possible := sp.restorable(v); possible != done {
			return fmt.Errorf("restorable to version %d of %d: %v", v, len(sp.versions), possible)
		}
		if done && !maps.Equal(sp.versions[v-1], sp.items) {
			sp.now(sp.versions[v-1])
		}
	case record.Fork:
		from := h.namespace(wire.NewReader(t.Body).String())
		if possible := len(sp.versions) == 0 && len(from.items) > 0; possible != done {
			return fmt.Errorf("could be forked: %v", possible)
		}
		if done {
			sp.now(from.items)
		}
	default:
		sp.change(&c.(*record.Complete).Delta)
		if c.(*record.Complete).Removes {
			delete(h.namespaces, t.Namespace)
		}
	}
	return nil
}

// check compares all redundant data of the state.
func (h *history) check(s *State) error {
	checks := []func(*State) error{checkLines, checkSchedules, h.checkNamespaces, checkParts, checkRetained, checkParked,
		checkBodies, checkHistories, checkMemoryBudget, checkBacklogs, checkDoomed}
	if !s.hasPendingChanges() {
		checks = append(checks, checkTasks, checkWorkers, checkClaims, checkBlocked, checkReady, checkNeeds, h.flow.check, checkDue, h.checkDependents, checkOrdered)
	}
	for _, fn := range checks {
		if err := fn(s); err != nil {
			return err
		}
	}
	return nil
}

func checkTasks(s *State) error {
	running := 0
	for id, t := range liveTasks(s) {
		places := 0
		n := s.namespaces.Get(t.Home())
		if (n == nil) != (t.Home() == "") {
			return fmt.Errorf("task %s is in no known namespace", id)
		}
		if n != nil {
			places += count(n.Tasks, func(x *record.Task) bool { return x == t })
		}
		if t.Awaiting || t.Blocked() || t.Stranded || t.Granted() || (t.State == record.Queued && t.BehindIn() != nil) {
			places++
		}
		if (n == nil || !t.InBackoff(s.delayClock())) && !t.Blocked() {
			places += count(s.delayed.List(), func(x *record.Task) bool { return x == t })
		}
		if n == nil && t.Placing.IsCandidate() {
			places++
		}
		switch t.State {
		case record.Running:
			running++
			if a := t.SecondAttempt(); a != nil {
				running++
				if w := s.workers.Get(a.Worker); w == nil || !w.IsAssigned(a) || a.Worker == t.Worker || a.Attempt <= t.Attempt {
					return fmt.Errorf("the second attempt of task %s is misplaced", id)
				}
			}
			if n == nil {
				places++
			}
			if w := s.workers.Get(t.Worker); w == nil || !w.IsAssigned(t) || w.Incarnation != t.Incarnation {
				return fmt.Errorf("running task %s is not with its worker", id)
			}
		case record.Queued:
		default:
			return fmt.Errorf("live task %s is %s", id, t.State)
		}
		if places != 1 {
			return fmt.Errorf("%s task %s is in %d places, want 1", t.State, id, places)
		}
	}
	if running != s.workers.Running() {
		return fmt.Errorf("%d tasks run, %d are counted", running, s.workers.Running())
	}
	return nil
}

// checkLive compares the list of live tasks with the map.
func checkLive(s *State) error {
	return s.live.Check(s.tasks)
}

func (h *history) checkNamespaces(s *State) error {
	for name, n := range s.namespaces.TableForTests() {
		for i, t := range n.Tasks {
			onHomeWorker := t.State == record.Running && !t.IsTransaction()
			if onHomeWorker != (i < n.Running) || (i > 0 && n.Tasks[i-1].HoldsPlaces() == t.HoldsPlaces() && n.Tasks[i-1].Order >= t.Order) {
				return fmt.Errorf("namespace %s: its queue is wrong at %d", name, i)
			}
			if onHomeWorker && (t.Worker != n.Worker || t.Incarnation != n.Incarnation || t.Epoch != n.Epoch) {
				return fmt.Errorf("namespace %s: task %s does not run where it is", name, t.ID)
			}
		}
		if int(n.Delayed) != count(s.delayed.List(), func(t *record.Task) bool { return t.Home() == name && !t.InBackoff(s.delayClock()) })+s.awaitingIn(name) {
			return fmt.Errorf("namespace %s: delayed tasks are miscounted", name)
		}
		sp := h.namespace(name)
		if n.Version != uint64(len(sp.versions)) {
			return fmt.Errorf("namespace %s has version %d after %d changes", name, n.Version, len(sp.versions))
		}
		var items, size, inParts uint64
		are := map[string]string{}
		s.Items(name, 0, func(k string, v []byte, _ uint64) {
			items++
			size += uint64(len(k) + len(v))
			are[k] = string(v)
		})
		s.StoredItems(name, 0, func(it record.Item, _ uint64) {
			if it.Manifest != nil {
				inParts += it.Manifest.Size
			}
		})
		if inParts != n.ChunkedBytes {
			return fmt.Errorf("namespace %s has %d bytes in parts, counted as %d", name, inParts, n.ChunkedBytes)
		}
		if !maps.Equal(are, sp.items) {
			return fmt.Errorf("namespace %s holds %q, it should hold %q", name, are, sp.items)
		}
		kept := 0
		s.rec.Scan("u/"+name+"/", "", func(string, []byte) bool { kept++; return true })
		if want := min(len(sp.versions), record.HistoryVersions); kept != want || len(s.History(name)) != want {
			return fmt.Errorf("namespace %s at version %d has %d undo records and %d versions", name, n.Version, kept, len(s.History(name)))
		}
		if items != n.Items || size != n.Bytes {
			return fmt.Errorf("namespace %s has %d items of %d bytes, counted as %d of %d", name, items, size, n.Items, n.Bytes)
		}
		if len(n.Tasks) == 0 && n.Delayed == 0 && !n.Exists() {
			return fmt.Errorf("namespace %s is nothing and still there", name)
		}
	}
	var orphan error
	s.rec.Scan("u/", "", func(k string, _ []byte) bool {
		if ns, _, _ := strings.Cut(k[2:], "/"); s.namespaces.Get(ns) == nil {
			orphan = fmt.Errorf("undo record %q is of no namespace", k)
		}
		return orphan == nil
	})
	return orphan
}

func count[T any](list []T, is func(T) bool) (n int) {
	for _, x := range list {
		if is(x) {
			n++
		}
	}
	return n
}

// twin is a second state that gets the same commands.
type twin struct{ state *State }

// twin loads a twin from the records of a state.
func (s *State) twin() *twin { return &twin{mustLoad(s.settled())} }

func (w *twin) same(s *State) error {
	a, b := s.settled(), w.state.settled()
	if maps.EqualFunc(a, b, bytes.Equal) {
		return nil
	}
	for k := range a {
		if !bytes.Equal(a[k], b[k]) {
			return fmt.Errorf("record %q is %q in one and %q in the other", k, a[k], b[k])
		}
	}
	return fmt.Errorf("one has records that the other has not")
}

// TestInvariants applies random commands. The state must stay consistent. A state that is
// loaded in between must continue in the same way, however often each of them writes its
// records.
func TestInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		g := newTraffic(rapid.Uint64().Draw(t, "seed"), s)
		g.nodes = rapid.Bool().Draw(t, "nodes")
		if rapid.Bool().Draw(t, "sharing") {
			g.share()
			if rapid.Bool().Draw(t, "series") {
				g.shareInSeries()
			}
		}
		playHistory(t, g, g.command)
	})
}

// playHistory applies the commands that next returns to the state of a traffic, and checks each
// step.
func playHistory(t *rapid.T, g *traffic, next func() record.Command) {
	s, h := g.s, newHistory()
	twins := []*twin{s.twin()} // the first twin does not write its records before the end
	steps := rapid.IntRange(1, seeds.Count(150, 400)).Draw(t, "steps")
	for i := range steps {
		step(t, g, next, h, twins)
		loadsPending := s.hasPendingChanges() && g.one(2+len(twins))
		if g.one(40) || loadsPending {
			twins = append(twins, s.twin())
		}
		if g.one(20) {
			if err := twins[len(twins)-1].same(s); len(twins) > 1 && err != nil {
				t.Fatalf("step %d: %v", i, err)
			}
		}
	}
	for i, w := range twins {
		if err := w.same(s); err != nil {
			t.Fatalf("twin %d: %v", i, err)
		}
	}
}

// step applies a command to a state and its twins, and compares them.
func step(t *rapid.T, g *traffic, next func() record.Command, h *history, twins []*twin) {
	s := g.s
	now, blocked := g.advance(), s.blockedContentVersions()
	s.Advance(now)
	if err := h.record(s, &record.Tick{}, s.effects); err != nil {
		t.Fatalf("advance: %v", err)
	}
	if err := blocked.check(s); err != nil {
		t.Fatalf("advance: %v", err)
	}
	began, blocked := len(s.effects), s.blockedContentVersions()
	starved := g.starves && g.one(2)
	if starved {
		s.useUpWorkBudgets()
	}
	c := next()
	encoded := c.AppendTo(nil)
	was := s.expectedChildren(c)
	r := s.Step(c)
	h.answer = r.Code
	text := fmt.Sprintf("%T %+v: %s", c, c, r.Code)
	if err := errors.Join(was.check(s), blocked.check(s)); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if err := h.record(s, c, s.effects[began:]); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	if err := errors.Join(h.check(s), g.checkJobs(s)); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	effects := s.take()
	for _, w := range twins {
		again, err := record.DecodeCommand(wire.NewReader(encoded))
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		w.state.Advance(now)
		if starved {
			w.state.useUpWorkBudgets()
		}
		if other := w.state.Step(again); other != r {
			t.Fatalf("%s: the twin answers %+v", text, other)
		}
		if other := w.state.take(); !slices.Equal(other, effects) {
			t.Fatalf("%s: effects %q, of the twin %q", text, effects, other)
		}
	}
}

// TestRestore checks after random changes that a restore brings back exactly the items of each
// version in the history, and fails for others.
func TestRestore(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := mustLoad(plainRecords{})
		g := newTraffic(rapid.Uint64().Draw(t, "seed"), s)
		h := newHistory()
		for i := range rapid.IntRange(1, 60).Draw(t, "changes") {
			x := g.change()
			c := &record.Submit{ID: fmt.Sprint("t", i), Namespace: "n0", Kind: record.Patch, Body: x.Encode()}
			if x.HasChunks() {
				c.Kind = record.PatchChunks
				for _, p := range partPool {
					s.Step(&record.Upload{Hash: p.Hash, Bytes: p.Bytes})
				}
			}
			if g.one(3) {
				c.Kind, c.Body = record.Restore, record.RestoreBody(g.version("n0"))
			}
			s.Step(c)
			if err := h.record(s, c, s.Effects()); err != nil {
				t.Fatal(err)
			}
			if err := h.checkNamespaces(s); err != nil {
				t.Fatal(err)
			}
			if err := checkParts(s); err != nil {
				t.Fatal(err)
			}
			if g.one(10) {
				if err := checkUsers(s); err != nil {
					t.Fatal(err)
				}
				s = mustLoad(s.settled())
				g.s = s
			}
		}
	})
}

// checkKeySummary compares the description of a queue with a plain sort of its keys.
func checkKeySummary(s *State, name string) error {
	var keys []record.KeyInfo
	for _, k := range s.keyStates(name) {
		keys = append(keys, record.KeyInfo{Key: k.Name, Running: k.Running, Waiting: k.Waiting})
	}
	slices.SortFunc(keys, func(a, b record.KeyInfo) int {
		return cmp.Or(cmp.Compare(b.Running+b.Waiting, a.Running+a.Waiting), cmp.Compare(a.Key, b.Key))
	})
	keys = keys[:min(len(keys), record.MaxBusiest)]
	if got := s.Queue(name).Busiest; !slices.Equal(got, keys) {
		return fmt.Errorf("queue %s: the busiest keys are %v, want %v", name, got, keys)
	}
	return nil
}
