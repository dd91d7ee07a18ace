package loops

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/wire"
	"farm/internal/work/kinds"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// StoreIntervalOf returns the loop of a live task if that task runs on a working copy. Only members
// run tasks in a store interval, because the loop stores before any other message enters a
// namespace queue.
func (l *Store) StoreIntervalOf(t *record.Task) *Step {
	if x := l.StepOf(t); x != nil && x.StoreInterval.IsOpen() {
		return x
	}
	return nil
}

// FollowMessage asks for a store before the superstep of a new message, unless that can run on a
// working copy.
func (x *Step) FollowMessage(t *record.Task, level uint64) {
	h, fallsBack := &x.StoreInterval, level >= since.DefaultStoreIntervals
	matters := h.Phase == Computing || (fallsBack && h.every != 0)
	if !matters {
		return
	}
	bringsCode := fallsBack && hasSource(t.Body) // no worker has checked whether it can wait
	if bringsCode || !x.suitsWorkingCopy(t) {
		h.Wanted = byMessage
	}
}

// suitsWorkingCopy reports whether a message stays in the group, and can run wherever the parts
// can.
func (x *Step) suitsWorkingCopy(t *record.Task) bool {
	own, part := t.Options, x.Task.Options
	if !x.Has(t.Namespace) || t.IsTransaction() || own.Work != part.Work {
		return false
	}
	isFurtherNeed := func(need string) bool {
		_, isArch := kinds.ArchOf(need) // it comes with the program of the parts
		return !isArch && !kinds.IsLevel(need) && !slices.Contains(part.Needs, need)
	}
	asksForMore := t.Sending().Requires != nil || slices.ContainsFunc(own.Needs, isFurtherNeed)
	return !asksForMore && len(own.After) == 0
}

// MisplacesWorkingCopy reports whether a task would begin a working copy or a fast-path run on a
// worker that cannot keep it. Such a worker has joined after the store interval began.
func (l *Store) MisplacesWorkingCopy(t *record.Task, w *record.Worker) bool {
	x := l.StoreIntervalOf(t)
	if x == nil {
		return false
	}
	return (x.OpensFastPath(t) && !w.KnowsFastPaths()) || x.objectionTo(w) != NoCause
}

func DescribeLostHomeWorker(member string) string {
	return "the worker that had namespace " + member + " was lost or takes no more tasks"
}

// HasWorkingCopy reports whether a task must continue a working copy. The first task of a store
// interval can run anywhere.
func (l *Store) HasWorkingCopy(t *record.Task) bool {
	x := l.StoreIntervalOf(t)
	return x != nil && x.StoreInterval.workingCopies[x.Positions[t.Namespace]] > 0
}

// ExplainedStreak is the number of successive stored rounds from which the user learns their cause.
const ExplainedStreak = 3

var storeCauses = map[StoreCause]string{
	ByOtherWork:    "other tasks use its namespaces",
	byMessage:      "its messages leave the group, or need other code or resources than its cells",
	ByFiles:        "its rounds create files",
	ByDeployment:   "one of its namespaces has a deployment",
	ByEndingWorker: "a worker is near the end of its lifetime",
	ByFullMemory:   "the memory of a node is full",

	ByDrainingWorker: "its workers are drained or stop",
	bySpareWorker:    "further workers can take its namespaces",
	byLimit:          "its queue has limits",
	bySlowRound:      "a round takes about as long as a worker's --drain-timeout, or longer",
	byTurn:           "other work has its turn on its workers",

	byEffect:        "its code sets timers, sends requests or chooses IDs, or can wait, save checkpoints or import namespaces",
	byRepeatedRound: "a task has failed, or has done what only a stored round can do",
	byEarlyWorker:   "a worker runs an earlier release",
	byOpenWorker:    "a worker has no sandbox, so its methods could act outside the farm",
}

