package workers

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// Health keeps tasks away from the workers on which they fail.
//
// A worker that fails fast always has the most free slots, so it would get every task and every
// retry. But the inputs can be bad instead of the worker, and a worker can be broken for one job
// only. So Health has a track record for each worker and each work that has failed there. A work
// ([record.Task.Work]) is a set of similar tasks, such as the tasks of one job or of one handler.
// Two mechanisms, called triggers, can make the worker pause for that work. There are two because
// tasks with and without retries give different evidence:
//
//	              quarantine                            cooldown
//	evidence      tasks that failed on the worker       many inputs of a job have failed on the
//	              have succeeded elsewhere              worker in a row, and another does better
//	needs         retries, or a fault of the worker     a job
//	first pause   30 s                                  3 s, because the evidence is weak
//	afterwards    the worker gets tasks as usual        the worker gets one task, as a probe
//	a failure     doubles the pause                     makes the pause ten times as long
//	level         SickWorkers                           RestingWorkers
//
// For example, lab8 lacks a library. If the job has retries, three of its tasks fail on lab8 and
// then succeed on lab7, which quarantines lab8. Without retries no task runs twice, so nothing
// proves that lab8 is the cause. It then cools down when it has failed more inputs than it has
// slots.
//
// No pause is longer than LongestPause, and a success on the worker ends both kinds. A worker that
// is lost or starts again has no track records. A pause never leaves a task without a worker: it
// only gives the worker a mark, and the placement ignores a mark that all suitable workers have.
type Health struct {
	rec       record.Records
	placement *placement.Placement
	workers   *List
	level     *uint64 // feature level of the state

	// tracks has the track records of each worker that has any. For each trigger it lists the track
	// records in which that trigger has evidence, sorted by their last failures.
	tracks map[*record.Worker][numTriggers][]*trackRecord
	timers [numTriggers]heap.Heap[*timer] // the timers that are set, the earliest first

	pausingWorks []pausingWork               // see pausing.go
	hostMarks    map[uint64][]placement.Mark // sorted; each worker of the host has them

	// Changes that ApplyMarks has not seen yet.
	marksChanged, worksChanged bool
}

// Limits of Health.
const (
	// LongestPause limits one quarantine or cooldown.
	LongestPause = 600 * record.Second
	// maxFailureAge limits the time for which one failure counts against a worker.
	maxFailureAge = 3600 * record.Second
	// MaxTrackRecords limits the works for which one trigger has evidence against one worker. A
	// further work displaces the one with the oldest failure.
	MaxTrackRecords = 16
)

// never is the log time of a timer or deadline that is not set.
const never = 0

// trigger is a cause for which a worker pauses. It serves as an index into arrays.
type trigger uint8

const (
	quarantine trigger = iota
	cooldown
	numTriggers
)

// trackRecord has the failures of one work on one worker.
type trackRecord struct {
	worker *record.Worker
	work   record.WorkID
	job    string // job of the work, or empty

	failures failures // the evidence for a quarantine; zero if there is none
	streak   streak   // the evidence for a cooldown; zero if there is none
	timers   [numTriggers]timer
}

// timer is the next time at which a trigger must look at a track record.
type timer struct {
	track     *trackRecord
	at        int64 // log time, or never
	heapIndex heap.Position
}

// Before orders timers by their times. It breaks ties, so that all replicas have the same order.
func (t *timer) Before(other *timer) bool {
	switch {
	case t.at != other.at:
		return t.at < other.at
	case t.track.worker != other.track.worker:
		return t.track.worker.ID < other.track.worker.ID
	}
	return t.track.work < other.track.work
}

// Position implements heap.Item.
func (t *timer) Position() *heap.Position { return &t.heapIndex }

// NewHealth returns the health of a list of workers, without any failures. level points to the
// feature level of the state.
func NewHealth(workers *List, level *uint64) Health {
	return Health{
		rec:       workers.rec,
		placement: workers.placement,
		workers:   workers,
		level:     level,
		tracks:    map[*record.Worker][numTriggers][]*trackRecord{},
		hostMarks: map[uint64][]placement.Mark{},
	}
}

