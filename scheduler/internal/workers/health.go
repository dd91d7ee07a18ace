package workers

import (
	"fmt"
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
// Two triggers read it, because tasks with and without retries give different evidence:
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

	// tracks has the track records of each worker that has any. For each trigger it lists those in
	// which that trigger has evidence, the one with the oldest failure first.
	tracks map[*record.Worker][triggers][]*trackRecord
	timers [triggers]heap.Heap[*timer] // those that are set

	pausingWorks []pausingWork
	hostMarks    map[uint64][]placement.Mark // sorted; each worker of the host has them

	// Changes that ApplyMarks has not seen yet.
	marksChanged, worksChanged bool
}

// Limits of Health.
const (
	// LongestPause limits one quarantine or cooldown.
	LongestPause = 600 * record.Second
	// longestHold limits the time for which one failure counts against a worker.
	longestHold = 3600 * record.Second
	// MaxTrackRecords limits the works for which one trigger has evidence against one worker. A
	// further work displaces the one with the oldest failure.
	MaxTrackRecords = 16
)

// trigger is a cause for which a worker pauses.
type trigger uint8

const (
	quarantine trigger = iota
	cooldown
	triggers
)

// trackRecord has the failures of one work on one worker.
type trackRecord struct {
	worker *record.Worker
	work   record.WorkID
	job    string // job of the work, or empty

	failures failures // the evidence for a quarantine; zero if there is none
	streak   streak   // the evidence for a cooldown; zero if there is none
	timers   [triggers]timer
}

// timer is the next time at which a trigger must look at a track record.
type timer struct {
	of        *trackRecord
	at        int64 // log time; 0: never
	heapIndex heap.Position
}

// Before orders timers by their times.
func (t *timer) Before(o *timer) bool {
	switch {
	case t.at != o.at:
		return t.at < o.at
	case t.of.worker != o.of.worker:
		return t.of.worker.ID < o.of.worker.ID
	}
	return t.of.work < o.of.work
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
		tracks:    map[*record.Worker][triggers][]*trackRecord{},
		hostMarks: map[uint64][]placement.Mark{},
	}
}

// FollowReport counts the accepted report of a running task, before the attempt ends. It returns
// the report that counts for the task: c, or a Failure in place of Unfit if no fit worker is left.
// If the report is a failure, tallied is the job that counts the results of the task by worker, or
// nil.
func (h *Health) FollowReport(t *record.Task, c *record.Complete, tallied *record.Job, now int64) *record.Complete {
	h.followStreak(t, c, tallied, now)
	return h.followFailures(t, c, now)
}

// Advance ends the pauses and marks whose time is over.
func (h *Health) Advance(now int64) {
	h.reviewFailures(now)
	h.reviewCooldowns(now)
}

// EachDeadline calls next with the log times at which Advance next has work.
func (h *Health) EachDeadline(next func(int64)) {
	if at := h.nextReview(); at != 0 {
		next(at)
	}
	if timers := h.timers[cooldown]; len(timers) > 0 {
		next(timers[0].at)
	}
}

// Forget removes all track records of a worker.
func (h *Health) Forget(w *record.Worker) {
	all := func(*trackRecord) bool { return true }
	h.dropWhere(w, cooldown, all)
	h.dropWhere(w, quarantine, all)
}

// ForgetJob removes the streaks of a job that has ended. Before a retry, its user may have removed
// their cause.
func (h *Health) ForgetJob(job string) {
	if len(h.tracks) == 0 {
		return
	}
	for _, w := range h.workers.all {
		h.dropWhere(w, cooldown, func(x *trackRecord) bool { return x.job == job })
	}
}

// find returns the track record of a work if a trigger has evidence in it, and otherwise nil. w can
// be nil.
func (h *Health) find(w *record.Worker, work record.WorkID, by trigger) *trackRecord {
	for _, x := range h.tracks[w][by] {
		if x.work == work {
			return x
		}
	}
	return nil
}

