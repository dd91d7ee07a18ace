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
// deltas. The second half of this file keeps the effects, such as timers, that must wait for a
// store.

// StagedPrefix begins the key of a reported delta. The number of the store interval and the
// position of the member follow.
const StagedPrefix = "Ss/"

// StorePortions is the size of the largest store that one entry applies, as a multiple of the work
// budget of an entry. No reader can see such a store in part. While a larger store is applied,
// ReadsCommitting keeps transactions waiting.
const StorePortions = 8

// beginStore lets State.advanceStore create the tasks that report the working copies.
func (s *Store) beginStore(step *Step, at record.Moment) {
	step.StoreInterval.Enter(Storing)
	step.StoreInterval.FastPath = fastPathRun{}
	step.StoreInterval.startClock(at)
	s.Changed(step, at.Now)
}

// StoreID returns the ID of the task that reports the working copy of a member.
func (s *Step) StoreID(position int) string {
	return s.ID + "/s" + strconv.FormatUint(s.StoreInterval.Number, 36) + "-" + strconv.Itoa(position)
}

// IsStoreTask reports whether a live task of a loop only reports a working copy. Such a task is
// linked like a part, but the real parts of the round have ended by then.
func (s *Step) IsStoreTask(task *record.Task) bool {
	return s.StoreInterval.Phase == Storing && task.IsPart()
}

// Stage keeps the checked delta of a member in a record until the store is decided or lost.
func (s *Store) Stage(step *Step, member string, delta *record.Delta, chunks *blobs.ChunkStore) {
	for _, item := range delta.Put {
		chunks.Pin(item.Manifest)
	}
	b := wire.AppendString([]byte{record.RecordVersion}, member)
	s.records.Put(step.stagedKey(step.Positions[member]), wire.AppendBytes(b, delta.Encode()))
}

func (s *Step) stagedKey(position int) string {
	key := binary.BigEndian.AppendUint64([]byte(StagedPrefix), s.StoreInterval.Number)
	return string(binary.BigEndian.AppendUint32(key, uint32(position)))
}

// TakeStaged passes the staged delta of a member to the function use, and then removes it. It does
// nothing if the member has no staged delta.
func (s *Store) TakeStaged(step *Step, position int, chunks *blobs.ChunkStore, use func(*record.Delta)) {
	key := step.stagedKey(position)
	b := s.records.Get(key)
	if b == nil {
		return
	}
	_, delta := DecodeStaged(b)
	use(&delta)
	for _, item := range delta.Put {
		chunks.Unpin(item.Manifest)
	}
	s.records.Delete(key)
}

// DecodeStaged reads the record that Stage has written. It panics if the record is damaged.
func DecodeStaged(b []byte) (namespace string, delta record.Delta) {
	r := wire.NewReader(b)
	version, namespace := r.Byte(), r.String()
	delta, err := record.DecodeDelta(r.Bytes())
	if version != record.RecordVersion || err != nil || r.Done() != nil {
		panic("scheduler: the record of a store is damaged")
	}
	return namespace, delta
}

// ReleaseMembers forgets the working copies of a store interval that ends.
func (s *Store) ReleaseMembers(step *Step) {
	step.StoreInterval.acceptedTasks = nil
	for _, name := range step.Group {
		delete(s.intervalByMember, name)
	}
}

