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

// setPause changes the pause, and stores it.
func (s *State) setPause(p farmPause) {
	s.pause = p
	if !p.on {
		s.rec.Delete(pauseKey)
		return
	}
	s.rec.Put(pauseKey, wire.AppendBool([]byte{record.RecordVersion}, p.removing))
}

// endPause lets a paused farm run again.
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
	needsRight:     mayManage[*record.EndPause],
	checkPatterns:  refusePatterns[*record.EndPause], // a token with patterns is refused
	startsWork:     startsNothing[*record.EndPause],  // all work keeps the rights of its own token
	lendsRights:    no,                               // so no token lends its rights
	needsDisk:      never[*record.EndPause],          // full disks do not refuse it
	needsMemory:    never[*record.EndPause],          // nor does a full memory budget
	holdsFiles:     holdsNoFiles[*record.EndPause],   // it refers to no files
	audit:          (*State).auditEndPause,
	reviewStranded: doNothing[*record.EndPause], // no transaction gains or loses a worker by it
	continuesLater: never[*record.EndPause],     // no later entry cancels tasks because of it
	inPause:        pauseAccepts[*record.EndPause],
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

func refuseInPause() record.Result {
	return record.RefuseTemporarily(`the farm is paused after a restore, and takes no new work or data until "farm restore --unpause"`)
}

// putsOff reports whether a background operation must wait for the end of the pause. A removal,
// which a paused farm accepts, can cause three of them: Hastening starts due timers that a new task
// would overtake, Informing tells dependents that a task has ended, and Waking queues blocked
// tasks. All other operations that a pause stops begin in applyDue, which does not run.
func (p *farmPause) putsOff(op record.BackgroundOp) bool {
	return p.on && (op == record.Hastening || op == record.Informing || op == record.Waking)
}

// holdsTurn reports whether a task that needs no worker, such as a Patch, must stay first in its
// namespace queue instead of being carried out. A paused farm carries out only a Drop, once a
// client has asked for a removal. isNew means that the current entry has submitted the task.
func (p *farmPause) holdsTurn(task *record.Task, isNew bool) bool {
	isAskedRemoval := task.Kind == record.Drop && (isNew || p.removing)
	return p.on && !isAskedRemoval
}

// continueRemovalsInPause is all that a paused farm does in place of applyDue.
func (s *State) continueRemovalsInPause() {
	if !s.pause.removing {
		return
	}
	s.continueCancellations() // the calls of removed deployments and namespaces
	s.continueJobRemoval()    // the tasks of removed jobs
	s.continueJobs()          // in a pause, it only goes on cancelling jobs
	if step := s.steps.FirstEnding(); step != nil {
		// The step is being undone or removed. Make it pending, so that advanceStep removes its
		// next tasks. Passing step.Active leaves the time of its last event as it is.
		s.steps.Changed(step, step.Active)
	}
}

// reviewRemovals records whether the next entry of a paused farm must continue a removal.
func (s *State) reviewRemovals() {
	isDropFirst := func(t *record.Task) bool { return t.Kind == record.Drop && s.Head(t.Home()) == t }
	stillCancels := func(job *record.Job) bool { return job.CancelsInPortions(s.Level) }
	jobsRemain := s.removals.Len() > 0 || slices.ContainsFunc(s.OpenJobs(), stillCancels)
	// pending.Turns has the tasks that are first in their namespace queues, but wait for a later
	// entry.
	namespacesRemain := !s.pending.Cancelled.IsEmpty() || slices.ContainsFunc(s.pending.Turns, isDropFirst)
	stepsRemain := s.steps.FirstEnding() != nil
	s.setPause(farmPause{on: true, removing: jobsRemain || namespacesRemain || stepsRemain})
}

// putOffStep takes the place of advanceStep in a paused farm. The step wakes when the pause ends.
func (s *State) putOffStep(step *loops.Step) {
	// step.Stalled lists the namespaces in which a message has just failed. No record stores that
	// list, so the messages behind these failures must be buffered now.
	s.bufferStalled(step)
	step.Gates = nil                       // the members whose messages may be due; the wake checks them all
	s.steps.SetWake(step, max(s.Clock, 1)) // due at once; 0 would mean never
}

// awaitedUnpause is the end of a sentence for people that begins with "the task waits for". It is
// the reason of every queued task, even of a timer: a paused farm writes no entries, so its clock
// cannot tell whether the timer is due.
const awaitedUnpause = "the end of the restored farm's pause"
