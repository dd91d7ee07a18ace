package scheduler

import (
	"encoding/binary"
	"math"

	"farm/internal/base/wire"
)

// A map can have a limit of failed inputs. It reaches the limit at the failure that is number Stop.After in the order
// of the inputs. The job then takes no later inputs and cancels those that it has. The earlier ones go on. If one of
// them fails, the job stops at an earlier position. So the final position does not depend on batches, workers or timing.
// When the earlier inputs have ended and are folded, the job ends as cancelled.
//
// An open job has a record for each failed input that counts. The position is inverted, so the last one comes first:
//
//	x/<job>/<position>
//
// Each retry of the job counts from 0.

// MaxStopAfter is the greatest limit of failed inputs.
const MaxStopAfter = 100_000

// maxSwept is the greatest number of tasks that a stopped job cancels at a time. The next log entry cancels more.
const maxSwept = 10_000

// Stop is the limit of a job's failed inputs, and its progress towards that limit.
type Stop struct {
	After   uint32 // number of failed inputs that stops the job; 0: no number does
	Failed  uint32 // failed inputs that count; after the limit is reached, those up to At
	Reached bool
	At      uint64 // if Reached: position of the last input that the job runs

	sweepFrom uint64 // live tasks from this Order on may have to be cancelled; 0 if none
	retried   uint64 // live tasks that replace failed inputs
}

func (p *Stop) append(b []byte) []byte {
	b = wire.AppendBool(wire.AppendUint(wire.AppendUint(b, uint64(p.After)), uint64(p.Failed)), p.Reached)
	return wire.AppendUint(wire.AppendUint(wire.AppendUint(b, p.At), p.sweepFrom), p.retried)
}

func readStop(r *wire.Reader) Stop {
	return Stop{After: uint32(r.Uint()), Failed: uint32(r.Uint()), Reached: r.Bool(), At: r.Uint(), sweepFrom: r.Uint(), retried: r.Uint()}
}

// LimitFailures sets Stop.After of a job. A job that had no limit counts from now on. One that has reached its limit stays
// stopped, and a finished one keeps the limit for its retries. LimitFailures needs the level JobRules.
type LimitFailures struct {
	ID        string
	StopAfter uint32
}

// AppendTo implements Command.
func (c *LimitFailures) AppendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendString(append(b, cmdLimitFailures), c.ID), uint64(c.StopAfter))
}

func (s *State) limitFailures(c *LimitFailures) Result {
	j := s.Job(c.ID)
	switch {
	case s.Level < JobRules:
		return refuse(Invalid, "jobs can have a limit of failed inputs only from feature level %d on", JobRules)
	case c.StopAfter > MaxStopAfter:
		return refuse(Invalid, "the limit of failed inputs is too high: use at most %d", MaxStopAfter)
	case j == nil:
		return refuse(NotFound, "there is no job %s", c.ID)
	case j.Stop.After == c.StopAfter:
		return Result{Code: Duplicate}
	case c.StopAfter > 0 && !j.KnowsInputs():
		return refuse(Conflict, "job %s cannot have a limit of failed inputs, because it is not a map or began below feature level %d", j.ID, JobRules)
	}
	j.Stop.After = c.StopAfter
	if j.Finished != 0 {
		s.rec.Put("h/"+j.ID, j.append(nil))
		return Result{Code: OK}
	}
	s.jobs.touch(j)
	if !j.Cancelled {
		s.applyFailureLimit(j)
		s.endJob(j)
	}
	return Result{Code: OK}
}

func failurePrefix(job string) string { return "x/" + job + "/" }

func failureKey(job string, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(failurePrefix(job)), ^position))
}

// lastFailure returns the greatest position of a failed input that counts. There must be one.
func lastFailure(rec Records, job string) (position uint64) {
	rec.Scan(failurePrefix(job), "", func(key string, _ []byte) bool {
		position = ^binary.BigEndian.Uint64([]byte(key[len(key)-8:]))
		return false
	})
	return position
}

// countFailedInputs counts the failed inputs of a task whose other inputs have results. See Complete.FailedInputs.
func (s *State) countFailedInputs(t *TaskRecord, indexes []uint32) {
	j, p := s.jobs.open[t.Job], t.InputSpan()
	if j == nil {
		return
	}
	j.recordFailedInputs(indexes, p.Count, s.Level)
	for _, i := range indexes {
		if position := p.First + uint64(i); position < p.End() && j.countsFailureAt(position) {
			s.countFailure(j, position)
		}
	}
}

func (j *Job) countsFailureAt(position uint64) bool {
	return j.Stop.After > 0 && !j.Cancelled && (!j.Stop.Reached || position < j.Stop.At)
}

func (s *State) countFailure(j *Job, position uint64) {
	key := failureKey(j.ID, position)
	if s.rec.Get(key) != nil {
		return
	}
	s.rec.Put(key, []byte{recordVersion})
	j.Stop.Failed++
	s.applyFailureLimit(j)
}

// applyFailureLimit stops a job that has enough failed inputs, or lets it stop earlier.
func (s *State) applyFailureLimit(j *Job) {
	if j.Stop.After == 0 || j.Stop.Failed < j.Stop.After {
		return
	}
	for ; j.Stop.Failed > j.Stop.After; j.Stop.Failed-- {
		s.rec.Delete(failureKey(j.ID, lastFailure(s.rec, j.ID)))
	}
	j.Stop.Reached, j.Stop.At = true, lastFailure(s.rec, j.ID)
	s.beginSweep(j, 1)
}

// uncountFailedTask no longer counts the inputs of a task that runs again.
func (j *Job) uncountFailedTask(t *TaskRecord, rec Records) {
	p := t.InputSpan()
	for position := p.First; position < p.End() && j.Stop.Failed > 0; position++ {
		if key := failureKey(j.ID, position); rec.Get(key) != nil {
			rec.Delete(key)
			j.Stop.Failed--
		}
	}
}

