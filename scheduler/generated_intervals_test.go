package scheduler_test

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	. "farm/scheduler"
	. "farm/scheduler/record"
)

var storeIntervalSubject = subject{
	name: "stretches",
	features: []string{"loop", "run rounds", "stop a loop", "submit", "message", "resumption", "prepared namespaces", "failure",
		"lost draft", "outdated draft", "shortage of a worker", "lose a worker", "awaited stretch", "leave after the store", "small portions",
		defaultStoreEvery, "effect in a round", "undraftable code"},
	frequent: []string{"store now and then", "shared entry"},
	actions:  []action{{"run rounds", 14, (*history).runRounds}},
}

const (
	wrongWorkingCopy  faultKind = "a task gets a draft that its worker cannot have"
	passedWorkingCopy faultKind = "other work uses a namespace that has a draft"
	partialStore      faultKind = "a store commits in some members only, or after its loss"
	unheededShortage  faultKind = "a stretch begins although a worker lacks the memory"
	fallingRound      faultKind = "the number of stored rounds falls"
	earlyEffect       faultKind = "a timer or a reply exists before the store of its stretch"
	lostEffect        faultKind = "a stretch is stored without one of its timers or replies"
	repeatedFailure   faultKind = "a round that has failed runs again without a repair"
)

// runRounds lets the tasks of loops succeed for a while, so that other actions meet open store
// intervals.
func (h *history) runRounds() (reported bool) {
	if h.happens("model loop", 4) {
		h.meetModelLoop()
	}
	isRunning := func(x *StepInfo) bool { return x.State == Running }
	if !slices.ContainsFunc(h.s.Loops(nil), isRunning) {
		h.upgrade()
		h.runLoop(oneOf(h, "which", h.loopID(), h.freshID()))
	}
	for i := range 2 + h.roll("reports", 14) {
		h.using(h.nth(i), func() { h.leadFastPaths() })
		running := slices.DeleteFunc(h.running(), func(t *Task) bool { return h.s.WorkingCopyOf(t).Cell == nil })
		if len(running) == 0 {
			break
		}
		h.using(h.nth(i), func() {
			a := h.newAttempt(h.pickTask(running))
			a.Duration = second / 1000
			a.changeNamespaces()
			if a.maySend() && a.roll("sends", 3) == 0 {
				a.sendMessage()
			}
			if a.uses("effect in a round", 8) {
				a.doDeeds()
			}
			a.lacksMemory()
			reported = a.deliver() || reported
		})
	}
	h.changeWorkers()
	return reported
}

func (a *attempt) hasWorkingCopy() bool { return a.StoreInterval != 0 }

// losesWorkingCopy can spoil the working copy of an attempt. The farm refuses such a report, so
// this is no miss.
func (a *attempt) losesWorkingCopy() bool {
	switch {
	case a.hasWorkingCopy() && a.happens("lost draft", 12):
		a.Status, a.Cause = WorkingCopyLost, "killed"
		a.lacksMemory()
	case a.hasWorkingCopy() && a.happens("outdated draft", 12):
		a.WorkingCopy++
	default:
		return false
	}
	return true
}

// lacksMemory can add a shortage to the report of a task whose loop has store intervals.
func (a *attempt) lacksMemory() {
	if a.workingCopies[attemptOf(a.task)].Cell != nil && a.happens("shortage of a worker", 40) {
		a.Shortage = "too large"
	}
}

// markUndraftable can say in the report of a loop's task that its code could wait or import
// namespaces.
func (a *attempt) markUndraftable() {
	if a.workingCopies[attemptOf(a.task)].FallsBack && a.happens("undraftable code", 30) {
		a.Undraftable = true
	}
}

// storeMark names the variable that each member sets in the store of an interval.
func storeMark(interval uint64) string { return fmt.Sprint(storeMarkPrefix, interval) }

const storeMarkPrefix = "v/stretch"

