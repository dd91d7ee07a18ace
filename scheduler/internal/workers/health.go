package workers

import (
	"slices"

	"farm/internal/base/wire"
	"farm/scheduler/internal/heap"
	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

// A worker that fails fast always has the most free slots, so it would get every task and every
// retry. From the level SickWorkers on, the state therefore has a failure record for each worker
// and work with a failure since the last success. A failure record gives its worker marks, and
// scheduler/task_fault.go says which tasks avoid them:
//
//	failed    a task has failed there that has not turned out to be bad
//	pending   such a task has not ended, so the cause is still open
//	suspect   many such tasks have failed there, or the worker was unfit for one
//	unfit     the worker could not start or store a task
//	aside     tasks that failed there have succeeded elsewhere
//
// Only the last mark keeps new tasks away, and only it is shown. Failures alone never cause it,
// because the inputs can be bad. They only let a worker cool down, see cooldown.go.
//
// Each mark ends by itself, see review. A success on the worker ends all but unfit, which may
// concern only some inputs. A worker that is lost or starts again has no failure records.

const (
	// convincing is the number of successes elsewhere that quarantine a worker.
	convincing = 3
	// ManyFailures is the number of failed tasks that make a worker suspect.
	ManyFailures = 8

	FirstPause   = 30 * record.Second  // until the review of a failure record, and for which a worker is quarantined at first
	LongestPause = 600 * record.Second // for which a worker is quarantined; the time doubles while it keeps failing
	LongestHold  = 3600 * record.Second
	reviewStep   = 5 * record.Second // reviews take place at multiples of it, because each can examine all running tasks

	MaxFailureRecords   = 16 // of one worker; the one with the oldest failure gives way
	MaxQuarantinedWorks = 32 // works for which workers are quarantined or cool down at the same time
)

// FailureRecord has the failures of one work on one worker.
type FailureRecord struct {
	worker *record.Worker
	Work   record.WorkID
	job    string // job of the work, or empty

	since     int64  // time of the first failure that counts as evidence; 0: none
	failedAt  int64  // time of the last failure
	failures  uint32 // tasks that have failed here, without those that have turned out to be bad
	pending   uint32 // those of them that have not ended
	confirmed uint8  // tasks that have failed here and succeeded elsewhere
	excused   bool   // the failures give the worker no marks any more
	Unfit     bool
	Aside     bool
	Pause     int64 // for which the worker was last quarantined; 0 if its trial is over
	ReviewAt  int64 // 0: never

	// For people:
	Name, By    string // the work, and its token
	Task, Cause string // the last failure

	heapIndex heap.Position
}

// Before orders failure records by their reviews.
func (d *FailureRecord) Before(o *FailureRecord) bool {
	switch {
	case d.ReviewAt != o.ReviewAt:
		return d.ReviewAt < o.ReviewAt
	case d.worker != o.worker:
		return d.worker.ID < o.worker.ID
	}
	return d.Work < o.Work
}

// Position implements heap.Item.
func (d *FailureRecord) Position() *heap.Position { return &d.heapIndex }

func (d *FailureRecord) AppendMarks(marks []placement.Mark) []placement.Mark {
	grades := [...]bool{
		record.FailedMark:     d.failures > 0 && !d.excused,
		record.PendingMark:    d.pending > 0 && !d.excused,
		record.SuspectMark:    d.failures >= ManyFailures && !d.excused || d.Unfit,
		record.UnfitMark:      d.Unfit,
		record.QuarantineMark: d.Aside,
	}
	for grade, has := range grades {
		if has {
			marks = append(marks, d.Work.Mark(uint64(grade)))
		}
	}
	return marks
}

// counts reports whether pending includes a failed attempt of a task of the work.
func (d *FailureRecord) counts(f record.FailedOn) bool {
	return f.Worker == d.worker.ID && !f.Unfit && d.pending > 0 && d.since != 0 && f.At >= d.since
}

// quarantinedWork is a work whose tasks avoid the marks aside and cooldown. Each change of that
// moves all live tasks of the work, so it outlasts the marks.
type quarantinedWork struct {
	work  record.WorkID
	until int64
}

// Health contains the failure records and streaks. Those of a worker have the records H/<worker>
// and HS/<worker>, and the QuarantinedWorks have the record H.
type Health struct {
	Rec              record.Records
	Placement        *placement.Placement
	ByWorker         map[*record.Worker][]*FailureRecord // the oldest failure first
	reviews          heap.Heap[*FailureRecord]
	QuarantinedWorks []quarantinedWork
	Streaks          map[*record.Worker][]*Streak // the oldest failure first
	Cooldowns        heap.Heap[*Streak]           // those whose phase has an end
	Machines         Machines

	// Changes that followHealth must apply.
	MarksChanged, WorksChanged bool
}

// Get returns a failure record, or nil. w can be nil.
func (h *Health) Get(w *record.Worker, work record.WorkID) *FailureRecord {
	for _, d := range h.ByWorker[w] {
		if d.Work == work {
			return d
		}
	}
	return nil
}

// Failed records a failed attempt on a worker, before the task has this failed attempt. unfit means
// that the attempt could not start or could not be stored.
func (h *Health) Failed(w *record.Worker, t *record.Task, cause string, unfit bool, now int64) {
	d := h.Get(w, t.Work())
	if d == nil {
		d = &FailureRecord{worker: w, Work: t.Work(), job: t.WorkJob(), Name: t.DescribeWork(), By: t.By}
	}
	list := slices.DeleteFunc(h.ByWorker[w], func(o *FailureRecord) bool { return o == d })
	if len(list) == MaxFailureRecords {
		heap.Remove(&h.reviews, list[0])
		list = slices.Delete(list, 0, 1)
	}
	h.ByWorker[w] = append(list, d)
	if d.since == 0 {
		d.since = now
	}
	d.failedAt, d.Task, d.Cause = now, t.ID, cause[:min(len(cause), record.MaxCauseBytes)]
	d.Unfit = d.Unfit || unfit
	d.excused = d.excused && unfit
	if !unfit && !slices.ContainsFunc(t.FailedAttempts().List, d.counts) {
		d.failures++
		d.pending++
	}
	switch {
	case d.Pause > 0 && !d.Aside: // it has failed its trial
		h.quarantine(d, now)
	case d.ReviewAt == 0:
		h.reviewAfter(d, now, FirstPause)
	}
	h.changed(w)
}

// Succeeded records a success on one of the workers.
func (h *Health) Succeeded(workers []*record.Worker, w *record.Worker, work record.WorkID, now int64) {
	d := h.Get(w, work)
	if d == nil || d.Unfit && d.since == 0 {
		return
	}
	if d.failures >= convincing {
		h.dropEvidence(workers, work)
	}
	if d.Aside {
		h.reviewAfter(d, now, FirstPause)
	}
	d.since, d.failures, d.pending, d.confirmed = 0, 0, 0, 0
	d.Aside, d.Pause = false, 0
	if !d.Unfit {
		h.remove(d)
	}
	h.changed(w)
}

// dropEvidence forgets the failures of a work that has failed again and again, also on a worker on
// which it now succeeds. Their cause was outside the workers, such as a database that was down.
func (h *Health) dropEvidence(workers []*record.Worker, work record.WorkID) {
	for _, w := range workers {
		if d := h.Get(w, work); d != nil && d.since != 0 && !d.Unfit && d.Pause == 0 {
			d.since, d.pending, d.confirmed = 0, 0, 0
			h.changed(w)
		}
	}
}

// Confirm records that a task has succeeded after a failure on a worker. differs means that it has
// done so on a worker on which it had not failed.
func (h *Health) Confirm(w *record.Worker, work record.WorkID, f record.FailedOn, differs bool, now int64) {
	d := h.Get(w, work)
	if d == nil || d.since == 0 || f.At < d.since {
		return
	}
	if d.counts(f) {
		d.pending--
	}
	if differs && !d.Aside {
		d.confirmed = min(d.confirmed+1, convincing)
		isAside := func(o *record.Worker) bool {
			other := h.Get(o, work)
			return other != nil && other.Aside
		}
		if f.Unfit || d.confirmed == convincing || h.Machines.HasNeighbour(w, isAside) {
			h.quarantine(d, now)
		}
	}
	h.changed(w)
}

// Acquit takes back a failure on a worker, because its task has failed for good.
func (h *Health) Acquit(w *record.Worker, work record.WorkID, f record.FailedOn) {
	d := h.Get(w, work)
	if d == nil || !d.counts(f) {
		return
	}
	d.failures--
	d.pending--
	if d.failures == 0 && !d.Unfit && d.Pause == 0 {
		h.remove(d)
	}
	h.changed(w)
}

// quarantine quarantines a worker for a work, unless too many works have such workers.
func (h *Health) quarantine(d *FailureRecord, now int64) {
	pause := min(max(2*d.Pause, FirstPause), LongestPause)
	if !h.listAside(d.Work, reviewTime(now+pause)+LongestPause) {
		return
	}
	d.Aside, d.confirmed, d.Pause = true, 0, pause
	h.reviewAfter(d, now, pause)
}

// listAside keeps a work among the QuarantinedWorks at least until a time. It returns false if
// these have no space.
func (h *Health) listAside(work record.WorkID, until int64) bool {
	i := slices.IndexFunc(h.QuarantinedWorks, func(a quarantinedWork) bool { return a.work == work })
	if i < 0 {
		if len(h.QuarantinedWorks) == MaxQuarantinedWorks {
			return false
		}
		i = len(h.QuarantinedWorks)
		h.QuarantinedWorks = append(h.QuarantinedWorks, quarantinedWork{work: work})
		h.WorksChanged = true
	}
	h.QuarantinedWorks[i].until = max(h.QuarantinedWorks[i].until, until)
	h.storeWorks()
	return true
}

func (h *Health) hasAside(work record.WorkID) bool {
	return slices.ContainsFunc(h.QuarantinedWorks, func(a quarantinedWork) bool { return a.work == work })
}

// reviewTime returns the first time from at on at which a review can take place.
func reviewTime(at int64) int64 { return (at + reviewStep - 1) / reviewStep * reviewStep }

func (h *Health) reviewAfter(d *FailureRecord, now, pause int64) {
	d.ReviewAt = reviewTime(now + pause)
	heap.Update(&h.reviews, d, true)
}

// NextReview returns the next time at which review has something to do, or 0.
func (h *Health) NextReview() (at int64) {
	if len(h.reviews) > 0 {
		at = h.reviews[0].ReviewAt
	}
	for _, a := range h.QuarantinedWorks {
		if at == 0 || a.until < at {
			at = a.until
		}
	}
	return at
}

// Review ends the marks whose time is over. A worker that was quarantined gets tasks again, and is
// quarantined at once if one fails soon.
//
// The marks of failures last while other workers run tasks of the same job, up to LongestHold. A
// slot then becomes free there before long, and a retry on the failing worker would be wasted.
func (h *Health) Review(workers []*record.Worker, now int64) {
	if at := h.NextReview(); at == 0 || at > now {
		return
	}
	running := runningJobs(workers)
	for len(h.reviews) > 0 && h.reviews[0].ReviewAt <= now {
		d := h.reviews[0]
		elsewhere := running[d.job] != nil && (len(running[d.job]) > 1 || running[d.job][0] != d.worker)
		switch {
		case d.Aside:
			h.reviewAfter(d, now, FirstPause)
		case d.failures > 0 && elsewhere && now < d.failedAt+LongestHold:
			d.Pause = 0
			h.reviewAfter(d, now, FirstPause)
		default: // the evidence stays, because the tasks that failed here can take hours elsewhere
			d.excused, d.Pause, d.ReviewAt = true, 0, 0
			heap.Remove(&h.reviews, d)
		}
		d.Aside, d.Unfit = false, false
		if d.since == 0 && d.ReviewAt == 0 {
			h.remove(d)
		}
		h.changed(d.worker)
	}
	before := len(h.QuarantinedWorks)
	h.QuarantinedWorks = slices.DeleteFunc(h.QuarantinedWorks, func(a quarantinedWork) bool { return a.until <= now })
	if len(h.QuarantinedWorks) < before {
		h.WorksChanged = true
		h.storeWorks()
	}
}

// runningJobs returns up to two workers for each job with running tasks.
func runningJobs(workers []*record.Worker) map[string][]*record.Worker {
	jobs := map[string][]*record.Worker{}
	for _, w := range workers {
		for _, t := range w.Tasks {
			if job := t.WorkJob(); job != "" && len(jobs[job]) < 2 && !slices.Contains(jobs[job], w) {
				jobs[job] = append(jobs[job], w)
			}
		}
	}
	return jobs
}

func (h *Health) remove(d *FailureRecord) {
	heap.Remove(&h.reviews, d)
	h.ByWorker[d.worker] = slices.DeleteFunc(h.ByWorker[d.worker], func(o *FailureRecord) bool { return o == d })
}

// Forget removes all failure records and streaks of a worker.
func (h *Health) Forget(w *record.Worker) {
	h.endStreaks(w, func(*Streak) bool { return true })
	if len(h.ByWorker[w]) == 0 {
		return
	}
	for _, d := range h.ByWorker[w] {
		heap.Remove(&h.reviews, d)
	}
	h.ByWorker[w] = nil
	h.changed(w)
}

// changed applies and stores the failure records of a worker.
func (h *Health) changed(w *record.Worker) {
	h.mark(w)
	h.store(w)
	if len(h.ByWorker[w]) == 0 {
		delete(h.ByWorker, w)
	}
}

// mark updates the marks of a worker and of its machine.
func (h *Health) mark(w *record.Worker) {
	h.MarkMachine(w.Host)
	h.markWorker(w)
}

func (h *Health) markWorker(w *record.Worker) {
	marks := slices.Clone(h.Machines.Marks[w.Host])
	for _, d := range h.ByWorker[w] {
		marks = d.AppendMarks(marks)
	}
	for _, x := range h.Streaks[w] {
		if x.Phase == cooling || x.Phase == Probed {
			marks = append(marks, x.Work.Mark(record.CooldownMark))
		}
	}
	if h.Placement.SetMarks(&w.Place, marks) {
		h.MarksChanged = true
	}
}

// Keys of the records of Health.
const (
	QuarantinedWorksKey  = "H"
	FailureRecordsPrefix = "H/"
	StreaksPrefix        = "HS/"
)

func (h *Health) store(w *record.Worker) {
	list := h.ByWorker[w]
	if len(list) == 0 {
		h.Rec.Delete(FailureRecordsPrefix + w.ID)
		return
	}
	b := wire.AppendString([]byte{record.RecordVersion}, w.ID)
	b = wire.AppendUint(b, uint64(len(list)))
	for _, d := range list {
		b = wire.AppendUint(b, uint64(d.Work))
		for _, text := range d.texts() {
			b = wire.AppendString(b, *text)
		}
		for _, t := range d.times() {
			b = wire.AppendInt(b, *t)
		}
		b = wire.AppendUint(b, uint64(d.failures))
		b = wire.AppendUint(b, uint64(d.pending))
		b = append(b, d.confirmed)
		b = wire.AppendBool(b, d.excused)
		b = wire.AppendBool(b, d.Unfit)
		b = wire.AppendBool(b, d.Aside)
	}
	h.Rec.Put(FailureRecordsPrefix+w.ID, b)
}

func (d *FailureRecord) texts() [5]*string {
	return [...]*string{&d.job, &d.Name, &d.By, &d.Task, &d.Cause}
}

func (d *FailureRecord) times() [4]*int64 {
	return [...]*int64{&d.since, &d.failedAt, &d.Pause, &d.ReviewAt}
}

// LoadFailureRecords loads the failure records of one worker.
func (h *Health) LoadFailureRecords(b []byte, workers *List) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a worker's failures", Got: v, Want: record.RecordVersion}
	}
	w := workers.Get(r.String())
	if w == nil {
		return wire.ErrCorrupt
	}
	for range r.Count() {
		d := &FailureRecord{worker: w, Work: record.WorkID(r.Uint())}
		for _, text := range d.texts() {
			*text = r.String()
		}
		for _, t := range d.times() {
			*t = r.Int()
		}
		d.failures, d.pending, d.confirmed = uint32(r.Uint()), uint32(r.Uint()), r.Byte()
		d.excused, d.Unfit, d.Aside = r.Bool(), r.Bool(), r.Bool()
		h.ByWorker[w] = append(h.ByWorker[w], d)
		heap.Update(&h.reviews, d, d.ReviewAt != 0)
	}
	h.mark(w)
	return r.Done()
}

