package scheduler

import (
	"encoding/binary"
	"fmt"

	"farm/internal/base/wire"
)

// An ordered job folds results in the order of its inputs. Sums of floating-point numbers and
// lists are therefore the same in each run. If a task finishes before its turn, a record keeps
// its place:
//
//	o/<job>/<position of its first input>
//
// Job.FoldAt is the position of the next result. Inputs without a result are skipped.
// job_foldresume.go explains the results of a later retry. Below the level ResumedFolds they have no position, and are folded last.

// MaxFoldsAhead is the number of fold tasks that an ordered job can have at a time. Other
// results wait in records, which need less memory than tasks.
const MaxFoldsAhead = 64

// maxFoldSteps is the number of waiting records that one call of foldNext removes.
const maxFoldSteps = 256

// maxPosition is the greatest position of an input.
const maxPosition = 1 << 62

// lastPosition is the first position for results that are folded last.
const lastPosition = 1 << 63

// Span is a range of inputs of a job.
type Span struct{ First, Count uint64 }

// span returns the inputs of a task in an ordered job, or from the level JobRules in any map. It is empty for other tasks.
func (t *TaskRecord) span() Span {
	if t.Options == nil {
		return Span{}
	}
	return t.Options.Span
}

// finishedSpan is a finished task that waits for its turn to be folded.
type finishedSpan struct {
	task    string
	count   uint64 // number of its inputs
	results bool   // false: all its inputs failed, so there is nothing to fold
}

func orderPrefix(job string) string { return "o/" + job + "/" }

func orderKey(job string, position uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(orderPrefix(job)), position))
}

func (f *finishedSpan) record() []byte {
	b := wire.AppendUint([]byte{recordVersion}, f.count)
	return wire.AppendString(wire.AppendBool(b, f.results), f.task)
}

func readFinishedSpan(b []byte) (f finishedSpan, err error) {
	r := wire.NewReader(b)
	if v := r.Byte(); v != recordVersion {
		return f, &VersionError{"record of a result to be folded", v, recordVersion}
	}
	f = finishedSpan{count: r.Uint(), results: r.Bool(), task: r.String()}
	return f, r.Done()
}

// mustFinishedSpan decodes a record and panics on an error.
func mustFinishedSpan(b []byte) finishedSpan {
	f, err := readFinishedSpan(b)
	if err != nil {
		panic(fmt.Sprintf("scheduler: record of a result to be folded: %v", err))
	}
	return f
}

// loadFinishedSpan adds a finished task to unfolded if it has waiting results.
func loadFinishedSpan(b []byte, unfolded map[string]bool) error {
	f, err := readFinishedSpan(b)
	if f.results {
		unfolded[f.task] = true
	}
	return err
}

// foldsInTurn reports whether results wait in records before they get fold tasks. In a job that is not ordered they wait
// only for the task that begins the fold.
func (j *Job) foldsInTurn() bool { return j.Ordered || j.Begin != BeginDone || j.Waiting > 0 }

// foldInTurn stores a finished task until its turn. results is false if it has none; the turn
// then passes to the next one.
func (s *State) foldInTurn(j *Job, t *TaskRecord, results bool) {
	span := j.turnOf(t, s.Level)
	position := span.First
	retried := j.keepsPositions(s.Level) && (t.span().Count == 0 || position < j.FoldAt)
	switch {
	case span.Count == 0 || !j.Ordered: // it has no turn
		position = lastPosition + t.Order
	case position < j.FoldAt && (!retried || !results): // its turn has passed
		position = lastPosition + t.Order
	default:
		if there := s.rec.Get(orderKey(j.ID, position)); there != nil && mustFinishedSpan(there).results {
			position = lastPosition + t.Order // another task had the same input
		}
	}
	if position >= lastPosition && !results {
		return
	}
	if results {
		j.Folds++
		j.Waiting++
		s.unfolded[t.ID] = true
	}
	if retried && position < lastPosition {
		j.Progress.retriedEnd = max(j.Progress.retriedEnd, position+1)
	}
	s.rec.Put(orderKey(j.ID, position), (&finishedSpan{t.ID, span.Count, results}).record())
	s.jobs.touch(j)
}

// foldNext creates fold tasks for the next results of an ordered job, as far as they exist.
func (s *State) foldNext(j *Job) {
	for step := 0; j.foldTasks() < MaxFoldsAhead; step++ {
		key, b := j.nextFinished(s.rec, s.Level)
		if b == nil {
			return
		}
		if step == maxFoldSteps {
			s.folding[j.ID] = true // Advance continues with the next entry
			return
		}
		f := mustFinishedSpan(b)
		s.rec.Delete(key)
		position := positionOf(key)
		if position < lastPosition {
			j.FoldAt = max(j.FoldAt, position+f.count)
		}
		if position+1 >= j.Progress.retriedEnd {
			j.Progress.retriedEnd = 0
		}
		s.jobs.touch(j)
		if f.results {
			delete(s.unfolded, f.task)
			j.Waiting--
			s.createFoldTask(j, s.Task(f.task))
		}
	}
}