// CloseInterval ends a store interval whose deltas are all applied. The rounds before the present
// one then count as done. State.advanceLoop adds the present round if it is complete.
func (s *Store) CloseInterval(step *Step, at record.Moment) {
	interval := &step.StoreInterval
	interval.Enter(Closed)
	if interval.Pace.isRunning() {
		interval.adaptLength(at.Now - interval.Pace.Since)
	}
	step.measureStore(at)
	interval.Pace.stopClock(at.Now, &interval.Pace.store)
	// An interval with more than one round has been worth its store.
	if hasSeveralRounds := step.Round > step.Done+1; hasSeveralRounds && at.Level >= since.DefaultStoreIntervals {
		interval.Wanted = NoCause // so the next round begins a store interval
	}
	// Misses and losses have shortened the intervals (see loss.go). Each store takes one of each
	// back.
	interval.catchUp.misses -= min(interval.catchUp.misses, 1)
	interval.halvings -= min(interval.halvings, 1)
	interval.lossesInRow = 0
	s.markRoundsDone(step, step.Round-1, at)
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
	Report *record.Complete // has only the fields with effects
	pinned []*record.Submit // carry the large arguments of the subtasks, whose chunks stay pinned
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
func (s *Step) BuffersEffects(task *record.Task, report *record.Complete, at record.Moment) bool {
	followsOthers := s.StoreInterval.effects.count > 0 && len(report.Submits) > 0
	return at.Level >= since.DefaultStoreIntervals && (followsOthers || earlyEffect(task, report, at) != "")
}

// earlyEffect names something that a report would do before the next store, or returns "".
func earlyEffect(task *record.Task, report *record.Complete, at record.Moment) string {
	switch {
	case report.Status == record.Blocked:
		return "wait in farm.Wait"
	// An Incomplete attempt could not start, and asks for namespaces to import. Only a transaction
	// has an Access.
	case report.Status == record.Incomplete, report.Status == record.Success && report.Access != nil:
		return "import namespaces"
	case report.Status != record.Success:
		return ""
	case report.Removes:
		return "remove its namespaces"
	case len(report.Replies) > 0:
		return "send requests"
	case len(report.Timers) > 0:
		return "set or cancel timers"
	}
	for _, child := range report.Submits {
		switch {
		case child.IsTimerLink(task, at):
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
func (s *Store) BufferEffects(step *Step, task *record.Task, verdict record.Verdict, chunks *blobs.ChunkStore) record.Verdict {
	report := verdict.Report
	sender := *task
	step.CountFastPathSupersteps(&sender, task) // the subtasks will get their depth from this copy
	effects := Effects{
		Sender: &sender,
		Report: &record.Complete{
			Status:  record.Success,
			Submits: report.Submits, Timers: report.Timers, Replies: report.Replies, Removes: report.Removes,
		},
	}
	for _, child := range verdict.Children {
		if input := child.Options.AttachedOrNil().OnlyInput(); input != nil {
			chunks.Pin(input.Input)
			// This Submit is never submitted. It only carries the attachment in the record.
			effects.pinned = append(effects.pinned, &record.Submit{Kind: record.Run, Options: &record.TaskOptions{Attached: input}})
		}
	}
	encoded := effects.record()
	buffered := &step.StoreInterval.effects
	s.records.Put(step.effectsKey(buffered.count), encoded)
	buffered.count++
	buffered.bytes += uint64(len(encoded))

	rest := *report
	rest.Submits, rest.Timers, rest.Replies = nil, nil, nil
	rest.Removes = false
	return record.Verdict{Report: &rest, Checked: verdict.Checked}
}

// StoreForEffects begins a store if a superstep has ended whose tasks have buffered effects, and
// reports whether it has.
func (s *Store) StoreForEffects(step *Step, at record.Moment) bool {
	hasEndedSuperstep := !step.LacksParts() && step.liveBySuperstep[step.Superstep] == 0
	if !hasEndedSuperstep || step.StoreInterval.effects.count == 0 {
		return false
	}
	step.StoreInterval.Wanted = byEffect
	step.StoreInterval.recordCause(byEffect)
	s.beginStore(step, at)
	return true
}

// TakeEffects removes the buffered effects of a store interval, and returns them in the order of
// their reports. The chunks of their arguments last until the end of the command. It panics if a
// record is damaged.
func (s *Store) TakeEffects(step *Step, chunks *blobs.ChunkStore) (list []Effects) {
	for i := range step.StoreInterval.effects.count {
		effects, err := DecodeEffects(s.records.Get(step.effectsKey(i)))
		if err != nil {
			panic("scheduler: record of withheld effects: " + err.Error())
		}
		s.records.Delete(step.effectsKey(i))
		for _, child := range effects.pinned {
			chunks.Unpin(child.Options.Attached.Input)
		}
		list = append(list, effects)
	}
	step.StoreInterval.effects = bufferedEffects{}
	return list
}

func (s *Step) effectsKey(index uint64) string {
	key := binary.BigEndian.AppendUint64([]byte(EffectsPrefix), s.StoreInterval.Number)
	return string(binary.BigEndian.AppendUint64(key, index))
}

func (e *Effects) record() []byte {
	b := wire.AppendBytes([]byte{record.RecordVersion}, e.Sender.Append(nil))
	b = wire.AppendBytes(b, e.Report.AppendTo(nil))
	return record.AppendSubmits(b, e.pinned)
}

// DecodeEffects reads a record with EffectsPrefix.
func DecodeEffects(b []byte) (effects Effects, err error) {
	r := wire.NewReader(bytes.Clone(b))
	if v := r.Byte(); v != record.RecordVersion {
		return effects, &record.VersionError{What: "record of withheld effects", Got: v, Want: record.RecordVersion}
	}
	if effects.Sender, err = record.DecodeTask(r.Bytes()); err != nil {
		return effects, err
	}
	cmd, err := record.DecodeCommand(wire.NewReader(r.Bytes()))
	if err != nil {
		return effects, err
	}
	report, isReport := cmd.(*record.Complete)
	if !isReport {
		return effects, wire.ErrCorrupt
	}
	effects.Report = report
	if effects.pinned, err = record.ReadSubmits(r); err != nil {
		return effects, err
	}
	return effects, r.Done()
}

// outgrowsStoreInterval reports whether a task has done what no store interval can buffer. ns is
// the namespace of the task. Complete.Undraftable is the worker's own finding that the task does
// not fit into a store interval.
func (h *WorkingCopyHomes) outgrowsStoreInterval(step *Step, task *record.Task, report *record.Complete, ns *record.Namespace) bool {
	switch {
	case report.Status == record.Blocked, report.Status == record.Incomplete:
		// The task waits or lacks an import, which spoils its working copy. That is rare, because
		// workers begin no working copy if they see such code.
		return true
	case report.Status == record.WorkingCopyLost:
		return report.Undraftable
	case report.Status != record.Success:
		return false
	case step.ReportsFastPath(task) && step.DependsOnCall(report.Submits):
		// The calls of a fast-path run are no tasks, so no subtask can depend on them.
		return true
	case !report.Removes: // further subtasks would join effects that are already too large
		return step.StoreInterval.effects.bytes > maxBufferedBytes && len(report.Submits) > 0
	}
	// The task removes its namespace. That must cancel the messages of the namespace to itself, and
	// a buffered removal would come too late. Such a message can still wait at the gate, or in the
	// namespace queue behind the task. The gate is where the loop buffers its messages.
	next := step.FirstBuffered(loopGate)
	isSuperstepReleased := next == nil || next.Link().Superstep > step.Superstep
	mayHaveOwnMessage := report.Undraftable || !isSuperstepReleased || slices.ContainsFunc(ns.Tasks[1:], (*record.Task).IsOwnMessage)
	// A worker of an older release never sets Undraftable, so its report proves nothing.
	return mayHaveOwnMessage || !h.workers.Get(task.Worker).KnowsFallbacks()
}

// DependsOnCall reports whether one of the subtasks in a report depends on a task of the loop that
// is not among them.
func (s *Step) DependsOnCall(subtasks []*record.Submit) bool {
	isEarlier := map[string]bool{}
	isCall := func(id string) bool { return strings.HasPrefix(id, s.ID+"/") && !isEarlier[id] }
	for _, subtask := range subtasks {
		if subtask.Options != nil && slices.ContainsFunc(subtask.Options.Timing.After, isCall) {
			return true
		}
		isEarlier[subtask.ID] = true
	}
	return false
}
