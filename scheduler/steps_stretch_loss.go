package scheduler

import (
	"fmt"
	"slices"
)

// A stretch that lacks one draft is worthless, because the other members have sent to it and received from
// it. So a loss drops all tasks, votes and deltas of the stretch, and the loop continues after its stored
// round. Each loss halves the interval, and each store doubles it again.
//
// A task that fails drops the stretch too, see steps_stretch_failure.go.

// maxLossCause is the greatest length of losses.lastLoss in characters.
const maxLossCause = 300

// losses has the facts about a loop's dropped stretches.
type losses struct {
	count    uint64
	inRow    uint64 // since the last store
	halvings uint64 // of the interval
	lastLoss string

	failedRound  uint64 // the failed tasks of the loop belong to this dropped round; otherwise 0
	retriedRound uint64 // below the level defaultStretches: the round of the last failure that has used a retry
	retries      uint64 // used in that round

	// A repeated round has new task IDs. The parts after renamedAfter have suffix in place of the
	// step's serial, and the parts of that round have keptSuffix. Both are 0 before the first loss.
	renamedAfter, suffix, keptSuffix uint64
}

// suffixOf returns the number at the end of the IDs of a round's parts.
func (x *stepRecord) suffixOf(round uint64) uint64 {
	switch h := &x.stretch; {
	case h.suffix == 0:
		return x.serial
	case round <= h.renamedAfter:
		return h.keptSuffix
	default:
		return h.suffix
	}
}

// loseStretch lets a loop repeat the rounds of its stretch.
func (l *stepStore) loseStretch(x *stepRecord, cause string, now int64) {
	h := &x.stretch
	if !h.canBeLost() {
		return
	}
	h.count++
	h.inRow++
	h.halvings = min(h.halvings+1, maxHalvings)
	h.lastLoss = fmt.Sprintf("%.*s", maxLossCause, cause)
	l.abandonStretch(x, now)
}

// abandonStretch lets advanceStep drop the stretch of a loop, unless there is none or its store is decided.
func (l *stepStore) abandonStretch(x *stepRecord, now int64) {
	if x.stretch.canBeLost() {
		x.stretch.enter(lost)
		l.changed(x, now)
	}
}

// isDropped reports whether a live task belongs to a lost stretch. It must not run on the committed items.
func (l *stepStore) isDropped(t *TaskRecord) bool {
	x := l.of(t)
	return x != nil && (x.stretch.phase == lost || x.stretch.phase == discarding)
}

// dropSpoilt gives up a stretch that cannot take the report of one of its tasks, and reports whether it has.
// checked is the result of the report's checks.
func (d *draftHolders) dropSpoilt(x *stepRecord, t *TaskRecord, c *Complete, checked Result, at moment) bool {
	hasRunCode := at.level >= defaultStretches && !x.isStoreTask(t)
	hasRetry := c.Status == Failure && checked.Code == OK && t.Retries > 0 && !t.Cancelling
	switch {
	case hasRunCode && d.outgrowsStretch(x, t, c, d.namespaces.get(t.Namespace)):
		d.steps.repeatRound(x, maxRounds, at.now)
		return true
	case hasRunCode && hasRetry:
		d.steps.retryInStretch(x, t, c, at.now)
		return true
	}
	cause := x.lossInReport(t, c, checked)
	if cause == "" {
		return false
	}
	if hasRunCode && c.Status == DraftLost { // the round may be to blame, for example if it needs too much memory
		x.catchUpToRound(x.round)
	}
	d.steps.loseStretch(x, cause, at.now)
	return true
}

// lossInReport returns the cause for which the report of a task in a stretch is a loss, or "".
// checked is the result of the report's checks.
func (x *stepRecord) lossInReport(t *TaskRecord, c *Complete, checked Result) string {
	h := &x.stretch
	continuesDraft := c.Stretch == h.number && c.Draft == h.drafts[x.positions[t.Namespace]]
	if cause := x.lossAroundSprint(t, c, checked); cause != "" {
		return cause
	}
	switch {
	case c.Status == DraftLost, c.Status.faulted(), c.Status == Elsewhere:
		return fmt.Sprintf("worker %s has lost the variables of namespace %s: %s", t.Worker, t.Namespace, c.Cause)
	case c.Status == Success && !continuesDraft:
		return fmt.Sprintf("worker %s had outdated variables of namespace %s", t.Worker, t.Namespace)
	case x.isStoreTask(t) && (checked.Code != OK || c.Status != Success):
		return fmt.Sprintf("namespace %s could not be stored: %s%s", t.Namespace, checked.Detail, c.Cause)
	case c.Status == Failure && checked.Code == OK && x.usesRetry(t):
		return fmt.Sprintf("a task in namespace %s has failed in round %d, and had a retry left: %s", t.Namespace, x.round, c.Cause)
	}
	return ""
}

