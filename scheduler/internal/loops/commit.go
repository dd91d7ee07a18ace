package loops

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/active"
	"farm/scheduler/internal/blobs"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// A store commits all working copies of an interval together, in two phases. First a task in each
// member reports its working copy as a delta, which Stage keeps in a record. The last report
// decides the store. TakeStaged then hands the deltas out, over several log entries if they are
// large, and CloseInterval counts the rounds as done. A loss before the decision drops the staged
// deltas.

// StagedPrefix begins the key of a reported delta. The number of the store interval and the
// position of the member follow.
const StagedPrefix = "Ss/"

// StorePortions is the size of the largest store that one entry applies, as a multiple of the work
// budget of an entry. No reader can see such a store in part. While a larger store is applied,
// ReadsCommitting keeps transactions waiting.
const StorePortions = 8

// beginStore lets State.advanceStore create the tasks that report the working copies.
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

// IsStoreTask reports whether a live task of a loop only reports a working copy. The round's parts
// have ended by then.
func (x *Step) IsStoreTask(t *record.Task) bool {
	return x.StoreInterval.Phase == Storing && t.IsPart()
}

// Stage keeps the checked delta of a member in a record until the store is decided or lost.
func (l *Store) Stage(x *Step, member string, c *record.Delta, chunks *blobs.ChunkStore) {
	for _, it := range c.Put {
		chunks.Pin(it.Manifest)
	}
	b := wire.AppendString([]byte{record.RecordVersion}, member)
	l.rec.Put(x.stagedKey(x.Positions[member]), wire.AppendBytes(b, c.Encode()))
}

func (x *Step) stagedKey(position int) string {
	key := binary.BigEndian.AppendUint64([]byte(StagedPrefix), x.StoreInterval.Number)
	return string(binary.BigEndian.AppendUint32(key, uint32(position)))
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

// DecodeStaged reads the record that Stage has written. It panics if that is damaged.
func DecodeStaged(b []byte) (namespace string, c record.Delta) {
	r := wire.NewReader(b)
	version, namespace := r.Byte(), r.String()
	c, err := record.DecodeDelta(r.Bytes())
	if version != record.RecordVersion || err != nil || r.Done() != nil {
		panic("scheduler: the record of a store is damaged")
	}
	return namespace, c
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
	// An interval with more than one round has been worth its store.
	if hasPaid := x.Round > x.Done+1; hasPaid && at.Level >= since.DefaultStoreIntervals {
		h.Wanted = NoCause // so the next round begins a store interval
	}
	h.catchUp.failedAttempts -= min(h.catchUp.failedAttempts, 1)
	h.halvings -= min(h.halvings, 1)
	h.inRow = 0
	l.storeRounds(x, x.Round-1, at)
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
// messages, and these must stay behind those of c3. So the store interval buffers the
// effects of all later reports too.
//
// So a loop normally repeats no round because of what its code did. In four cases it repeats one
// round, and then stores after each task until it gets other code (see outgrowsStoreInterval):
//
//   - A namespace removes itself, and has a later message from itself in that superstep, or sends
//     itself one.
//   - The buffered effects of one superstep exceed maxBufferedBytes.
//   - A subtask depends on its sender, or on another call of a round on the fast path.
//   - A function value in a variable waits, or imports a namespace.
//
// A round also repeats if other work has made one of its effects impossible before the store.

// Effects has what one report would have started at once: its subtasks, timers, replies and the
// removal of its namespace. A record keeps them until the store.
type Effects struct {
	Sender *record.Task     // as it was at its report
	Report *record.Complete // only with the effects
	pinned []*record.Submit // the subtasks whose arguments stay in the farm meanwhile
}

// bufferedEffects counts the records of Effects in a store interval, and their bytes.
type bufferedEffects struct{ count, bytes uint64 }

// EffectsPrefix begins the key of the buffered effects of a report. The number of the store
// interval and a counter follow.
const EffectsPrefix = "Sr/"

// maxBufferedBytes limits the effects of one store interval, because one log entry applies them
// all.
const maxBufferedBytes = StorePortions * active.MaxWorkBudget

// BuffersEffects reports whether the effects of a successful task in a store interval must wait for
// the store.
func (x *Step) BuffersEffects(t *record.Task, c *record.Complete, at record.Moment) bool {
	followsOthers := x.StoreInterval.buffered.count > 0 && len(c.Submits) > 0
	return at.Level >= since.DefaultStoreIntervals && (followsOthers || earlyEffect(t, c, at) != "")
}

// earlyEffect names something that a report would do before the next store, or returns "".
func earlyEffect(t *record.Task, c *record.Complete, at record.Moment) string {
	switch {
	case c.Status == record.Blocked:
		return "wait in farm.Wait"
	// An Incomplete attempt could not start, and asks for namespaces to import. Only a transaction
	// has an Access.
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
		// Only an ID that is derived from the parent's ID has a slash.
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

// BufferEffects keeps the effects of a successful task, and returns the verdict for the rest of its
// report.
func (l *Store) BufferEffects(x *Step, t *record.Task, v record.Verdict, chunks *blobs.ChunkStore) record.Verdict {
	h, c, sender := &x.StoreInterval, v.Report, *t
	x.CountFastPathSupersteps(&sender, t)
	e := Effects{Sender: &sender, Report: &record.Complete{Status: record.Success, Submits: c.Submits, Timers: c.Timers, Replies: c.Replies, Removes: c.Removes}}
	for _, child := range v.Children {
		if input := child.Options.AttachedOrNil().OnlyInput(); input != nil {
			chunks.Pin(input.Input)
			// This Submit is never submitted. It only carries the attachment in the record.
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

func (x *Step) effectsKey(index uint64) string {
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(EffectsPrefix), x.StoreInterval.Number), index))
}

func (e *Effects) record() []byte {
	b := wire.AppendBytes([]byte{record.RecordVersion}, e.Sender.Append(nil))
	return record.AppendSubmits(wire.AppendBytes(b, e.Report.AppendTo(nil)), e.pinned)
}

// DecodeEffects reads a record with EffectsPrefix.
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
	// The task removes its namespace. It is the first of n.Tasks, so the others would follow it.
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