func (x *Step) describeStoreIntervals() record.StoreIntervalInfo {
	h := &x.StoreInterval
	v := record.StoreIntervalInfo{StoreEvery: h.every, StoredAt: h.storedAt, RunningRound: x.Round, Storing: h.Phase == Storing || h.Phase == Committing,
		Losses: h.Count, LossesInRow: h.inRow, LastLoss: h.LastLoss}
	if x.Failed > 0 {
		v.FailedRound, v.CatchesUp = h.failedRound, x.defersFailure()
	}
	v.IsDefault = h.cadence.isDefault
	if h.every != 0 && h.streak >= ExplainedStreak {
		v.StoresBecause = storeCauses[h.cause]
	}
	// The first reports of a round have the sizes of only some members, so the text waits for its
	// end.
	if h.every != 0 && h.shortage.lasts() && h.cause == ByShortage {
		v.StoresBecause = h.shortage.text
	}
	return v
}

// A loop that begins at the level DefaultStoreIntervals has store intervals without
// OpenStep.StoreEvery. Its user has asked for nothing, so an interval must never be worse than
// ordinary rounds. Before each interval, the loop therefore falls back to an ordinary round if:
//
//   - a round that repeats could repeat an effect outside the farm;
//   - the last round has needed a store of its own, because a store interval of one round only adds the tasks of that store;
//   - the last round was longer than the interval, because a loss would then cost that round of all
//     members.

func readCadence(r *wire.Reader) cadence {
	return cadence{hasDefault: r.Bool(), isDefault: r.Bool(), hasNoticed: r.Bool(), wasted: r.Int(), changed: r.Uint(), busy: r.Int(), longest: r.Int()}
}

// MeasureTask follows the report of any task. It learns from an ordinary round what a store
// interval would meet.
func (l *Store) MeasureTask(t *record.Task, c *record.Complete, chunks *blobs.ChunkStore, at record.Moment) {
	x := l.StepOf(t)
	if at.Level < since.DefaultStoreIntervals || x == nil || x.StoreInterval.every == 0 || x.StoreInterval.IsOpen() || !x.Has(t.Namespace) {
		return
	}
	h := &x.StoreInterval
	switch {
	case c.Status == record.Failure:
		h.catchUp.stayOrdinary(x.Round + RoundsAfterFailure)
	case c.Undraftable, earlyEffect(t, c, at) != "":
		h.want(byEffect)
	case c.Files != nil:
		h.want(ByFiles)
	}
	took := min(max(c.Duration, 0), record.MaxStoreEvery)
	h.cadence.changed += chunks.NewBytes(&c.Delta)
	h.cadence.busy, h.cadence.longest = h.cadence.busy+took, max(h.cadence.longest, took)
	l.Touch(x)
}

// MeasureRound follows the success of a round, before its clock stops.
func (d *WorkingCopyHomes) measureRound(x *Step, at record.Moment) {
	h, c := &x.StoreInterval, &x.StoreInterval.cadence
	if at.Level >= since.DefaultStoreIntervals && h.every != 0 && h.Pace.Since != 0 {
		took := at.Now - h.Pace.Since
		if hasStored := h.Number != 0; !hasStored {
			h.adaptStoreEvery(min(took, c.timeToStore(usualStoreRate)))
		}
		if max(took-c.timeToStore(worstStoreRate), ShortestRound) >= h.every {
			h.Wanted = byLongRound
		}
		d.noticeWaste(x, took, at)
	}
	c.changed, c.busy, c.longest = 0, 0, 0
}

// noticeWaste tells the user once if a setting keeps a loop with the default interval from most of
// its speed.
func (d *WorkingCopyHomes) noticeWaste(x *Step, took int64, at record.Moment) {
	h, c := &x.StoreInterval, &x.StoreInterval.cadence
	hasSetting := h.cause == byOpenWorker || (h.cause == ByShortage && h.shortage.lasts())
	if !c.isDefault || c.hasNoticed || !hasSetting || h.IsOpen() {
		c.wasted = 0
		return
	}
	slots := 0
	for _, w := range d.workers.All() {
		if x.couldUse(w) {
			slots += int(w.Slots)
		}
	}
	parallel := int64(max(min(slots, len(x.Group)), 1))
	computing := max(c.longest, c.busy/parallel) - c.timeToStore(usualStoreRate)
	if 2*computing >= took {
		c.wasted = 0
		return
	}
	c.wasted += min(took-max(computing, 0), maxWasteOfRound)
	if c.wasted < noticedWaste {
		return
	}
	c.hasNoticed = true
	text := "the loop spends most of its time storing each round, because "
	if h.cause == ByShortage {
		text += h.shortage.text
	} else {
		text += storeCauses[byOpenWorker] + "; if its rounds may repeat after a crash, add --store-every 5s (StoreEvery)"
	}
	d.steps.addNotice(x, text, at.Level)
}

