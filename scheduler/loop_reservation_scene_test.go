package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"farm/internal/work/resources"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// returnAfter is the time after which a worker returns a task that waits for a slot.
const returnAfter = 100 * millisecond

// sharedFarm is a scene with simulated time, whose workers behave like real ones. They divide their
// slots between lanes, and return those that wait for too long, unless these have a working copy.
// It also plays the leader of the fast path.
type sharedFarm struct {
	*scene
	arrived, ends map[record.AttemptRef]int64
	takes         map[string]int64 // the duration of the parts of a loop, or of the tasks of a job, by its ID
	busy          map[string]int64 // the time for which these have had slots
	hasRing       bool             // each part sends a message to the next member
	reloads       bool             // the state is loaded again after each entry
	sick          string           // the worker on which each attempt fails
	fastPaths     map[uint64]*playedFastPath
	allowances    map[record.AttemptRef]allowance
}

// allowance is the result of Worker.Allowance when an attempt has arrived.
type allowance struct{ nonLoopSlots, storeIntervalSlots int }

// newSharedFarm returns a farm with the workers w0, w1, … and the given slots.
func newSharedFarm(t *testing.T, level uint64, slots ...uint32) *sharedFarm {
	f := &sharedFarm{scene: &scene{state: mustLoad(plainRecords{}), t: t}, arrived: map[record.AttemptRef]int64{}, ends: map[record.AttemptRef]int64{},
		takes: map[string]int64{}, busy: map[string]int64{}, fastPaths: map[uint64]*playedFastPath{}, allowances: map[record.AttemptRef]allowance{}}
	f.wait(1000 * record.Second)
	f.do(&record.RaiseLevel{Level: level})
	for i, n := range slots {
		f.join(fmt.Sprint("w", i), n)
	}
	t.Cleanup(func() {
		if err := CheckInvariants(f.state); err != nil {
			t.Error(err)
		}
	})
	return f
}

// join starts a worker with one GPU, and a CPU for each slot.
func (f *sharedFarm) join(id string, slots uint32, labels ...string) {
	c := &record.WorkerUp{Worker: id, Node: id, Incarnation: 1, Slots: slots, Has: append([]string{"level:10", "level:11", "level:12", "level:9"}, labels...)}
	c.Offer.Amounts = resources.Amounts{CPUs: slots, Counted: map[string]uint32{"gpu": 1}}
	slices.Sort(c.Has)
	f.do(c)
}

// simulation describes a loop.
type simulation struct {
	members   int
	every     int64 // OpenStep.StoreEvery
	bytes     int   // of each member
	options   *record.TaskOptions
	retries   uint32
	fastPaths bool // otherwise the rounds of its store intervals stay in the log
}

func memberOf(loop string, position int) string { return fmt.Sprint(loop, "-", position) }

// openLoop begins a loop whose parts take 50 ms.
func (f *sharedFarm) openLoop(id string, x simulation, priority int32) {
	c := &record.OpenStep{ID: id, Rounds: record.MaxRounds, StoreEvery: x.every, Task: &record.Submit{Kind: record.Run, Body: []byte("x"), Priority: priority, Retries: x.retries, Options: x.options}}
	if x.every == 0 && f.state.Level >= since.DefaultStoreIntervals {
		c.StoreEvery = millisecond // it stores each round
	}
	state := record.Delta{Put: []record.Item{{Key: "v/state", Value: make([]byte, x.bytes+1)}}}
	for i := range x.members {
		c.Group = append(c.Group, memberOf(id, i))
		f.do(&record.Submit{ID: fmt.Sprint("set-", id, i), Namespace: c.Group[i], Kind: record.Patch, Body: state.Encode()})
		f.wait(0)
	}
	f.takes[id] = 50 * millisecond
	f.do(c)
	if !x.fastPaths {
		KeepInLog(f.state, c)
	}
}

// openMap submits the job "map". options can be nil.
func (f *sharedFarm) openMap(inputs int, each int64, priority int32, options *record.TaskOptions) {
	f.takes["map"] = each
	f.do(&record.OpenJob{ID: "map"})
	for i := range inputs {
		f.do(&record.Submit{ID: fmt.Sprint("input", i), Job: "map", Kind: record.Run, Priority: priority, Options: options})
	}
}

// submitTaking submits a task outside jobs and loops.
func (f *sharedFarm) submitTaking(takes int64, c *record.Submit) {
	f.takes[c.ID], c.Kind = takes, record.Run
	f.do(c)
}

// workOf returns the ID of the loop or job of a task, or else its own.
func workOf(t *record.Task) string {
	switch {
	case t.Link() != nil:
		return t.Link().ID
	case t.Job != "":
		return t.Job
	}
	return t.ID
}

