package loops

import (
	"cmp"
	"fmt"
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/namespaces"
	"farm/scheduler/internal/placement"
	"farm/scheduler/internal/workers"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// Every planned end of a worker begins with a drain: an operator's order, SIGTERM, the stop of its
// node, and the end of its lifetime. From the level PlannedEnds on, a draining worker still gets
// the tasks that continue its working copies, and the loop stores after the present round. The next
// round is an ordinary one, so its tasks take the members to other workers. The worker waits for
// that store like for a running attempt (internal/agent/attempts/drain.go).
//
// A drain can be shorter than a round. So a loop also measures its rounds and stores, and stores
// while they still fit into the lifetime of each home worker. Suppose that a round takes two
// seconds and a store a minute. The loop then stores after the first round that ends less than 124
// seconds before a home worker does.
//
// SIGTERM comes without notice, and leaves only the worker's drain timeout. So from the level
// RequestedStores on, a loop stores after each round that would not fit into that time.

func readPace(r *wire.Reader) pace {
	return pace{Since: r.Int(), Round: r.Int(), store: r.Int()}
}

// EndsTooSoon reports whether a worker may end before a loop has run another round and stored it.
func (x *Step) EndsTooSoon(w *record.Worker, at record.Moment) bool {
	if w.Offer.Ends == 0 {
		return false
	}
	needed := EarlyEndMargin
	if w.WaitsForStores(at.Level) {
		needed = EndMargin
	}
	if at.Level >= since.PlannedEnds {
		stated := x.Task.Options.Requires.ForPlacement().Duration // the store's tasks have it too
		needed += x.timeToStore() + stated
	}
	return w.EndsBefore(at.Now + needed)
}

// timeToStore returns a cautious estimate of the time for another round and a store.
func (x *Step) timeToStore() int64 {
	return paceFactor * (x.StoreInterval.Pace.Round + x.StoreInterval.Pace.store)
}

// outlastsDrain reports whether a round of the given duration needs a store, because the stop of a
// worker or of the nodes could cut the next one off. Within the worker's timeout, only a cheap
// store follows.
func (x *Step) outlastsDrain(w *record.Worker, round int64) bool {
	timeout := cmp.Or(w.DrainTimeout, record.DefaultDrainTimeout)
	isTight := round+round/roundSpread+x.exit.lastStore > min(timeout, record.DefaultDrainTimeout)
	isCheap := x.exit.lastStore <= round/cheapStore
	return round > timeout || (isTight && isCheap)
}

// JudgeRound asks for a store if an uncommitted round has taken too long for a drain. The next
// round stays in the log, because the state learns too late of the rounds of a fast-path run.
func (d *WorkingCopyHomes) judgeRound(x *Step, took int64, level uint64) {
	h := &x.StoreInterval
	isTooSlow := func(w *record.Worker) bool { return x.outlastsDrain(w, took) }
	if level >= since.RequestedStores && d.hasHomeWorker(x, isTooSlow) {
		h.want(bySlowRound)
		h.Backoff.Skip(x.Round + 1)
	}
}

// MayGetEndingWorker reports whether the first round of a store interval could take a member to a
// worker that ends too soon.
func (x *Step) mayGetEndingWorker(workers []*record.Worker, at record.Moment) bool {
	isRisky := func(w *record.Worker) bool {
		return !w.Drain && x.EndsTooSoon(w, at) && w.Place.Meets(x.Task.Options.Needs)
	}
	return at.Level >= since.PlannedEnds && slices.ContainsFunc(workers, isRisky)
}

// RoundUntil returns the log time until which a worker should live that starts a task of a loop,
// or 0.
func (l *Store) RoundUntil(t *record.Task, now int64) int64 {
	if x := l.StepOf(t); x != nil && x.StoreInterval.Pace.Round > 0 {
		return now + x.StoreInterval.Pace.Round
	}
	return 0
}

// WorkingCopyHomes knows which workers have the working copies of the loops. It has no records.
//
// The placement gives a draining worker nothing, and may have no other worker at all. So the
// candidates that are bound to such a worker are also listed here, and assignBound serves them
// first. They still wait for the limits of their queues. The same list has the tasks that pass
// their queue or full disks.
type WorkingCopyHomes struct {
	steps      *Store
	workers    *workers.List
	placement  *placement.Placement
	namespaces *namespaces.Store
	tasks      active.Tasks
	full       *string        // see State.Full
	bound      []*record.Task // can have tasks that are no longer bound candidates
}

// Of returns the home worker of a namespace, or nil.
func (d *WorkingCopyHomes) HomeOf(name string) *record.Worker {
	if homeWorker := d.workers.HomeWorker(d.namespaces.Get(name)); homeWorker != nil {
		return homeWorker.Owner.(*record.Worker)
	}
	return nil
}

// isBound reports whether a task must continue a working copy although the placement would not
// offer it to the home worker.
func (d *WorkingCopyHomes) isBound(t *record.Task, level uint64) bool {
	if level < since.PlannedEnds || !d.steps.HasWorkingCopy(t) {
		return false
	}
	w := d.HomeOf(t.Namespace)
	if w != nil && w.Silent() {
		return WaitForStoreInterval(w, d.steps.StepOf(t)) != nil
	}
	return w != nil && (w.Drain || d.PassesFullDisks(level) || d.PassesQueue(t, level))
}

// TakesNextTask reports whether the home worker of a working copy gets the task that continues it.
// A home worker that is quarantined for this work gets it too, but only until the next store.
func (d *WorkingCopyHomes) TakesNextTask(t *record.Task, at record.Moment) bool {
	w := d.HomeOf(t.Namespace)
	switch {
	case w == nil:
		return false
	case w.Place.Suits(&t.Placing), d.isBound(t, at.Level) && w.Place.SuitsDespiteDrain(&t.Placing):
		return true
	case at.Level < since.RequestedStores, w.Silent(), w.Slots == 0:
		return false
	}
	asked := t.Requirements().ForPlacement()
	if !t.Placing.Fits(&w.Place) || !w.Offer.Covers(asked.Amounts) || w.EndsBefore(at.Now+asked.Duration) {
		return false
	}
	d.steps.requestStore(d.steps.StepOf(t), at.Now)
	return true
}

// FollowCandidate lists a candidate if it is bound.
func (d *WorkingCopyHomes) FollowCandidate(t *record.Task, level uint64) {
	if d.isBound(t, level) {
		d.bound = append(d.bound, t)
	}
}

// TakeBound empties the list, and returns the bound candidates in the order that they have after
// Load.
func (d *WorkingCopyHomes) TakeBound(level uint64) []*record.Task {
	homesChanged := d.workers.TakeHomesChanged()
	if len(d.bound) == 0 && !homesChanged { // every command asks
		return nil
	}
	list := d.bound
	if homesChanged {
		list = d.firstTasks()
	}
	d.bound = nil
	list = slices.DeleteFunc(list, func(t *record.Task) bool { return !t.Placing.IsCandidate() || !d.isBound(t, level) })
	slices.SortFunc(list, func(a, b *record.Task) int { return cmp.Compare(a.Order, b.Order) })
	return slices.Compact(list)
}

// firstTasks returns the first task in the queue of each member of an open store interval.
func (d *WorkingCopyHomes) firstTasks() (list []*record.Task) {
	for _, x := range d.steps.loops {
		for position := range x.StoreInterval.workingCopies {
			if t := d.namespaces.Head(x.Group[position]); t != nil {
				list = append(list, t)
			}
		}
	}
	return list
}

// WorkingCopiesOn returns the number of working copies that a loop would lose with a worker. With
// nil, it counts those whose worker is gone.
func (d *WorkingCopyHomes) workingCopiesOn(x *Step, w *record.Worker) (count int) {
	h := &x.StoreInterval
	if !h.CanBeLost() {
		return 0
	}
	for position, tasks := range h.workingCopies {
		if tasks == 0 || d.HomeOf(x.Group[position]) != w {
			continue
		}
		isReported := h.Phase == Storing && uint64(position) < h.Cursor && d.tasks.Live(x.StoreID(position)) == nil
		if !isReported {
			count++
		}
	}
	return count
}

// isPaused reports whether the queue of a loop's parts is paused.
func (d *WorkingCopyHomes) isPaused(x *Step) bool { return d.isQueuePaused(x.Task.Options.QueueName()) }

func (d *WorkingCopyHomes) isQueuePaused(name string) bool {
	q := d.placement.Queue(name)
	return q != nil && q.IsPaused()
}

// IsHeldByPause reports whether a loop cannot store before somebody resumes its queue.
func (d *WorkingCopyHomes) isHeldByPause(x *Step, level uint64) bool {
	if !d.isPaused(x) || x.RunsNoCode(level) {
		return false
	}
	isQueued := func(name string) bool {
		t := d.namespaces.Head(name)
		return t != nil && t.State == record.Queued
	}
	return level < since.RequestedStores || slices.ContainsFunc(x.Group, isQueued)
}

// FollowReturn gives up the store intervals whose tasks a draining worker returns, because its time
// is over. It would only return them again. A worker that lacks a namespace reports its own cause.
func (d *WorkingCopyHomes) FollowReturn(c *record.Return, at record.Moment) {
	w := d.workers.Draining(c.Worker, c.Incarnation)
	if at.Level < since.PlannedEnds || w == nil || c.LacksNamespace {
		return
	}
	for _, a := range c.Attempts {
		if t := d.tasks.AttemptOn(w, a); t != nil && d.steps.HasWorkingCopy(t) {
			d.loseToEarlyEnd(d.steps.StepOf(t), w, at)
		}
	}
}

// FollowLoss gives up the store intervals with a working copy on a worker that has announced its
// end, and is gone.
func (d *WorkingCopyHomes) FollowLoss(c *record.WorkerLost, at record.Moment) {
	w := d.workers.Draining(c.Worker, c.Incarnation)
	if at.Level < since.PlannedEnds || w == nil || w.Order.Drained {
		return
	}
	for _, x := range d.steps.loops {
		if d.workingCopiesOn(x, w) > 0 {
			d.loseToEarlyEnd(x, w, at)
		}
	}
}

// loseToEarlyEnd gives up a store interval, and names the way to give the next worker enough time.
func (d *WorkingCopyHomes) loseToEarlyEnd(x *Step, w *record.Worker, at record.Moment) {
	remedy := "give it a longer --drain-timeout"
	switch {
	case d.isHeldByPause(x, at.Level):
		remedy = "the queue was paused, so stop the loop before such a pause"
	case w.Node != "":
		remedy = `a node waits only briefly, so first use "farm node drain"`
	case !w.WaitsForStores(at.Level):
		remedy = `its release does not wait, so first use "farm worker drain"`
	}
	d.steps.LoseStoreInterval(x, fmt.Sprintf("worker %s has stopped before round %d was stored: %s", w.ID, x.Round, remedy), at.Now)
}

// Some commands would stop or refuse the next task of a loop, or take its worker away: a
// deployment, the pause of a queue, the revocation of a token. A loop without a store interval
// survives each of them with all its rounds. So from the level RequestedStores on, the leader
// prepares such a command in three steps:
//
//  1. StoresBefore names the loops that the command concerns.
//  2. StoreLoops lets them store after the present round, and keeps their rounds ordinary for a
//     moment.
//  3. The leader proposes the command when none of them has working copies any more.
//
// The command itself keeps its rules. A node that stops asks in the same way for all loops.
//
// A round can hang, and a revocation must not. So the leader waits only for a while, and the tasks
// that store pass whatever has come meanwhile (see RunsNoCode).

func (l *Store) StoreLoops(c *record.StoreLoops, at record.Moment) record.Result {
	if at.Level < since.RequestedStores {
		return record.Refuse(record.Invalid, "a store can be requested only from feature level %d on", since.RequestedStores)
	}
	for _, id := range c.Loops {
		if x := l.open[id]; x != nil && x.mayHaveWorkingCopies() {
			l.requestStore(x, at.Now)
		}
	}
	return record.Result{Code: record.OK}
}

func (l *Store) requestStore(x *Step, now int64) {
	x.exit.ordinaryUntil = now + record.StoreHold
	l.Touch(x)
}

// MayHaveWorkingCopies reports whether a loop has working copies, or can begin some without a
// further command.
func (x *Step) mayHaveWorkingCopies() bool {
	return x.StoreInterval.CanBeLost() || (x.StoreInterval.every != 0 && x.NeedsItsToken() && !x.HasFailed())
}

// ConcernOf returns a function that reports whether a command could cost a loop its store interval.
// It returns nil for most commands.
func (d *WorkingCopyHomes) concernOf(command record.Command, tokens *access.TokenList) func(*Step) bool {
	usesWorkerOf := func(x *Step, token string) bool {
		return d.hasHomeWorker(x, func(w *record.Worker) bool { return w.By == token })
	}
	switch c := command.(type) {
	case nil:
		return func(*Step) bool { return true }
	case *record.Deploy:
		return func(x *Step) bool { return slices.ContainsFunc(x.Group, c.TakesOver) }
	case *record.OpenStep: // only the leader knows the round of a fast-path run, and no working copy can go back
		return func(x *Step) bool { return x.ID == c.ID && x.Round <= c.Rounds && c.Rounds < x.Rounds }
	case *record.SetQueue:
		return func(x *Step) bool { return c.Restricts() && x.usesQueue(c.Name) }
	case *record.RemoveToken:
		return func(x *Step) bool { return tokens.OwnerOf(x.By) == c.ID || usesWorkerOf(x, c.ID) }
	case *record.HandOverToken:
		return func(x *Step) bool { return usesWorkerOf(x, c.From) }
	case *record.OrderWorker:
		isStopped := func(w *record.Worker) bool { return c.Order == record.OrderStop && w.ID == c.Worker && !w.Silent() }
		return func(x *Step) bool { return d.hasHomeWorker(x, isStopped) }
	}
	return nil
}

// usesQueue reports whether the parts of a loop, or their messages without options, belong to a
// queue.
func (x *Step) usesQueue(name string) bool {
	return name == record.DefaultQueue || name == x.Task.Options.QueueName()
}

// hasHomeWorker reports whether a worker with a member of a loop matches.
func (d *WorkingCopyHomes) hasHomeWorker(x *Step, matches func(*record.Worker) bool) bool {
	return slices.ContainsFunc(x.Group, func(name string) bool {
		w := d.HomeOf(name)
		return w != nil && matches(w)
	})
}

// CanStillStore reports whether a loop has working copies, and has lost none of their workers.
func (d *WorkingCopyHomes) canStillStore(x *Step) bool {
	hasWorkingCopies := slices.ContainsFunc(x.StoreInterval.workingCopies, func(tasks uint64) bool { return tasks > 0 })
	return x.StoreInterval.CanBeLost() && hasWorkingCopies && d.workingCopiesOn(x, nil) == 0
}

// ThreatTo returns the reason why a loop's next round or its store could be held up, or NoCause.
func (d *WorkingCopyHomes) ThreatTo(x *Step, access *access.Control, at record.Moment) StoreCause {
	if at.Level < since.RequestedStores {
		return NoCause
	}
	isRevoked := false
	if x.By != "" {
		_, r := access.TokenOfWork(x.By, at.Now, at.Level)
		isRevoked = r.Code != record.OK
	}
	tokenEndsSoon := func(w *record.Worker) bool { // the farm then dismisses the worker
		token := access.Tokens.Get(w.By)
		return token != nil && token.Expired(at.Now+EndMargin+x.timeToStore())
	}
	switch {
	case at.Now < x.exit.ordinaryUntil, isRevoked, *d.full != "", d.isPaused(x):
		return byRequest
	case access.Tokens.NextExpiry() != 0 && d.hasHomeWorker(x, tokenEndsSoon):
		return ByEndingWorker
	case x.StoreInterval.cadence.isDefault && d.restricts(x.Task.Options): // other tasks could use up the limit for hours
		return byLimit
	}
	return NoCause
}

// RunsNoCode reports whether the parts of a loop now only report what its members have done. They
// need neither its token nor the consent of its queue.
func (x *Step) RunsNoCode(level uint64) bool {
	return level >= since.RequestedStores && (x.StoreInterval.Phase == Storing || x.StoreInterval.IsIn(ReportingFastPath))
}

// PassesQueue reports whether a task with a working copy starts despite the pause or the limits of
// its queue.
func (d *WorkingCopyHomes) PassesQueue(t *record.Task, level uint64) bool {
	return t.IsPart() && d.steps.StepOf(t).RunsNoCode(level) && d.restricts(t.Options)
}

// restricts reports whether a pause or a limit applies to the tasks with some options.
func (d *WorkingCopyHomes) restricts(o *record.TaskOptions) bool {
	return d.placement.Queue(o.QueueName()).Restricts(o.Key)
}

// PassesFullDisks reports whether the tasks with working copies start although the disks are full.
// Full disks cannot wait for a store, so the rest of the round and the store count as running
// attempts.
func (d *WorkingCopyHomes) PassesFullDisks(level uint64) bool {
	return level >= since.RequestedStores && *d.full != ""
}

// StoreBeforePausedMessage asks for a store before the superstep of a new message whose queue is
// paused.
func (d *WorkingCopyHomes) StoreBeforePausedMessage(x *Step, t *record.Task, level uint64) {
	if level >= since.RequestedStores && x.StoreInterval.Phase == Computing && d.isQueuePaused(t.Options.QueueName()) {
		x.StoreInterval.Wanted = byMessage
	}
}

// overdraft is the multiple of its limit up to which the memory budget takes the messages of
// working copies.
const overdraft = 2

// TakesDespiteMemory reports whether a report counts although its messages should wait for memory.
// A working copy cannot take its task back, so the loop stores before their superstep instead.
func (l *Store) TakesDespiteMemory(t *record.Task, used, limit, level uint64) bool {
	if level < since.RequestedStores || !l.HasWorkingCopy(t) || used >= overdraft*limit {
		return false
	}
	l.StoreIntervalOf(t).StoreInterval.Wanted = byMessage
	return true
}

// exitPlan has the facts with which a loop stores in time. It is zero below the level
// RequestedStores.
type exitPlan struct {
	ordinaryUntil int64 // log time before which no round runs on working copies
	lastStore     int64 // its duration; unlike LoopPace.Store, it never includes the code of a round
}

func (e *exitPlan) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendInt(b, e.ordinaryUntil), e.lastStore)
}

