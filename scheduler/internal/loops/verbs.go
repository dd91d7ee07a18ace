package loops

import (
	"cmp"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// storeIntervalPhase is a state in the figure above.
type storeIntervalPhase uint64

const (
	Closed     storeIntervalPhase = iota
	Computing                     // rounds run
	Storing                       // one task in each member reports its working copy
	Committing                    // the store is decided, and its deltas are being applied
	Lost                          // only within a command: the running tasks are yet to be revoked
	Discarding                    // the tasks and deltas of a lost store interval are being removed
)

// StoreCause is a reason to store before the interval is over.
type StoreCause uint64

const (
	NoCause StoreCause = iota
	ByOtherWork
	byMessage
	ByFiles
	ByDeployment
	ByEndingWorker
	ByFullMemory
	ByShortage
	ByDrainingWorker
	bySpareWorker

	byTurn StoreCause = 15

	byEffect        StoreCause = 20
	byLongRound     StoreCause = 21
	byRepeatedRound StoreCause = 22
	byEarlyWorker   StoreCause = 23
	byOpenWorker    StoreCause = 24
	byRequest       StoreCause = 50
	bySlowRound     StoreCause = 51
	byLimit         StoreCause = 52
)

// StoreIntervals has the stored facts about the store intervals of one loop. It is zero for a loop
// that never had any.
type storeIntervals struct {
	every    int64 // the interval; 0 if all rounds are ordinary
	storedAt int64 // log time at which done has last grown
	proven   bool  // a round has succeeded since the start, the last loss and the last resumption

	// These fields describe the open store interval.
	Phase         storeIntervalPhase
	Number        uint64     // no other store interval of the farm has it
	began         int64      // log time
	workingCopies []uint64   // accepted tasks, by position
	Cursor        uint64     // members that the phase has dealt with
	Wanted        StoreCause // a reason that a task has given; from the level DefaultStoreIntervals on, also in an ordinary round
	buffered      bufferedEffects

	// These fields explain a slow loop to its user.
	cause  StoreCause // of the last early store or ordinary round
	streak uint64     // successive rounds that were stored for some cause

	shortage shortage

	FastPath fastPathRun
	Backoff  fastPathBackoff

	Pace    pace
	cadence cadence
	catchUp recovery
	losses
}

// IsOpen reports whether the members may have working copies.
func (h *storeIntervals) IsOpen() bool { return h.Phase != Closed && h.Phase != Discarding }

// CanBeLost reports whether a store interval is open, and its store is not decided.
func (h *storeIntervals) CanBeLost() bool { return h.Phase == Computing || h.Phase == Storing }

func (h *storeIntervals) Enter(phase storeIntervalPhase) { h.Phase, h.Cursor = phase, 0 }

// DueAt returns the log time from which the open store interval begins no further round.
func (h *storeIntervals) dueAt() int64 { return h.began + h.every>>h.halvings }

// ForgetCode follows a command that may have changed the code of a loop.
func (h *storeIntervals) ForgetCode() {
	h.proven = false
	h.catchUp.ordinaryUntil = min(h.catchUp.ordinaryUntil, h.catchUp.last+1)
}

// Explain records the cause for which a round was stored, or that it had none.
func (h *storeIntervals) explain(cause StoreCause) {
	h.cause = cause
	h.streak++
	if cause == NoCause {
		h.streak = 0
	}
}

// numbers returns fields in the order of the record.
func (h *storeIntervals) numbers() []*uint64 {
	return []*uint64{
		(*uint64)(&h.Phase), &h.Number, &h.Cursor, (*uint64)(&h.Wanted), (*uint64)(&h.cause), &h.streak,
		&h.Count, &h.inRow, &h.halvings, &h.failedRound, &h.retriedRound, &h.retries, &h.renamedAfter, &h.suffix, &h.keptSuffix,
	}
}

// IsUsed reports whether a loop has or has had store intervals. Otherwise it stores nothing about
// them.
func (h *storeIntervals) IsUsed() bool { return h.every != 0 || h.Number != 0 || h.cadence.hasDefault }

func (h *storeIntervals) append(b []byte) []byte {
	b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, h.every), h.storedAt), h.began)
	b = wire.AppendString(wire.AppendBool(b, h.proven), h.LastLoss)
	for _, n := range h.numbers() {
		b = wire.AppendUint(b, *n)
	}
	b = wire.AppendUint(b, uint64(len(h.workingCopies)))
	for _, count := range h.workingCopies {
		b = wire.AppendUint(b, count)
	}
	return b
}

func (h *storeIntervals) read(r *wire.Reader) {
	h.every, h.storedAt, h.began = r.Int(), r.Int(), r.Int()
	h.proven, h.LastLoss = r.Bool(), r.String()
	for _, n := range h.numbers() {
		*n = r.Uint()
	}
	for range r.Count() {
		h.workingCopies = append(h.workingCopies, r.Uint())
	}
}

const (
	DefaultStoreEvery = 5 * record.Second
	// storeShare is the ratio of the default interval to the time of a store.
	storeShare = 10
	// maxStoreEveryGrowth limits the factor between two default intervals, because an outage can
	// delay a store for hours.
	maxStoreEveryGrowth = 8
	// ShortestRound is the least time that a round counts with. So a tiny interval stores each
	// round.
	ShortestRound = record.Second / 1000

	// Changed variables are stored at about UsualStoreRate bytes a second, and at no less than
	// WorstStoreRate.
	usualStoreRate = 70 << 20
	worstStoreRate = 10 << 20

	// A loop names the setting that prevents its store intervals when successive rounds have wasted
	// NoticedWaste. One round counts with at most MaxWasteOfRound, because an outage could be its
	// cause.
	noticedWaste    = record.Second
	maxWasteOfRound = noticedWaste / 3
)

// Cadence has the facts from which a loop chooses its interval. It is zero below the level
// DefaultStoreIntervals.
type cadence struct {
	hasDefault bool // the loop has begun at that level
	isDefault  bool // its last command had no OpenStep.StoreEvery
	wasted     int64
	hasNoticed bool

	// These fields describe the tasks of the present ordinary round.
	changed       uint64 // bytes
	busy, longest int64
}

func (c *cadence) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.hasDefault), c.isDefault), c.hasNoticed)
	return wire.AppendInt(wire.AppendInt(wire.AppendUint(wire.AppendInt(b, c.wasted), c.changed), c.busy), c.longest)
}

// SetStoreEvery follows the command that begins or continues a loop with the given part.
func (h *storeIntervals) SetStoreEvery(stated int64, part *record.Submit, level uint64) {
	wasDefault := h.cadence.isDefault && h.every != 0
	h.cadence.isDefault = stated == 0 && h.cadence.hasDefault
	switch {
	case level >= since.DefaultStoreIntervals && !mayRepeat(part):
		h.every = 0
	case !h.cadence.isDefault:
		h.every = stated
	case !wasDefault:
		h.every = DefaultStoreEvery
	}
	if !h.IsUsed() {
		*h = storeIntervals{} // as after decoding
	}
}

