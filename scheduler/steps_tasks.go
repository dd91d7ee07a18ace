package scheduler

import (
	"encoding/binary"
	"slices"
	"strings"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
)

// stepLink makes a task a part or a message of a step. The step of a live task is always open.
type stepLink struct {
	id     string
	serial uint64
	wave   uint64 // 0 for a part, and one more than its sender's for a message
	sender uint64 // position of the group's last namespace on its way; the own position of a part
	sent   uint64 // counters.Order when it joined the step; unlike the task's Order, it never changes
	rank   uint64 // its first Order in a line, which follows the order of its wave; 0 for a part
	parent uint64 // the rank of the task that has sent it
	phase  linkPhase
	inLoop bool

	createdFiles bool // see markCreatedFiles

	heldIndex heap.Position
	dismissed bool // see dismissMessage; the link ends in the same entry, so this is not stored
	void      bool // the task has stored a draft, or its stretch was dropped; it ends without a record
}

// linkPhase is the progress of a live task on its way into a line.
type linkPhase byte

const (
	arriving linkPhase = iota // it is new, or waits for its dependencies
	withheld                  // it is in stepRecord.held
	admitted                  // its step does not keep it from running
)

func (k *stepLink) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendString(b, k.id), k.serial)
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, k.wave), k.sender), k.sent)
	b = wire.AppendUint(wire.AppendUint(b, k.rank), k.parent)
	b = wire.AppendBool(append(b, byte(k.phase)), k.inLoop)
	if k.createdFiles { // only from level 12 on
		b = wire.AppendBool(b, true)
	}
	return b
}

func readStepLink(r *wire.Reader) *stepLink {
	k := &stepLink{id: r.String(), serial: r.Uint(), wave: r.Uint(), sender: r.Uint(), sent: r.Uint(),
		rank: r.Uint(), parent: r.Uint(), phase: linkPhase(r.Byte()), inLoop: r.Bool()}
	k.createdFiles = len(r.Rest()) > 0 && r.Bool()
	return k
}

// link returns nil unless the task, which can be nil, belongs to a step.
func (t *TaskRecord) link() *stepLink {
	if t == nil || t.Options == nil {
		return nil
	}
	return t.Options.step
}

func (t *TaskRecord) isPart() bool                 { return t.link() != nil && t.link().wave == 0 }
func (t *TaskRecord) isWithheld() bool             { return t.link() != nil && t.link().phase == withheld }
func (t *TaskRecord) isVoid() bool                 { return t.link() != nil && t.link().void }
func (t *TaskRecord) isOfOtherStep(id string) bool { return t.link() != nil && t.link().id != id }

// IsDropped reports whether the farm has cancelled a task together with its lost stretch.
func (t *TaskRecord) IsDropped() bool { return t.State == Cancelled && t.isVoid() }

// hasFailedInStep reports whether a finished task leaves its step incomplete.
func (t *TaskRecord) hasFailedInStep() bool {
	hasFailed := t.State == Failed || t.State == Cancelled
	countsInStep := t.link() != nil && !t.link().void
	return hasFailed && countsInStep && !t.tie().replied
}

// stallsLoop reports whether a loop waits for the repair of a finished task. Such a task stays.
func (t *TaskRecord) stallsLoop() bool { return t.hasFailedInStep() && t.link().inLoop }

// of returns the step of a live task, or nil.
func (l *stepStore) of(t *TaskRecord) *stepRecord {
	if t.link() == nil {
		return nil
	}
	return l.open[t.link().id]
}

// failuresOfStep begins the keys of the records with the IDs of a step's failed and cancelled tasks.
func failuresOfStep(serial uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte("gs/"), serial))
}

func stepFailureKey(serial, sent uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(failuresOfStep(serial)), sent))
}

// failedInStep returns at most limit failed tasks of a step, in the order of stepLink.sent.
func (l taskTable) failedInStep(x *stepRecord, from uint64, limit int) (list []*TaskRecord) {
	for _, id := range l.failedIDs(x, from, limit) {
		list = append(list, l.find(id))
	}
	return list
}

// failedIDs is like failedInStep, but returns only the IDs.
func (l taskTable) failedIDs(x *stepRecord, from uint64, limit int) (ids []string) {
	l.rec.Scan(failuresOfStep(x.serial), stepFailureKey(x.serial, from), func(_ string, b []byte) bool {
		ids = append(ids, string(b[1:]))
		return len(ids) < limit
	})
	return ids
}

