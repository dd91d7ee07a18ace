package scheduler

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// A timer, a request or a task with a chosen ID acts as soon as it exists, so a stretch must not create it.
// Repeating the round as an ordinary one would be wrong too: random code would draw again, and its rare
// events would become rarer. So from the level defaultStretches on, the task succeeds, and the stretch
// withholds its subtasks, its timers and the removal of its namespace. The loop stores after that wave, and
// these effects begin in the command that decides the store. A removal empties the draft at once, so the
// store has only what later messages of that wave have created.
//
// Suppose that c3 sets a timer in round 50. The tasks that end after it in that wave may send messages, and
// these must keep their place behind those of c3. So the stretch withholds the effects of all later reports too.

// effectsPrefix, the number of a stretch and a counter make the key of the withheld effects of a report.
const effectsPrefix = "Sr/"

// maxWithheldBytes limits the effects of one stretch, because one log entry applies them all.
const maxWithheldBytes = storePortions * maxPortion

// withheldEffects counts the records of a stretch.
type withheldEffects struct{ count, bytes uint64 }

func (e *withheldEffects) append(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, e.count), e.bytes)
}

func readWithheldEffects(r *wire.Reader) withheldEffects {
	return withheldEffects{count: r.Uint(), bytes: r.Uint()}
}

// effects is the content of such a record.
type effects struct {
	sender *TaskRecord // as it was at its report
	report *Complete   // only with the effects
	pinned []*Submit   // the subtasks whose arguments stay in the farm meanwhile
}

func (x *stepRecord) effectsKey(index uint64) string {
	return string(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte(effectsPrefix), x.stretch.number), index))
}

func (e *effects) record() []byte {
	b := wire.AppendBytes([]byte{recordVersion}, e.sender.append(nil))
	return appendSubmits(wire.AppendBytes(b, e.report.AppendTo(nil)), e.pinned)
}

func decodeEffects(b []byte) (e effects, err error) {
	r := wire.NewReader(bytes.Clone(b))
	if v := r.Byte(); v != recordVersion {
		return e, &VersionError{"record of withheld effects", v, recordVersion}
	}
	if e.sender, err = decodeTask(r.Bytes()); err != nil {
		return e, err
	}
	c, err := DecodeCommand(wire.NewReader(r.Bytes()))
	if err != nil {
		return e, err
	}
	report, isReport := c.(*Complete)
	if !isReport {
		return e, wire.ErrCorrupt
	}
	e.report = report
	if e.pinned, err = readSubmits(r); err != nil {
		return e, err
	}
	return e, r.Done()
}

// withholdsEffects reports whether the effects of a successful task in a stretch must wait for the store.
func (x *stepRecord) withholdsEffects(t *TaskRecord, c *Complete, at moment) bool {
	followsOthers := x.stretch.withheld.count > 0 && len(c.Submits) > 0
	return at.level >= defaultStretches && (followsOthers || earlyEffect(t, c, at) != "")
}

// withholdEffects keeps the effects of a successful task, and returns the verdict for the rest of its report.
func (l *stepStore) withholdEffects(x *stepRecord, t *TaskRecord, v verdict, chunks *chunkStore) verdict {
	h, c, sender := &x.stretch, v.report, *t
	x.countSprintedWaves(&sender, t)
	e := effects{sender: &sender, report: &Complete{Status: Success, Submits: c.Submits, Timers: c.Timers, Replies: c.Replies, Removes: c.Removes}}
	for _, child := range v.children {
		if input := child.Options.attached().onlyInput(); input != nil {
			chunks.pin(input.Input)
			e.pinned = append(e.pinned, &Submit{Kind: Run, Options: &TaskOptions{Attached: input}})
		}
	}
	record := e.record()
	l.rec.Put(x.effectsKey(h.withheld.count), record)
	h.withheld.count++
	h.withheld.bytes += uint64(len(record))

	rest := *c
	rest.Submits, rest.Timers, rest.Replies, rest.Removes = nil, nil, nil, false
	return verdict{report: &rest, checked: v.checked}
}

// takeEffects removes the withheld effects of a stretch, and returns them in the order of their reports.
// The chunks of their arguments last until the end of the command. It panics if a record is damaged.
func (l *stepStore) takeEffects(x *stepRecord, chunks *chunkStore) (list []effects) {
	for i := range x.stretch.withheld.count {
		e, err := decodeEffects(l.rec.Get(x.effectsKey(i)))
		if err != nil {
			panic("scheduler: record of withheld effects: " + err.Error())
		}
		l.rec.Delete(x.effectsKey(i))
		for _, child := range e.pinned {
			chunks.unpin(child.Options.Attached.Input)
		}
		list = append(list, e)
	}
	x.stretch.withheld = withheldEffects{}
	return list
}

// decideStore commits a stretch whose members have all reported their drafts, and lets its effects begin.
//
// Other work may have taken an ID or used up a limit since their reports. Their senders would then have
// failed, but the drafts have their changes. So the loop repeats that round as an ordinary one.
func (s *State) decideStore(x *stepRecord) {
	list, b := s.steps.takeEffects(x, s.blobs.chunks), s.newBatch()
	children := make([][]*Submit, len(list))
	for i, e := range list {
		submits, r := s.retention.tiedSubmits(e.sender, e.report, s.Level)
		if r.Code == OK {
			children[i], r = b.admit(e.sender, submits)
		}
		if r.Code != OK {
			s.steps.repeatRound(x, x.round, s.Clock)
			return
		}
	}
	x.stretch.enter(committing)
	for i, e := range list {
		s.createSubtasks(e.sender, e.report, children[i])
		if e.report.Removes {
			s.followOwnRemoval(e.sender)
			s.removeOwnNamespace(e.sender)
		}
	}
}

// outgrowsStretch reports whether a task has done what no stretch can withhold. n is its namespace.
//
// A task that waits or lacks an import has spoilt its draft, but workers begin no draft with such code
// (Complete.Undraftable). A withheld removal would cancel the messages of its namespace to itself too late.
// The calls of a sprint are no tasks, so no subtask can depend on them.
func (d *draftHolders) outgrowsStretch(x *stepRecord, t *TaskRecord, c *Complete, n *NamespaceRecord) bool {
	switch {
	case c.Status == Blocked, c.Status == Incomplete:
		return true
	case c.Status == DraftLost:
		return c.Undraftable
	case c.Status != Success:
		return false
	case x.reportsSprint(t) && x.dependsOnCall(c.Submits):
		return true
	case !c.Removes:
		return x.stretch.withheld.bytes > maxWithheldBytes && len(c.Submits) > 0
	}
	next := x.firstHeld(loopGate)
	isWaveAdmitted := next == nil || next.link().wave > x.wave
	meetsOwnMessage := c.Undraftable || !isWaveAdmitted || slices.ContainsFunc(n.tasks[1:], (*TaskRecord).isOwnMessage)
	return meetsOwnMessage || !d.workers.get(t.Worker).knowsFallbacks()
}

// dependsOnCall reports whether one of the subtasks in a report depends on a task of the loop that is not among them.
func (x *stepRecord) dependsOnCall(subtasks []*Submit) bool {
	isEarlier := map[string]bool{}
	isCall := func(id string) bool { return strings.HasPrefix(id, x.id+"/") && !isEarlier[id] }
	for _, c := range subtasks {
		if c.Options != nil && slices.ContainsFunc(c.Options.Timing.After, isCall) {
			return true
		}
		isEarlier[c.ID] = true
	}
	return false
}