// nextFinished returns the record of the next task in the order of inputs, or nil if that task
// has not finished. If no more inputs can come, it returns the first remaining record.
func (j *Job) nextFinished(rec Records, level uint64) (key string, b []byte) {
	if j.holdsFold(level) {
		return "", nil
	}
	key, b = passedRecord(rec, j)
	if b == nil {
		key = orderKey(j.ID, j.FoldAt)
		b = rec.Get(key)
	}
	if j.Ordered && j.Stop.Reached && positionOf(key) > j.Stop.At {
		return "", nil
	}
	if b != nil {
		return key, b
	}
	if j.Ordered && (!j.Sealed || j.Stop.Reached || j.FoldAt < j.Inputs && j.Succeeded+j.Failed < j.Total) {
		return "", nil
	}
	return firstFinished(rec, j)
}

// holdsFold reports whether the job must not fold its next result: the fold has not begun, or retried inputs still run
// that may come before that result, or may stop the job there.
func (j *Job) holdsFold(level uint64) bool {
	mayStop := j.Ordered && j.Stop.After > 0
	awaitsRetried := j.Stop.retried > 0 && (mayStop || j.keepsPositions(level))
	return j.Begin != BeginDone || awaitsRetried || j.dropsResults(level)
}

// dropsResults reports whether stopFolding has left some waiting results to later entries.
func (j *Job) dropsResults(level uint64) bool {
	return level >= portions && j.Cancelled && j.Waiting > 0
}

// foldMore continues the jobs for which foldNext, stopFolding, sweep or continueDigest has left work.
func (s *State) foldMore() {
	if len(s.folding) == 0 {
		return
	}
	for _, j := range s.OpenJobs() {
		isPutOff := s.pause.on && !j.cancelsInPortions(s.Level)
		if s.folding[j.ID] && !isPutOff {
			delete(s.folding, j.ID)
			if j.dropsResults(s.Level) {
				s.stopFolding(j)
			}
			if j.wantsDigest() {
				s.Pipelines.continueDigest(j)
				if j.wantsDigest() {
					s.folding[j.ID] = true
				} else {
					s.dependencies.announce(j, s.Order, &s.pending.ended)
				}
			}
			s.stopping = append(s.stopping, j)
			s.endJob(j) // calls foldNext
		}
	}
}

// loadFolding finds the jobs that foldMore had to continue when the state was written.
func (s *State) loadFolding() {
	for _, j := range s.OpenJobs() {
		if j.cancelsInPortions(s.Level) || j.wantsDigest() {
			s.folding[j.ID] = true
		}
		if !j.foldsInTurn() || j.Resuming || j.foldTasks() >= MaxFoldsAhead {
			continue
		}
		if _, b := j.nextFinished(s.rec, s.Level); b != nil {
			s.folding[j.ID] = true
		}
	}
}

// foldTasks returns the number of fold tasks that are not final.
func (j *Job) foldTasks() uint64 { return j.Folds - j.Waiting - j.Folded - j.FoldFailed }

// stopFolding removes the waiting results of a cancelled job, or a portion of them. A retry of the job folds them.
func (s *State) stopFolding(j *Job) {
	if !j.foldsInTurn() {
		return
	}
	var keys []string
	s.rec.Scan(orderPrefix(j.ID), "", func(key string, value []byte) bool {
		keys = append(keys, key)
		if f := mustFinishedSpan(value); f.results {
			delete(s.unfolded, f.task)
			j.Waiting--
			j.Folds--
			s.entry.spent[cancelling] += taskMemory
			if t := s.Task(f.task); j.counted() {
				t.inputsDone = f.count // the task's record does not contain this number
				if s.Level >= spanlessFailures {
					t.inputsDone = max(f.count, 1) // a task without a span has no count, but it has results
				}
				if s.Level >= WholeJobs && !s.unfinished.has(j.ID, t) {
					t.inputsDone = 0 // no failed input is left, see OnlyUnfolded
				}
				s.unfinished.add(j, t, true)
			}
		}
		return j.Waiting == 0 || s.mayDo(cancelling)
	})
	for _, key := range keys {
		s.rec.Delete(key)
	}
	s.jobs.touch(j)
	j.Progress.retriedEnd = 0
	if s.Level < WholeJobs {
		j.FoldAt = lastPosition - 1 // a retry folds results as they come
	}
	delete(s.folding, j.ID)
	if j.dropsResults(s.Level) || j.wantsDigest() {
		s.folding[j.ID] = true
	}
}
