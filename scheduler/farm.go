package scheduler

import (
	"fmt"
	"math"
	"slices"

	"farm/internal/base/wire"
	"farm/internal/work/source"
	"farm/scheduler/internal/access"
	"farm/scheduler/internal/loops"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// The state knows two times, both in unix nanoseconds:
//
//   - Log time is State.Clock. It never runs backwards, and it advances as real time passes.
//     Delays, leases, rates and other durations are measured in it, and nearly every time in
//     the state is a log time.
//   - Calendar time is log time plus State.Shift. The leader corrects Shift, in either
//     direction, when the calendar differs from the wall clocks of the nodes. The times of
//     schedules are calendar times.
//
// Times that a client gives, such as a deadline, are calendar times too. The state converts
// them to log times when the task is submitted, and again when Shift changes. Below the
// level Calendar, log time follows the leader's wall clock forwards, and Shift is 0.

// Today returns the calendar time, in unix nanoseconds.
func (s *State) Today() int64 { return s.Clock + s.Shift }

func (s *State) setShift(c *record.SetShift) record.Result {
	if c.Shift == s.Shift {
		return record.Result{Code: record.Duplicate}
	}
	switch r := &s.pending.Redating; {
	case r.By == 0:
		*r = record.RedatingRange{By: s.Shift - c.Shift, UpTo: s.Order}
	case s.pause.on && r.Behind == 0: // the last correction waits for the end of the pause
		r.Add(s.Shift - c.Shift)
	default:
		return record.Refuse(record.Conflict, "the last correction of the calendar has not reached all tasks yet")
	}
	s.Shift = c.Shift
	if !s.pause.on {
		s.redateMore()
		s.startDelayed()
		s.failOverdue()
	}
	return record.Result{Code: record.OK}
}

// redateMore moves the dates of a portion of the tasks.
func (s *State) redateMore() {
	r := &s.pending.Redating
	if r.By == 0 {
		return
	}
	last, more := s.LiveFrom(r.Behind, math.MaxInt, func(t *record.Task) bool {
		s.redate(t)
		return s.mayDo(record.Redating)
	})
	r.Behind = last
	if !more {
		*r = record.RedatingRange{}
	}
}

// redate moves the dates of a task if the correction has not reached it yet. The caller must take
// it out of the range.
func (s *State) redate(t *record.Task) {
	hasDates := t.AwaitsDate(s.due()) || t.HasDateDeadline()
	if hasDates && s.pending.Redating.Contains(t) {
		s.entry.Spend(record.Redating, t)
		s.moveDates(t, s.pending.Redating.By)
	}
}

// moveDates moves the log times that stand for calendar times of a live task.
func (s *State) moveDates(t *record.Task, by int64) {
	s.touch(t)
	if t.AwaitsDate(s.due()) {
		delayed := t.IsDelayed() // not if it still waits for other tasks
		if delayed {
			s.delayed.Remove(t)
		}
		t.Options.At = max(t.Options.At+by, 1)
		t.NotBefore = t.Options.At
		if s.Level >= since.WorkBudgets { // it must count as delayed until a portion starts it
			t.NotBefore = max(t.NotBefore, s.due()+1)
		}
		if delayed {
			s.delayed.Add(t)
		}
	}
	if t.HasDateDeadline() {
		s.deadlines.Remove(t)
		t.Options.Deadline = max(t.Options.Deadline+by, 1)
		s.deadlines.Add(t)
	}
}

// Each start of a node has a number, which the data folder and the state store. An outdated
// copy of the folder has an older number. The state therefore detects the copy, even if no
// other process uses the original.

// MaxNodes is the number of nodes whose starts the state keeps, including removed nodes. Beyond
// it, the state removes the record of the node that started longest ago.
const MaxNodes = 1_000

// startRecord is the record of a node's newest start.
type startRecord struct {
	instance string
	start    record.Start
	at       int64 // log time
}

func startKey(node string) string { return "N/" + node }

// StartOf returns the newest recorded start of a node from the data folder with this instance.
// It returns the zero value if the record is of another data folder.
func (s *State) StartOf(node, instance string) record.Start {
	b := s.rec.Get(startKey(node))
	if b == nil {
		return record.Start{}
	}
	if x := decodeStart(b); x.instance == instance {
		return x.start
	}
	return record.Start{}
}

func decodeStart(b []byte) startRecord {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		panic(&record.VersionError{What: "record of a node's start", Got: v, Want: record.RecordVersion})
	}
	return startRecord{r.String(), record.ReadStart(r), r.Int()}
}