func (f *sharedFarm) durationOf(t *record.Task) int64 {
	if t.Link() != nil && !f.runsPart(t) {
		return millisecond
	}
	return f.takes[workOf(t)]
}

// runsPart reports whether a task runs the code of a loop.
func (f *sharedFarm) runsPart(t *record.Task) bool {
	x := f.state.steps.StepOf(t)
	return t.IsPart() && !f.state.WorkingCopyOf(t).Stores && !x.OpensFastPath(t) && !x.ReportsFastPath(t)
}

func refOf(t *record.Task) record.AttemptRef { return record.AttemptRef{Task: t.ID, Number: t.Attempt} }

// laneOf returns the loop of a task in a store interval, or "guests", or "".
func (f *sharedFarm) laneOf(t *record.Task) string {
	switch x := f.state.steps.StoreIntervalOf(t); {
	case x != nil:
		return x.ID
	case f.allowances[refOf(t)].nonLoopSlots > 0:
		return "guests"
	}
	return ""
}

// start lets a worker start what it can. It returns the attempts that run, and those that it could
// return.
func (f *sharedFarm) start(w *record.Worker) (running, waiting []*record.Task) {
	type entrant struct {
		lane    string
		arrived int64
		asked   resources.Amounts
		task    *record.Task
		call    *playedCall
	}
	var used resources.Sum
	var queue []entrant
	inLane, free := map[string]int{}, int(w.Slots)
	take := func(e entrant) {
		free--
		inLane[e.lane]++
		if e.lane == "" && e.task.Link() == nil {
			inLane["earlier guests"]++
		}
		used.Add(e.asked)
	}
	for _, t := range w.AssignedTasks() {
		isFirst := t.Home() == "" || f.state.Head(t.Home()) == t
		if isFirst && f.arrived[refOf(t)] == 0 {
			f.arrived[refOf(t)] = f.now
			d := f.state.WorkingCopyOf(t)
			f.allowances[refOf(t)] = allowance{d.NonLoopSlots, d.StoreIntervalSlots}
		}
		e := entrant{lane: f.laneOf(t), arrived: f.arrived[refOf(t)], asked: t.Requirement().Amounts, task: t}
		switch {
		case f.ends[refOf(t)] != 0:
			running = append(running, t)
			take(e)
		case isFirst:
			queue = append(queue, e)
		}
	}
	for _, c := range f.callsOn(w) {
		if e := (entrant{lane: c.loop, arrived: c.arrived, asked: c.asked, call: c}); c.ends != 0 {
			take(e)
		} else {
			queue = append(queue, e)
		}
	}
	room := func(t *record.Task) int {
		a := f.allowances[refOf(t)]
		left := int(w.Slots) - a.storeIntervalSlots - inLane[""] - inLane["guests"]
		if a.nonLoopSlots > 0 {
			return min(left, a.nonLoopSlots-inLane["guests"]-inLane["earlier guests"])
		}
		return left
	}
	canStart := func(e entrant) bool {
		isInStoreInterval := e.lane != "" && e.lane != "guests"
		return used.Fits(w.Offer.Amounts, int(w.Slots), e.asked) && (isInStoreInterval || room(e.task) > 0)
	}
	for free > 0 {
		slices.SortStableFunc(queue, func(a, b entrant) int {
			return cmp.Or(inLane[a.lane]-inLane[b.lane], cmp.Compare(a.arrived, b.arrived))
		})
		i := slices.IndexFunc(queue, canStart)
		if i < 0 {
			break
		}
		e := queue[i]
		queue = slices.Delete(queue, i, i+1)
		take(e)
		if e.call != nil {
			e.call.ends = f.now + e.call.takes
			continue
		}
		f.ends[refOf(e.task)] = f.now + f.durationOf(e.task)
		running = append(running, e.task)
	}
	for _, e := range queue {
		t := e.task
		if t == nil || f.state.WorkingCopyOf(t).Count > 0 || f.state.steps.StepOf(t).OpensFastPath(t) {
			continue
		}
		if isOwed := f.state.steps.StoreIntervalOf(t) == nil && f.allowances[refOf(t)].storeIntervalSlots > 0 && room(t) > 0; isOwed {
			inLane[e.lane]++
			continue
		}
		waiting = append(waiting, t)
	}
	return running, waiting
}

// success returns the report of a running task.
func (f *sharedFarm) success(t *record.Task) *record.Complete {
	d := f.state.WorkingCopyOf(t)
	c := &record.Complete{Task: t.ID, Attempt: t.Attempt, Worker: t.Worker, Incarnation: t.Incarnation, Status: record.Success, Duration: f.durationOf(t),
		StoreInterval: d.StoreInterval, WorkingCopy: d.Count}
	if n := f.state.namespaces.Get(t.Home()); n != nil {
		c.Epoch, c.BaseVersion = n.Epoch, n.Version
	}
	if x := f.state.steps.StepOf(t); f.hasRing && f.runsPart(t) {
		next := x.Group[(x.Positions[t.Namespace]+1)%len(x.Group)]
		c.Submits = []*record.Submit{{ID: t.ID + "/0", Namespace: next, Kind: record.Run, Body: []byte("halo")}}
	}
	return c
}