// stableKey removes the number of the store interval from a storeMark, because it depends on all
// earlier tasks and turns.
func stableKey(key string) string {
	if strings.HasPrefix(key, storeMarkPrefix) {
		return storeMarkPrefix
	}
	return key
}

// runNoCode removes all from a report that code could have caused, except for its status.
func (a *attempt) runNoCode() {
	c := a.Complete
	*c = Complete{Task: c.Task, Attempt: c.Attempt, Status: c.Status, Worker: c.Worker, Incarnation: c.Incarnation,
		Epoch: c.Epoch, BaseVersion: c.BaseVersion, StoreInterval: c.StoreInterval, WorkingCopy: c.WorkingCopy}
}

// keepWorkingCopy removes the changes from a report, because the worker keeps them as a working
// copy.
func (a *attempt) keepWorkingCopy() {
	switch d := a.workingCopies[attemptOf(a.task)]; {
	case d.Stores:
		delta := a.Delta
		a.runNoCode()
		a.Delta = delta
		a.Delta.Put = append(a.Delta.Put, Item{Key: storeMark(d.StoreInterval), Value: []byte{1}})
		a.Delta.Sort()
	case d.OpensFastPath != 0:
		a.runNoCode()
	case d.StoreInterval != 0:
		a.Delta = Delta{}
	}
}

// storeIntervalWatch follows each store interval from its first assignment to its store or its
// loss.
type storeIntervalWatch struct {
	open []*watchedStoreInterval
	done map[string]storedRounds // by loop

	stored, lost int // ended store intervals
	effects      int // timers and replies that have waited for a store
}

type storedRounds struct {
	began int64 // distinguishes loops with the same ID
	count uint64
}

type watchedStoreInterval struct {
	number  uint64
	loop    string
	group   []string
	members map[string]*memberWorkingCopy
	isLost  bool

	hasEffects bool     // a report may have had effects that wait for the store
	buffered   []string // IDs of those timers and replies whose existence is yet to be checked
}

// memberWorkingCopy is the working copy on the worker of a member.
type memberWorkingCopy struct {
	epoch, count uint64
	version      uint64 // from which it has begun
	isReported   bool
	isRemoved    bool // by one of its methods, with effect from the store
}

func newStoreIntervalWatch() *storeIntervalWatch {
	return &storeIntervalWatch{done: map[string]storedRounds{}}
}

func (w *storeIntervalWatch) follow(h *history, e *event) {
	for _, x := range e.effects {
		switch x.Kind {
		case TaskEnded:
			w.followEnd(h, x.Task, e.command)
		case NamespaceRemoved:
			for _, k := range w.open {
				k.isLost = k.isLost || k.isLostWith(h, x.Namespace)
			}
		}
	}
	for _, k := range w.open {
		w.checkEffects(h, k, e)
	}
	w.open = slices.DeleteFunc(w.open, func(k *watchedStoreInterval) bool {
		switch {
		case !k.hasEnded(h):
			return false
		case k.isLost:
			w.lost++
		default:
			w.stored++
		}
		return true
	})
	for _, x := range e.effects {
		if x.Kind == Assigned && x.Task.State == Running && x.Task.Attempt == x.Attempt {
			w.followAssignment(h, x.Task)
		}
	}
	for _, x := range h.s.Loops(nil) {
		if was := w.done[x.ID]; was.began == x.Began && x.Done < was.count {
			h.fail(fallingRound, "loop %s goes from %d to %d", x.ID, was.count, x.Done)
		}
		w.done[x.ID] = storedRounds{x.Began, x.Done}
	}
}

// isOfWatchedStoreInterval reports whether a working copy belongs to a store interval that has
// begun since the promises hold. The number of an interval is the Order at its beginning.
func (h *history) isOfWatchedStoreInterval(d WorkingCopy) bool {
	return d.StoreInterval > h.orderAtUpgrade
}

func (w *storeIntervalWatch) find(number uint64) *watchedStoreInterval {
	for _, k := range w.open {
		if k.number == number {
			return k
		}
	}
	return nil
}