// StatedStoreEvery returns the OpenStep.StoreEvery that keeps the interval of a loop.
func (h *storeIntervals) StatedStoreEvery() int64 {
	if h.cadence.isDefault {
		return 0
	}
	return h.every
}

// mayRepeat reports whether the rounds of a loop with this part can run in store intervals.
func mayRepeat(c *record.Submit) bool {
	o := c.Options
	return o == nil || (!record.ActsOutside(o.Needs) && len(o.Imports()) == 0 && o.FailAfterLosses == 0)
}

// AdaptStoreEvery follows the measurement of a store. It rounds the interval up to whole seconds.
func (h *storeIntervals) adaptStoreEvery(store int64) {
	if h.cadence.isDefault && h.every != 0 {
		affordable := (storeShare*store + record.Second - 1) / record.Second * record.Second
		h.every = max(DefaultStoreEvery, min(affordable, maxStoreEveryGrowth*h.every, record.MaxStoreEvery))
	}
}

// Want records the first reason to store after the present round.
func (h *storeIntervals) want(cause StoreCause) {
	if h.Wanted == NoCause {
		h.Wanted = cause
	}
}

// TimeToStore returns the time for the changes of the present round at a rate in bytes a second.
func (c *cadence) timeToStore(rate uint64) int64 {
	return int64(c.changed*1000/rate) * (record.Second / 1000)
}

// BufferedEffects counts the records of a store interval.
type bufferedEffects struct{ count, bytes uint64 }

func (e *bufferedEffects) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, e.count), e.bytes)
}

// losses has the facts about a loop's dropped store intervals.
type losses struct {
	Count    uint64
	inRow    uint64 // since the last store
	halvings uint64 // of the interval
	LastLoss string

	failedRound  uint64 // the failed tasks of the loop belong to this dropped round; otherwise 0
	retriedRound uint64 // below the level DefaultStoreIntervals: the round of the last failure that has used a retry
	retries      uint64 // used in that round

	// A repeated round has new task IDs. The parts after RenamedAfter have suffix in place of the
	// step's serial, and the parts of that round have KeptSuffix. Both are 0 before the first loss.
	renamedAfter, suffix, keptSuffix uint64
}

// Recovery has the facts about the last store interval that a task has spoilt. It is zero below the
// level DefaultStoreIntervals.
type recovery struct {
	last           uint64 // the loop catches up until it has stored this round
	failedAttempts uint64 // each store takes one back
	ordinaryUntil  uint64 // no later round up to this one is in a store interval

	// The repeated round has new tasks. These fields let one of them continue the task that has
	// failed.
	round, position uint64
	inPart          bool // otherwise a message has failed
	usesRetry       bool // the next failure there counts twice
	isSkipped       bool // the next failure there does not stall the loop, see SkipMessage
}

func (c *recovery) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.last), c.failedAttempts), c.ordinaryUntil)
	b = wire.AppendUint(wire.AppendUint(b, c.round), c.position)
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.inPart), c.usesRetry), c.isSkipped)
}

// RestUntil keeps the rounds up to the given one out of store intervals.
func (c *recovery) stayOrdinary(round uint64) { c.ordinaryUntil = max(c.ordinaryUntil, round) }

// Only a worker knows whether working copies fit into its memory. If they do not, its reports name
// a shortage. The loop then stores after the present round, and runs some ordinary rounds. The
// worker measures those too, so the loop stays ordinary for as long as its variables are too large.
//
// Some shortages show only in a store interval, and can cost that interval. So each loss in a row
// doubles the number of ordinary rounds before the next try.

const (
	// RoundsAfterShortage is the number of ordinary rounds that follow a shortage.
	RoundsAfterShortage = 10
	// maxShortageDoublings limits the doublings of that number.
	maxShortageDoublings = 6
)

// shortage is the reason why a loop runs no store intervals at present. It is zero if there is
// none.
type shortage struct {
	text   string
	rounds uint64 // ordinary rounds that are left
}

// BeginShortage makes the next rounds ordinary ones. The user sees the reason.
func (h *storeIntervals) beginShortage(reason string) {
	h.shortage = shortage{text: reason, rounds: RoundsAfterShortage << min(h.inRow, maxShortageDoublings)}
}

func (m *shortage) lasts() bool { return m.rounds > 0 }

// CountRound follows the end of an ordinary round.
func (m *shortage) countRound() {
	if m.rounds <= 1 {
		*m = shortage{}
		return
	}
	m.rounds--
}

func (m *shortage) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(b, m.text), m.rounds)
}

func (m *shortage) read(r *wire.Reader) { m.text, m.rounds = r.String(), r.Uint() }

const (
	// EndMargin is the time before the known end of a worker from which it gets no working copy,
	// however short the rounds are.
	EndMargin = 3 * record.Second
	// EarlyEndMargin replaces EndMargin for a worker that drops its working copies when it begins
	// to drain.
	EarlyEndMargin = 30 * record.Second
	// PaceFactor is the factor by which the next round and the store may be slower than the last
	// ones.
	paceFactor = 2
	// paceMemory is the number of measurements after which about a third of an outlier remains.
	paceMemory = 8
	// RoundSpread divides the time of a round to give the time by which the next one is often
	// longer.
	roundSpread = 8
	// CheapStore divides the time of a round to give the longest store that may follow each round
	// as a precaution.
	cheapStore = 4
)

// LoopPace has the durations of a loop's recent rounds and stores. It is zero below the level
// PlannedEnds.
type pace struct {
	Since        int64 // log time at which the present round or store has begun; 0 if it is not measured
	Round, store int64 // see RecentPeak
}

func (p *pace) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(wire.AppendInt(b, p.Since), p.Round), p.store)
}

// RecentPeak adds a measurement to an estimate that rises at once, and falls slowly.
func RecentPeak(estimate, took int64) int64 { return max(took, estimate-estimate/paceMemory) }

// StartClock begins to measure a round or a store.
func (h *storeIntervals) startClock(at record.Moment) {
	if at.Level >= since.PlannedEnds && h.every != 0 {
		h.Pace.Since = at.Now
	}
}

// Elapsed returns the time since StartClock, or 0.
func (p *pace) elapsed(now int64) int64 { return now - cmp.Or(p.Since, now) }

// StopClock adds the time since StartClock to some estimates of the pace.
func (p *pace) stopClock(now int64, estimates ...*int64) {
	if p.Since == 0 {
		return
	}
	for _, estimate := range estimates {
		*estimate = RecentPeak(*estimate, now-p.Since)
	}
	p.Since = 0
}

// FastPathPhase is a state in the list above.
type fastPathPhase uint64