// Fallback returns the reason why the next round of a loop is an ordinary one although nothing else
// prevents a store interval, or NoCause. lastRound is the reason for which the last round has
// needed a store.
func (x *Step) fallback(lastRound StoreCause, workers []*record.Worker) StoreCause {
	switch {
	case x.isCatchingUp():
	case lastRound != NoCause:
		return lastRound
	case x.Round < x.StoreInterval.catchUp.ordinaryUntil:
		return byRepeatedRound
	}
	for _, w := range workers {
		if cause := x.objectionTo(w); cause != NoCause && x.couldUse(w) {
			return cause
		}
	}
	return NoCause
}

// objectionTo returns the reason why a loop with the default interval keeps no working copy on a
// worker, or NoCause.
func (x *Step) objectionTo(w *record.Worker) StoreCause {
	_, lacksSandbox := kinds.NoSandboxIn(w.Has)
	switch {
	case !x.StoreInterval.cadence.isDefault:
	case !w.KnowsFallbacks():
		return byEarlyWorker
	case lacksSandbox && x.Task.Options.WorkKind().Name != kinds.Cell: // cells are isolated on each worker
		return byOpenWorker
	}
	return NoCause
}

// StagedPrefix, the number of a store interval and a position make the key of a reported delta.
const StagedPrefix = "Ss/"

// StorePortions is the size of the largest store that one entry applies, in portions. No reader can
// see such a store in part. A larger one keeps transactions waiting, see ReadsCommitting.
const StorePortions = 8

func (x *Step) stagedKey(position int) string {
	key := binary.BigEndian.AppendUint64([]byte(StagedPrefix), x.StoreInterval.Number)
	return string(binary.BigEndian.AppendUint32(key, uint32(position)))
}

// IsStoreTask reports whether a live task of a loop only reports a working copy. The round's parts
// have ended by then.
func (x *Step) IsStoreTask(t *record.Task) bool {
	return x.StoreInterval.Phase == Storing && t.IsPart()
}

func (l *Store) beginStore(x *Step, at record.Moment) {
	x.StoreInterval.Enter(Storing)
	x.StoreInterval.FastPath = fastPathRun{}
	x.StoreInterval.startClock(at)
	l.Changed(x, at.Now)
}

// StoreID returns the ID of the task that reports the working copy of a member.
func (x *Step) StoreID(position int) string {
	return x.ID + "/s" + strconv.FormatUint(x.StoreInterval.Number, 36) + "-" + strconv.Itoa(position)
}

// DecodeStaged reads the record that acceptStore has written. It panics if that is damaged.
func DecodeStaged(b []byte) (namespace string, c record.Delta) {
	r := wire.NewReader(b)
	version, namespace := r.Byte(), r.String()
	c, err := record.DecodeDelta(r.Bytes())
	if version != record.RecordVersion || err != nil || r.Done() != nil {
		panic("scheduler: the record of a store is damaged")
	}
	return namespace, c
}

// TakeStaged removes the delta of a member, if there is one. It first passes the delta to use.
func (l *Store) TakeStaged(x *Step, position int, chunks *blobs.ChunkStore, use func(*record.Delta)) {
	key := x.stagedKey(position)
	b := l.rec.Get(key)
	if b == nil {
		return
	}
	_, c := DecodeStaged(b)
	use(&c)
	for _, it := range c.Put {
		chunks.Unpin(it.Manifest)
	}
	l.rec.Delete(key)
}