func (h *Health) storeStreaks(w *record.Worker) {
	list := h.Streaks[w]
	if len(list) == 0 {
		h.Rec.Delete(StreaksPrefix + w.ID)
		return
	}
	b := wire.AppendString([]byte{record.RecordVersion}, w.ID)
	b = wire.AppendUint(b, uint64(len(list)))
	for _, x := range list {
		b = wire.AppendString(wire.AppendUint(b, uint64(x.Work)), x.Job)
		b = wire.AppendUint(b, uint64(x.Failures))
		b = wire.AppendBool(wire.AppendBool(b, x.Long), x.Proven)
		b = append(b, byte(x.Phase))
		for _, t := range x.times() {
			b = wire.AppendInt(b, *t)
		}
	}
	h.Rec.Put(StreaksPrefix+w.ID, b)
}

func (x *Streak) times() [4]*int64 { return [...]*int64{&x.FailedAt, &x.Longest, &x.Pause, &x.Until} }

// LoadStreaks loads the streaks of one worker.
func (h *Health) LoadStreaks(b []byte, workers *List) error {
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of a worker's streaks", Got: v, Want: record.RecordVersion}
	}
	w := workers.Get(r.String())
	if w == nil {
		return wire.ErrCorrupt
	}
	for range r.Count() {
		x := &Streak{worker: w, Work: record.WorkID(r.Uint()), Job: r.String(), Failures: uint32(r.Uint()), Long: r.Bool(), Proven: r.Bool(), Phase: streakPhase(r.Byte())}
		for _, t := range x.times() {
			*t = r.Int()
		}
		h.Streaks[w] = append(h.Streaks[w], x)
		heap.Update(&h.Cooldowns, x, x.Until != 0)
	}
	h.mark(w)
	return r.Done()
}

func (h *Health) storeWorks() {
	if len(h.QuarantinedWorks) == 0 {
		h.Rec.Delete(QuarantinedWorksKey)
		return
	}
	b := wire.AppendUint([]byte{record.RecordVersion}, uint64(len(h.QuarantinedWorks)))
	for _, a := range h.QuarantinedWorks {
		b = wire.AppendUint(b, uint64(a.work))
		b = wire.AppendInt(b, a.until)
	}
	h.Rec.Put(QuarantinedWorksKey, b)
}

func (h *Health) LoadWorks() error {
	b := h.Rec.Get(QuarantinedWorksKey)
	if b == nil {
		return nil
	}
	r := wire.NewReader(b)
	if v := r.Byte(); v != record.RecordVersion {
		return &record.VersionError{What: "record of the works with failing workers", Got: v, Want: record.RecordVersion}
	}
	for range r.Count() {
		h.QuarantinedWorks = append(h.QuarantinedWorks, quarantinedWork{record.WorkID(r.Uint()), r.Int()})
	}
	return r.Done()
}