// partAllowed checks a client's submission that names a step.
func (l *stepStore) partAllowed(c *Submit) Result {
	if c.Step == "" {
		return Result{Code: OK}
	}
	x := l.find(c.Step)
	if x == nil {
		return refuse(NotFound, "there is no step %.200s", c.Step)
	}
	position, inGroup := x.positions[c.Namespace]
	if x.positions == nil { // the step is closed
		position = slices.Index(x.group, c.Namespace)
		inGroup = position >= 0
	}
	isOrdinary := c.Kind == Run && c.Options.fingerprint() == nil
	switch {
	case x.undone:
		return refuse(Conflict, "step %s was undone", x.id)
	case x.isLoop() || !inGroup || !isOrdinary || c.ID != x.partID(0, position):
		return refuse(Invalid, "task %.200s is not a cell of step %s", c.ID, x.id)
	}
	return Result{Code: OK}
}

// linkToStep gives a new task its step, if it has one. parent can be nil.
func (s *State) linkToStep(t *TaskRecord, c *Submit, parent *TaskRecord) {
	switch {
	case parent == nil && c.Step != "" && !c.scheduled:
		x := s.steps.find(c.Step)
		s.steps.reopen(x, s.Clock)
		x.sealed = false
		s.steps.recordLoan(x, c, s.Level)
		t.options().step = x.newLink(0, uint64(x.positions[t.Namespace]), s.Order+1)
		s.steps.markForPart(x, x.positions[t.Namespace], s.Level)
	case parent.link() != nil && t.Origin() != "":
		x := s.steps.of(parent)
		t.Options.step = x.linkFrom(parent, s.Order+1)
		t.recordSending(parent.Namespace, !x.canRestore(parent), s.Level)
		if x.isLoop() {
			x.lendOptions(t, s.Level)
			x.followMessage(t, s.Level)
			s.holders.storeBeforePausedMessage(x, t, s.Level)
			x.countSprintedWaves(t, parent)
			s.latecomers.keepOrderOfSending(t, &s.steps)
		}
	case parent != nil && parent.link() == nil && s.Level >= recordedSteps:
		mayBePart := parent.Parent == "" && parent.Namespace != ""
		isForOthers := t.Namespace != "" && t.Namespace != parent.Namespace
		if mayBePart && isForOthers && !t.startsLate() {
			parent.options().sentUnordered = true
		}
	}
}

// SentUnordered reports whether a client's task outside a recorded step has sent a message to
// another namespace. If the task is a part of a step without a record, that message can overtake a part.
func (t *TaskRecord) SentUnordered() bool { return t.Options != nil && t.Options.sentUnordered }

func (x *stepRecord) newLink(wave, sender, sent uint64) *stepLink {
	return &stepLink{id: x.id, serial: x.serial, wave: wave, sender: sender, sent: sent, inLoop: x.isLoop()}
}

// linkFrom returns the link for a message of one of the step's tasks.
func (x *stepRecord) linkFrom(parent *TaskRecord, sent uint64) *stepLink {
	sender := parent.link().sender
	if position, inGroup := x.positions[parent.Namespace]; inGroup {
		sender = uint64(position)
	}
	k := x.newLink(parent.link().wave+1, sender, sent)
	k.parent = parent.link().rank
	return k
}

// linkReply makes a waiting reply a message of its request's open step. reply can be nil.
func (s *State) linkReply(reply, request *TaskRecord) {
	x := s.steps.of(request)
	if x == nil || reply == nil || reply.link() != nil {
		return
	}
	s.Order++
	reply.Options.step = x.linkFrom(request, s.Order)
	reply.recordSending(request.Namespace, x.senderStays(request, s.tasks), s.Level) // the asking object wants it
	s.steps.count(reply, 1)
	if x.isLoop() {
		s.changeDemand(reply, func() { x.lendOptions(reply, s.Level) })
	}
	s.touch(reply)
}

// changeDemand lets a function change the needs and resources of a task that waits for others.
func (s *State) changeDemand(t *TaskRecord, change func()) {
	s.namespaces.countAwaiting(t, -1)
	s.placement.SetAvoided(&t.placing, nil) // see placement.SetRequirement
	change()
	t.updateRequirement(s.placement)
	s.updateBars(t)
	if s.Level >= revisedShares { // a replica that loads the task derives its share from the new demand
		s.updateSide(t)
	}
	s.namespaces.countAwaiting(t, 1)
}

// count adds a live task to the numbers of its step (by is 1), or subtracts it (-1).
func (l *stepStore) count(t *TaskRecord, by int) {
	x, k := l.of(t), t.link()
	x.live += by
	if k.wave == 0 {
		x.parts += by
	}
	if k.phase == admitted {
		x.admitted += by
	}
	switch {
	case k.inLoop:
		addToCount(x.inWave, k.wave, by)
	case k.wave == 0:
		addToCount(l.partsIn, t.Namespace, by)
	}
}