// Only committed state may act outside the group of a loop. A message waits for its superstep
// anyway, so a store can come before it. But some effects begin with the report itself, and no drop
// could take them back. Below the level DefaultStoreIntervals, they fail their task. From then on,
// see interval.go.

// StoreIntervalsAllow checks the report of any task against the rules for the members of a loop
// with store intervals.
func (l *Store) StoreIntervalsAllow(t *record.Task, c *record.Complete, at record.Moment) record.Result {
	x := l.StepOf(t)
	if x == nil || !x.Has(t.Namespace) {
		return record.Result{Code: record.OK}
	}
	h := &x.StoreInterval
	if h.every == 0 && !h.IsOpen() {
		return record.Result{Code: record.OK}
	}
	if h.IsOpen() && !x.IsStoreTask(t) && !c.Delta.Empty() {
		return record.Refuse(record.Invalid, "the worker reported variables between two stores")
	}
	if deed := earlyEffect(t, c, at); deed != "" && at.Level < since.DefaultStoreIntervals {
		return record.Refuse(record.Invalid, "a loop with --store-every (StoreEvery) cannot %s: resume it without that flag", deed)
	}
	return record.Result{Code: record.OK}
}

// earlyEffect names something that a report would do before the next store, or returns "".
func earlyEffect(t *record.Task, c *record.Complete, at record.Moment) string {
	switch {
	case c.Status == record.Blocked:
		return "wait in farm.Wait"
	case c.Status == record.Incomplete, c.Status == record.Success && c.Access != nil:
		return "import namespaces"
	case c.Status != record.Success:
		return ""
	case c.Removes:
		return "remove its namespaces"
	case len(c.Replies) > 0:
		return "send requests"
	case len(c.Timers) > 0:
		return "set or cancel timers"
	}
	for _, child := range c.Submits {
		switch {
		case child.IsTimerLink(t, at):
			return "set or cancel timers"
		case !strings.Contains(child.ID, "/"):
			return "choose the IDs of tasks"
		case child.Options.UniqueOrNil() != nil:
			return "use unique keys"
		case child.Job != "":
			return "add tasks to jobs"
		}
	}
	return ""
}

// hasSource reports whether an encoded api.Work has source, and not only the call of a stored
// function.
func hasSource(body []byte) (has bool) {
	const sourceField = 1
	record.ReadFields(body, func(field uint64, _ []byte, _ bool) { has = has || field == sourceField })
	return has
}

// A timer, a request or a task with a chosen ID acts as soon as it exists, so a store interval must
// not create it. Repeating the round as an ordinary one would be wrong too: random code would draw
// again, and its rare events would become rarer. So from the level DefaultStoreIntervals on, the
// task succeeds, and the interval buffers its subtasks, its timers and the removal of its
// namespace. The loop stores after that superstep, and these effects begin in the command that
// decides the store. A removal empties the working copy at once, so the store has only what later
// messages of that superstep have created.
//
// Suppose that c3 sets a timer in round 50. The tasks that end after it in that superstep may send
// messages, and these must keep their place behind those of c3. So the store interval buffers the
// effects of all later reports too.

// EffectsPrefix, the number of a store interval and a counter make the key of the buffered effects
// of a report.
const EffectsPrefix = "Sr/"

// maxBufferedBytes limits the effects of one store interval, because one log entry applies them
// all.
const maxBufferedBytes = StorePortions * active.MaxWorkBudget

func readBufferedEffects(r *wire.Reader) bufferedEffects {
	return bufferedEffects{count: r.Uint(), bytes: r.Uint()}
}

// Effects is the content of such a record.
type Effects struct {
	Sender *record.Task     // as it was at its report
	Report *record.Complete // only with the effects
	pinned []*record.Submit // the subtasks whose arguments stay in the farm meanwhile
}

func (x *Step) effectsKey(index uint64) string {
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(EffectsPrefix), x.StoreInterval.Number), index))
}

func (e *Effects) record() []byte {
	b := wire.AppendBytes([]byte{record.RecordVersion}, e.Sender.Append(nil))
	return record.AppendSubmits(wire.AppendBytes(b, e.Report.AppendTo(nil)), e.pinned)
}

