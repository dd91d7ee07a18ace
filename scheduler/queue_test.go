package scheduler

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/base/wire"
	"farm/scheduler/internal/placement"
)

// ---- random commands for queues ----

var queueNames = []string{"default", "q1", "q2"}

func (g *traffic) addQueueOptions(c *Submit) {
	if c.Options == nil {
		c.Options = &TaskOptions{}
	}
	o := c.Options
	o.Queue = []string{"", "q1", "q2"}[g.rnd.IntN(3)]
	if g.one(2) {
		o.Key = fmt.Sprint("k", g.rnd.IntN(3))
	}
	if c.Job == "" && g.one(2) {
		o.Unique = g.unique()
	}
}

func (g *traffic) unique() *UniqueKey {
	u := &UniqueKey{Key: fmt.Sprint("u/", g.rnd.IntN(4)), While: While(1 + g.rnd.IntN(3))}
	if u.While == WhilePeriod {
		u.Period = 1 + g.rnd.Int64N(5*second)
	}
	return u
}

func (g *traffic) bounds() *LimiterSettings {
	b := &LimiterSettings{}
	if g.one(2) {
		b.Concurrency = g.rnd.Uint32N(4)
	}
	if g.one(2) {
		b.Rate = Rate{Count: 1 + g.rnd.Uint32N(5), Period: second/10 + g.rnd.Int64N(10*second), Burst: g.rnd.Uint32N(4)}
	}
	return b
}

func (g *traffic) setQueue() Command {
	c := &SetQueue{Name: queueNames[g.rnd.IntN(len(queueNames))]}
	if g.one(2) {
		p := g.one(4)
		c.Paused = &p
	}
	if b := g.bounds(); g.one(2) {
		c.Concurrency, c.Rate = &b.Concurrency, &b.Rate
	}
	if b := g.bounds(); g.one(2) {
		c.KeyConcurrency, c.KeyRate = &b.Concurrency, &b.Rate
	}
	return c
}

// ---- checks ----

// flow records the attempts of each queue and key. It computes everything from effects and
// settings, independently of the limiters.
type flow struct {
	starts map[string][]int64 // start times since the current rate was set, by queue and by queue/key
	rates  map[string]placement.Rate
	first  map[string]bool     // tasks that had an attempt
	owners map[string]*heldKey // owners by unique key
}

type heldKey struct {
	task  *TaskRecord
	until int64
}

func newFlow() flow {
	return flow{map[string][]int64{}, map[string]placement.Rate{}, map[string]bool{}, map[string]*heldKey{}}
}

func namesOf(t *TaskRecord) (queue, key string) {
	queue = "default"
	if o := t.Options; o != nil {
		key = o.Key
		if o.Queue != "" {
			queue = o.Queue
		}
	}
	return queue, key
}

// queueState describes a queue, which need not exist.
func (s *State) queueState(name string) placement.QueueState {
	if q := s.placement.Queue(name); q != nil {
		return q.State()
	}
	return placement.QueueState{}
}

// keyStates returns all keys of a queue, the busiest first.
func (s *State) keyStates(name string) []placement.KeyState {
	if q := s.placement.Queue(name); q != nil {
		return q.Busiest(MaxKeys)
	}
	return nil
}

// countRunningTasks counts the running tasks of a queue, or of a key.
func (s *State) countRunningTasks(name, key string) (n int) {
	for _, t := range s.tasks.byID {
		q, k := namesOf(t)
		if t.State == Running && q == name && (key == "" || k == key) {
			n++
		}
	}
	return n
}

// held reports whether limits stop further attempts of a queue or key. next is the memory of its
// rate. until is the time at which the rate allows the next attempt, if nothing else holds it back.
func (s *State) held(b placement.Limits, next int64, name, key string) (held bool, until int64) {
	claims := len(s.live.where(func(t *TaskRecord) bool {
		q, k := namesOf(t)
		return t.placing.HasClaim() && q == name && (key == "" || k == key)
	}))
	switch {
	case key == "" && s.queueState(name).Paused, b.Concurrency > 0 && s.countRunningTasks(name, key)+claims >= int(b.Concurrency):
		return true, 0
	case b.Rate.Count == 0:
		return false, 0
	case int64(claims)*b.Rate.Interval() > b.Rate.Slack():
		return true, 0
	}
	until = next + int64(claims)*b.Rate.Interval() - b.Rate.Slack()
	if until > s.Clock {
		return true, until
	}
	return false, 0
}