// open returns the track record in which a trigger counts a further failure of a task, and makes it
// the newest one of that trigger. isNew means that the trigger had no evidence in it.
func (h *Health) open(w *record.Worker, t *record.Task, by trigger) (x *trackRecord, isNew bool) {
	work := t.Work()
	x = h.find(w, work, by)
	isNew = x == nil
	if isNew {
		x = h.trackRecordOf(w, work, t.WorkJob())
	}
	h.unlist(x, by)
	if list := h.tracks[w][by]; len(list) == MaxTrackRecords {
		h.drop(list[0], by)
	}
	h.setList(w, by, append(h.tracks[w][by], x))
	return x, isNew
}

// trackRecordOf returns the track record that any trigger has for a work, or else a new one.
func (h *Health) trackRecordOf(w *record.Worker, work record.WorkID, job string) *trackRecord {
	for by := range triggers {
		if x := h.find(w, work, by); x != nil && x.job == job { // two jobs can have the same hash
			return x
		}
	}
	x := &trackRecord{worker: w, work: work, job: job}
	x.timers = [triggers]timer{{of: x}, {of: x}}
	return x
}

// setTimer sets the time at which a trigger next looks at a track record. 0 means never.
func (h *Health) setTimer(x *trackRecord, by trigger, at int64) {
	x.timers[by].at = at
	heap.Update(&h.timers[by], &x.timers[by], at != 0)
}

// drop removes the evidence of a trigger from a track record. The caller must then call
// Health.changed.
func (h *Health) drop(x *trackRecord, by trigger) {
	h.setTimer(x, by, 0)
	h.unlist(x, by)
	if by == quarantine {
		x.failures = failures{}
	} else {
		x.streak = streak{}
	}
}

// dropWhere removes the evidence of a trigger from those track records of a worker that match.
func (h *Health) dropWhere(w *record.Worker, by trigger, matches func(*trackRecord) bool) {
	if !slices.ContainsFunc(h.tracks[w][by], matches) {
		return
	}
	for _, x := range slices.Clone(h.tracks[w][by]) {
		if matches(x) {
			h.drop(x, by)
		}
	}
	h.changed(w, by)
}

func (h *Health) unlist(x *trackRecord, by trigger) {
	h.setList(x.worker, by, slices.DeleteFunc(h.tracks[x.worker][by], func(o *trackRecord) bool { return o == x }))
}

func (h *Health) setList(w *record.Worker, by trigger, list []*trackRecord) {
	lists := h.tracks[w]
	lists[by] = list
	h.tracks[w] = lists
	if len(lists[quarantine])+len(lists[cooldown]) == 0 {
		delete(h.tracks, w)
	}
}

// changed applies and stores a change of the evidence that a trigger has against a worker.
func (h *Health) changed(w *record.Worker, by trigger) {
	h.mark(w)
	h.store(w, by)
}

// Size counts what a Health has in memory, all of which is bounded.
type Size struct {
	Failures, Streaks int // most track records of one worker with evidence for each trigger
	Cooldowns         int // pauses and probes that have not ended
	Works             int // works whose tasks look out for workers that pause
	Hosts             int // machines with marks
}

// Size returns the present size.
func (h *Health) Size() Size {
	n := Size{Cooldowns: len(h.timers[cooldown]), Works: len(h.pausingWorks), Hosts: len(h.hostMarks)}
	for _, lists := range h.tracks { // only maxima
		n.Failures, n.Streaks = max(n.Failures, len(lists[quarantine])), max(n.Streaks, len(lists[cooldown]))
	}
	return n
}

// formats describes the record in which each trigger stores its evidence against one worker.
var formats = [triggers]struct {
	prefix, what string
	append       func(*trackRecord, []byte) []byte
	read         func(*trackRecord, *wire.Reader) (timer int64)
}{
	quarantine: {prefix: "H/", what: "record of a worker's failures", append: (*trackRecord).appendFailures, read: (*trackRecord).readFailures},
	cooldown:   {prefix: "HS/", what: "record of a worker's streaks", append: (*trackRecord).appendStreak, read: (*trackRecord).readStreak},
}