func DecodeEffects(b []byte) (e Effects, err error) {
	r := wire.NewReader(bytes.Clone(b))
	if v := r.Byte(); v != record.RecordVersion {
		return e, &record.VersionError{What: "record of withheld effects", Got: v, Want: record.RecordVersion}
	}
	if e.Sender, err = record.DecodeTask(r.Bytes()); err != nil {
		return e, err
	}
	c, err := record.DecodeCommand(wire.NewReader(r.Bytes()))
	if err != nil {
		return e, err
	}
	report, isReport := c.(*record.Complete)
	if !isReport {
		return e, wire.ErrCorrupt
	}
	e.Report = report
	if e.pinned, err = record.ReadSubmits(r); err != nil {
		return e, err
	}
	return e, r.Done()
}

// BuffersEffects reports whether the effects of a successful task in a store interval must wait for
// the store.
func (x *Step) BuffersEffects(t *record.Task, c *record.Complete, at record.Moment) bool {
	followsOthers := x.StoreInterval.buffered.count > 0 && len(c.Submits) > 0
	return at.Level >= since.DefaultStoreIntervals && (followsOthers || earlyEffect(t, c, at) != "")
}

// BufferEffects keeps the effects of a successful task, and returns the verdict for the rest of its
// report.
func (l *Store) BufferEffects(x *Step, t *record.Task, v record.Verdict, chunks *blobs.ChunkStore) record.Verdict {
	h, c, sender := &x.StoreInterval, v.Report, *t
	x.CountFastPathSupersteps(&sender, t)
	e := Effects{Sender: &sender, Report: &record.Complete{Status: record.Success, Submits: c.Submits, Timers: c.Timers, Replies: c.Replies, Removes: c.Removes}}
	for _, child := range v.Children {
		if input := child.Options.AttachedOrNil().OnlyInput(); input != nil {
			chunks.Pin(input.Input)
			e.pinned = append(e.pinned, &record.Submit{Kind: record.Run, Options: &record.TaskOptions{Attached: input}})
		}
	}
	entry := e.record()
	l.rec.Put(x.effectsKey(h.buffered.count), entry)
	h.buffered.count++
	h.buffered.bytes += uint64(len(entry))

	rest := *c
	rest.Submits, rest.Timers, rest.Replies, rest.Removes = nil, nil, nil, false
	return record.Verdict{Report: &rest, Checked: v.Checked}
}

// TakeEffects removes the buffered effects of a store interval, and returns them in the order of
// their reports. The chunks of their arguments last until the end of the command. It panics if a
// record is damaged.
func (l *Store) TakeEffects(x *Step, chunks *blobs.ChunkStore) (list []Effects) {
	for i := range x.StoreInterval.buffered.count {
		e, err := DecodeEffects(l.rec.Get(x.effectsKey(i)))
		if err != nil {
			panic("scheduler: record of withheld effects: " + err.Error())
		}
		l.rec.Delete(x.effectsKey(i))
		for _, child := range e.pinned {
			chunks.Unpin(child.Options.Attached.Input)
		}
		list = append(list, e)
	}
	x.StoreInterval.buffered = bufferedEffects{}
	return list
}

// outgrowsStoreInterval reports whether a task has done what no store interval can buffer. n is its
// namespace.
//
// A task that waits or lacks an import has spoilt its working copy, but workers begin no working
// copy with such code (Complete.Undraftable). A buffered removal would cancel the messages of its
// namespace to itself too late. The calls of a fast-path run are no tasks, so no subtask can depend
// on them.
func (d *WorkingCopyHomes) outgrowsStoreInterval(x *Step, t *record.Task, c *record.Complete, n *record.Namespace) bool {
	switch {
	case c.Status == record.Blocked, c.Status == record.Incomplete:
		return true
	case c.Status == record.WorkingCopyLost:
		return c.Undraftable
	case c.Status != record.Success:
		return false
	case x.ReportsFastPath(t) && x.DependsOnCall(c.Submits):
		return true
	case !c.Removes:
		return x.StoreInterval.buffered.bytes > maxBufferedBytes && len(c.Submits) > 0
	}
	next := x.FirstBuffered(loopGate)
	isSuperstepReleased := next == nil || next.Link().Superstep > x.Superstep
	meetsOwnMessage := c.Undraftable || !isSuperstepReleased || slices.ContainsFunc(n.Tasks[1:], (*record.Task).IsOwnMessage)
	return meetsOwnMessage || !d.workers.Get(t.Worker).KnowsFallbacks()
}