const (
	noFastPath fastPathPhase = iota
	OpeningFastPath
	OnFastPath
	ReportingFastPath
)

// FastPath has the stored facts about the fast-path run of a loop. It is zero while there is none.
type fastPathRun struct {
	phase  fastPathPhase
	Number uint64 // no other fast-path run of the farm has it
	first  uint64 // round
	told   uint64 // accepted commands of the leader

	// These fields are as in FastPathEnd.
	superstep uint64
	unheard   []string
}

func (p *fastPathRun) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, uint64(p.phase)), p.Number), p.first)
	b = wire.AppendUint(wire.AppendUint(b, p.told), p.superstep)
	return record.AppendStrings(b, p.unheard)
}

// IsIn reports whether a store interval that goes on has a fast-path run in the given phase.
func (h *storeIntervals) IsIn(phase fastPathPhase) bool {
	return h.Phase == Computing && h.FastPath.phase == phase
}

const (
	// LongCall is the duration from which a call makes the cost of its task negligible.
	LongCall = record.Second
	// paidRounds is the number of rounds from which a fast-path run has saved time.
	paidRounds = 3
	// maxFastPathMisses limits the doublings of the rounds between two short fast-path runs.
	maxFastPathMisses = 8
)

// FastPathBackoff keeps the rounds of a loop in the log for a while.
type fastPathBackoff struct {
	until  uint64 // no round up to this one opens a fast-path run
	misses uint64 // successive fast-path runs that have not paid
}

func (r *fastPathBackoff) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, r.until), r.misses)
}

// Skip keeps the rounds up to the given one in the log.
func (r *fastPathBackoff) Skip(round uint64) { r.until = max(r.until, round) }

// FollowFastPath records that a fast-path run has ended after the rounds from first to last. After
// a short fast-path run, the loop runs some rounds as tasks. Each further short fast-path run
// doubles their number.
func (r *fastPathBackoff) followFastPath(first, last uint64) {
	if last-first+1 >= paidRounds {
		r.misses = 0
		return
	}
	r.Skip(last + 1<<r.misses)
	r.misses = min(r.misses+1, maxFastPathMisses)
}

// maxHalvings limits how often losses halve the length of a store interval.
const maxHalvings = 30

// NewStore returns a store that has loaded nothing. files holds the files that rounds create.
func NewStore(rec record.Records, files *blobs.FileStore) Store {
	return Store{rec: rec, open: map[string]*Step{}, members: map[string]*Step{}, steered: map[string]*Step{}, partsIn: map[string]int{},
		Histories: Histories{rec: rec, files: files}}
}

// NewWorkingCopyHomes returns the view of the workers for the loops in a store. full points to the
// reason why the disks are full, which is empty while they are not.
func NewWorkingCopyHomes(steps *Store, list *workers.List, p *placement.Placement, namespaces *namespaces.Store, tasks active.Tasks, full *string) WorkingCopyHomes {
	return WorkingCopyHomes{steps: steps, workers: list, placement: p, namespaces: namespaces, tasks: tasks, full: full}
}

// NewSlotReservations returns the reviewer of the slot reservations. Call Loaded after Store.Load.
func NewSlotReservations(homes *WorkingCopyHomes, p *placement.Placement, tokens *access.TokenList, health *workers.Health,
	deployments *active.Deployments, counters *record.Counters) SlotReservations {
	return SlotReservations{WorkingCopyHomes: homes, placement: p, tokens: tokens, health: health, deployments: deployments, counters: counters}
}

// NewRoundCutter returns the cutter for the loops that homes knows.
func NewRoundCutter(homes *WorkingCopyHomes, live *active.OrderedTasks, checkpoints *blobs.Checkpoints, counters *record.Counters) RoundCutter {
	return RoundCutter{WorkingCopyHomes: homes, live: live, checkpoints: checkpoints, counters: counters}
}

// NewGroupGate returns the gate for the loops in a store.
func NewGroupGate(steps *Store, namespaces *namespaces.Store, deferred *DeferredTasks, blocked *active.BlockedTasks, live *active.OrderedTasks) GroupGate {
	return GroupGate{steps: steps, namespaces: namespaces, deferred: deferred, blocked: blocked, live: live}
}

// Get returns the open step with an ID, or nil.
func (l *Store) Get(id string) *Step { return l.open[id] }

// IsOpen reports whether a step is in memory. It is false for a copy of a closed step, and for a
// step that was removed.
func (l *Store) IsOpen(x *Step) bool { return l.open[x.ID] == x }

// OpenLoops returns the running, failed and recently stopped loops, the oldest first. The caller
// must not change the list.
func (l *Store) OpenLoops() []*Step { return l.loops }

// IntervalIn returns the loop whose open store interval includes a namespace, or nil.
func (l *Store) IntervalIn(namespace string) *Step { return l.members[namespace] }

// SteeringLoop returns the loop that decides when other work runs in a namespace, or nil.
func (l *Store) SteeringLoop(namespace string) *Step { return l.steered[namespace] }

// HasPartIn reports whether a namespace has a live part of a plain step.
func (l *Store) HasPartIn(namespace string) bool { return l.partsIn[namespace] > 0 }

// Footprint returns the bytes of the open steps in the memory budget.
func (l *Store) Footprint() uint64 { return l.memory }

// Unsettled returns the number of steps that the next Settle writes.
func (l *Store) Unsettled() int { return len(l.dirty) }

// HasPending reports whether an event has left work for State.advanceStep.
func (l *Store) HasPending() bool { return len(l.pending) > 0 }

// TakePending returns the step that has waited longest for State.advanceStep.
func (l *Store) TakePending() *Step {
	x := active.TakeFirst(&l.pending)
	x.pending = false
	return x
}

// TakeCounts returns the rounds and messages since its last call.
func (l *Store) TakeCounts() (counts record.LoopCounts) {
	counts, l.counts = l.counts, record.LoopCounts{}
	return counts
}

// NewStep returns the step that a command of the token by begins. It is in no store yet.
func NewStep(c *record.OpenStep, by string, at record.Moment) *Step {
	x := &Step{ID: c.ID, Group: c.Group, Members: make([]MemberFlags, len(c.Group))}
	x.By, x.Began, x.Rounds = by, at.Now, c.Rounds
	x.StoreInterval.cadence.hasDefault = x.IsLoop() && at.Level >= since.DefaultStoreIntervals
	if x.IsLoop() {
		x.StoreInterval.SetStoreEvery(c.StoreEvery, c.Task, at.Level)
	}
	return x
}

// AllowDefault lets a loop have store intervals although no command states their length.
func (h *storeIntervals) AllowDefault() { h.cadence.hasDefault = true }

// ForgetFailedRound follows the repair of the last task that has failed in a dropped store interval.
func (x *Step) ForgetFailedRound() { x.StoreInterval.failedRound = 0 }