// removeFailures removes the records of a job's failed inputs.
func removeFailures(rec Records, j *Job) {
	if j.Stop.Failed == 0 {
		return
	}
	var keys []string
	rec.Scan(failurePrefix(j.ID), "", func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	for _, key := range keys {
		rec.Delete(key)
	}
}

// forgetFailures lets a job count its failed inputs from 0.
func forgetFailures(rec Records, j *Job) {
	removeFailures(rec, j)
	j.Stop = Stop{After: j.Stop.After, retried: j.Stop.retried}
}

// endFailures removes what a job that ends no longer needs. One that has reached its limit keeps the reason.
func endFailures(rec Records, j *Job) {
	removeFailures(rec, j)
	j.Stop.sweepFrom = 0
	if !j.Stop.Reached {
		j.Stop.Failed = 0
	}
}

// recordRetried records that a task of the job has become live. Until the tasks that replace failed inputs have ended, it is
// unknown where the job stops, so its fold waits for them.
func (j *Job) recordRetried(t *TaskRecord, level uint64) {
	if level >= JobRules && t.retriedInput().Count > 0 {
		j.Stop.retried++
	}
}

// countForStop updates the limit of a job after the end of a task.
func (s *State) countForStop(j *Job, t *TaskRecord) {
	if j.Stop.retried > 0 && t.retriedInput().Count > 0 {
		j.Stop.retried--
	}
	if t.State == Succeeded || t.inputsDone > 0 {
		return
	}
	p := t.InputSpan() // none of these inputs has a result
	for position := p.First; position < p.End() && j.countsFailureAt(position); position++ {
		s.countFailure(j, position)
	}
}

// cutsOff reports whether a job gives up a task. One that has reached its limit keeps its earlier inputs and its folds.
func (j *Job) cutsOff(t *TaskRecord) bool {
	if j.Cancelled {
		return true
	}
	if !j.Stop.Reached || t.FoldOf != "" {
		return false
	}
	p := t.InputSpan()
	return p.Count == 0 || p.First > j.Stop.At
}

// beginSweep lets a job that has reached its limit cancel its tasks from an Order on, before the command ends.
func (s *State) beginSweep(j *Job, from uint64) {
	if !j.Stop.Reached || j.Resuming { // the last step of the retry calls it again
		return
	}
	if j.Stop.sweepFrom == 0 || from < j.Stop.sweepFrom {
		j.Stop.sweepFrom = from
	}
	s.jobs.touch(j)
	if n := len(s.stopping); n == 0 || s.stopping[n-1] != j {
		s.stopping = append(s.stopping, j)
	}
}

// sweep cancels the next tasks that a job has cut off. These are the ones that would start first.
func (s *State) sweep(j *Job) {
	if j.Stop.sweepFrom == 0 {
		return
	}
	var list []*TaskRecord
	last, more := s.LiveFrom(j.Stop.sweepFrom-1, math.MaxInt, func(t *TaskRecord) bool {
		if t.Job == j.ID && j.cutsOff(t) {
			list = append(list, t)
			s.entry.spend(cancelling, t)
		}
		return len(list) < maxSwept && s.mayDo(cancelling)
	})
	j.Stop.sweepFrom = 0
	if more {
		j.Stop.sweepFrom = last + 1
		s.folding[j.ID] = true // Advance continues with the next entry
	}
	s.jobs.touch(j)
	for _, t := range list {
		s.cancelTask(t)
	}
	if more && s.Level >= portions {
		for _, t := range s.runningWhere(func(t *TaskRecord) bool { return t.Job == j.ID && !t.Cancelling && j.cutsOff(t) }) {
			s.cancelTask(t)
		}
	}
}

// awaitsSweep reports whether a later entry will cancel a task for its job.
func (l *jobTable) awaitsSweep(t *TaskRecord) bool {
	j := l.open[t.Job]
	return j != nil && j.Stop.sweepFrom != 0 && j.cutsOff(t)
}

// endStopped cancels a job that has reached its limit, if nothing is left to do for the inputs up to there.
func (s *State) endStopped(j *Job) {
	if !j.Stop.Reached || j.Cancelled || j.Succeeded+j.Failed < j.Total || j.foldTasks() > 0 || j.Begin == BeginLive || !j.hasReceivedUpTo(j.Stop.At) {
		return
	}
	if j.Stage != nil && !j.Sealed { // a retry of the pipeline needs all its inputs
		return
	}
	if _, b := j.nextFinished(s.rec, s.Level); b == nil {
		s.markCancelled(j)
	}
}

// stillStopping refuses a retry in a job that has reached its limit, but has not ended.
func stillStopping(j *Job) Result {
	return refuse(Conflict, "job %s has reached its limit of failed inputs: wait for its end, and retry it then", j.ID)
}

// sealStopped records that a job which has ended at its limit has all its inputs. The limit can be faster than the client.
func (l *jobTable) sealStopped(c *SealJob) {
	j := l.find(c.ID)
	if j.Stop.Reached && j.AtCancel == EndMissing && c.Inputs == j.Inputs {
		j.AtCancel = EndReceived
		l.rec.Put("h/"+j.ID, j.append(nil))
	}
}

func appendFailedInputs(b []byte, indexes []uint32) []byte {
	if len(indexes) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, cmdFailedInputs), uint64(len(indexes)))
	for _, i := range indexes {
		b = wire.AppendUint(b, uint64(i))
	}
	return b
}

func readFailedInputs(r *wire.Reader) (indexes []uint32) {
	for range r.Count() {
		indexes = append(indexes, uint32(r.Uint()))
	}
	return indexes
}
