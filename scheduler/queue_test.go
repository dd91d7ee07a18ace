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
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// ---- random commands for queues ----

var queueNames = []string{"default", "q1", "q2"}

func (g *traffic) addQueueOptions(c *record.Submit) {
	if c.Options == nil {
		c.Options = &record.TaskOptions{}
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

func (g *traffic) unique() *record.UniqueKey {
	u := &record.UniqueKey{Key: fmt.Sprint("u/", g.rnd.IntN(4)), While: record.While(1 + g.rnd.IntN(3))}
	if u.While == record.WhilePeriod {
		u.Period = 1 + g.rnd.Int64N(5*record.Second)
	}
	return u
}

func (g *traffic) bounds() *record.LimiterSettings {
	b := &record.LimiterSettings{}
	if g.one(2) {
		b.Concurrency = g.rnd.Uint32N(4)
	}
	if g.one(2) {
		b.Rate = record.Rate{Count: 1 + g.rnd.Uint32N(5), Period: record.Second/10 + g.rnd.Int64N(10*record.Second), Burst: g.rnd.Uint32N(4)}
	}
	return b
}

func (g *traffic) setQueue() record.Command {
	c := &record.SetQueue{Name: queueNames[g.rnd.IntN(len(queueNames))]}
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
	task  *record.Task
	until int64
}

func newFlow() flow {
	return flow{map[string][]int64{}, map[string]placement.Rate{}, map[string]bool{}, map[string]*heldKey{}}
}

func namesOf(t *record.Task) (queue, key string) {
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
		return q.Busiest(record.MaxKeys)
	}
	return nil
}

// countRunningTasks counts the running tasks of a queue, or of a key.
func (s *State) countRunningTasks(name, key string) (n int) {
	for _, t := range liveTasks(s) {
		q, k := namesOf(t)
		if t.State == record.Running && q == name && (key == "" || k == key) {
			n++
		}
	}
	return n
}

// held reports whether limits stop further attempts of a queue or key. next is the memory of its
// rate. until is the time at which the rate allows the next attempt, if nothing else holds it back.
func (s *State) held(b placement.Limits, next int64, name, key string) (held bool, until int64) {
	claims := len(s.live.Where(func(t *record.Task) bool {
		q, k := namesOf(t)
		return t.Placing.HasClaim() && q == name && (key == "" || k == key)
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
func (s *State) canStart(t *record.Task) bool {
	if t.Placing.HasClaim() {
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
	if j := s.jobs.FindOpen(t.Job); j != nil && j.Concurrency > 0 && t.FoldOf == "" {
		running := s.live.Where(func(o *record.Task) bool {
			return o.Job == t.Job && o.FoldOf == "" && (o.State == record.Running || o.Placing.HasClaim())
		})
		held = held || len(running) >= int(j.Concurrency)
	}
	return !held
}

// record follows the effects of a command, which the state has already applied.
func (f *flow) record(s *State, effects []record.Effect) error {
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
		if e.Kind == record.TaskEnded || e.Kind == record.Assigned { // the same command can have created the task
			f.recordPassedKey(s, e.Task)
		}
		if e.Kind == record.TaskEnded {
			delete(f.first, e.Task.ID) // a retry of the task can hold the key again
			f.recordPeriod(s, e.Task)
		}
		if e.Kind != record.Assigned {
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
func (f *flow) recordPassedKey(s *State, t *record.Task) {
	u := t.Options.UniqueOrNil()
	if u == nil || s.Level < since.PassedKeys {
		return
	}
	if h := f.owners[u.Key]; h != nil && h.task.ID == t.Parent && h.task.State == record.Succeeded {
		f.owners[u.Key] = &heldKey{t, max(h.until, t.Submitted+u.Period)}
	}
}

// recordPeriod makes a task that has ended the owner of its unique key, if its period lasts and the
// key is not known yet.
func (f *flow) recordPeriod(s *State, t *record.Task) {
	u := t.Options.UniqueOrNil()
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
	for _, t := range liveTasks(s) {
		if t.Kind != record.Run {
			continue
		}
		name, key := namesOf(t)
		for _, id := range []string{name, name + "/" + key}[:1+min(len(key), 1)] {
			n := of(id)
			n.live++
			if t.State == record.Running {
				n.running++
			}
			if s.isDelayed(t) || t.Awaiting || t.Blocked() {
				n.deferred++
			}
		}
	}
	for _, c := range candidates(s) {
		if c.Placing.HasClaim() { // it waits for no limit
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
			(q.Tasks == 0 && q.Settings == (placement.Settings{By: q.By}) && q.Keys == 0 && q.Name != record.DefaultQueue) {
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
	for _, t := range liveTasks(s) {
		f.recordPassedKey(s, t)
	}
	for key, h := range f.owners {
		u := h.task.Options.Unique
		begun := u.While == record.WhileQueued && f.first[h.task.ID]
		released := u.While == record.WhilePeriod || s.tasks.Live(h.task.ID) == nil || begun
		if released && h.until <= s.Clock {
			delete(f.owners, key)
		}
	}
	for _, t := range liveTasks(s) {
		u := t.Options.UniqueOrNil()
		if u == nil || (u.While == record.WhileQueued && f.first[t.ID]) || (u.While == record.WhilePeriod && t.Submitted+u.Period <= s.Clock) {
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
	if stored != s.uniqueKeys.Len() {
		return fmt.Errorf("%d unique keys are stored, %d counted", stored, s.uniqueKeys.Len())
	}
	return nil
}

// ---- transcripts ----

func (f fields) unique() *record.UniqueKey {
	w := f.list("unique")
	if len(w) < 2 {
		return nil
	}
	u := &record.UniqueKey{Key: w[0]}
	switch w[1] {
	case "queued":
		u.While = record.WhileQueued
	case "running":
		u.While = record.WhileRunning
	default:
		n, _ := strconv.ParseFloat(w[1], 64)
		u.While, u.Period = record.WhilePeriod, int64(n*float64(record.Second))
	}
	return u
}

func (f fields) limits(prefix string) (conc *uint32, rate *record.Rate) {
	if n := f.number(prefix+"conc", -1); n >= 0 {
		conc = new(uint32(n))
	}
	if count, period, ok := strings.Cut(f.text(prefix+"rate", ""), "/"); ok {
		n, _ := strconv.Atoi(count)
		x, _ := strconv.ParseFloat(period, 64)
		rate = &record.Rate{Count: uint32(n), Period: int64(x * float64(record.Second)), Burst: uint32(f.number(prefix+"burst", 0))}
	}
	return conc, rate
}

func (p *player) setQueue(name string) record.Command {
	c := &record.SetQueue{Name: name}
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
	one, two, r := new(uint32(1)), new(uint32(2)), &record.Rate{Count: 10, Period: record.Second, Burst: 2}
	for _, c := range []*record.SetQueue{{Name: "q"}, {Name: "q", Paused: new(true)}, {Name: "q", Concurrency: one}, {Name: "q", KeyRate: r}, {Name: "q", Paused: new(false), Concurrency: one, Rate: r, KeyConcurrency: two, KeyRate: &record.Rate{}}} {
		enc := c.AppendTo(nil)
		r := wire.NewReader(enc)
		if got, err := record.DecodeCommand(r); err != nil || r.Done() != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
		for i := range enc {
			if _, err := record.DecodeCommand(wire.NewReader(enc[:i])); !errors.Is(err, wire.ErrCorrupt) {
				t.Errorf("%+v cut at %d: %v", c, i, err)
			}
		}
	}
}

func TestQueueLimits(t *testing.T) {
	s := mustLoad(plainRecords{})
	set := func(name string, b record.LimiterSettings, want record.Code) {
		t.Helper()
		for _, c := range []*record.SetQueue{{Name: name, Concurrency: &b.Concurrency, Rate: &b.Rate}, {Name: name, KeyConcurrency: &b.Concurrency, KeyRate: &b.Rate}} {
			if r := s.Step(c); r.Code != want {
				t.Errorf("%s %+v: %+v", name, b, r)
			}
		}
	}
	set("a/b", record.LimiterSettings{}, record.Invalid)
	set("q", record.LimiterSettings{Concurrency: record.MaxLive + 1}, record.Invalid)
	for _, r := range []record.Rate{{Count: 1}, {Period: record.Second}, {Burst: 2}, {Count: record.MaxRateCount + 1, Period: record.Second, Burst: 0}, {Count: 1, Period: 1, Burst: 0}, {Count: 1, Period: record.MaxRatePeriod + 1, Burst: 0}, {Count: 2, Period: record.MaxRatePeriod, Burst: 3},
		{Count: 1_000_000, Period: record.Second / 2, Burst: 0}} {
		set("q", record.LimiterSettings{Rate: r}, record.Invalid)
	}
	if len(s.placement.Queues()) != 1 || len(s.settled()) != 1 {
		t.Errorf("what was refused left something: %v", s.settled())
	}
	set("q", record.LimiterSettings{Concurrency: record.MaxLive, Rate: record.Rate{Count: 1, Period: record.MaxRatePeriod, Burst: 1}}, record.OK)
	submitted(t, s, record.Submit{ID: "a", Options: &record.TaskOptions{Queue: "a/b"}}, record.Invalid, "queue")
	submitted(t, s, record.Submit{ID: "a", Options: &record.TaskOptions{Key: strings.Repeat("x", record.MaxKeyBytes+1)}}, record.Limit, fmt.Sprint(record.MaxKeyBytes))
	submitted(t, s, record.Submit{ID: "a", Kind: record.Drop, Namespace: "n", Options: &record.TaskOptions{Queue: "q"}}, record.Invalid, "no worker")
	for _, u := range []record.UniqueKey{{}, {Key: "k"}, {Key: "k", While: record.WhileQueued, Period: 1}, {Key: "k", While: record.WhilePeriod}, {Key: "k", While: record.WhilePeriod + 1},
		{Key: "k", While: record.WhilePeriod, Period: record.MaxUniqueFor + 1}, {Key: strings.Repeat("x", record.MaxKeyBytes+1), While: record.WhileQueued}} {
		submitted(t, s, record.Submit{ID: "a", Options: &record.TaskOptions{Unique: &u}}, record.Invalid, "unique key")
	}
	s.Step(&record.OpenJob{ID: "j"})
	submitted(t, s, record.Submit{ID: "a", Job: "j", Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: "k", While: record.WhileQueued}}}, record.Invalid, "job")
	for i := len(s.placement.Queues()); i < record.MaxQueues; i++ {
		submitted(t, s, record.Submit{ID: fmt.Sprint("q", i), Options: &record.TaskOptions{Queue: fmt.Sprint("x", i)}}, record.OK, "")
	}
	submitted(t, s, record.Submit{ID: "a", Options: &record.TaskOptions{Queue: "more"}}, record.Limit, "queues")
	if r := s.Step(&record.SetQueue{Name: "more"}); r.Code != record.Limit {
		t.Errorf("%+v", r)
	}
	submitted(t, s, record.Submit{ID: "a"}, record.OK, "")
	setHeldKeys(s, record.MaxUniques)
	submitted(t, s, record.Submit{ID: "b", Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: "k", While: record.WhileQueued}}}, record.Limit, "unique keys")
}

// TestManyKeys checks the limit of keys, that keys without tasks are removed, and that a key
// whose tasks cannot start does not slow down the others.
func TestManyKeys(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.SetQueue{Name: "q", KeyConcurrency: new(uint32(1))})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	const keys = 2_000
	s.fillPlacement("other", record.MaxKeys-keys, true)
	for i := range keys {
		submitted(t, s, record.Submit{ID: fmt.Sprint("t", i), Options: &record.TaskOptions{Queue: "q", Key: fmt.Sprint(i)}}, record.OK, "")
	}
	submitted(t, s, record.Submit{ID: "more", Options: &record.TaskOptions{Queue: "q", Key: "more"}}, record.Limit, "keys")
	submitted(t, s, record.Submit{ID: "more", Options: &record.TaskOptions{Queue: "q", Key: "7"}}, record.OK, "")
	s.Step(&record.Cancel{ID: fmt.Sprint("t", keys-1)})
	submitted(t, s, record.Submit{ID: "another", Options: &record.TaskOptions{Queue: "q", Key: "another"}}, record.OK, "")
	for id := range liveTasks(s) {
		s.Step(&record.Cancel{ID: id})
	}
	for _, x := range s.Assigned("w") {
		s.Step(&record.Complete{Task: x.ID, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: record.Stopped})
	}
	if left := s.placement.Keys() - (record.MaxKeys - keys); left != 0 || s.tasks.Len() != 0 {
		t.Errorf("%d keys of %d tasks are left", left, s.tasks.Len())
	}
}

// TestUniqueKeysExpire checks that expired unique keys are removed a few at a time, and have no
// effect even before that.
func TestUniqueKeysExpire(t *testing.T) {
	s := mustLoad(plainRecords{})
	for i := range 3 * record.MaxExpiredKeys {
		submitted(t, s, record.Submit{ID: fmt.Sprint("t", i), Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: fmt.Sprint("k", i), While: record.WhilePeriod, Period: record.Second + int64(i)}}}, record.OK, "")
	}
	s = mustLoad(s.settled())
	s.Advance(2 * record.Second)
	if s.uniqueKeys.Len() != 2*record.MaxExpiredKeys || s.UniqueHolder(fmt.Sprint("k", 2*record.MaxExpiredKeys)) != "" {
		t.Errorf("%d are held, and one that lapsed by %q", s.uniqueKeys.Len(), s.UniqueHolder(fmt.Sprint("k", 2*record.MaxExpiredKeys)))
	}
	submitted(t, s, record.Submit{ID: "again", Options: &record.TaskOptions{Unique: &record.UniqueKey{Key: fmt.Sprint("k", 2*record.MaxExpiredKeys), While: record.WhilePeriod, Period: 9 * record.Second}}}, record.OK, "")
	for range 3 {
		s.Advance(2 * record.Second)
	}
	if s.uniqueKeys.Len() != 1 || s.UniqueHolder(fmt.Sprint("k", 2*record.MaxExpiredKeys)) != "again" {
		t.Errorf("%d are held", s.uniqueKeys.Len())
	}
	s.Advance(20 * record.Second)
	for k, rec := range s.settled() {
		if k[0] == 'V' || strings.HasPrefix(k, "U/") || (k == "U" && !bytes.Equal(rec, []byte{record.RecordVersion, 0})) {
			t.Errorf("%q is left: %q", k, rec)
		}
	}
}

// TestUniqueKeysInReports checks unique keys of tasks that a task submits: the second task with
// the same key is not created, and the limits count all of them.
func TestUniqueKeysInReports(t *testing.T) {
	s := mustLoad(plainRecords{})
	s.Step(&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1})
	page := func(id, key string) *record.Submit {
		return &record.Submit{ID: id, Kind: record.Run, Options: &record.TaskOptions{Queue: "pages", Unique: &record.UniqueKey{Key: key, While: record.WhileRunning}}}
	}
	report := func(id string, submits ...*record.Submit) {
		t.Helper()
		x := s.Task(id)
		if r := s.Step(&record.Complete{Task: id, Attempt: x.Attempt, Worker: "w", Incarnation: 1, Status: record.Success, Submits: submits, Duration: record.Second}); r.Code != record.OK {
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
	if h := s.UniqueHolder("/a"); h != "a" || s.uniqueKeys.Len() != 2 {
		t.Errorf("/a is with %q, %d are held", h, s.uniqueKeys.Len())
	}
	setHeldKeys(s, record.MaxUniques-1)
	report("a", page("c", "/c"), page("d", "/d"))
	if x := s.Task("a"); x.State != record.Failed || !strings.Contains(fmt.Sprint(x.Causes), "unique keys") || s.Task("c") != nil {
		t.Errorf("%s %q", x.State, x.Causes)
	}
}
