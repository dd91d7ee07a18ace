package scheduler

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Finished tasks and jobs are in a list, from which the oldest expire first (see retention_finished.go).
// Tasks with a retention period of their own expire at its end (see retention_kept.go). A task that is still
// needed remains after its retention period, and so does a task of a long job.

// retainTask keeps a task that has just become final. size is the result of TaskRecord.retainedBytes.
func (s *State) retainTask(t *TaskRecord, size uint64) {
	s.finished.observe().Retained(t)
	if t.State == Succeeded {
		s.checkpoints.remove(t.ID)
	}
	kind, keep := byte(listedTask), t.timing().Keep
	if t.LargeResult != nil || t.holds() || t.OutputFiles() != nil || t.reusable() {
		kind = listedLarge
	}
	if t.parked() {
		kind = listedParked
	}
	s.parked.add(t, 1)
	reusableTasks{s.rec}.add(t)
	if keep == 0 {
		s.retain(kind, t.ID, size)
		return
	}
	s.kept.add(&kept{id: t.ID, ended: s.Clock, until: s.Clock + keep, size: size})
	for n := 0; n < maxExpiredTasks && s.kept.full(); n++ {
		if !s.expireSoonest() && s.Level >= OrderedFolds {
			return
		}
	}
}

// retain appends a finished task or job to the list and removes the oldest ones that exceed a
// limit. It removes at most two, to limit the work for a log entry.
func (s *State) retain(kind byte, id string, size uint64) {
	s.finished.add(&listed{kind: kind, at: s.Clock, size: size, id: id})
	for range 2 {
		if !s.expireOldest() {
			return
		}
	}
}

// expireOldest removes the oldest entry of the list if a limit requires it. It reports whether it
// did.
func (s *State) expireOldest() bool {
	f := &s.finished
	if f.first == f.next {
		return false
	}
	l := f.min()
	aged := l.at+Retention <= s.Clock
	if l.kind != listedNothing && f.next-f.first <= MaxFinished && f.bytes <= MaxFinishedBytes && !aged {
		return false
	}
	if l.kind == listedJob && !s.unfinished.removeExpired(l.id) {
		return false // the next call removes the rest
	}
	var forJob int64
	// A busy farm removes a task for each one that ends. It does not read the records of ordinary ones.
	if (aged && l.isTask() || l.kind == listedLarge) && s.kept.hasRoomForJobs(l.size) {
		forJob = s.keptForJob(l.id)
	}
	switch {
	case forJob > s.Clock:
		s.kept.add(&kept{id: l.id, ended: l.at, until: forJob, size: l.size})
	case s.Level >= OrderedFolds && l.isTask() && s.needed(l.id):
		s.kept.add(&kept{id: l.id, ended: l.at, until: s.Clock + neededExtension, size: l.size})
	case l.kind == listedParked || l.kind == listedLarge:
		s.releaseFinished(s.removeFinished(l.id))
	case l.kind == listedTask:
		s.checkpoints.remove(l.id)
		s.finished.observe().Removed(l.id, l.at)
		s.rec.Delete(l.key())
	case l.kind == listedJob:
		if s.blobs.files.bytes > 0 {
			s.blobs.releaseJob(s.Job(l.id), s.Clock)
		}
		s.rec.Delete(l.key())
	}
	f.removeMin()
	return true
}

// maxExpiredTasks is the number of expired tasks that one log entry removes. The next entry
// removes more.
const maxExpiredTasks = 1000

// RetentionAfterJob is the time for which the tasks of a job remain after its end, even if their Retention
// is over. It does not apply to tasks with a retention period of their own.
const RetentionAfterJob = 3 * 24 * 3600 * second

// keptForJob returns the time until which a finished task remains because of its job, or 0. If the job has not
// ended, the caller must ask again at that time.
func (s *State) keptForJob(task string) int64 {
	if s.Level < WholeJobs {
		return 0
	}
	t := mustTask(s.rec.Get("t/" + task))
	if t.Job == "" || t.timing().Keep != 0 {
		return 0
	}
	j := s.Job(t.Job)
	if j == nil || j.Created > t.Submitted { // a later job can have the same ID
		return 0
	}
	return cmp.Or(j.Finished, s.Clock) + RetentionAfterJob
}

// expireKept removes the tasks whose own retention period is over.
func (s *State) expireKept() {
	for n := 0; n < maxExpiredTasks && s.kept.byExpiry.Len() > 0 && s.kept.byExpiry.Min().until <= s.Clock; n++ {
		k := s.kept.byExpiry.Min()
		if until := s.keptForJob(k.id); until > s.Clock {
			s.kept.extend(k, until)
			continue
		}
		s.expireSoonest()
	}
}

// expireFiles removes the spares whose time is over, and all of them if the disks are full. Otherwise only
// the end of a task lets older ones expire, but files are too large to wait for that.
func (s *State) expireFiles() {
	for n := 0; s.blobs.files.bytes > 0 && n < maxExpiredTasks && s.expireOldest(); n++ {
	}
	s.blobs.files.expireSpares(s.Clock, s.full != "")
}