func addToCount[K comparable](counts map[K]int, key K, by int) {
	counts[key] += by
	if counts[key] == 0 {
		delete(counts, key)
	}
}

// allowsRetry checks that the step of a finished task still wants it.
func (l *stepStore) allowsRetry(t *TaskRecord) Result {
	if x := l.of(t); x != nil && x.ending {
		return refuse(Conflict, "step %s was undone or removed, so task %s must not run", x.id, t.ID)
	}
	return Result{Code: OK}
}

// rejoinStep opens the step of a failed task that runs again. If that step has expired or was
// undone, the task has none.
func (l *stepStore) rejoinStep(t *TaskRecord, now int64) {
	k := t.link()
	if k == nil {
		return
	}
	x := l.find(k.id)
	if x == nil || x.serial != k.serial || x.undone {
		t.Options.step = nil
		return
	}
	l.reopen(x, now)
	if x.isLoop() {
		x.failed--
	}
}

// enterStep counts a task that becomes live.
func (l *stepStore) enterStep(t *TaskRecord, now int64) {
	x := l.of(t)
	if x == nil {
		return
	}
	l.count(t, 1)
	x.shared = x.shared || t.By != x.by
	if t.isPart() {
		x.expect(x.positions[t.Namespace], false)
	}
	l.stepEvent(t, now)
}

// stepEvent lets the step of a task look at it again, if there is a step.
func (l *stepStore) stepEvent(t *TaskRecord, now int64) {
	x := l.of(t)
	if x == nil {
		return
	}
	if len(x.held) > 0 && t.isPart() && !x.isLoop() {
		x.gates = append(x.gates, x.positions[t.Namespace])
	}
	l.changed(x, now)
}

// leaveStep counts a task that has just become final.
func (s *State) leaveStep(t *TaskRecord) {
	x, k := s.steps.of(t), t.link()
	if x == nil {
		return
	}
	s.steps.count(t, -1)
	k.phase = arriving
	s.steps.stepEvent(t, s.Clock)
	s.steps.leaveStretch(x, t, s.moment())
	if k.inLoop && !t.isPart() && t.State == Succeeded {
		s.steps.counts.Messages++
	}
	position, inGroup := x.positions[t.Namespace]
	switch {
	case k.void:
	case k.dismissed:
		t.Options.step = nil
	case t.stallsLoop():
		x.failed++
		x.stalled = append(x.stalled, t.Namespace)
	case t.isSpentMessage():
		t.Options.Keep = MinKeep
	case x.isLoop() || !inGroup || t.State != Succeeded:
	case t.isPart():
		x.members[position] |= partSucceeded
	default:
		t.markCreatedFiles(s.Level)
		x.markIfOvertaken(position, t, s.tasks)
	}
}

// markIfOvertaken follows the success of a plain step's message in the namespace at a position.
func (x *stepRecord) markIfOvertaken(position int, message *TaskRecord, tasks taskTable) {
	if x.members[position]&partSucceeded != 0 {
		return
	}
	if part := tasks.byID[x.partID(0, position)]; part == nil || part.Order > message.Order { // an older part has waited for it
		x.members[position] |= partOvertaken
	}
}

// isSpentMessage reports whether a finished task is a message of a loop that no user will ask for.
// A chosen ID must stay taken.
func (t *TaskRecord) isSpentMessage() bool {
	k := t.link()
	if k == nil || !k.inLoop || k.wave == 0 || t.hasFailedInStep() {
		return false
	}
	return t.Job == "" && strings.Contains(t.ID, "/") && t.timing().Keep <= MinKeep
}

// storeFinished keeps a task that has just become final. The messages of a loop would displace all
// other tasks, so they stay only while another task needs their result.
func (s *State) storeFinished(t *TaskRecord) {
	isSpent := t.isSpentMessage() && s.dependencies.count[t.ID] == 0 && t.Options.tie == nil
	if t.State == Succeeded {
		sequelList{s.rec}.noteSuccess(t, s.Level)
	}
	if t.isVoid() || isSpent {
		s.blobs.chunks.unpin(t.LargeResult)
		s.retention.releaseFinished(t, s.moment())
		return
	}
	if t.State != Succeeded && s.Level >= recordedSequels {
		sequelList{s.rec}.watch(t, s.namespaces.getOrEmpty(t.Namespace))
	}
	rec := s.encoder.record(t)
	s.rec.Put("t/"+t.ID, rec)
	s.retention.retainTask(t, t.retainedBytes(len(rec)), s.moment())
}

// forgetFinished removes a finished task.
func (r *retentionStore) forgetFinished(t *TaskRecord, at moment) {
	r.removeRetained(t)
	r.releaseFinished(t, at)
}