func readExitPlan(r *wire.Reader) exitPlan {
	return exitPlan{ordinaryUntil: r.Int(), lastStore: r.Int()}
}

// MeasureStore follows the end of a store, before its clock stops.
func (x *Step) measureStore(at record.Moment) {
	if at.Level >= since.RequestedStores {
		x.exit.lastStore = x.StoreInterval.Pace.elapsed(at.Now)
	}
}

// A draining worker waits for the store of its working copies (drain.go), and that store needs a
// complete round. A round is stranded if one of its tasks has no worker to run on. The placement
// would notice that only when a further worker joins, so the loop gives such a store interval up by
// itself.

// FollowObstacles follows each accepted command.
func (d *WorkingCopyHomes) FollowObstacles(command record.Command, at record.Moment) {
	switch c := command.(type) {
	case *record.SetQueue, *record.SetFull:
		d.workers.MarkHomesChanged()
	case *record.AdvanceFastPath:
		if x := d.steps.open[c.Loop]; x.StoreInterval.IsIn(OnFastPath) {
			d.judgeRound(x, c.Slowest, at.Level)
		}
	}
	d.dropStranded(command, at)
}

// dropStranded gives up the stranded store intervals for which a worker waits.
func (d *WorkingCopyHomes) dropStranded(c record.Command, at record.Moment) {
	if at.Level < since.PlannedEnds || !d.mayStrand(c) {
		return
	}
	for _, x := range d.steps.loops {
		waits := func(w *record.Worker) bool { return w.Drain && d.workingCopiesOn(x, w) > 0 }
		switch {
		case !x.StoreInterval.CanBeLost() || !slices.ContainsFunc(d.workers.All(), waits):
		case d.lacksWorkerForFirstRound(x): // no complete round is dropped, so this is no loss
			d.steps.AbandonStoreInterval(x, at.Now)
		case d.workingCopiesOn(x, nil) > 0:
			d.steps.LoseStoreInterval(x, "a worker with some of its namespaces was lost while another one drained", at.Now)
		}
	}
}