// SkipFailure lets the repeated round go on when the message that has spoilt the store interval
// fails again.
func (x *Step) SkipFailure() { x.StoreInterval.catchUp.isSkipped = true }

// HidesTasks reports whether the readers of a steering loop's group see no effect of the unfinished
// tasks there.
func (x *Step) HidesTasks() bool {
	return x.ShowsWholeRounds() && (!x.IsPausing() || x.steering.pause.isOneChange)
}

// MayAdvance reports whether a step has a task that can run, or an event or timeout is on its way.
func (x *Step) MayAdvance() bool {
	return x.Released > 0 || x.Wake != 0 || x.pending || x.StoreInterval.IsIn(OnFastPath)
}

// Describe returns a step for its clients, without the fields State and Blocked, which depend on
// its live tasks.
func (x *Step) Describe() *record.StepInfo {
	return &record.StepInfo{ID: x.ID, Group: x.Group, Task: x.Task, Began: x.Began, Active: x.Active,
		Cells: x.Parts, Messages: x.Live - x.Parts, Undone: x.IsUndoneForGood(), Removed: x.Removed, Kept: x.Kept,
		Rounds: x.Rounds, Done: x.Done, Stopping: x.Stopping, Agreed: x.Agreed, Failures: x.Failed, Refusal: x.Refusal,
		Steerable: x.IsSteerable(), Cutting: x.cut.isOrdered(), RoundTime: x.StoreInterval.Pace.Round, StoreIntervalInfo: x.describeStoreIntervals()}
}

// LinkPart makes a new task the part of the step that its submission names. sent is its
// StepLink.Sent.
func (l *Store) LinkPart(t *record.Task, c *record.Submit, sent uint64, at record.Moment) {
	x := l.Find(c.Step)
	l.Reopen(x, at.Now)
	x.Sealed = false
	l.recordLoan(x, c, at.Level)
	t.EnsureOptions().Step = x.NewLink(0, uint64(x.Positions[t.Namespace]), sent)
	l.addMarkerForPart(x, x.Positions[t.Namespace], at.Level)
}

// LeaveStep is the opposite of EnterStep for a task of a step that has just become final. In a
// store interval, the end of a task that has not succeeded drops the interval.
func (l *Store) LeaveStep(x *Step, t *record.Task, at record.Moment) {
	k := t.Link()
	l.CountLive(t, -1)
	k.Phase = record.Arriving
	l.StepEvent(t, at.Now)
	l.leaveStoreInterval(x, t, at)
	if k.InLoop && !t.IsPart() && t.State == record.Succeeded {
		l.counts.Messages++
	}
}

// WakeDue begins a log entry. It makes the steps pending whose time has come, until they have
// workBudget bytes, and forgets some expired ones.
func (l *Store) WakeDue(now int64, workBudget uint64) {
	var bytes uint64
	for len(l.byWake) > 0 && l.byWake[0].step.Wake <= now && bytes < workBudget {
		x := l.byWake[0].step
		bytes += x.counted
		l.SetWake(x, 0)
		x.CheckAllGates()
		l.Changed(x, x.Active)
	}
	l.expire(now)
}

// HasCompletedRound reports whether all parts and messages of a round that has begun have
// succeeded.
func (x *Step) HasCompletedRound() bool {
	return x.Round > x.Done && x.Live == 0 && !x.LacksParts() && !x.NeedsRepair()
}

// StoreForEffects begins a store if a superstep has ended whose tasks have buffered effects, and
// reports whether it has.
func (l *Store) StoreForEffects(x *Step, at record.Moment) bool {
	hasEndedSuperstep := !x.LacksParts() && x.inSuperstep[x.Superstep] == 0
	if !hasEndedSuperstep || x.StoreInterval.buffered.count == 0 {
		return false
	}
	x.StoreInterval.Wanted = byEffect
	x.StoreInterval.explain(byEffect)
	l.beginStore(x, at)
	return true
}

// AdvanceSuperstep goes on to the next superstep if the present one has no live task left. It
// reports whether messages may be released. If one of them cannot run on a working copy, it begins
// a store instead.
func (l *Store) AdvanceSuperstep(x *Step, at record.Moment) bool {
	if x.inSuperstep[x.Superstep] != 0 || x.Live == 0 {
		return true
	}
	if x.StoreInterval.Phase == Computing && x.StoreInterval.Wanted == byMessage {
		x.StoreInterval.explain(byMessage)
		l.beginStore(x, at)
		return false
	}
	x.Superstep = x.nextSuperstep(at.Level)
	return true
}

// NextOfLoop returns the buffered message that a loop releases next, or nil.
func (x *Step) NextOfLoop() *record.Task { return x.FirstBuffered(loopGate) }

// CountRound adds a complete round to the metrics. The tasks that open a fast-path run are no
// round.
func (l *Store) CountRound(x *Step) {
	switch h := &x.StoreInterval; {
	case h.IsIn(OpeningFastPath):
	case h.IsIn(ReportingFastPath):
		l.counts.FastPathRounds++
	default:
		l.counts.Rounds++
	}
}

// EndOrdinaryRound follows a complete round whose tasks have stored their changes themselves.
func (d *WorkingCopyHomes) EndOrdinaryRound(x *Step, at record.Moment) {
	d.measureRound(x, at)
	x.StoreInterval.shortage.countRound()
	p := &x.StoreInterval.Pace
	p.stopClock(at.Now, &p.Round, &p.store) // an ordinary round stores each member too
	d.steps.storeRounds(x, x.Round, at)
	x.Agreed = x.allHaveVoted() && x.Failed == 0 // the rounds before a failure had no such vote
}

// EndUncommittedRound follows a complete round on working copies. It returns the reason for which
// that round wants a store, or NoCause.
func (d *WorkingCopyHomes) EndUncommittedRound(x *Step, at record.Moment) StoreCause {
	h := &x.StoreInterval
	x.Superstep = max(x.Superstep, h.FastPath.superstep) // the next layout asks whether the round has sent messages
	h.FastPath = fastPathRun{}
	d.measureRound(x, at)
	d.judgeRound(x, h.Pace.elapsed(at.Now), at.Level)
	h.Pace.stopClock(at.Now, &h.Pace.Round)
	return h.Wanted
}

// StoreIfDue follows EndUncommittedRound. It begins the store if there is a cause, if the time of
// the interval is over, or if no round follows, and reports whether it has.
func (l *Store) StoreIfDue(x *Step, cause StoreCause, at record.Moment) bool {
	x.StoreInterval.explain(cause)
	isLast := x.StopsAfterRound() || x.Round >= x.lastOfStoreInterval() || x.allHaveVoted()
	if !isLast && at.Now < x.StoreInterval.dueAt() && cause == NoCause {
		return false
	}
	l.beginStore(x, at)
	return true
}