// nextFileExpiry returns the log time at which expireFiles has work, or 0. Finished tasks expire in
// steps of a minute, so that they need few log entries.
func (s *State) nextFileExpiry() (at int64) {
	const minute = 60 * second
	if f := &s.finished; s.blobs.files.bytes > 0 && f.first < f.next {
		at = max((f.min().at+Retention)/minute*minute+minute, s.Clock)
	}
	if spares := s.blobs.files.spares; len(spares) > 0 && (at == 0 || spares[0].until < at) {
		at = spares[0].until
	}
	return at
}

// neededExtension is the extension of the retention period for a task that is still needed, in
// nanoseconds.
const neededExtension = 60 * second

// expireSoonest removes the task whose own retention period ends first, and returns true. If the
// task is still needed, it extends the period and returns false.
func (s *State) expireSoonest() bool {
	k := s.kept.byExpiry.Min()
	if s.needed(k.id) {
		s.kept.extend(k, max(k.until, s.Clock)+neededExtension)
		return false
	}
	s.kept.remove(k)
	s.releaseFinished(s.removeFinished(k.id))
	return true
}

// needed reports whether a finished task must be kept after its retention period: for the fold
// of its job, or for a live task that depends on it.
func (s *State) needed(task string) bool {
	return s.awaitsFold(task) || s.Level >= KeptDependencies && s.dependencies.count[task] > 0
}

// removeFinished removes the record of a finished task, and returns the task. Unless a retry follows, the
// caller must call releaseFinished.
func (s *State) removeFinished(id string) *TaskRecord {
	t := mustTask(s.rec.Get("t/" + id))
	s.parked.add(t, -1)
	s.deleteFinished(t)
	return t
}

// releaseFinished removes the checkpoints, attachments and output files of a removed task.
func (s *State) releaseFinished(t *TaskRecord) {
	s.checkpoints.remove(t.ID)
	s.blobs.releaseTask(t, s.Clock)
	s.blobs.files.release(t.OutputFiles(), 0)
}

// deleteFinished removes the record and the large result of a finished task.
func (s *State) deleteFinished(t *TaskRecord) {
	s.finished.observe().Removed(t.ID, t.Finished)
	s.blobs.chunks.unpin(t.LargeResult)
	reusableTasks{s.rec}.remove(t)
	s.rec.Delete("t/" + t.ID)
}

// removeRetained removes a finished task before its retention period ends.
func (s *State) removeRetained(t *TaskRecord) {
	if k := s.kept.byID[t.ID]; k != nil {
		s.kept.remove(k)
		s.removeFinished(t.ID)
		return
	}
	s.parked.add(t, -1)
	s.finished.remove(listedTask, t.ID, t.Finished)
	s.deleteFinished(t)
}

// ---- queries ----

// ErrPlace is the error for an invalid position in the list of finished tasks.
var ErrPlace = errors.New("scheduler: no place in the list of finished tasks")

// listPosition is a position in the sequence of finished tasks, the newest first. It consists
// of a number in the list of finished tasks, and the end and ID of a task with its own
// retention period. The next page has the tasks behind both.
type listPosition struct {
	below uint64
	ended int64
	id    string
}

func (p listPosition) String() string { return fmt.Sprintf("%d.%d.%s", p.below, p.ended, p.id) }

func parseListPosition(s string) (p listPosition, err error) {
	below, rest, ok := strings.Cut(s, ".")
	ended, id, more := strings.Cut(rest, ".")
	p.id = id
	if p.below, err = strconv.ParseUint(below, 10, 64); err != nil || !ok || !more {
		return p, ErrPlace
	}
	if p.ended, err = strconv.ParseInt(ended, 10, 64); err != nil {
		return p, ErrPlace
	}
	return p, nil
}

// FinishedFrom calls fn for finished tasks, the newest first. It stops after look tasks, or if
// fn returns false. from is a position that an earlier call returned, or "" for the newest
// task. next is the position after the last task, or "" at the end. Error: ErrPlace.
func (s *State) FinishedFrom(from string, look int, fn func(*TaskRecord) bool) (next string, err error) {
	p := listPosition{below: s.finished.next, ended: math.MaxInt64}
	own := s.kept.byEnd()
	if from != "" {
		if p, err = parseListPosition(from); err != nil {
			return "", err
		}
		p.below = min(p.below, s.finished.next)
		i, _ := slices.BinarySearchFunc(own, p, func(k *kept, p listPosition) int {
			return cmp.Or(cmp.Compare(p.ended, k.ended), strings.Compare(k.id, p.id))
		})
		own = own[i:]
		if len(own) > 0 && own[0].id == p.id && own[0].ended == p.ended {
			own = own[1:]
		}
	}
	list := lookup{from: &s.finished}
	for ; look > 0; look-- {
		var l listed
		if p.below > s.finished.first {
			l = *list.at(p.below - 1)
		} else if len(own) == 0 {
			return "", nil
		}
		if len(own) > 0 && (p.below <= s.finished.first || own[0].ended > l.at) {
			p.ended, p.id = own[0].ended, own[0].id
			l, own = listed{kind: listedTask, id: own[0].id}, own[1:]
		} else {
			p.below--
		}
		if l.isTask() && !fn(mustTask(s.rec.Get(l.key()))) {
			break
		}
	}
	if p.below <= s.finished.first && len(own) == 0 {
		return "", nil
	}
	return p.String(), nil
}