func (s *State) nodeStarted(c *record.NodeStarted) record.Result {
	if !record.ValidName(c.Node) || len(c.Instance) > record.MaxIDBytes || len(c.New.Mark) > record.MaxIDBytes || c.New.Number == 0 {
		return record.Refuse(record.Invalid, "a field of the start is out of range")
	}
	switch is := s.StartOf(c.Node, c.Instance); is {
	case c.New:
		return record.Result{Code: record.Duplicate}
	case c.Last, record.Start{}:
	default:
		return record.Refuse(record.Stale, "the newest start of node %s has number %d, this folder knows number %d", c.Node, is.Number, c.Last.Number)
	}
	if s.rec.Get(startKey(c.Node)) == nil {
		removeOldestStart(s.rec)
	}
	b := wire.AppendString([]byte{record.RecordVersion}, c.Instance)
	s.rec.Put(startKey(c.Node), wire.AppendInt(c.New.Append(b), s.Clock))
	return record.Result{Code: record.OK}
}

// removeOldestStart removes the record of the node that started longest ago, if there are
// MaxNodes.
func removeOldestStart(rec record.Records) {
	n, oldest, at := 0, "", int64(0)
	rec.Scan(startKey(""), "", func(key string, b []byte) bool {
		if x := decodeStart(b); n == 0 || x.at < at {
			oldest, at = key, x.at
		}
		n++
		return true
	})
	if n >= MaxNodes {
		rec.Delete(oldest)
	}
}

// lastBackupKey is the key of the record with the date of the newest complete backup.
const lastBackupKey = "Bl"

func (s *State) confirmBackup(c *record.ConfirmBackup) record.Result {
	if s.Level < since.ConfirmedBackups {
		return record.Refuse(record.Conflict, "the date of a backup needs feature level %d", since.ConfirmedBackups)
	}
	s.rec.Put(lastBackupKey, wire.AppendInt([]byte{record.RecordVersion}, min(c.Taken, s.Today())))
	return record.Result{Code: record.OK}
}

// LastBackup returns the calendar time of the backup that was confirmed last, or 0. The backup from
// which the farm was created counts too.
func (s *State) LastBackup() int64 {
	b := s.rec.Get(lastBackupKey)
	if b == nil {
		return s.RestoredFrom()
	}
	return max(wire.NewReader(b[1:]).Int(), s.RestoredFrom())
}

// While too few nodes have free disk space, the farm takes no new work: it refuses commands that
// add tasks or data, and assigns no queued task. Running attempts can still report their results
// unless they have large output files, and everything that frees space still works: removing,
// cancelling, expiring. The state does not know the disks. The leader decides, and sets the reason
// with SetFull.

// fullKey is the key of the record with SetFull.Reason. The record exists while the farm takes
// no new work.
const fullKey = "D"

// Full returns the reason why the farm takes no new work, or "".
func (s *State) Full() string { return s.full }

func (s *State) setFull(c *record.SetFull) record.Result {
	switch {
	case len(c.Reason) > record.MaxFullReason:
		return record.Refuse(record.Invalid, "the reason has %d bytes, the limit is %d", len(c.Reason), record.MaxFullReason)
	case c.Reason == s.full:
		return record.Result{Code: record.Duplicate}
	case c.Reason == "":
		s.rec.Delete(fullKey)
	default:
		s.rec.Put(fullKey, wire.AppendString([]byte{record.RecordVersion}, c.Reason))
	}
	s.full = c.Reason
	return record.Result{Code: record.OK}
}

func (s *State) loadFull() error {
	b := s.rec.Get(fullKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "disk space record", Got: v, Want: record.RecordVersion}
	}
	s.full = r.String()
	return r.Done()
}

// roomForCommand refuses a command that adds tasks or data while the farm takes no new work.
func (s *State) roomForCommand(row commandSpec, c record.Command) record.Result {
	if s.full == "" || !row.addsData(s, c) {
		return record.Result{Code: record.OK}
	}
	return record.Crowded("the farm takes no new work: %s", s.full)
}

// A bug of the scheduler can stop all nodes when some work becomes due, and would stop a restored
// farm again. So a restore can pause the whole farm until an administrator sends EndPause.
//
// The clock of a paused farm runs, and tokens expire. But no task starts, ends or expires by
// itself, no schedule fires, and no step advances. The farm refuses new work and data, and accepts
// the commands that read, cancel and remove. The consequences of these commands wait as well: the
// dependents of a cancelled task learn of its end after the pause. budget.go keeps such changes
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