func (w *storeIntervalWatch) followAssignment(h *history, t *Task) {
	d := h.workingCopies[attemptOf(t)]
	_, _, group := h.s.RoundOf(t)
	for _, k := range w.open {
		isOwn := strings.HasPrefix(t.ID, k.loop+"/") && len(group) > 0 // a timer belongs to no round
		concernsTask := isOwn || slices.Contains(k.group, t.Namespace)
		if k.number != d.StoreInterval && !k.isDecided() && concernsTask {
			h.fail(passedWorkingCopy, "%s starts in %q during stretch %d", t.ID, t.Namespace, k.number)
		}
	}
	if x := h.s.StepInfo(StepOf(t), nil); x != nil && x.CatchesUp && x.RunningRound >= x.FailedRound {
		h.fail(repeatedFailure, "%s starts, and the loop is %+v", t.ID, x)
	}
	if !h.isOfWatchedStoreInterval(d) {
		return
	}
	k := w.find(d.StoreInterval)
	if k == nil {
		loop, _, _ := strings.Cut(t.ID, "/")
		if reason := h.s.StepInfo(loop, nil).StoresBecause; strings.Contains(reason, "lacks memory") {
			h.fail(unheededShortage, "stretch %d begins, but %s", d.StoreInterval, reason)
		}
		k = &watchedStoreInterval{number: d.StoreInterval, loop: loop, group: group, members: map[string]*memberWorkingCopy{}}
		for _, name := range group {
			k.members[name] = &memberWorkingCopy{version: versionOf(h, name)}
		}
		w.open = append(w.open, k)
	}
	if m := k.members[t.Namespace]; m == nil || (m.count > 0 && m.epoch != t.Epoch) {
		h.fail(wrongWorkingCopy, "%s starts in epoch %d, but its namespace has %+v", t.ID, t.Epoch, m)
	}
}

func versionOf(h *history, name string) uint64 {
	if n := h.s.Namespace(name); n != nil {
		return n.Version
	}
	return 0
}

func (w *storeIntervalWatch) followEnd(h *history, t *Task, c Command) {
	d := h.workingCopies[attemptOf(t)]
	report, isReport := c.(*Complete)
	if t.State != Succeeded || !h.isOfWatchedStoreInterval(d) || !isReport || report.Task != t.ID {
		return
	}
	k := w.find(d.StoreInterval)
	if k == nil {
		h.fail(wrongWorkingCopy, "%s succeeds after the end of its stretch", t.ID)
		return
	}
	m := k.members[t.Namespace]
	if m.count != d.Count || report.WorkingCopy != d.Count {
		h.fail(wrongWorkingCopy, "%s was assigned as task %d, and succeeds as task %d after %d others", t.ID, d.Count, report.WorkingCopy, m.count)
	}
	m.count++
	m.epoch, m.isReported, m.isRemoved = t.Epoch, d.Stores, m.isRemoved || report.Removes
	k.hasEffects = k.hasEffects || len(report.Submits) > 0 || report.Removes
	for _, change := range report.Timers {
		if change.Task != "" {
			k.buffered = append(k.buffered, change.Task)
		}
	}
	k.buffered = append(k.buffered, report.Replies...)
}

// isLostWith reports whether the farm has dropped the store interval, given that it has taken a
// namespace from its worker. The last report of a store can drop it too, if its effects have become
// impossible.
func (k *watchedStoreInterval) isLostWith(h *history, namespace string) bool {
	if !slices.Contains(k.group, namespace) {
		return false
	}
	isStored := func(name string) bool {
		mark, _ := h.s.Item(name, storeMark(k.number))
		return mark != nil
	}
	isDropped := k.hasEffects && !slices.ContainsFunc(k.group, isStored) && !h.s.StepInfo(k.loop, nil).Storing
	return !k.isDecided() || isDropped
}