// ConsiderInterval precedes each round outside a store interval. It reports whether the loop may
// have intervals now, and takes the reason for which the last round has needed a store.
func (x *Step) ConsiderInterval(level uint64) (lastRound StoreCause, isPossible bool) {
	h := &x.StoreInterval
	lastRound = h.Wanted
	if level >= since.DefaultStoreIntervals {
		h.Wanted = NoCause
	}
	return lastRound, h.every != 0 && h.proven
}

// ChooseInterval reports whether the next round begins a store interval. Otherwise it records the
// reason for the user. cause is the obstacle that the caller has found, or NoCause, and lastRound
// comes from ConsiderInterval.
func (x *Step) ChooseInterval(cause, lastRound StoreCause, workers []*record.Worker, at record.Moment) bool {
	if cause == NoCause && x.mayGetEndingWorker(workers, at) {
		cause = ByEndingWorker
	}
	if cause == NoCause && at.Level >= since.DefaultStoreIntervals {
		cause = x.fallback(lastRound, workers)
	}
	if cause != NoCause && lastRound == byLongRound { // the store would not be early, so it needs no explanation
		cause = byLongRound
	}
	if cause != NoCause {
		x.StoreInterval.explain(cause)
	}
	return cause == NoCause
}

// OpenInterval begins a store interval with a number that the farm has never used.
func (l *Store) OpenInterval(x *Step, number uint64, now int64) {
	h := &x.StoreInterval
	h.Number, h.began, h.Wanted = number, now, NoCause
	h.workingCopies = make([]uint64, len(x.Group))
	h.Enter(Computing)
	l.addMembers(x)
}

// LacksMemory reports whether the working copies of a loop have recently not fitted into a worker.
func (x *Step) LacksMemory() bool { return x.StoreInterval.shortage.lasts() }

// FastPathMayPay reports whether the round that has just begun is in a store interval with further
// rounds, and no backoff keeps it in the log.
func (x *Step) FastPathMayPay(level uint64) bool {
	h := &x.StoreInterval
	return level >= since.FastPathRounds && h.Phase == Computing && x.Round > h.Backoff.until && x.Round < x.lastOfStoreInterval()
}

// OpenFastPath lets the tasks of the round that has just begun open a fast-path run, with a number
// that the farm has never used.
func (x *Step) OpenFastPath(number uint64) {
	x.StoreInterval.FastPath = fastPathRun{phase: OpeningFastPath, Number: number, first: x.Round}
}

// DescribeFastPath returns what the leader must know about the fast-path run of a loop, as far as
// the loop decides that alone. It reports whether the leader runs one, or has just ended it.
func (x *Step) DescribeFastPath() (v record.FastPathInfo, exists bool) {
	h := &x.StoreInterval
	if !h.IsIn(OnFastPath) && !h.IsIn(ReportingFastPath) {
		return v, false
	}
	v = record.FastPathInfo{Loop: x.ID, Number: h.FastPath.Number, Group: x.Group, Round: x.Round, Told: h.FastPath.told, Ended: h.IsIn(ReportingFastPath)}
	v.Attached = x.Task.Options.Attached
	if !v.Ended {
		v.Last, v.Until, v.Stops = x.lastOfStoreInterval(), h.dueAt(), x.StopsAfterRound() || x.cut.isOrdered()
	}
	return v, true
}

// CountInWorkingCopy follows the success of any task in a namespace. It reports whether the task
// has run on a working copy, which then has its changes.
func (l *Store) CountInWorkingCopy(t *record.Task, c *record.Complete, level uint64) bool {
	l.judgeForFastPath(t, c, level)
	x := l.StoreIntervalOf(t)
	if x == nil {
		return false
	}
	h := &x.StoreInterval
	h.workingCopies[x.Positions[t.Namespace]]++
	if c.Files != nil { // frames and models should not wait for the interval
		h.want(ByFiles)
	}
	return true
}

// Stage keeps the checked delta of a member in a record until the store is decided or lost.
func (l *Store) Stage(x *Step, member string, c *record.Delta, chunks *blobs.ChunkStore) {
	for _, it := range c.Put {
		chunks.Pin(it.Manifest)
	}
	b := wire.AppendString([]byte{record.RecordVersion}, member)
	l.rec.Put(x.stagedKey(x.Positions[member]), wire.AppendBytes(b, c.Encode()))
}

// ReleaseMembers forgets the working copies of a store interval that ends.
func (l *Store) ReleaseMembers(x *Step) {
	x.StoreInterval.workingCopies = nil
	for _, name := range x.Group {
		delete(l.members, name)
	}
}

// CloseInterval ends a store interval whose deltas are all applied. The rounds before the present
// one then count as done. State.advanceLoop adds the present round if it is complete.
func (l *Store) CloseInterval(x *Step, at record.Moment) {
	h := &x.StoreInterval
	h.Enter(Closed)
	if h.Pace.Since != 0 {
		h.adaptStoreEvery(at.Now - h.Pace.Since)
	}
	x.measureStore(at)
	h.Pace.stopClock(at.Now, &h.Pace.store)
	if hasPaid := x.Round > x.Done+1; hasPaid && at.Level >= since.DefaultStoreIntervals {
		h.Wanted = NoCause // so the next round begins a store interval
	}
	h.catchUp.failedAttempts -= min(h.catchUp.failedAttempts, 1)
	h.halvings -= min(h.halvings, 1)
	h.inRow = 0
	l.storeRounds(x, x.Round-1, at)
}

// BeginDiscard follows the loss of a store interval. It ends the interval's fast-path run, and
// returns the number of that run if there was one.
func (x *Step) BeginDiscard() (fastPath uint64, hadFastPath bool) {
	h := &x.StoreInterval
	h.Enter(Discarding)
	if h.FastPath.phase == noFastPath {
		return 0, false
	}
	fastPath, h.FastPath = h.FastPath.Number, fastPathRun{}
	return fastPath, true
}

// EndDiscard returns a loop to the end of its stored round, when nothing is left of the lost store
// interval. The IDs of later parts end in the suffix, which the farm has never used.
func (l *Store) EndDiscard(x *Step, suffix, level uint64) {
	h := &x.StoreInterval
	h.renamedAfter, h.keptSuffix, h.suffix = x.Done, x.suffixOf(x.Done), suffix
	h.proven = x.isCatchingUp() && h.inRow == 0 // an ordinary round could fail halfway
	h.Pace.Since = 0
	h.Enter(Closed)
	l.RollBackHistory(x, x.Done, level)
	x.Round, x.Created = x.Done, uint64(len(x.Group))
	x.Refusal, x.Refused, x.Stalled = "", false, nil
}

