package scheduler

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
)

// A bug of the scheduler can stop all nodes when some work becomes due, and would stop a restored
// farm again. So a restore can pause the whole farm until an administrator sends EndPause.
//
// The clock of a paused farm runs, and tokens expire. But no task starts, ends or expires by
// itself, no schedule fires, and no step advances. The farm refuses new work and data, and accepts
// the commands that read, cancel and remove. The consequences of these commands wait as well: the
// dependents of a cancelled task learn of its end after the pause. Such changes stay pending like
// those beyond a work budget, so the end of the pause is like the first entry after an outage.
//
// A large removal needs several entries, and a paused farm does continue it. But the backup can
// contain half a removal, whose next portion may be the one that meets the bug. So no removal
// continues until a client has asked for one since the restore.

// farmPause is the pause of a restored farm. The zero value is a farm that runs.
type farmPause struct {
	on       bool
	removing bool // a client has asked for a removal, and later entries must continue removals
}

// pauseKey is the key of the record that exists while the farm is paused.
const pauseKey = "Bp"

// Paused reports whether the farm was restored with a pause that has not ended.
func (s *State) Paused() bool { return s.pause.on }

func (p *farmPause) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of the pause", Got: v, Want: record.RecordVersion}
	}
	*p = farmPause{on: true, removing: r.Bool()}
	return r.Done()
}

func (s *State) setPause(p farmPause) {
	s.pause = p
	if !p.on {
		s.rec.Delete(pauseKey)
		return
	}
	s.rec.Put(pauseKey, wire.AppendBool([]byte{record.RecordVersion}, p.removing))
}

func (s *State) endPause(*record.EndPause) record.Result {
	if !s.pause.on {
		return record.Result{Code: record.Duplicate}
	}
	s.setPause(farmPause{})
	s.offerTurns()      // to the tasks that the pause has left first in their namespace queues
	s.applyDue(s.Clock) // before any task starts, as after an outage
	return record.Result{Code: record.OK}
}

// endPauseRules is the command spec of EndPause: it answers the questions that Step asks about each
// command.
var endPauseRules = rules[*record.EndPause]{
	right:     mayManage[*record.EndPause],
	covers:    noPatterns[*record.EndPause],    // a token with patterns is refused
	starts:    startsNothing[*record.EndPause], // all work keeps the rights of its own token
	lends:     no,                              // so no token lends its rights
	adds:      never[*record.EndPause],         // full disks do not refuse it
	backlog:   never[*record.EndPause],         // nor does a full memory budget
	holds:     holdsNothing[*record.EndPause],  // it refers to no files
	audit:     (*State).auditEndPause,
	review:    nothing[*record.EndPause], // no transaction gains or loses a worker by it
	continues: never[*record.EndPause],   // no later entry cancels tasks because of it
	paused:    pauseAccepts[*record.EndPause],
}

func (s *State) auditEndPause(*record.EndPause) {
	s.access.Audit(s.moment(), access.AdminEvents, "farm.unpause", s.cluster, "")
}

// pauseRule is what a paused farm does with a command. Each command spec has one.
type pauseRule uint8

const (
	acceptedInPause pauseRule = iota + 1
	refusedInPause            // it adds work or data, or lets work run again
	removesInPause            // it is accepted, and lets removals continue in later entries
)

func pauseAccepts[C record.Command](*State, C) pauseRule { return acceptedInPause }

func pauseRefuses[C record.Command](*State, C) pauseRule { return refusedInPause }

func pauseRemoves[C record.Command](*State, C) pauseRule { return removesInPause }

func pausedFarm() record.Result {
	return record.Crowded(`the farm is paused after a restore, and takes no new work or data until "farm restore --unpause"`)
}

// putsOff reports whether a background operation must wait for the end of the pause. A removal,
// which a paused farm accepts, can cause three of them: Hastening starts due timers that a new task
// would overtake, Informing tells dependents that a task has ended, and Waking queues blocked
// tasks. All other operations that a pause stops begin in applyDue, which does not run.
func (p *farmPause) putsOff(c record.BackgroundOp) bool {
	return p.on && (c == record.Hastening || c == record.Informing || c == record.Waking)
}

// holdsTurn reports whether a task that needs no worker, such as a Patch, must stay first in its
// namespace queue instead of being carried out. A paused farm carries out only a Drop, once a
// client has asked for a removal. isNew means that the current entry has submitted the task.
func (p *farmPause) holdsTurn(t *record.Task, isNew bool) bool {
	isAskedRemoval := t.Kind == record.Drop && (isNew || p.removing)
	return p.on && !isAskedRemoval
}

// continueRemovals is all that a paused farm does in place of applyDue.
func (s *State) continueRemovals() {
	if !s.pause.removing {
		return
	}
	s.cancelMoreCalls() // the calls of removed deployments and namespaces
	s.removeMore()      // the tasks of removed jobs
	s.foldMore()        // in a pause, it only goes on cancelling jobs
	if x := s.steps.FirstEnding(); x != nil {
		// Make the step pending, so that advanceStep removes its next tasks. Passing x.Active
		// leaves the time of its last event as it is.
		s.steps.Changed(x, x.Active)
	}
}

// reviewRemovals records whether the next entry of a paused farm must continue a removal.
func (s *State) reviewRemovals() {
	isDropFirst := func(t *record.Task) bool { return t.Kind == record.Drop && s.Head(t.Home()) == t }
	stillCancels := func(j *record.Job) bool { return j.CancelsInPortions(s.Level) }
	jobsRemain := s.removals.Len() > 0 || slices.ContainsFunc(s.OpenJobs(), stillCancels)
	// pending.Turns has the tasks that are first in their namespace queues, but wait for a later
	// entry.
	namespacesRemain := !s.pending.Cancelled.IsEmpty() || slices.ContainsFunc(s.pending.Turns, isDropFirst)
	s.setPause(farmPause{on: true, removing: jobsRemain || namespacesRemain || s.steps.FirstEnding() != nil})
}

// putOffStep takes the place of advanceStep in a paused farm. The step wakes when the pause ends.
func (s *State) putOffStep(x *loops.Step) {
	// x.Stalled lists the namespaces in which a message has just failed. No record stores that
	// list, so the messages behind these failures must be buffered now.
	s.bufferStalled(x)
	x.Gates = nil                       // the members whose messages may be due; the wake checks them all
	s.steps.SetWake(x, max(s.Clock, 1)) // due at once; 0 would mean never
}

// nextDeadlineInPause is NextDeadline for a paused farm.
func (s *State) nextDeadlineInPause() int64 {
	if s.pause.removing {
		return s.Clock
	}
	return s.access.Tokens.NextExpiry()
}

// awaitedUnpause is the end of a sentence for people that begins with "the task waits for". It is
// the reason of every queued task, even of a timer: a paused farm writes no entries, so its clock
// cannot tell whether the timer is due.
const awaitedUnpause = "the end of the restored farm's pause"