// DependsOnCall reports whether one of the subtasks in a report depends on a task of the loop that
// is not among them.
func (x *Step) DependsOnCall(subtasks []*record.Submit) bool {
	isEarlier := map[string]bool{}
	isCall := func(id string) bool { return strings.HasPrefix(id, x.ID+"/") && !isEarlier[id] }
	for _, c := range subtasks {
		if c.Options != nil && slices.ContainsFunc(c.Options.Timing.After, isCall) {
			return true
		}
		isEarlier[c.ID] = true
	}
	return false
}

// The committed items of a member are outdated while it has a working copy. So any other task for
// that member, such as a cell, a set or a timer, waits outside the namespace queue as a deferred
// task, and the loop's tasks pass it. The store interval then ends with its round, and the rounds
// are ordinary while a member has such a task.
//
// Below the level RequestedStores, a few tasks enter a namespace queue in other ways, for example
// folds. joinNamespaceQueue then gives up the store interval, so a forgotten way costs time but
// changes no result.

// AddMembers lists the group of a loop whose store interval is open.
func (l *Store) addMembers(x *Step) {
	for _, name := range x.Group {
		l.members[name] = x
	}
}

// HasOtherWork reports whether other tasks want a member of a loop that has no live task itself.
func (f *DeferredTasks) HasOtherWork(x *Step, name string) bool {
	if other := f.steps.members[name]; other != nil && other != x {
		return true
	}
	return f.namespaces.Head(name) != nil || (f.HasWaiting(name) && !x.postponesSteering())
}

// StoreIntervalBefore returns another loop whose open store interval keeps a task out of its
// namespace queues, or nil.
func (l *Store) storeIntervalBefore(t *record.Task) *Step {
	if len(l.members) == 0 {
		return nil
	}
	for _, name := range t.OrderedNamespaces() {
		if x := l.members[name]; x != nil && x != l.StepOf(t) {
			return x
		}
	}
	return nil
}

// KeepsOut reports whether a task must wait for the store of another loop.
func (l *Store) AwaitsStore(t *record.Task, level uint64) bool {
	return (t.FoldOf == "" || level >= since.RequestedStores) && l.storeIntervalBefore(t) != nil
}

// HasFoldFor reports whether a fold task must follow earlier ones that have waited for a store.
func (f *DeferredTasks) HasFoldFor(t *record.Task) bool {
	isFold := func(t *record.Task) bool { return t.FoldOf != "" }
	return isFold(t) && slices.ContainsFunc(f.byNamespace[t.Namespace], isFold)
}

// ReadsCommitting reports whether a transaction could see a store that is applied only in part.
func (l *Store) ReadsCommitting(t *record.Task) bool {
	isCommitting := func(name string) bool {
		x := l.members[name]
		return x != nil && x.StoreInterval.Phase == Committing
	}
	return len(l.members) > 0 && t.IsTransaction() && slices.ContainsFunc(t.Namespaces(), isCommitting)
}

// LoseDeployedStoreIntervals gives up the store intervals with a member that has just got a
// deployment. From the level RequestedStores on, the leader has waited for their stores.
func (l *Store) LoseDeployedStoreIntervals(deploymentOf func(string) *record.Deployment, now int64) {
	isDeployed := func(name string) bool { return deploymentOf(name) != nil }
	for _, x := range l.loops {
		if x.StoreInterval.CanBeLost() && slices.ContainsFunc(x.Group, isDeployed) {
			l.LoseStoreInterval(x, "a deployment has taken over one of its namespaces", now)
		}
	}
}