// RecordReport counts the accepted report of a running task, before the attempt ends. It returns
// the report that counts for the task: the given one, or a Failure in place of Unfit if no fit
// worker is left. If the report is a failure, tallied is the job that counts the results of the
// task by worker, or nil.
func (h *Health) RecordReport(task *record.Task, report *record.Complete, tallied *record.Job, now int64) *record.Complete {
	h.followForCooldown(task, report, tallied, now)
	return h.followForQuarantine(task, report, now)
}

// Advance ends the pauses and marks whose time is over.
func (h *Health) Advance(now int64) {
	h.reviewFailures(now)
	h.reviewCooldowns(now)
}

// EachDeadline calls next with the log times at which Advance next has work.
func (h *Health) EachDeadline(next func(int64)) {
	if at := h.nextReview(); at != never {
		next(at)
	}
	if timers := h.timers[cooldown]; len(timers) > 0 {
		next(timers[0].at)
	}
}

// Forget removes all track records of a worker.
func (h *Health) Forget(worker *record.Worker) {
	all := func(*trackRecord) bool { return true }
	h.dropWhere(worker, cooldown, all)
	h.dropWhere(worker, quarantine, all)
}

// ForgetJob removes the streaks of a job that has ended. Before a retry, its user may have removed
// their cause.
func (h *Health) ForgetJob(job string) {
	if len(h.tracks) == 0 {
		return
	}
	for _, worker := range h.workers.all {
		h.dropWhere(worker, cooldown, func(track *trackRecord) bool { return track.job == job })
	}
}

// find returns the track record of a work if a trigger has evidence in it, and otherwise nil.
// worker can be nil.
func (h *Health) find(worker *record.Worker, work record.WorkID, trig trigger) *trackRecord {
	for _, track := range h.tracks[worker][trig] {
		if track.work == work {
			return track
		}
	}
	return nil
}

// findOrAdd returns the track record in which a trigger counts a further failure of a task, and
// makes it the newest one of that trigger. isNew means that the trigger had no evidence in it.
func (h *Health) findOrAdd(worker *record.Worker, task *record.Task, trig trigger) (track *trackRecord, isNew bool) {
	work := task.Work()
	track = h.find(worker, work, trig)
	isNew = track == nil
	if isNew {
		track = h.trackRecordOf(worker, work, task.WorkJob())
	}
	h.unlist(track, trig) // so that it moves to the end of the list
	if list := h.tracks[worker][trig]; len(list) == MaxTrackRecords {
		h.dropEvidence(list[0], trig)
	}
	h.setList(worker, trig, append(h.tracks[worker][trig], track))
	return track, isNew
}

// trackRecordOf returns the track record that any trigger has for a work, or else a new one.
func (h *Health) trackRecordOf(worker *record.Worker, work record.WorkID, job string) *trackRecord {
	for trig := range numTriggers {
		if track := h.find(worker, work, trig); track != nil && track.job == job { // two jobs can have the same hash
			return track
		}
	}
	track := &trackRecord{worker: worker, work: work, job: job}
	for trig := range numTriggers {
		track.timers[trig].track = track
	}
	return track
}

// setTimer sets the time at which a trigger next looks at a track record. The time can be never.
func (h *Health) setTimer(track *trackRecord, trig trigger, at int64) {
	track.timers[trig].at = at
	heap.Update(&h.timers[trig], &track.timers[trig], at != never)
}

// dropEvidence removes the evidence of a trigger from a track record. The caller must then call
// Health.markAndStore.
func (h *Health) dropEvidence(track *trackRecord, trig trigger) {
	h.setTimer(track, trig, never)
	h.unlist(track, trig)
	if trig == quarantine {
		track.failures = failures{}
	} else {
		track.streak = streak{}
	}
}

// dropWhere removes the evidence of a trigger from those track records of a worker that match.
func (h *Health) dropWhere(worker *record.Worker, trig trigger, matches func(*trackRecord) bool) {
	if !slices.ContainsFunc(h.tracks[worker][trig], matches) {
		return
	}
	for _, track := range slices.Clone(h.tracks[worker][trig]) {
		if matches(track) {
			h.dropEvidence(track, trig)
		}
	}
	h.markAndStore(worker, trig)
}