// mayStrand reports whether a command can take a worker from a store interval, or give a draining
// worker a new working copy.
func (d *WorkingCopyHomes) mayStrand(command record.Command) bool {
	switch c := command.(type) {
	case *record.DrainWorker, *record.OrderWorker, *record.WorkerLost, *record.WorkerSilent, *record.WorkerUp, *record.RaiseLevel:
		return true
	case *record.Return:
		return d.workers.Draining(c.Worker, c.Incarnation) != nil
	case *record.Complete:
		return c.StoreInterval != 0 && c.WorkingCopy == 0 && d.workers.Draining(c.Worker, c.Incarnation) != nil
	}
	return false
}

// lacksWorkerForFirstRound reports whether a member has yet to begin its working copy, and no
// worker would take it.
func (d *WorkingCopyHomes) lacksWorkerForFirstRound(x *Step) bool {
	own := x.Task.Options
	takesMembers := func(w *record.Worker) bool {
		return !w.Drain && w.Slots > 0 && w.Place.Meets(own.Needs) && w.Offer.Covers(own.Requires.ForPlacement().Amounts)
	}
	if slices.ContainsFunc(d.workers.All(), takesMembers) {
		return false
	}
	for position, tasks := range x.StoreInterval.workingCopies {
		if tasks > 0 {
			continue
		}
		if t := d.namespaces.Head(x.Group[position]); t == nil || t.State != record.Running {
			return true
		}
	}
	return false
}