// usesRetry reports whether a task that fails has a retry left, and counts it. The task does not outlive
// its stretch, so all failures of one round share the count.
func (x *stepRecord) usesRetry(t *TaskRecord) bool {
	h := &x.stretch
	if h.retriedRound != x.round {
		h.retriedRound, h.retries = x.round, 0
	}
	if t.Cancelling || h.retries >= uint64(t.Retries) {
		return false
	}
	h.retries++
	return true
}

// leaveStretch follows the end of a task in a loop, before leaveStep counts it.
func (l *stepStore) leaveStretch(x *stepRecord, t *TaskRecord, at moment) {
	h := &x.stretch
	switch {
	case x.isStoreTask(t) && t.State == Succeeded:
		t.link().void = true
	case x.isStoreTask(t):
		t.link().void = true
		l.loseStretch(x, "the task that stores namespace "+t.Namespace+" has failed or was cancelled", at.now)
	case l.isDropped(t), x.opensSprint(t) && t.State == Succeeded:
		t.link().void = true
	case t.State != Succeeded && h.canBeLost():
		l.failInStretch(x, t, at)
	case t.State == Failed && h.catchUp.isSkipped && x.continuesFailure(t):
		t.link().void, h.catchUp.isSkipped = true, false
	}
}

// revokeStretch takes the drafts of a lost stretch from their workers. Each member gets a new epoch
// with its next task. A holder that has reported its draft has a version that will get other content.
func (s *State) revokeStretch(x *stepRecord) {
	x.stretch.enter(discarding)
	if p := &x.stretch.sprint; p.phase != noSprint {
		s.emit(Effect{Kind: SprintDropped, Version: p.number})
		*p = sprint{}
	}
	for _, name := range x.group {
		n := s.namespaces.get(name)
		if n == nil {
			continue
		}
		forget := Effect{Kind: NamespaceRemoved, Namespace: name, Worker: n.Worker, Incarnation: n.Incarnation}
		s.revokeNamespace(n)
		s.emit(forget)
	}
	s.releaseMembers(x)
}

// dropStretch removes a portion of the tasks and deltas of a lost stretch. After the last portion,
// the loop is at the end of its stored round.
func (s *State) dropStretch(x *stepRecord) {
	h := &x.stretch
	for _, t := range slices.Backward(s.live.where(func(t *TaskRecord) bool { return s.steps.of(t) == x })) {
		if !s.mayDo(stepping) {
			return
		}
		s.entry.spend(stepping, t)
		s.cancelTask(t)
	}
	for ; h.cursor < uint64(len(x.group)); h.cursor++ {
		if !s.mayDo(stepping) {
			return
		}
		s.steps.takeStaged(x, int(h.cursor), s.blobs.chunks, func(c *Delta) { s.entry.spent[stepping] += uint64(c.Size()) })
		s.entry.spent[stepping] += recordBytes
		for round := max(x.round-1, x.done+1); round <= x.round; round++ {
			s.retention.forgetPart(x, round, int(h.cursor), s.moment())
		}
	}
	s.steps.takeEffects(x, s.blobs.chunks)
	s.Order++
	h.renamedAfter, h.keptSuffix, h.suffix = x.done, x.suffixOf(x.done), s.Order
	h.proven = x.isCatchingUp() && h.inRow == 0 // an ordinary round could fail halfway
	h.pace.since = 0
	h.enter(closed)
	s.steps.journalDropped(x, x.done, s.Level)
	x.round, x.created = x.done, uint64(len(x.group))
	x.refusal, x.refused, x.stalled = "", false, nil
}
