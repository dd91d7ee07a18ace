package scheduler

import "farm/internal/base/wire"

// A task that fails has spoilt its draft, and with it the stretch. From the level defaultStretches on, the
// loop then catches up: it computes the rounds before the failure again, and stores them. So the members
// show what they would show after ordinary rounds.
//
// Suppose that the last store has round 10, and a task fails in round 17. That task stays as the failure of
// the loop, because random code might not fail again. The loop repeats the rounds 11 to 16, and only then
// counts as failed. Round 17 runs again, as an ordinary round, after a repair or if the task has a retry left.
//
// Random code can also fail while the loop catches up. That is a setback, and the first error stays. Each
// setback halves the rounds up to the next store, and the loop gives up when a single round keeps failing.

const (
	// roundsAfterFailure is the number of ordinary rounds after a failed attempt. In these, a retry costs one task and no stretch.
	roundsAfterFailure = 10
	// triesOfRound is 1 << the number of further setbacks after which a loop gives up a stretch of one round.
	triesOfRound = 1 << 3
)

// catchUp has the facts about the last stretch that a task has spoilt. It is zero below the level defaultStretches.
type catchUp struct {
	last          uint64 // the loop catches up until it has stored this round
	setbacks      uint64 // each store takes one back
	ordinaryUntil uint64 // no later round up to this one is in a stretch

	// The repeated round has new tasks. These fields let one of them continue the task that has failed.
	round, position uint64
	inPart          bool // otherwise a message has failed
	usesRetry       bool // the next failure there counts twice
	isSkipped       bool // the next failure there does not stall the loop, see SkipMessage
}

func (c *catchUp) append(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.last), c.setbacks), c.ordinaryUntil)
	b = wire.AppendUint(wire.AppendUint(b, c.round), c.position)
	return wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.inPart), c.usesRetry), c.isSkipped)
}

func readCatchUp(r *wire.Reader) catchUp {
	return catchUp{last: r.Uint(), setbacks: r.Uint(), ordinaryUntil: r.Uint(), round: r.Uint(), position: r.Uint(),
		inPart: r.Bool(), usesRetry: r.Bool(), isSkipped: r.Bool()}
}

// restUntil keeps the rounds up to the given one out of stretches.
func (c *catchUp) restUntil(round uint64) { c.ordinaryUntil = max(c.ordinaryUntil, round) }

func (x *stepRecord) isCatchingUp() bool { return x.stretch.catchUp.last > x.done }

// reachedRound returns the newest round that a loop has begun, even if it has gone back to catch up.
func (x *stepRecord) reachedRound(level uint64) uint64 {
	if level >= defaultStretches && x.failed > 0 {
		return max(x.round, x.stretch.failedRound)
	}
	return max(x.round, x.stretch.catchUp.last)
}

// defersFailure reports whether a loop catches up before its failure counts.
func (x *stepRecord) defersFailure() bool {
	return x.isCatchingUp() && x.stretch.failedRound != 0 && x.failed == 1
}

// lastOfStretch returns the round with which the open stretch ends at the latest.
func (x *stepRecord) lastOfStretch() uint64 {
	if !x.isCatchingUp() {
		return x.rounds
	}
	c := &x.stretch.catchUp
	return min(x.rounds, x.done+max((c.last-x.done)>>c.setbacks, 1))
}

// catchUpToRound plans the rounds after the end of a stretch whose present round is spoilt. That round and
// those up to ordinaryUntil will be ordinary ones.
func (x *stepRecord) catchUpToRound(ordinaryUntil uint64) {
	c := &x.stretch.catchUp
	if x.stretch.failedRound == 0 {
		c.last, c.setbacks = x.round-1, 0
		c.restUntil(ordinaryUntil)
		return
	}
	c.setbacks++
	if !x.isCatchingUp() || (c.last-x.done)*triesOfRound>>c.setbacks == 0 {
		c.last = x.done
	}
}

// repeatRound drops a stretch whose present round must run as an ordinary one. That is no loss.
func (l *stepStore) repeatRound(x *stepRecord, ordinaryUntil uint64, now int64) {
	x.catchUpToRound(ordinaryUntil)
	l.abandonStretch(x, now)
}

// rememberFailure records the task that has spoilt a stretch.
func (x *stepRecord) rememberFailure(t *TaskRecord, usesRetry bool) {
	c := &x.stretch.catchUp
	standsForMessage := x.reportsSprint(t) && x.stretch.sprint.wave > 0
	c.round, c.position, c.inPart = x.round, uint64(x.positions[t.Namespace]), t.isPart() && !standsForMessage
	c.usesRetry, c.isSkipped = usesRetry, false
}

// retryInStretch follows the failure of a task that has a retry left. An attempt with a checkpoint
// repeats without using that retry, because the checkpoint goes with its task.
func (l *stepStore) retryInStretch(x *stepRecord, t *TaskRecord, c *Complete, now int64) {
	if x.stretch.failedRound == 0 && !c.Undraftable {
		x.rememberFailure(t, true)
	}
	l.repeatRound(x, x.round+roundsAfterFailure, now)
}

// failInStretch follows the end of a task in a stretch that has failed for good, or was cancelled.
func (l *stepStore) failInStretch(x *stepRecord, t *TaskRecord, at moment) {
	h := &x.stretch
	switch {
	case at.level < defaultStretches:
		h.failedRound = x.round
	case h.failedRound == 0:
		x.catchUpToRound(x.round)
		x.rememberFailure(t, false)
		h.failedRound = x.round
	case t.State == Cancelled:
		t.link().void = true
		h.catchUp.last = min(h.catchUp.last, x.round-1)
	default:
		t.link().void = true
		x.catchUpToRound(x.round)
	}
	l.abandonStretch(x, at.now)
}

// continuesFailure reports whether a task of a loop, which can be nil, may take the place of the one that has spoilt a stretch.
func (x *stepRecord) continuesFailure(t *TaskRecord) bool {
	if x == nil || x.stretch.catchUp.round == 0 || x.stretch.isOpen() {
		return false
	}
	c := &x.stretch.catchUp
	return c.round == x.round && x.group[c.position] == t.Namespace && c.inPart == t.isPart()
}

// takeUsedRetries returns the number of retries that a failed task has used in a dropped stretch.
func (l *stepStore) takeUsedRetries(t *TaskRecord) uint32 {
	x := l.of(t)
	if !x.continuesFailure(t) || !x.stretch.catchUp.usesRetry {
		return 0
	}
	x.stretch.catchUp.usesRetry = false
	l.touch(x)
	return 1
}

// isSpoilt reports whether a finished task has failed in a stretch that was dropped. An ordinary round
// can fail too while the loop catches up.
func (l *stepStore) isSpoilt(t *TaskRecord) bool {
	if !t.stallsLoop() {
		return false
	}
	h := &l.of(t).stretch
	return h.failedRound != 0 && (h.phase != closed || t.link().sent < h.suffix)
}

// standsForMessage reports whether a finished task is spoilt by the failure of a message.
func (l *stepStore) standsForMessage(t *TaskRecord) bool {
	if !l.isSpoilt(t) {
		return false
	}
	h := &l.of(t).stretch
	return t.State == Failed && h.catchUp.round == h.failedRound && !h.catchUp.inPart
}

// repairSpoilt lets the loop of a spoilt task repeat its round.
func (l *stepStore) repairSpoilt(t *TaskRecord, retention *retentionStore, at moment) {
	if at.level >= defaultStretches {
		l.of(t).stretch.failedRound = 0
	}
	l.uncountFailure(t, at.now)
	retention.forgetFinished(t, at)
}