var endPauseRules = rules[*record.EndPause]{
	right:     mayManage[*record.EndPause],
	covers:    noPatterns[*record.EndPause],
	starts:    startsNothing[*record.EndPause], // all work keeps the rights of its own token
	lends:     no,
	adds:      never[*record.EndPause],
	backlog:   never[*record.EndPause],
	holds:     holdsNothing[*record.EndPause],
	audit:     (*State).auditEndPause,
	review:    nothing[*record.EndPause],
	continues: never[*record.EndPause],
	paused:    pauseAccepts[*record.EndPause],
}

func (s *State) auditEndPause(*record.EndPause) {
	s.access.Audit(s.moment(), access.AdminEvents, "farm.unpause", s.cluster, "")
}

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
	s.offerTurns()
	s.applyDue(s.Clock) // before any task starts, as after an outage
	return record.Result{Code: record.OK}
}

// assignsTasks reports whether workers can get tasks at all.
func (s *State) assignsTasks() bool { return s.full == "" && !s.pause.on }

// putsOff reports whether a background operation must wait for the end of the pause. A removal can
// cause these background operations. The other operations that a pause stops begin in applyDue.
func (p *farmPause) putsOff(c record.BackgroundOp) bool {
	return p.on && (c == record.Hastening || c == record.Informing || c == record.Waking)
}

// holdsTurn reports whether a task that needs no worker must stay first in its namespace queue.
// isNew means that the current entry has submitted it.
func (p *farmPause) holdsTurn(t *record.Task, isNew bool) bool {
	isAskedRemoval := t.Kind == record.Drop && (isNew || p.removing)
	return p.on && !isAskedRemoval
}

// pauseRule is what a paused farm does with a command, see rules.go.
type pauseRule uint8

const (
	acceptedInPause pauseRule = iota + 1
	refusedInPause            // it adds work or data, or lets work run again
	removesInPause            // it is accepted, and lets removals continue in later entries
)

func pauseAccepts[C record.Command](*State, C) pauseRule { return acceptedInPause }
func pauseRefuses[C record.Command](*State, C) pauseRule { return refusedInPause }
func pauseRemoves[C record.Command](*State, C) pauseRule { return removesInPause }

// pauseForCommand refuses a command that a paused farm does not accept.
func (s *State) pauseForCommand(row commandSpec, c record.Command) record.Result {
	if !s.pause.on {
		return record.Result{Code: record.OK}
	}
	if row.duringPause(s, c) == refusedInPause {
		return pausedFarm()
	}
	// The only new task that comes here is a Drop, whose client would wait for the whole pause.
	drop, isSubmit := c.(*record.Submit)
	if isSubmit && !s.retention.IsRepetition(drop, s.Level) && s.hasTasksAhead(drop.Namespace) {
		const text = `the farm is paused, so the tasks of %s cannot finish first: see "farm task list --ns %[1]s"`
		return record.Crowded(text, drop.Namespace)
	}
	return record.Result{Code: record.OK}
}

// hasTasksAhead reports whether a new task could have to wait for others in a namespace.
func (s *State) hasTasksAhead(name string) bool {
	return s.Head(name) != nil || s.deferredTasks.HasWaiting(name)
}

func pausedFarm() record.Result {
	return record.Crowded(`the farm is paused after a restore, and takes no new work or data until "farm restore --unpause"`)
}

// continueRemovals is all that a paused farm does in place of applyDue.
func (s *State) continueRemovals() {
	if !s.pause.removing {
		return
	}
	s.cancelMoreCalls()
	s.removeMore()
	s.foldMore()
	if x := s.steps.FirstEnding(); x != nil {
		s.steps.Changed(x, x.Active)
	}
}

// reviewRemovals records whether the next entry of a paused farm must continue a removal.
func (s *State) reviewRemovals() {
	isDropFirst := func(t *record.Task) bool { return t.Kind == record.Drop && s.Head(t.Home()) == t }
	stillCancels := func(j *record.Job) bool { return j.CancelsInPortions(s.Level) }
	jobsRemain := s.removals.Len() > 0 || slices.ContainsFunc(s.OpenJobs(), stillCancels)
	namespacesRemain := !s.pending.Cancelled.IsEmpty() || slices.ContainsFunc(s.pending.Turns, isDropFirst)
	s.setPause(farmPause{on: true, removing: jobsRemain || namespacesRemain || s.steps.FirstEnding() != nil})
}