func (h *Health) store(w *record.Worker, by trigger) {
	format, list := &formats[by], h.tracks[w][by]
	if len(list) == 0 {
		h.rec.Delete(format.prefix + w.ID)
		return
	}
	b := wire.AppendString([]byte{record.RecordVersion}, w.ID)
	b = wire.AppendUint(b, uint64(len(list)))
	for _, x := range list {
		b = format.append(x, wire.AppendString(wire.AppendUint(b, uint64(x.work)), x.job))
	}
	h.rec.Put(format.prefix+w.ID, b)
}

// Load reads the track records. The workers must have been loaded.
func (h *Health) Load() error {
	for by := range triggers {
		if err := record.LoadEach(h.rec, formats[by].prefix, func(b []byte) error { return h.load(b, by) }); err != nil {
			return err
		}
	}
	return nil
}

func (h *Health) load(b []byte, by trigger) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: formats[by].what, Got: v, Want: record.RecordVersion}
	}
	w := h.workers.Get(r.String())
	if w == nil {
		return wire.ErrCorrupt
	}
	for range r.Count() {
		x := h.trackRecordOf(w, record.WorkID(r.Uint()), r.String())
		h.setTimer(x, by, formats[by].read(x, r))
		h.setList(w, by, append(h.tracks[w][by], x))
	}
	h.mark(w)
	return r.Done()
}

// MaxPausingWorks limits the works for which workers are quarantined or cool down at the same time.
// Beyond it, no worker pauses for a further work.
const MaxPausingWorks = 32

// pausingWork is a work whose tasks avoid the workers that pause for it. Adding or removing such a
// work moves all its live tasks in the placement, so a work stays in the list for longer than the
// pauses last.
type pausingWork struct {
	work  record.WorkID
	until int64 // log time
}

// pausingWorksKey is the key of the record with these works.
const pausingWorksKey = "H"

// keepPausing keeps a work among the pausing works at least until a time. It returns false if there
// are too many.
func (h *Health) keepPausing(work record.WorkID, until int64) bool {
	i := h.indexOfPausing(work)
	if i < 0 {
		if len(h.pausingWorks) == MaxPausingWorks {
			return false
		}
		i = len(h.pausingWorks)
		h.pausingWorks = append(h.pausingWorks, pausingWork{work: work})
		h.worksChanged = true
	}
	h.pausingWorks[i].until = max(h.pausingWorks[i].until, until)
	h.storeWorks()
	return true
}

func (h *Health) indexOfPausing(work record.WorkID) int {
	return slices.IndexFunc(h.pausingWorks, func(p pausingWork) bool { return p.work == work })
}

func (h *Health) expireWorks(now int64) {
	before := len(h.pausingWorks)
	h.pausingWorks = slices.DeleteFunc(h.pausingWorks, func(p pausingWork) bool { return p.until <= now })
	if len(h.pausingWorks) < before {
		h.worksChanged = true
		h.storeWorks()
	}
}

func (h *Health) storeWorks() {
	if len(h.pausingWorks) == 0 {
		h.rec.Delete(pausingWorksKey)
		return
	}
	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(h.pausingWorks)))
	for _, p := range h.pausingWorks {
		b = wire.AppendInt(wire.AppendUint(b, uint64(p.work)), p.until)
	}
	h.rec.Put(pausingWorksKey, b)
}

// LoadWorks reads the works for which workers pause.
func (h *Health) LoadWorks() error {
	if err := h.decodeWorks(h.rec.Get(pausingWorksKey)); err != nil {
		return fmt.Errorf("record %q: %w", pausingWorksKey, err)
	}
	return nil
}

func (h *Health) decodeWorks(b []byte) error {
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of the works with failing workers", Got: v, Want: record.RecordVersion}
	}
	for range r.Count() {
		h.pausingWorks = append(h.pausingWorks, pausingWork{record.WorkID(r.Uint()), r.Int()})
	}
	return r.Done()
}