// canStart reports whether a task can start as soon as a worker has capacity.
func (s *State) canStart(t *TaskRecord) bool {
	if t.placing.HasClaim() {
		return true
	}
	name, key := namesOf(t)
	q := s.queueState(name)
	held, _ := s.held(q.Limits, q.Next, name, "")
	for _, k := range s.keyStates(name) {
		if k.Name == key && !held {
			held, _ = s.held(q.KeyLimits, k.Next, name, key)
		}
	}
	if j := s.jobs.open[t.Job]; j != nil && j.Concurrency > 0 && t.FoldOf == "" {
		running := s.live.where(func(o *TaskRecord) bool {
			return o.Job == t.Job && o.FoldOf == "" && (o.State == Running || o.placing.HasClaim())
		})
		held = held || len(running) >= int(j.Concurrency)
	}
	return !held
}

// record follows the effects of a command, which the state has already applied.
func (f *flow) record(s *State, effects []Effect) error {
	for name, rate := range f.rates { // forget the starts if the rate has changed
		queue, key, _ := strings.Cut(name, "/")
		is := s.queueState(queue).Limits.Rate
		if key != "" {
			is = s.queueState(queue).KeyLimits.Rate
		}
		if is != rate {
			delete(f.rates, name)
			delete(f.starts, name)
		}
	}
	for _, e := range effects {
		if e.Kind == TaskEnded || e.Kind == Assigned { // the same command can have created the task
			f.recordPassedKey(s, e.Task)
		}
		if e.Kind == TaskEnded {
			delete(f.first, e.Task.ID) // a retry of the task can hold the key again
			f.recordPeriod(s, e.Task)
		}
		if e.Kind != Assigned {
			continue
		}
		f.first[e.Task.ID] = true
		name, key := namesOf(e.Task)
		q := s.queueState(name)
		if q.Paused {
			return fmt.Errorf("task %s begins in queue %s, which is paused", e.Task.ID, name)
		}
		if err := f.checkLimits(s, q.Limits, name, name, ""); err != nil {
			return err
		}
		if key != "" {
			if err := f.checkLimits(s, q.KeyLimits, name+"/"+key, name, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// recordPassedKey makes a task the owner of its unique key if its parent was.
func (f *flow) recordPassedKey(s *State, t *TaskRecord) {
	u := t.Options.unique()
	if u == nil || s.Level < passedKeys {
		return
	}
	if h := f.owners[u.Key]; h != nil && h.task.ID == t.Parent && h.task.State == Succeeded {
		f.owners[u.Key] = &heldKey{t, max(h.until, t.Submitted+u.Period)}
	}
}

// recordPeriod makes a task that has ended the owner of its unique key, if its period lasts and the key is not known yet.
func (f *flow) recordPeriod(s *State, t *TaskRecord) {
	u := t.Options.unique()
	if u == nil || t.Submitted+u.Period <= s.Clock {
		return
	}
	if h := f.owners[u.Key]; h == nil || h.until <= s.Clock {
		f.owners[u.Key] = &heldKey{t, t.Submitted + u.Period}
	}
}

// checkLimits checks the limits of a queue or key after an attempt has started.
func (f *flow) checkLimits(s *State, b placement.Limits, id, name, key string) error {
	if n := s.countRunningTasks(name, key); b.Concurrency > 0 && n > int(b.Concurrency) {
		return fmt.Errorf("one more begins in %s, and %d run of at most %d", id, n, b.Concurrency)
	}
	if b.Rate.Count == 0 {
		return nil
	}
	f.rates[id] = b.Rate
	f.starts[id] = append(f.starts[id], s.Clock)
	all := f.starts[id]
	for i, from := range all {
		if n, most := int64(len(all)-i), 1+(s.Clock-from+b.Rate.Slack())/b.Rate.Interval(); n > most {
			return fmt.Errorf("%d attempts of %s in %d ns, at most %d by %+v", n, id, s.Clock-from, most, b.Rate)
		}
	}
	return nil
}

// check compares the counters of queues, limiters and keys with the tasks, and checks the
// unique keys.
func (f *flow) check(s *State) error {
	type numbers struct{ live, running, deferred, units int }
	is := map[string]*numbers{}
	of := func(name string) *numbers {
		if is[name] == nil {
			is[name] = &numbers{}
		}
		return is[name]
	}
	for _, t := range s.tasks.byID {
		if t.Kind != Run {
			continue
		}
		name, key := namesOf(t)
		for _, id := range []string{name, name + "/" + key}[:1+min(len(key), 1)] {
			n := of(id)
			n.live++
			if t.State == Running {
				n.running++
			}
			if s.isDelayed(t) || t.awaiting || t.Blocked() {
				n.deferred++
			}
		}
	}
	for _, c := range candidates(s) {
		if c.placing.HasClaim() { // it waits for no limit
			continue
		}
		name, key := namesOf(c)
		of(name).units++
		if key != "" {
			of(name+"/"+key).units++
		}
	}
	var deadline int64
	// limited returns the number of candidates that the limits of a queue or key hold back.
	limited := func(b placement.Limits, next int64, name, key string, candidates int) int {
		held, until := s.held(b, next, name, key)
		if candidates > 0 && until > 0 && (deadline == 0 || until < deadline) {
			deadline = until
		}
		if !held {
			return 0
		}
		return candidates
	}
	keys := 0
	for _, queue := range s.placement.Queues() {
		q := queue.State()
		n := of(q.Name)
		if q.Tasks != n.live || q.Running != n.running || q.Waiting != n.units || q.Deferred != n.deferred ||
			q.Tasks == 0 && q.Settings == (placement.Settings{By: q.By}) && q.Keys == 0 && q.Name != DefaultQueue {
			return fmt.Errorf("queue %s has %+v, counted %+v", q.Name, *n, q)
		}
		byKeys := 0
		for _, k := range s.keyStates(q.Name) {
			keys++
			id := q.Name + "/" + k.Name
			if x := of(id); k.Running != x.running || k.Waiting != x.units || x.live == 0 && k.Next <= s.Clock {
				return fmt.Errorf("key %s has %+v, counted %+v", id, *x, k)
			}
			byKeys += limited(q.KeyLimits, k.Next, q.Name, k.Name, k.Waiting)
			delete(is, id)
		}
		byKeysOrJobs := 0
		for _, c := range candidates(s) {
			if name, _ := namesOf(c); name == q.Name && !s.canStart(c) {
				byKeysOrJobs++
			}
		}
		if want := max(byKeys, byKeysOrJobs, limited(q.Limits, q.Next, q.Name, "", q.Waiting)); q.Limited != want {
			return fmt.Errorf("limits hold %d candidates of queue %s, counted %d", want, q.Name, q.Limited)
		}
		if err := checkKeySummary(s, q.Name); err != nil {
			return err
		}
		delete(is, q.Name)
	}
	if len(is) > 0 {
		return fmt.Errorf("%q have tasks and are not known", slices.Sorted(maps.Keys(is)))
	}
	if keys != s.placement.Keys() {
		return fmt.Errorf("%d keys, counted %d", keys, s.placement.Keys())
	}
	if at := s.placement.NextDeadline(); at != deadline {
		return fmt.Errorf("the next rate should unblock at %d, unblocks at %d", deadline, at)
	}
	return f.checkUnique(s)
}

// checkUnique checks that the right task holds each unique key.
func (f *flow) checkUnique(s *State) error {
	for _, t := range s.tasks.byID {
		f.recordPassedKey(s, t)
	}
	for key, h := range f.owners {
		u := h.task.Options.Unique
		begun := u.While == WhileQueued && f.first[h.task.ID]
		released := u.While == WhilePeriod || s.tasks.byID[h.task.ID] == nil || begun
		if released && h.until <= s.Clock {
			delete(f.owners, key)
		}
	}
	for _, t := range s.tasks.byID {
		u := t.Options.unique()
		if u == nil || u.While == WhileQueued && f.first[t.ID] || u.While == WhilePeriod && t.Submitted+u.Period <= s.Clock {
			continue
		}
		switch h := f.owners[u.Key]; {
		case h == nil:
			f.owners[u.Key] = &heldKey{t, t.Submitted + u.Period}
		case h.task.ID == t.ID:
			h.task = t // a retry has a new record
		default:
			return fmt.Errorf("tasks %s and %s both have the unique key %s", h.task.ID, t.ID, u.Key)
		}
	}
	stored := 0
	for i := range 4 {
		key, want := fmt.Sprint("u/", i), ""
		if h := f.owners[key]; h != nil {
			want = h.task.ID
		}
		if is := s.UniqueHolder(key); is != want {
			return fmt.Errorf("unique key %s is with %q, it should be with %q", key, is, want)
		}
	}
	s.rec.Scan("U/", "", func(string, []byte) bool { stored++; return true })
	if stored != s.uniqueKeys.held {
		return fmt.Errorf("%d unique keys are stored, %d counted", stored, s.uniqueKeys.held)
	}
	return nil
}

// ---- transcripts ----

func (f fields) unique() *UniqueKey {
	w := f.list("unique")
	if len(w) < 2 {
		return nil
	}
	u := &UniqueKey{Key: w[0]}
	switch w[1] {
	case "queued":
		u.While = WhileQueued
	case "running":
		u.While = WhileRunning
	default:
		n, _ := strconv.ParseFloat(w[1], 64)
		u.While, u.Period = WhilePeriod, int64(n*float64(second))
	}
	return u
}

func (f fields) limits(prefix string) (conc *uint32, rate *Rate) {
	if n := f.number(prefix+"conc", -1); n >= 0 {
		conc = new(uint32(n))
	}
	if count, period, ok := strings.Cut(f.text(prefix+"rate", ""), "/"); ok {
		n, _ := strconv.Atoi(count)
		x, _ := strconv.ParseFloat(period, 64)
		rate = &Rate{Count: uint32(n), Period: int64(x * float64(second)), Burst: uint32(f.number(prefix+"burst", 0))}
	}
	return conc, rate
}

func (p *player) setQueue(name string) Command {
	c := &SetQueue{Name: name}
	c.Concurrency, c.Rate = p.f.limits("")
	c.KeyConcurrency, c.KeyRate = p.f.limits("key")
	if paused := p.f.has("pause"); paused || p.f.has("resume") {
		c.Paused = &paused
	}
	return c
}

func (p *player) queues() (out []string) {
	for _, i := range p.s.Queues() {
		i = p.s.Queue(i.Name)
		text := fmt.Sprintf("%s: %d waiting, %d running, %d delayed, %d limited, %d keys", i.Name, i.Waiting, i.Running, i.Delayed, i.Limited, i.Keys)
		if i.Paused {
			text += ", paused"
		}
		for _, k := range i.Busiest {
			text += fmt.Sprintf(", %s %d+%d", k.Key, k.Running, k.Waiting)
		}
		out = append(out, text)
	}
	return out
}

// ---- encoding and limits ----

func TestSetQueueRoundTrip(t *testing.T) {
	one, two, r := new(uint32(1)), new(uint32(2)), &Rate{10, second, 2}
	for _, c := range []*SetQueue{{Name: "q"}, {Name: "q", Paused: new(true)}, {Name: "q", Concurrency: one}, {Name: "q", KeyRate: r}, {"q", new(false), one, r, two, &Rate{}}} {
		enc := c.AppendTo(nil)
		r := wire.NewReader(enc)
		if got, err := DecodeCommand(r); err != nil || r.Done() != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
		for i := range enc {
			if _, err := DecodeCommand(wire.NewReader(enc[:i])); !errors.Is(err, wire.ErrCorrupt) {
				t.Errorf("%+v cut at %d: %v", c, i, err)
			}
		}
	}
}

func TestQueueLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	set := func(name string, b LimiterSettings, want Code) {
		t.Helper()
		for _, c := range []*SetQueue{{Name: name, Concurrency: &b.Concurrency, Rate: &b.Rate}, {Name: name, KeyConcurrency: &b.Concurrency, KeyRate: &b.Rate}} {
			if r := s.Step(c); r.Code != want {
				t.Errorf("%s %+v: %+v", name, b, r)
			}
		}
	}
	set("a/b", LimiterSettings{}, Invalid)
	set("q", LimiterSettings{Concurrency: MaxLive + 1}, Invalid)
	for _, r := range []Rate{{Count: 1}, {Period: second}, {Burst: 2}, {MaxRateCount + 1, second, 0}, {1, 1, 0}, {1, MaxRatePeriod + 1, 0}, {2, MaxRatePeriod, 3},
		{1_000_000, second / 2, 0}} {
		set("q", LimiterSettings{Rate: r}, Invalid)
	}
	if len(s.placement.Queues()) != 1 || len(s.settled()) != 1 {
		t.Errorf("what was refused left something: %v", s.settled())
	}
	set("q", LimiterSettings{MaxLive, Rate{1, MaxRatePeriod, 1}}, OK)
	submitted(t, s, Submit{ID: "a", Options: &TaskOptions{Queue: "a/b"}}, Invalid, "queue")
	submitted(t, s, Submit{ID: "a", Options: &TaskOptions{Key: strings.Repeat("x", MaxKeyBytes+1)}}, Limit, fmt.Sprint(MaxKeyBytes))
	submitted(t, s, Submit{ID: "a", Kind: Drop, Namespace: "n", Options: &TaskOptions{Queue: "q"}}, Invalid, "no worker")
	for _, u := range []UniqueKey{{}, {Key: "k"}, {Key: "k", While: WhileQueued, Period: 1}, {Key: "k", While: WhilePeriod}, {Key: "k", While: WhilePeriod + 1},
		{Key: "k", While: WhilePeriod, Period: MaxUniqueFor + 1}, {Key: strings.Repeat("x", MaxKeyBytes+1), While: WhileQueued}} {
		submitted(t, s, Submit{ID: "a", Options: &TaskOptions{Unique: &u}}, Invalid, "unique key")
	}
	s.Step(&OpenJob{ID: "j"})
	submitted(t, s, Submit{ID: "a", Job: "j", Options: &TaskOptions{Unique: &UniqueKey{Key: "k", While: WhileQueued}}}, Invalid, "job")
	for i := len(s.placement.Queues()); i < MaxQueues; i++ {
		submitted(t, s, Submit{ID: fmt.Sprint("q", i), Options: &TaskOptions{Queue: fmt.Sprint("x", i)}}, OK, "")
	}
	submitted(t, s, Submit{ID: "a", Options: &TaskOptions{Queue: "more"}}, Limit, "queues")
	if r := s.Step(&SetQueue{Name: "more"}); r.Code != Limit {
		t.Errorf("%+v", r)
	}
	submitted(t, s, Submit{ID: "a"}, OK, "")
	s.uniqueKeys.held = MaxUniques
	submitted(t, s, Submit{ID: "b", Options: &TaskOptions{Unique: &UniqueKey{Key: "k", While: WhileQueued}}}, Limit, "unique keys")
}

// TestManyKeys checks the limit of keys, that keys without tasks are removed, and that a key
// whose tasks cannot start does not slow down the others.
func TestManyKeys(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&SetQueue{Name: "q", KeyConcurrency: new(uint32(1))})
	s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	const keys = 2_000
	s.fillPlacement("other", MaxKeys-keys, true)
	for i := range keys {
		submitted(t, s, Submit{ID: fmt.Sprint("t", i), Options: &TaskOptions{Queue: "q", Key: fmt.Sprint(i)}}, OK, "")
	}
	submitted(t, s, Submit{ID: "more", Options: &TaskOptions{Queue: "q", Key: "more"}}, Limit, "keys")
	submitted(t, s, Submit{ID: "more", Options: &TaskOptions{Queue: "q", Key: "7"}}, OK, "")
	s.Step(&Cancel{ID: fmt.Sprint("t", keys-1)})
	submitted(t, s, Submit{ID: "another", Options: &TaskOptions{Queue: "q", Key: "another"}}, OK, "")
	for id := range s.tasks.byID {
		s.Step(&Cancel{ID: id})
	}
	for _, x := range s.Assigned("w") {
		s.Step(&Complete{Task: x.ID, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: Stopped})
	}
	if left := s.placement.Keys() - (MaxKeys - keys); left != 0 || len(s.tasks.byID) != 0 {
		t.Errorf("%d keys of %d tasks are left", left, len(s.tasks.byID))
	}
}

// TestUniqueKeysExpire checks that expired unique keys are removed a few at a time, and have no
// effect even before that.
func TestUniqueKeysExpire(t *testing.T) {
	s := mustLoad(plainRecords{})
	for i := range 3 * maxExpiredKeys {
		submitted(t, s, Submit{ID: fmt.Sprint("t", i), Options: &TaskOptions{Unique: &UniqueKey{fmt.Sprint("k", i), WhilePeriod, second + int64(i)}}}, OK, "")
	}
	s = mustLoad(s.settled())
	s.Advance(2 * second)
	if s.uniqueKeys.held != 2*maxExpiredKeys || s.UniqueHolder(fmt.Sprint("k", 2*maxExpiredKeys)) != "" {
		t.Errorf("%d are held, and one that lapsed by %q", s.uniqueKeys.held, s.UniqueHolder(fmt.Sprint("k", 2*maxExpiredKeys)))
	}
	submitted(t, s, Submit{ID: "again", Options: &TaskOptions{Unique: &UniqueKey{fmt.Sprint("k", 2*maxExpiredKeys), WhilePeriod, 9 * second}}}, OK, "")
	for range 3 {
		s.Advance(2 * second)
	}
	if s.uniqueKeys.held != 1 || s.UniqueHolder(fmt.Sprint("k", 2*maxExpiredKeys)) != "again" {
		t.Errorf("%d are held", s.uniqueKeys.held)
	}
	s.Advance(20 * second)
	for k, rec := range s.settled() {
		if k[0] == 'V' || strings.HasPrefix(k, "U/") || k == "U" && !bytes.Equal(rec, []byte{recordVersion, 0}) {
			t.Errorf("%q is left: %q", k, rec)
		}
	}
}

// TestUniqueKeysInReports checks unique keys of tasks that a task submits: the second task with
// the same key is not created, and the limits count all of them.
func TestUniqueKeysInReports(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	page := func(id, key string) *Submit {
		return &Submit{ID: id, Kind: Run, Options: &TaskOptions{Queue: "pages", Unique: &UniqueKey{Key: key, While: WhileRunning}}}
	}
	report := func(id string, submits ...*Submit) {
		t.Helper()
		x := s.Task(id)
		if r := s.Step(&Complete{Task: id, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: Success, Submits: submits, Duration: second}); r.Code != OK {
			t.Fatalf("%s: %+v", id, r)
		}
		if err := checkNeeds(s); err != nil {
			t.Fatal(err)
		}
	}
	s.Step(page("root", "/"))
	report("root", page("a", "/a"), page("b", "/b"), page("again", "/a"), page("up", "/"))
	for id, there := range map[string]bool{"a": true, "b": true, "again": false, "up": false} {
		if (s.Task(id) != nil) != there {
			t.Errorf("%s is there: %v", id, !there)
		}
	}
	if h := s.UniqueHolder("/a"); h != "a" || s.uniqueKeys.held != 2 {
		t.Errorf("/a is with %q, %d are held", h, s.uniqueKeys.held)
	}
	s.uniqueKeys.held = MaxUniques - 1
	report("a", page("c", "/c"), page("d", "/d"))
	if x := s.Task("a"); x.State != Failed || !strings.Contains(fmt.Sprint(x.Causes), "unique keys") || s.Task("c") != nil {
		t.Errorf("%s %q", x.State, x.Causes)
	}
}
