package scheduler

import (
	"slices"

	"farm/internal/base/wire"
)

// A bug of the scheduler can stop all nodes when some work becomes due, and would stop a restored
// farm again. So a restore can pause the whole farm until an administrator sends EndPause.
//
// The clock of a paused farm runs, and tokens expire. But no task starts, ends or expires by
// itself, no schedule fires, and no step advances. The farm refuses new work and data, and accepts
// the commands that read, cancel and remove. The consequences of these commands wait as well: the
// dependents of a cancelled task learn of its end after the pause. portion.go keeps such changes
// pending, so the end of the pause is like the first entry after an outage.
//
// A large removal needs several entries, and a paused farm does continue it. But the backup can
// contain half a removal, whose next portion may be the one that meets the bug. So no removal
// continues until a client has asked for one since the restore.

// pauseKey is the key of the record that exists while the farm is paused.
const pauseKey = "Bp"

// farmPause is the pause of a restored farm. The zero value is a farm that runs.
type farmPause struct {
	on       bool
	removing bool // a client has asked for a removal, and later entries must continue removals
}

// EndPause ends the pause of a restored farm. It needs feature level 10.
type EndPause struct{}

// AppendTo implements Command.
func (c *EndPause) AppendTo(b []byte) []byte { return append(b, cmdEndPause) }

var endPauseRules = rules[*EndPause]{
	right:     mayManage[*EndPause],
	covers:    noPatterns[*EndPause],
	starts:    startsNothing[*EndPause], // all work keeps the rights of its own token
	lends:     no,
	adds:      never[*EndPause],
	backlog:   never[*EndPause],
	holds:     holdsNothing[*EndPause],
	audit:     (*State).auditEndPause,
	review:    nothing[*EndPause],
	continues: never[*EndPause],
	paused:    pauseAccepts[*EndPause],
}

func (c *EndPause) row() row { return endPauseRules.of(c) }

func (s *State) auditEndPause(*EndPause) {
	s.access.audit(s.moment(), adminEvents, "farm.unpause", s.cluster, "")
}

// Paused reports whether the farm was restored with a pause that has not ended.
func (s *State) Paused() bool { return s.pause.on }

func (p *farmPause) load(b []byte) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return &VersionError{"record of the pause", v, recordVersion}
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
	s.rec.Put(pauseKey, wire.AppendBool([]byte{recordVersion}, p.removing))
}

func (s *State) endPause(*EndPause) Result {
	if !s.pause.on {
		return Result{Code: Duplicate}
	}
	s.setPause(farmPause{})
	s.offerTurns()
	s.applyDue(s.Clock) // before any task starts, as after an outage
	return Result{Code: OK}
}

// assignsTasks reports whether workers can get tasks at all.
func (s *State) assignsTasks() bool { return s.full == "" && !s.pause.on }

// putsOff reports whether a chore must wait for the end of the pause. A removal can cause these
// chores. The other chores that a pause stops begin in applyDue.
func (p *farmPause) putsOff(c chore) bool {
	return p.on && (c == hastening || c == informing || c == waking)
}

// holdsTurn reports whether a task that needs no worker must stay first in its line. isNew means
// that the current entry has submitted it.
func (p *farmPause) holdsTurn(t *TaskRecord, isNew bool) bool {
	isAskedRemoval := t.Kind == Drop && (isNew || p.removing)
	return p.on && !isAskedRemoval
}

// pauseRule is what a paused farm does with a command, see rules.go.
type pauseRule uint8

const (
	acceptedInPause pauseRule = iota + 1
	refusedInPause            // it adds work or data, or lets work run again
	removesInPause            // it is accepted, and lets removals continue in later entries
)

func pauseAccepts[C Command](*State, C) pauseRule { return acceptedInPause }
func pauseRefuses[C Command](*State, C) pauseRule { return refusedInPause }
func pauseRemoves[C Command](*State, C) pauseRule { return removesInPause }

// pauseForCommand refuses a command that a paused farm does not accept.
func (s *State) pauseForCommand(row row, c Command) Result {
	if !s.pause.on {
		return Result{Code: OK}
	}
	if row.duringPause(s, c) == refusedInPause {
		return pausedFarm()
	}
	// The only new task that comes here is a Drop, whose client would wait for the whole pause.
	drop, isSubmit := c.(*Submit)
	if isSubmit && !s.retention.isRepetition(drop, s.Level) && s.hasTasksAhead(drop.Namespace) {
		const text = `the farm is paused, so the tasks of %s cannot finish first: see "farm task list --ns %[1]s"`
		return crowded(text, drop.Namespace)
	}
	return Result{Code: OK}
}

// hasTasksAhead reports whether a new task could have to wait for others in a namespace.
func (s *State) hasTasksAhead(name string) bool {
	return s.Head(name) != nil || len(s.latecomers.byLine[name])+len(s.latecomers.gates[name]) > 0
}

func pausedFarm() Result {
	return crowded(`the farm is paused after a restore, and takes no new work or data until "farm restore --unpause"`)
}

// continueRemovals is all that a paused farm does in place of applyDue.
func (s *State) continueRemovals() {
	if !s.pause.removing {
		return
	}
	s.cancelMoreCalls()
	s.removeMore()
	s.foldMore()
	if x := s.steps.firstEnding(); x != nil {
		s.steps.changed(x, x.active)
	}
}

// reviewRemovals records whether the next entry of a paused farm must continue a removal.
func (s *State) reviewRemovals() {
	isDropFirst := func(t *TaskRecord) bool { return t.Kind == Drop && s.Head(t.Home()) == t }
	stillCancels := func(j *Job) bool { return j.cancelsInPortions(s.Level) }
	jobsRemain := len(s.removals) > 0 || slices.ContainsFunc(s.OpenJobs(), stillCancels)
	namespacesRemain := len(s.pending.cancelled.list) > 0 || slices.ContainsFunc(s.pending.turns, isDropFirst)
	s.setPause(farmPause{on: true, removing: jobsRemain || namespacesRemain || s.steps.firstEnding() != nil})
}

// cancelsInPortions reports whether later entries must cancel tasks of a job, or drop its results.
func (j *Job) cancelsInPortions(level uint64) bool {
	return j.Stop.sweepFrom != 0 || j.dropsResults(level)
}

// firstEnding returns the oldest step whose tasks are being removed, or nil.
func (l *stepStore) firstEnding() (first *stepRecord) {
	for _, w := range l.byWake {
		if x := w.step; x.ending && (first == nil || x.serial < first.serial) {
			first = x
		}
	}
	return first
}

// putOffStep takes the place of advanceStep in a paused farm. The step wakes when the pause ends.
func (s *State) putOffStep(x *stepRecord) {
	s.withholdStalled(x) // no record has that list
	x.gates = nil
	s.steps.setWake(x, max(s.Clock, 1))
}

// nextDeadlineInPause is NextDeadline for a paused farm.
func (s *State) nextDeadlineInPause() int64 {
	if s.pause.removing {
		return s.Clock
	}
	return s.access.tokens.nextExpiry
}

// awaitedUnpause continues "waits for". It is the reason of every queued task, even of a timer: a
// paused farm writes no entries, so its clock cannot tell whether the timer is due.
const awaitedUnpause = "the end of the restored farm's pause"