// putOffStep takes the place of advanceStep in a paused farm. The step wakes when the pause ends.
func (s *State) putOffStep(x *loops.Step) {
	s.bufferStalled(x) // no record has that list
	x.Gates = nil
	s.steps.SetWake(x, max(s.Clock, 1))
}

// nextDeadlineInPause is NextDeadline for a paused farm.
func (s *State) nextDeadlineInPause() int64 {
	if s.pause.removing {
		return s.Clock
	}
	return s.access.Tokens.NextExpiry()
}

// awaitedUnpause continues "waits for". It is the reason of every queued task, even of a timer: a
// paused farm writes no entries, so its clock cannot tell whether the timer is due.
const awaitedUnpause = "the end of the restored farm's pause"

// RestoreFarm turns the state of a backup into the first state of a new farm, which has at least
// FloorLevel. It is not a command: other replicas receive the result as a snapshot. After an error
// the state is unusable.
func (s *State) RestoreFarm(c *record.FarmRestore) error {
	if c.Paused || s.pause.on {
		s.setPause(farmPause{on: true})
	}
	if floor := (&record.RaiseLevel{Level: record.FloorLevel}); s.Level < floor.Level { // not through Step, which would assign tasks
		s.raiseLevel(floor)
		s.reviewAtNewLevel(floor)
	}
	s.setFull(&record.SetFull{})
	s.memory.SetLimit(&record.SetMemory{}, s.Level)
	running := s.live.Where(func(t *record.Task) bool { return t.State == record.Running })
	s.forgetNodes()
	s.Advance(s.moment().LogTime(c.Now))
	if c.FailRunning {
		s.failInterrupted(running)
	}
	if err := s.skipGap(c.Skip); err != nil {
		return err
	}
	s.access.KeepRightsOfNodes(s.requesters(forNodeKeys))
	if r := s.access.RestoreFarm(c, s.moment()); r.Code != record.OK {
		return fmt.Errorf("create the first token: %s", r.Detail)
	}
	s.followTokens()
	s.cluster = c.Cluster
	s.Epoch += record.EpochGap
	s.rec.Put(record.BackupKey, wire.AppendInt([]byte{record.RecordVersion}, c.Taken))
	s.Step(&record.Tick{})
	s.Effects() // the new farm has no workers and no clients yet
	return nil
}

// RestoredFrom returns the calendar time of the backup from which the farm was created, or 0.
func (s *State) RestoredFrom() int64 {
	b := s.rec.Get(record.BackupKey)
	if b == nil {
		return 0
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		panic(&record.VersionError{What: "record of the backup", Got: v, Want: record.RecordVersion})
	}
	return r.Int()
}

// forgetNodes removes all workers and the starts of all nodes. Running tasks are queued again
// without blame.
func (s *State) forgetNodes() {
	workers := slices.Clone(s.Workers())
	for _, w := range workers { // so that none receives the tasks of another
		s.workers.Drain(&record.DrainWorker{Worker: w.ID, Drain: true})
	}
	for _, w := range workers {
		s.workerLost(&record.WorkerLost{Worker: w.ID, Incarnation: w.Incarnation})
	}
	s.placement.UpdateServed()
	s.reviewPlaces()
	var starts []string
	s.rec.Scan(startKey(""), "", func(key string, _ []byte) bool {
		starts = append(starts, key)
		return true
	})
	for _, key := range starts {
		s.rec.Delete(key)
	}
}

// failInterrupted fails tasks, the newest first, unless they have ended meanwhile.
func (s *State) failInterrupted(tasks []*record.Task) {
	for _, t := range slices.Backward(tasks) {
		if !t.State.Final() {
			s.fail(t, source.Interrupted, "the farm was restored from a backup in which the task was running")
		}
	}
}

// skipGap moves each schedule that is due to its next time in the future.
func (s *State) skipGap(skip func(*record.Schedule, int64) (int64, uint64, error)) error {
	for _, x := range s.Schedules() {
		if x.Paused || x.Next > s.Today() {
			continue
		}
		next, missed, err := skip(x, max(s.Today(), x.Last))
		if err != nil {
			return fmt.Errorf("schedule %s: %w", x.Name, err)
		}
		s.fireSchedule(&record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Next: next, Missed: missed})
	}
	return nil
}