// WorkingCopyOf returns what the assignment of a running task tells its worker about loops.
func (d *WorkingCopyHomes) WorkingCopyOf(t *record.Task, level uint64) (v record.WorkingCopy) {
	v.NonLoopSlots, v.StoreIntervalSlots = d.allowance(t)
	x := d.steps.StepOf(t)
	if x == nil || !x.Has(t.Namespace) {
		return v
	}
	v.Lent = x.lentTo(t, d.tasks, level)
	h := &x.StoreInterval
	w := d.workers.Get(t.Worker)
	mayActOutside := h.cadence.isDefault && w != nil && t.CanActOutside(w)
	if (h.every != 0 && !mayActOutside) || h.IsOpen() {
		v.Cell, v.FallsBack, v.IsDefault = x.Task, level >= since.DefaultStoreIntervals, h.cadence.isDefault
	}
	if h.IsOpen() {
		ahead := slices.Index(d.namespaces.GetOrEmpty(t.Namespace).Tasks, t) // these were assigned before it
		v.StoreInterval, v.Stores = h.Number, x.IsStoreTask(t)
		v.Count = h.workingCopies[x.Positions[t.Namespace]] + uint64(max(ahead, 0))
	}
	if x.OpensFastPath(t) {
		v.OpensFastPath = h.FastPath.Number
	}
	if x.ReportsFastPath(t) {
		v.ReportsFastPath, v.LastSuperstep = h.FastPath.Number, h.FastPath.superstep
		v.Unheard = slices.Contains(h.FastPath.unheard, t.Worker)
	}
	return v
}

// StoresBefore returns the stores that must precede a command. nil stands for the stop of a node.
func (d *WorkingCopyHomes) StoresBefore(c record.Command, tokens *access.TokenList, level uint64) (n record.NeededStores) {
	concerns := d.concernOf(c, tokens)
	if level < since.RequestedStores || concerns == nil {
		return n
	}
	for _, x := range d.steps.loops {
		if !x.mayHaveWorkingCopies() || !concerns(x) {
			continue
		}
		n.Loops = append(n.Loops, x.ID)
		if !n.HasRounds && d.canStillStore(x) {
			n.Awaited, n.Storing = x.ID, x.StoreInterval.Phase == Storing
			n.HasRounds = x.hasUnstoredRounds() || x.StoreInterval.IsIn(OnFastPath) // the log lags behind a fast-path run
		}
	}
	return n
}

// UnstoredOn returns the number of working copies for whose store a draining worker waits.
func (d *WorkingCopyHomes) UnstoredOn(w *record.Worker, level uint64) (count int) {
	if level < since.PlannedEnds {
		return 0
	}
	for _, x := range d.steps.loops {
		if !d.isHeldByPause(x, level) {
			count += d.workingCopiesOn(x, w)
		}
	}
	return count
}

// IntervalsOn returns the log times at which the store intervals with a working copy on a worker
// have begun, by the ID of their loop. It returns nil below the level AwaitedStoreIntervals.
func (d *WorkingCopyHomes) IntervalsOn(w *record.Worker, level uint64) map[string]int64 {
	if level < since.AwaitedStoreIntervals {
		return nil
	}
	began := map[string]int64{}
	for _, x := range d.steps.loops {
		if d.workingCopiesOn(x, w) > 0 {
			began[x.ID] = x.StoreInterval.began
		}
	}
	return began
}

// StoreEveryAllowed checks OpenStep.StoreEvery for a loop with the given part.
func StoreEveryAllowed(c *record.OpenStep, part *record.Submit, level uint64) record.Result {
	if c.StoreEvery == 0 {
		return record.Result{Code: record.OK}
	}
	switch {
	case level < since.StoredIntervals:
		return record.Refuse(record.Invalid, "--store-every (StoreEvery) needs feature level %d", since.StoredIntervals)
	case c.Rounds == 0:
		return record.Refuse(record.Invalid, "--store-every (StoreEvery) needs --rounds (Rounds)")
	case c.StoreEvery < 0 || c.StoreEvery > record.MaxStoreEvery:
		return record.Refuse(record.Invalid, "--store-every (StoreEvery) must be positive, and at most %d hours", record.MaxStoreEvery/record.Second/3600)
	}
	o := part.AsStepTask().Options
	switch {
	case record.ActsOutside(o.Needs):
		return record.Refuse(record.Invalid, "with --store-every (StoreEvery) rounds can repeat, so they get no grant for the network or for writing: "+
			"leave out one of the two, or keep the files that the rounds create")
	case level >= since.DefaultStoreIntervals: // such loops have ordinary rounds, see mayRepeat
	case len(o.Imports()) > 0:
		return record.Refuse(record.Invalid, "a loop with --store-every (StoreEvery) cannot import namespaces: send messages, or leave out the flag")
	case o.FailAfterLosses > 0:
		return record.Refuse(record.Invalid, "with --store-every (StoreEvery) rounds repeat after each loss, so the losses can have no limit")
	}
	return record.Result{Code: record.OK}
}