// unlist removes a track record from the list that its worker has for a trigger.
func (h *Health) unlist(track *trackRecord, trig trigger) {
	h.setList(track.worker, trig, slices.DeleteFunc(h.tracks[track.worker][trig], func(other *trackRecord) bool { return other == track }))
}

// setList replaces the list that a worker has for a trigger. A worker with two empty lists leaves
// the map.
func (h *Health) setList(worker *record.Worker, trig trigger, list []*trackRecord) {
	lists := h.tracks[worker]
	lists[trig] = list
	h.tracks[worker] = lists
	if len(lists[quarantine])+len(lists[cooldown]) == 0 {
		delete(h.tracks, worker)
	}
}

// markAndStore must follow each change of the evidence that a trigger has against a worker. It
// updates the marks in the placement, and writes the record.
func (h *Health) markAndStore(worker *record.Worker, trig trigger) {
	h.updateMarks(worker)
	h.storeEvidence(worker, trig)
}

// Size counts what a Health has in memory, all of which is bounded.
type Size struct {
	Failures, Streaks int // most track records of one worker with evidence for each trigger
	Cooldowns         int // pauses and probes that have not ended
	Works             int // works whose tasks avoid the workers that pause
	Hosts             int // machines with marks
}

// Size returns the present size.
func (h *Health) Size() Size {
	size := Size{Cooldowns: len(h.timers[cooldown]), Works: len(h.pausingWorks), Hosts: len(h.hostMarks)}
	for _, lists := range h.tracks { // only maxima
		size.Failures = max(size.Failures, len(lists[quarantine]))
		size.Streaks = max(size.Streaks, len(lists[cooldown]))
	}
	return size
}

// evidenceFormats describes the record in which each trigger stores its evidence against one
// worker.
var evidenceFormats = [numTriggers]struct {
	prefix, what string
	append       func(*trackRecord, []byte) []byte
	read         func(*trackRecord, *wire.Reader) (timerAt int64)
}{
	quarantine: {prefix: "H/", what: "record of a worker's failures", append: (*trackRecord).appendFailures, read: (*trackRecord).readFailures},
	cooldown:   {prefix: "HS/", what: "record of a worker's streaks", append: (*trackRecord).appendStreak, read: (*trackRecord).readStreak},
}

// storeEvidence writes the record with the evidence of a trigger against a worker, or deletes it if
// there is none.
func (h *Health) storeEvidence(worker *record.Worker, trig trigger) {
	format, list := &evidenceFormats[trig], h.tracks[worker][trig]
	if len(list) == 0 {
		h.rec.Delete(format.prefix + worker.ID)
		return
	}
	b := wire.AppendString([]byte{record.RecordVersion}, worker.ID)
	b = wire.AppendUint(b, uint64(len(list)))
	for _, track := range list {
		b = wire.AppendUint(b, uint64(track.work))
		b = wire.AppendString(b, track.job)
		b = format.append(track, b)
	}
	h.rec.Put(format.prefix+worker.ID, b)
}

// Load reads the track records. The workers must have been loaded.
func (h *Health) Load() error {
	for trig := range numTriggers {
		if err := record.LoadEach(h.rec, evidenceFormats[trig].prefix, func(b []byte) error { return h.loadEvidence(b, trig) }); err != nil {
			return err
		}
	}
	return nil
}

func (h *Health) loadEvidence(b []byte, trig trigger) error {
	r := wire.NewReader(b)
	if format := r.Byte(); format != record.RecordVersion {
		return &record.VersionError{What: evidenceFormats[trig].what, Got: format, Want: record.RecordVersion}
	}
	worker := h.workers.Get(r.String())
	if worker == nil {
		return wire.ErrCorrupt
	}
	for range r.Count() {
		track := h.trackRecordOf(worker, record.WorkID(r.Uint()), r.String())
		timerAt := evidenceFormats[trig].read(track, r)
		h.setTimer(track, trig, timerAt)
		h.setList(worker, trig, append(h.tracks[worker][trig], track))
	}
	h.updateMarks(worker)
	return r.Done()
}

// roundUp rounds a log time up to a multiple of step.
func roundUp(at, step int64) int64 { return (at + step - 1) / step * step }

// clipCause returns the part of a cause that a record keeps.
func clipCause(cause string) string { return cause[:min(len(cause), record.MaxCauseBytes)] }
