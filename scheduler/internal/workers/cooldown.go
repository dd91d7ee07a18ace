package workers

import (
	"slices"
	"strings"

	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Without retries no task runs on two workers, so nothing confirms a failure record (see
// health.go). From the level RestingWorkers on, the state therefore also counts the streak of a
// worker: the inputs of a job that have failed there in a row. After a long streak the worker cools
// down, if another worker has no such streak and can do the job:
//
//	             long streak            the pause is over          it gets one task
//	counting ──────────────▶ cooling ───────────────────▶ ready ──────────────────▶ probed
//	    ▲                       ▲        the probe fails, and the pause grows         │
//	    │                       └─────────────────────────────────────────────────────┤
//	    └──────────────────── the probe outlives the failures ────────────────────────┘
//
// The tasks of the job avoid a worker while it is cooling or probed. Any success on the worker ends
// its streak, and so does the end of the job or of the worker. A cooldown only steers first
// attempts, so it repeats nothing.
//
// The inputs can be bad instead of the worker. So the first pause is short, and all cooldowns of a
// job end when no worker is left that does better.

const (
	FirstCooldown  = 3 * record.Second
	CooldownGrowth = 10 // from one pause to the next, up to LongestPause

	// An attempt has outlived the failures of a streak after outliveFactor times the longest of
	// them, plus outliveMargin.
	outliveFactor = 2
	outliveMargin = record.Second

	MaxStreaks = 16 // of one worker; the one with the oldest failure gives way
)

// streakPhase is the state of a streak in the diagram above.
type streakPhase uint8

const (
	Counting streakPhase = iota
	cooling
	ready
	Probed
)

// Streak has the inputs of one work that have failed on one worker since its last success.
type Streak struct {
	worker *record.Worker
	Work   record.WorkID
	Job    string

	Failures uint32
	Long     bool  // there are enough failures for a cooldown
	Proven   bool  // the worker has had results in the job before
	FailedAt int64 // time of the last failure
	Longest  int64 // duration of the longest failed attempt

	Phase streakPhase
	Pause int64 // length of the last cooldown
	Until int64 // end of the phase cooling or probed; 0 in the others

	heapIndex heap.Position
}

// Before orders streaks by the ends of their phases.
func (x *Streak) Before(o *Streak) bool {
	switch {
	case x.Until != o.Until:
		return x.Until < o.Until
	case x.worker != o.worker:
		return x.worker.ID < o.worker.ID
	}
	return x.Work < o.Work
}

// Position implements heap.Item.
func (x *Streak) Position() *heap.Position { return &x.heapIndex }

// Tolerated returns the number of failures that a streak can have without being long. One superstep
// of attempts is no evidence yet. With the attempts that still run, a broken worker thus fails at
// most twice its slots.
func (x *Streak) Tolerated() uint32 {
	if x.Proven {
		return x.worker.Slots + ManyFailures
	}
	return x.worker.Slots
}

// survival returns the age at which an attempt has outlived the failures.
func (x *Streak) survival() int64 { return outliveFactor*x.Longest + outliveMargin }

// HasSurvivor reports whether the worker runs an attempt of the job that has outlived the failures.
func (x *Streak) HasSurvivor(now int64) bool {
	return slices.ContainsFunc(x.worker.Tasks, func(t *record.Task) bool { return t.WorkJob() == x.Job && now-t.Started >= x.survival() })
}

// StreakOf returns a streak, or nil.
func (h *Health) StreakOf(w *record.Worker, work record.WorkID) *Streak {
	for _, x := range h.Streaks[w] {
		if x.Work == work {
			return x
		}
	}
	return nil
}

// OpenStreak returns the streak for the work of a task, as the newest one of the worker.
func (h *Health) OpenStreak(w *record.Worker, t *record.Task) *Streak {
	x := h.StreakOf(w, t.Work())
	if x == nil {
		x = &Streak{worker: w, Work: t.Work(), Job: t.Job}
	}
	list := slices.DeleteFunc(h.Streaks[w], func(o *Streak) bool { return o == x })
	if len(list) == MaxStreaks {
		heap.Remove(&h.Cooldowns, list[0])
		list = slices.Delete(list, 0, 1)
	}
	h.Streaks[w] = append(list, x)
	return x
}

// FailsOnOtherProven reports whether a further worker with results in the job has just had a long
// streak. Two machines seldom break together, so the job has then reached a run of bad inputs.
func (h *Health) FailsOnOtherProven(workers []*record.Worker, x *Streak) bool {
	return slices.ContainsFunc(workers, func(w *record.Worker) bool {
		o := h.StreakOf(w, x.Work)
		return o != nil && o != x && o.Long && o.Proven && x.FailedAt-o.FailedAt <= LongestPause
	})
}

// BeginCooldown begins a pause.
func (h *Health) BeginCooldown(x *Streak, pause, now int64) {
	x.Pause = pause
	h.enter(x, cooling, now+pause)
}

// enter begins a phase. until is its end, or 0. No worker cools down if too many works have workers
// that their tasks avoid.
func (h *Health) enter(x *Streak, phase streakPhase, until int64) {
	if until != 0 && !h.listAside(x.Work, until+LongestPause) {
		phase, until = Counting, 0
	}
	x.Phase, x.Until = phase, until
	heap.Update(&h.Cooldowns, x, until != 0)
}

// EndCooldowns gives the tasks of a work to all workers again whose streaks match.
func (h *Health) EndCooldowns(workers []*record.Worker, work record.WorkID, matches func(*Streak) bool) {
	for _, w := range workers {
		if x := h.StreakOf(w, work); x != nil && x.Phase != Counting && matches(x) {
			h.enter(x, Counting, 0)
			h.StreaksChanged(w)
		}
	}
}

// RecordProbe follows the start of an attempt. A worker whose pause is over gets only this one.
func (h *Health) RecordProbe(t *record.Task, w *record.Worker, now int64) {
	if len(h.Streaks[w]) == 0 {
		return
	}
	if x := h.StreakOf(w, t.Work()); x != nil && x.Phase == ready {
		h.enter(x, Probed, now+x.survival())
		h.StreaksChanged(w)
	}
}

// ReviewCooldowns ends the phases whose time is over.
func (h *Health) ReviewCooldowns(now int64) {
	for len(h.Cooldowns) > 0 && h.Cooldowns[0].Until <= now {
		x := h.Cooldowns[0]
		if x.Phase == Probed && x.HasSurvivor(now) {
			h.EndStreak(x)
			continue
		}
		h.enter(x, ready, 0)
		h.StreaksChanged(x.worker)
	}
}

// EndStreak removes a streak. x can be nil.
func (h *Health) EndStreak(x *Streak) {
	if x != nil {
		h.endStreaks(x.worker, func(o *Streak) bool { return o == x })
	}
}

// endStreaks removes the streaks of a worker that match.
func (h *Health) endStreaks(w *record.Worker, matches func(*Streak) bool) {
	if !slices.ContainsFunc(h.Streaks[w], matches) {
		return
	}
	for _, x := range h.Streaks[w] {
		if matches(x) {
			heap.Remove(&h.Cooldowns, x)
		}
	}
	h.Streaks[w] = slices.DeleteFunc(h.Streaks[w], matches)
	h.StreaksChanged(w)
}

// ForgetJob removes the streaks of a job that has ended. Before a retry, its user may have removed
// their cause.
func (h *Health) ForgetJob(workers []*record.Worker, job string) {
	if len(h.Streaks) == 0 {
		return
	}
	for _, w := range workers {
		h.endStreaks(w, func(x *Streak) bool { return x.Job == job })
	}
}

// StreaksChanged applies and stores the streaks of a worker.
func (h *Health) StreaksChanged(w *record.Worker) {
	h.mark(w)
	h.storeStreaks(w)
	if len(h.Streaks[w]) == 0 {
		delete(h.Streaks, w)
	}
}

// Several workers can run on one machine, as the nodes of a local farm do. They share its cores, so
// a second attempt among them usually only slows down the first. A second attempt therefore prefers
// another machine.
//
// They also share its libraries and file servers. From the level SickMachines on, the failure
// records and streaks of a worker therefore count against the other workers of its machine:
//
//   - A retry avoids the machines on which its task has failed, and then the machines on which
//     other tasks have.
//   - Beside a worker that is quarantined, one task that succeeds elsewhere quarantines a worker.
//   - Beside a worker with a long streak, the first failure of a worker without results is a long
//     streak.
//
// A worker can also be broken alone, for example by its GPU. So it keeps getting new tasks until it
// has failed itself.

// Machines groups the workers by their hosts. It follows from the workers and their failure
// records, so it has no record.
type Machines struct {
	Workers *List
	Level   *uint64
	Marks   map[uint64][]placement.Mark // by host, sorted; each worker of the host has them
}

// HostOf returns the host that shares the blame for the failures of a worker, or 0.
func (m *Machines) HostOf(w *record.Worker) uint64 {
	if *m.Level < since.SickMachines {
		return 0
	}
	return w.Host
}

// HasNeighbour reports whether another worker on the machine of w matches.
func (m *Machines) HasNeighbour(w *record.Worker, matches func(*record.Worker) bool) bool {
	return m.HostOf(w) != 0 && slices.ContainsFunc(m.Workers.all, func(o *record.Worker) bool { return o != w && o.SharesHost(w) && matches(o) })
}

// SetHost moves a worker to a host.
func (h *Health) SetHost(w *record.Worker, host uint64) {
	before := w.Host
	w.Host = host
	h.MarkMachine(before)
	h.mark(w)
}

// MarkMachine gives all workers of a host the marks that follow from their failure records.
func (h *Health) MarkMachine(host uint64) {
	m := &h.Machines
	if host == 0 || *m.Level < since.SickMachines {
		return
	}
	var marks []placement.Mark
	for _, w := range m.Workers.all {
		if w.Host != host {
			continue
		}
		for _, d := range h.ByWorker[w] {
			if d.failures > 0 && !d.excused {
				marks = append(marks, d.Work.HostMark(host))
			}
			if d.pending > 0 && !d.excused {
				marks = append(marks, d.Work.Mark(record.NearMark))
			}
		}
	}
	slices.Sort(marks)
	marks = slices.Compact(marks)
	if slices.Equal(marks, m.Marks[host]) {
		return
	}
	m.Marks[host] = marks
	if len(marks) == 0 {
		delete(m.Marks, host)
	}
	for _, w := range m.Workers.all {
		if w.Host == host {
			h.markWorker(w)
		}
	}
}

// Avoided returns the rules with which a live task avoids workers.
func (h *Health) Avoided(t *record.Task) []placement.Avoid {
	return h.rules(t, t.FailedAttempts().Hold)
}

// rules returns the rules of a task for a hold, the most important first.
//
// A transaction without a worker would lose its place in its namespace queues. So it does not wait
// for a silent worker, and with a duration it avoids none, because the others may end too soon.
func (h *Health) rules(t *record.Task, hold record.Hold) (rules []placement.Avoid) {
	nothingToAvoid := hold == record.NotHeld && len(h.QuarantinedWorks) == 0
	if nothingToAvoid || (t.IsTransaction() && t.Requirements().ForPlacement().Duration > 0) {
		return nil
	}
	work := t.Work()
	own := func(unfit bool, grade uint64) {
		first := len(rules)
		for _, f := range slices.Backward(t.FailedAttempts().List) {
			if hold == record.HeldByTask && f.Unfit == unfit {
				rules = append(rules, placement.Avoid{Worker: f.Worker, Mark: work.Mark(grade)})
			}
		}
		// The last failure comes first, so a task that has failed everywhere changes its worker.
		// The others are sorted, so that more tasks share a set.
		slices.SortFunc(rules[min(first+1, len(rules)):], func(a, b placement.Avoid) int { return strings.Compare(a.Worker, b.Worker) })
	}
	own(true, record.UnfitMark)
	if h.hasAside(work) {
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.QuarantineMark)})
	}
	switch hosts := t.FailedAttempts().Hosts(); {
	case hold == record.NotHeld:
	case len(hosts) == 0:
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.SuspectMark)}, placement.Avoid{Mark: work.Mark(record.PendingMark)})
		own(false, record.FailedMark)
	default: // a further worker of a broken machine has no failures yet, so the task's own come first
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.SuspectMark)})
		own(false, record.FailedMark)
		for _, host := range hosts {
			if hold == record.HeldByTask {
				rules = append(rules, placement.Avoid{Mark: work.HostMark(host)})
			}
		}
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.PendingMark)}, placement.Avoid{Mark: work.Mark(record.NearMark)})
	}
	if h.hasAside(work) { // last, because a cooldown has the least evidence
		rules = append(rules, placement.Avoid{Mark: work.Mark(record.CooldownMark)})
	}
	for i := range rules {
		rules[i].Impatient = t.IsTransaction()
	}
	return rules
}

// Hold makes a task that is no candidate wait for a better worker than w. It reports whether there
// is one.
func (h *Health) Hold(t *record.Task, w *placement.Worker) bool {
	x := t.FailedAttempts()
	if len(x.List) == 0 || x.Hold != record.NotHeld || h.Placement.AvoidingSets() >= record.MaxAvoidingSets {
		return false
	}
	hold := record.HeldByTask
	if h.Placement.AvoidingSets() >= record.MaxAvoidingSets/2 {
		hold = record.HeldByWork
	}
	rules := h.rules(t, hold)
	if !h.Placement.WouldAvoid(&t.Placing, rules, w) {
		return false
	}
	x.Hold = hold
	h.Placement.SetAvoided(&t.Placing, rules)
	return true
}

// Release ends the hold of a task that starts.
func (h *Health) Release(t *record.Task) {
	if x := t.FailedAttempts(); x.Hold != record.NotHeld {
		x.Hold = record.NotHeld
		h.Placement.SetAvoided(&t.Placing, h.Avoided(t))
	}
}