// checkEffects checks that the timers and replies of a store interval begin with the decision of
// its store.
func (w *storeIntervalWatch) checkEffects(h *history, k *watchedStoreInterval, e *event) {
	isStored := k.isDecided() && !k.isLost
	k.buffered = slices.DeleteFunc(k.buffered, func(id string) bool {
		hasEnded := func(x Effect) bool { return x.Kind == TaskEnded && x.Task.ID == id }
		exists := h.s.IsLive(id) || slices.ContainsFunc(e.effects, hasEnded)
		switch {
		case exists && !isStored:
			h.fail(earlyEffect, "%s exists during stretch %d", id, k.number)
		case exists:
			w.effects++
		case isStored && !h.s.StepInfo(k.loop, nil).Storing:
			h.fail(lostEffect, "stretch %d lacks %s", k.number, id)
		}
		return exists
	})
}

func (k *watchedStoreInterval) isDecided() bool {
	return !slices.ContainsFunc(k.group, func(name string) bool { return !k.members[name].isReported })
}

// hasEnded checks the members of a store interval, and reports whether the interval is stored or
// lost.
func (k *watchedStoreInterval) hasEnded(h *history) bool {
	for _, name := range k.group {
		mark, _ := h.s.Item(name, storeMark(k.number))
		if mark != nil && !k.isDecided() {
			h.fail(partialStore, "%s has the store of stretch %d, which is not decided", name, k.number)
		}
		if !k.isLost && !k.isDecided() && versionOf(h, name) != k.members[name].version {
			h.fail(passedWorkingCopy, "%s has changed during stretch %d", name, k.number)
		}
	}
	if !k.isDecided() || k.isLost {
		return k.isLost
	}
	if x := h.s.StepInfo(k.loop, nil); x.Storing && x.Cells == 0 {
		return false
	}
	// Other work can follow in the same command, but it neither sets the mark nor lowers the
	// version.
	stored := 0
	for _, name := range k.group {
		if m := k.members[name]; m.isRemoved || versionOf(h, name) != m.version || h.s.Namespace(name) == nil {
			stored++
		}
	}
	if stored != len(k.group) {
		h.fail(partialStore, "stretch %d has changed %d of %q", k.number, stored, k.group)
	}
	return true
}

// Timers, requests, chosen IDs and removals meet store intervals, their stores and their losses.
func TestGeneratedEffectsOfStoreIntervals(t *testing.T) {
	about := &subject{name: "effects of stretches", without: []string{"model loop"},
		features: []string{"loop", defaultStoreEvery, fastPaths, "lost draft", "lose a worker", "failure", "resumption", "subtasks", "object removes itself"},
		frequent: []string{"run rounds", "objects", "effect in a round", "request", "named timer", "subtask with an ID"}}
	if playStoreIntervals(t, about, seeds.Range(20, 300)).effects == 0 && HasUsualSeed() {
		t.Error("no store has had a timer or a reply")
	}
}

// playStoreIntervals plays some histories, and returns the sums of their counts.
func playStoreIntervals(t *testing.T, about *subject, some iter.Seq[uint64]) (sum storeIntervalWatch) {
	t.Helper()
	for seed := range some {
		p := newPlanAbout(about, seed)
		h := p.play()
		if len(h.faults) > 0 {
			t.Fatal(p.explain(h.faults[0].kind))
		}
		for _, x := range h.promises {
			if w, ok := x.(*storeIntervalWatch); ok {
				sum.stored, sum.lost, sum.effects = sum.stored+w.stored, sum.lost+w.lost, sum.effects+w.effects
			}
		}
	}
	t.Logf("%d stretches were stored with %d timers and replies, and %d lost", sum.stored, sum.effects, sum.lost)
	return sum
}

// A store interval needs a loop that has survived a round, so few of the other histories have one.
func TestGeneratedStoreIntervals(t *testing.T) {
	sum := playStoreIntervals(t, &storeIntervalSubject, seeds.Range(40, 300))
	if HasUsualSeed() && (sum.stored == 0 || sum.lost == 0) {
		t.Error("the histories lack stores or losses")
	}
}