// LoopsBySpace returns the IDs of at most limit loops that a token sees, by the space that their
// histories take.
func (l *Store) LoopsBySpace(token *record.Token, onlyClosed bool, limit int) (ids []string) {
	list := l.Histories.All()
	slices.SortFunc(list, func(a, b *History) int {
		return cmp.Or(cmp.Compare(b.FileBytes, a.FileBytes), cmp.Compare(b.outputBytes, a.outputBytes), cmp.Compare(b.Serial, a.Serial))
	})
	for _, j := range list {
		if len(ids) == limit {
			break
		}
		if isOpen := j.until == 0; isOpen && onlyClosed {
			continue
		}
		if x := l.Find(j.loopID()); x != nil && x.Serial == j.Serial && SeesStep(token, x) {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

// ReadHistory answers a query for the history of a loop. It returns nil if the token sees no such
// loop.
func (l *Store) ReadHistory(id string, token *record.Token, q record.LoopHistoryQuery, namespaces *namespaces.Store, tasks active.Tasks,
	level uint64) *record.LoopHistory {
	x := l.Find(id)
	if x == nil || !x.IsLoop() || !SeesStep(token, x) {
		return nil
	}
	j := l.Histories.Find(x.Serial)
	if j == nil { // it has expired, or the level is too low
		return &record.LoopHistory{LostRound: x.Done, LacksFiles: x.Done > 0, BeginsLate: x.Done > 0}
	}
	v := &record.LoopHistory{Warnings: j.Warnings(), FileBytes: j.FileBytes, LostRound: j.lostRound}
	v.BeginsLate = j.firstRound > 1
	if q.Output {
		j.readOutput(v, q)
	}
	v.Space = j.space(q, level)
	j.readValues(v, newValueFilter(token, x, j, namespaces, tasks), q.Series)
	if q.Files {
		j.readBundles(v, q.FromBundle)
	}
	v.Warnings = slices.DeleteFunc(v.Warnings, token.HidesEntry)
	v.Output = slices.DeleteFunc(v.Output, token.HidesEntry)
	return v
}

// OldestReceived returns the oldest bundle if a client has received it, and otherwise nil.
func (j *History) OldestReceived() *record.LoopHistoryBundle {
	if j.bundles == 0 || j.gaveWay >= j.received {
		return nil
	}
	n := j.oldestBundle()
	if n >= j.received {
		return nil
	}
	b := j.bundle(n)
	b.Number = n
	return b
}

// GiveWay removes the result of OldestReceived, because the disks are full.
func (j *History) GiveWay(b *record.LoopHistoryBundle) {
	j.removeStored(b, b.Number)
	j.gaveWay, j.gaveWayRound = b.Number+1, b.Round
	j.Save()
}

// A loop keeps its round, and its namespaces keep the results of the rounds. Other work can
// separate the two. Suppose that a script declares day := 0, and runs a loop of 40 rounds with
// day++. The user stops it after round 5, and starts the script again. The loop would then end on
// day 35.
//
// So the mark of a loop follows the variables that the loop has changed:
//
//	other work has                                     the loop's command
//	overwritten some of these variables                warns, and continues
//	given all of them their content before round 1     is refused, if a setup has run again (namespaces/loop_markers.go)
//	put back the values that the loop had left         continues
//
// From the level SteeredLoops on, the mark of a running or failed loop follows only a repeated
// setup.
//
// A loop that still runs builds on a reset value at once. So the reset counts until other work
// changes the variable again, or until a command has continued the loop in spite of the warning.

// UpdateMarks updates the loop markers of a namespace before a task changes it.
func (l *Store) UpdateMarkers(d *namespaces.Store, n *record.Namespace, t *record.Task, c *record.Delta, tasks active.Tasks, counters *record.Counters) {
	if counters.Level < since.RestartedScripts || !l.HasMarkers() || c.Empty() {
		return
	}
	marks, hasChanged := l.MarkersIn(n.Name), false
	if x := l.StepOf(t); x != nil && x.IsLoop() && x.Has(n.Name) {
		if MarkerOf(marks, x) == nil {
			marks, hasChanged = withMarker(marks, x, x.Positions[n.Name]), true
		}
		m := MarkerOf(marks, x)
		isFirstChange := len(m.Variables) == 0 && !m.IsPartial && !m.KnowsSetups
		if counters.Level >= since.RecordedSetups && isFirstChange {
			m.Setups = d.FindSetups(n.Name, marks, tasks)
			m.KnowsSetups, hasChanged = true, true
		}
		hasChanged = markOwnChange(d, m, x, n, c) || hasChanged
	}
	for _, m := range marks {
		if k := t.Link(); k != nil && k.Serial == m.Serial {
			continue
		}
		x := l.steered[n.Name]
		isSteering := x != nil && x.Serial == m.Serial && m.IsSteeredBy(t, c, x.IsSteerable())
		isOwnTimer := counters.Level >= since.SteeredLoops && strings.HasPrefix(t.Parent, m.ID+"/")
		if isSteering || isOwnTimer {
			continue
		}
		hasChanged = d.MarkOtherWork(m, n, t, c, counters.Order) || hasChanged
		if counters.Level >= since.RecordedSetups {
			hasChanged = d.MarkOtherVariables(m, n, t, c) || hasChanged
		}
	}
	if hasChanged {
		l.putMarkers(n.Name, marks)
	}
}

// markOwnChange adds a change of the loop itself to its mark, and reports whether the mark has
// changed.
func markOwnChange(d *namespaces.Store, m *record.LoopMarker, x *Step, n *record.Namespace, c *record.Delta) (hasChanged bool) {
	hasChanged = m.Opened != x.opened()
	if hasChanged { // the continued loop can read the new variables, so their next change counts
		m.Others = slices.DeleteFunc(m.Others, record.OtherVariable.IsNew)
	}
	m.Opened = x.opened()
	add := func(key string) {
		at, isKnown := m.FindVariable(key)
		switch {
		case !strings.HasPrefix(key, record.VariablePrefix):
		case !isKnown && len(m.Variables) == record.MaxMarkedVariables:
			hasChanged = hasChanged || !m.IsPartial
			m.IsPartial = true
		case !isKnown:
			m.Variables = slices.Insert(m.Variables, at, record.MarkedVariable{Key: key, First: d.SumOfItem(n.Name, key)})
			hasChanged = true
		case m.Variables[at].Overwriter != "":
			v := &m.Variables[at]
			v.Absorbed = v.Overwriter
			v.ForgetOverwriter()
			hasChanged = true
		}
	}
	for _, key := range c.Delete {
		add(key)
	}
	for i := range c.Put {
		add(c.Put[i].Key)
	}
	return hasChanged
}

// joinRepairs merges the repairs of a loop into its entry, if only repairs follow that entry.
func joinRepairs(d *namespaces.Store, l *record.UndoLog, n *record.Namespace, x *Step) {
	at := l.BeforeRepairs()
	if at < 0 || at == len(l.Steps)-1 || l.Steps[at].Serial != x.Serial {
		return
	}
	own := d.SavedItems(l, at)
	var added record.Delta
	for key, it := range d.ContentBefore(l, at+1) { // sorted below
		if !record.HasItem(own, key) {
			added.Put = append(added.Put, it)
		}
	}
	added.Sort()
	repairs := record.UndoLog{Namespace: l.Namespace, Steps: slices.Clone(l.Steps[at+1:])}
	l.Steps = l.Steps[:at+1]
	if l.Newest().Complete {
		d.AddSaved(l, n, own, added.Put)
	}
	d.CutUndoLog(&repairs, 0, len(repairs.Steps)) // only now, because their chunks need a reference
	d.PutUndoLog(n, l)
}

// CanUndo checks that an existing namespace can return to its content before a step.
func CanUndo(d *namespaces.Store, n *record.Namespace, x *Step, level uint64) record.Result {
	l := d.UndoLogOf(n)
	at := EntryToUndo(l, x)
	if at < 0 {
		return refuseLossOfWork(d, n, x, level)
	}
	switch step := l.Steps[at]; {
	case step.Base == 0:
		return record.Refuse(record.Conflict, "it has no version from before the step, which has created it")
	case !step.Complete:
		return record.Refuse(record.Conflict, "the step has overwritten more data than the history keeps")
	}
	return record.Result{Code: record.OK}
}

// extendUndoLog records that a step changes a namespace. It reports whether the step is the newest
// on the undo log, which it cannot become again after other work.
func (l *Store) extendUndoLog(d *namespaces.Store, log *record.UndoLog, n *record.Namespace, x *Step, t *record.Task, counters *record.Counters) bool {
	position, inGroup := x.Positions[n.Name]
	if !inGroup {
		return false
	}
	if x.Members[position]&MemberChanged != 0 {
		if !n.HasUndoLog || log.Since > x.lastChange {
			x.Members[position] |= MemberReset
		}
		joinRepairs(d, log, n, x)
		return log.Newest().Serial == x.Serial
	}
	x.Members[position] |= MemberChanged
	x.lastChange = counters.Order
	if !n.HasUndoLog {
		log.Since = counters.Order
	}
	isRepair := !x.IsLoop() && l.countsAsRepair(log, t, counters.Level)
	log.Steps = append(log.Steps, record.UndoLogStep{Serial: x.Serial, Base: n.Version, Complete: true, IsRepair: isRepair})
	return true
}

// UpdateUndoLog updates the undo log of a namespace before a task changes it.
func (l *Store) UpdateUndoLog(d *namespaces.Store, n *record.Namespace, t *record.Task, c *record.Delta, counters *record.Counters) {
	x := l.StepOf(t)
	if (x == nil && !n.HasUndoLog) || t.UndoneStep(counters.Level) != "" {
		return
	}
	log := d.UndoLogOf(n)
	isLook := t.Kind == record.Run && len(log.Steps) > 0 && d.OnlyImports(n, c)
	switch {
	case !isLook && x == nil && l.countsAsRepair(log, t, counters.Level):
		log.AddRepair(n, t, counters.Order)
		d.SaveItems(log, n, c)
	case t.Kind != record.Run:
		d.RemoveUndoLog(n)
	case isLook, x != nil && l.extendUndoLog(d, log, n, x, t, counters):
		d.SaveItems(log, n, c)
	case len(log.Steps) > 0:
		d.CutUndoLog(log, 0, len(log.Steps))
		d.PutUndoLog(n, log)
	}
}

// In returns the deferred tasks for a namespace in their order, without those that wait aside. The
// caller must not change the list.
func (f *DeferredTasks) In(namespace string) []*record.Task { return f.byNamespace[namespace] }

// HasWaiting reports whether a deferred task, or a buffered message of a plain step, waits for a
// namespace.
func (f *DeferredTasks) HasWaiting(namespace string) bool {
	return len(f.byNamespace[namespace])+len(f.gates[namespace]) > 0
}

// HasChanged reports whether the first deferred task for some namespace may have its turn.
func (f *DeferredTasks) HasChanged() bool { return len(f.changed) > 0 }

// TakeChanged returns such a namespace, in the order of MarkChanged.
func (f *DeferredTasks) TakeChanged() string { return active.TakeFirst(&f.changed) }

// Insert lists a task that has just been deferred, or is being loaded. It must have its
// Sending.Place.
func (f *DeferredTasks) Insert(t *record.Task) {
	f.add(t)
	f.steps.countLatePart(t, 1)
}

// Leave takes a task that waits no longer from its gate, the deferred tasks and its route.
func (f *DeferredTasks) Leave(t *record.Task) {
	if t.IsBuffered() {
		f.LeaveGate(t)
	}
	if t.IsDeferredTask() {
		f.Remove(t)
		f.steps.countLatePart(t, -1)
	}
	f.leaveRoute(t)
}

// MustBuffer reports whether a task of a step that could enter its namespace queues must first wait
// at a gate. All messages of a loop do. A message that misses its part (see MissesPart) waits too,
// and its gate is checked at once, where it fails.
func (f *DeferredTasks) MustBuffer(x *Step, t *record.Task, level uint64) bool {
	if t.IsPart() || x.IsLoop() {
		return !t.IsPart()
	}
	position, inGroup := x.Positions[t.Namespace]
	switch {
	case !inGroup:
		return false
	case x.buffered[position] != nil || !f.steps.GateIsOpen(x, position, f.tasks, f.namespaces, level):
		return true
	case f.steps.MissesPart(x, t, f.tasks):
		x.Gates = append(x.Gates, position)
		return true
	}
	return false
}

// EnterGate puts a message at its gate. LeaveGate is the opposite.
func (f *DeferredTasks) EnterGate(x *Step, t *record.Task) {
	gate := x.gateOf(t)
	if x.buffered[gate] == nil {
		x.buffered[gate] = &heap.Heap[bufferedMessage]{}
		if !x.IsLoop() {
			f.gates[t.Namespace] = append(f.gates[t.Namespace], x)
		}
	}
	heap.Push(x.buffered[gate], bufferedMessage{task: t})
	f.steps.CountBuffered(t, 1)
	switch {
	case !x.IsLoop():
		f.ofSteps.add(t)
	case t.Sending().InSuperstep:
		f.ofLoops.add(t)
	}
}

// MustFollow reports whether a task with the given place would pass a message, a deferred task, a
// round or a store.
func (f *DeferredTasks) MustFollow(t *record.Task, place, level uint64) bool {
	switch {
	case f.steps.storeIntervalBefore(t) != nil, f.steps.roundBefore(t) != nil:
		return true
	case level < since.OrderedMessages, f.isIdle(), f.steps.StoreIntervalOf(t) != nil:
		return false
	}
	if f.waitsAside(t) || f.ofSteps.hasEarlier(t) {
		return true
	}
	return slices.ContainsFunc(t.OrderedNamespaces(), func(name string) bool {
		return f.hasEarlierIn(name, t, place) || f.hasDueMessage(name, place, level)
	})
}

// hasDueMessage reports whether a plain step buffers a due message to a namespace before a place.
func (f *DeferredTasks) hasDueMessage(name string, place, level uint64) bool {
	return slices.ContainsFunc(f.gates[name], func(x *Step) bool {
		position := x.Positions[name]
		if x.FirstBuffered(position).Link().Sent >= place {
			return false
		}
		part := x.livePart(position, f.tasks, level)
		isTransactionInNamespaceQueues := f.steps.StepOf(part) == x && len(part.Places) > 0
		return isTransactionInNamespaceQueues || x.partReleases(position, f.tasks, f.namespaces, level)
	})
}

// DescribeGroups adds to the moment of a scan how its readers see the groups of the running loops.
func (g *GroupGate) DescribeGroups(m *record.ScanMoment) {
	for name := range g.steps.steered { // sorted below
		if g.Exposes(name) {
			m.Exposed[name] = true
		}
		if !g.namespaces.GetOrEmpty(name).Exists() { // it stays for readers until its round ends
			m.Removed = append(m.Removed, name)
		}
	}
	slices.Sort(m.Removed)
}

// SteersNothing reports whether it is certain that no loop orders the other work in its group. The
// zero Store does not know the loops, so it reports false.
func (l *Store) SteersNothing() bool { return l.open != nil && len(l.steered) == 0 }

// BufferedFor returns the number of messages that loops buffer for a namespace.
func (l *Store) BufferedFor(namespace string) int { return l.bufferedFor[namespace] }

// IsEmpty reports whether no task is deferred, and no route has a buffered message.
func (f *DeferredTasks) IsEmpty() bool { return f.isIdle() && len(f.ofSteps) == 0 }