// run lets some time pass.
func (f *sharedFarm) run(duration int64) {
	f.t.Helper()
	for end := f.now + duration; f.now < end; {
		f.leadFastPaths()
		next := end
		if at := f.state.NextDeadline(); at != 0 {
			next = min(next, max(at, f.now))
		}
		var running, waiting []*record.Task
		for _, w := range f.state.workers.All() {
			if w.Silent() {
				continue
			}
			runs, waits := f.start(w)
			running, waiting = append(running, runs...), append(waiting, waits...)
		}
		for _, t := range running {
			next = min(next, max(f.ends[refOf(t)], f.now)) // it can have ended during a silence
		}
		for _, t := range waiting {
			next = min(next, f.arrived[refOf(t)]+returnAfter)
		}
		needsEntry := true
		if at := f.nextEventOfFastPaths(); at < next {
			next, needsEntry = at, false
		}
		for _, t := range running {
			f.busy[workOf(t)] += next - f.now
		}
		if !needsEntry {
			f.now = next
			continue
		}
		f.wait(next - f.now)
		f.report(running, waiting)
		f.state.Effects()
		if f.reloads {
			f.reload()
		}
	}
}

// report sends the reports and returns that are due.
func (f *sharedFarm) report(running, waiting []*record.Task) {
	f.t.Helper()
	for _, t := range waiting {
		if t.State == record.Running && f.arrived[refOf(t)] != 0 && f.arrived[refOf(t)]+returnAfter <= f.now {
			f.do(&record.Return{Worker: t.Worker, Incarnation: t.Incarnation, Attempts: []record.AttemptRef{refOf(t)}})
		}
	}
	for _, t := range running {
		switch {
		case t.State != record.Running || f.ends[refOf(t)] > f.now:
		case t.Worker == f.sick:
			f.do(asFailure(f.success(t)))
		default:
			f.do(f.success(t))
		}
	}
}

// measure lets some time pass. It returns the rounds of each loop, and the mean number of slots in
// which each work has run.
func (f *sharedFarm) measure(duration int64) (rounds, slots map[string]float64) {
	f.t.Helper()
	rounds, slots = map[string]float64{}, map[string]float64{}
	for _, x := range f.state.steps.OpenLoops() {
		rounds[x.ID] = -float64(f.roundOf(x))
	}
	clear(f.busy)
	f.run(duration)
	for _, x := range f.state.steps.OpenLoops() {
		rounds[x.ID] += float64(f.roundOf(x))
	}
	for work, busy := range f.busy {
		slots[work] = float64(busy) / float64(duration)
	}
	return rounds, slots
}

// layout returns the last character of the home worker of each member of the loop "l".
func (f *sharedFarm) layout() string {
	var b strings.Builder
	for _, name := range f.state.steps.Get("l").Group {
		homeWorker := f.state.Namespace(name).Worker
		b.WriteString(homeWorker[len(homeWorker)-1:])
	}
	return b.String()
}

func (f *sharedFarm) wantLayout(want string) {
	f.t.Helper()
	if got := f.layout(); got != want {
		f.t.Errorf("the members are on the workers %s, want %s", got, want)
	}
}

// wantKept checks the number of slots that the loop "l" keeps from lower priorities.
func (f *sharedFarm) wantKept(want int) {
	f.t.Helper()
	if kept := KeptSlots(f.state, "l"); kept != want {
		f.t.Errorf("the loop keeps %d slots, want %d", kept, want)
	}
}

// wantRunning checks the number of tasks of some work that are assigned to workers.
func (f *sharedFarm) wantRunning(work string, want int) {
	f.t.Helper()
	if got := len(f.state.runningWhere(func(t *record.Task) bool { return workOf(t) == work })); got != want {
		f.t.Errorf("%d tasks of %s run, want %d", got, work, want)
	}
}

func (f *sharedFarm) wantNoLoss() {
	f.t.Helper()
	for _, x := range f.state.steps.OpenLoops() {
		if x.StoreInterval.Count > 0 {
			f.t.Errorf("loop %s has lost a stretch: %s", x.ID, x.StoreInterval.LastLoss)
		}
	}
}

func optionsFor(a resources.Amounts) *record.TaskOptions {
	return &record.TaskOptions{Requires: &record.Requirements{Amounts: a}}
}
