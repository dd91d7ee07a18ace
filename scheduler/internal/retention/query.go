package retention

import (
	"slices"
	"strconv"
	"strings"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
)

// ListedBefore returns the IDs of the tasks in one page of the list, the newest first. They have
// numbers under below. next is that bound for the next page, or 0 at the end.
func (r *Store) ListedBefore(below uint64) (ids []string, next uint64) {
	list := listReader{from: &r.list}
	for n := min(below, r.list.next); n > r.list.first; {
		n--
		if l := list.at(n); l.isTask() {
			ids = append(ids, l.id)
		}
		if n%PageEntries == 0 {
			return ids, n
		}
	}
	return ids, 0
}

// ClassEntriesFrom returns the IDs of some tasks in the classes that have ended until a log time,
// the oldest first. from is empty, or the previous value of next, which is empty at the end.
func (r *Store) ClassEntriesFrom(from string, until int64) (ids []string, next string) {
	for _, e := range r.classes.tasksFrom(from, until, active.KeysPerScan) {
		ids = append(ids, e.id)
		if len(ids) == active.KeysPerScan {
			next = keyAfter(&e.listEntry)
		}
	}
	return ids, next
}

// KeptIDs returns the IDs of the kept tasks.
func (r *Store) KeptIDs() []string {
	ids := make([]string, len(r.kept.byExpiry))
	for i, k := range r.kept.byExpiry {
		ids[i] = k.id
	}
	return ids
}

// FinishedFrom calls fn for finished tasks, the newest first. It stops after look tasks, or if fn
// returns false. from is a position that an earlier call has returned, or "" for the newest task.
// next is the position after the last task, or "" at the end. ok is false if from is no position.
func (r *Store) FinishedFrom(from string, look int, at record.Moment, fn func(*record.Task) bool) (next string, ok bool) {
	p := listPosition{below: r.list.next, ended: at.Now + 1}
	if from != "" {
		p, ok = parseListPosition(from)
		if !ok {
			return "", false
		}
		p.below = min(p.below, r.list.next)
	}
	unlisted := r.unlistedBehind(p, look)
	list := listReader{from: &r.list}
	for ; look > 0; look-- {
		var l listEntry
		if p.below > r.list.first {
			l = *list.at(p.below - 1)
		} else if len(unlisted) == 0 {
			return "", true
		}
		if len(unlisted) > 0 && (p.below <= r.list.first || unlisted[0].at > l.at) {
			p.ended, p.id = unlisted[0].at, unlisted[0].id
			l, unlisted = unlisted[0], unlisted[1:]
		} else {
			p.below--
		}
		hasRecord := l.isTask() && !r.isOverwritten(l.id, l.at, at)
		if hasRecord && !fn(record.MustTask(r.rec.Get(l.key())).In(r.rec)) {
			break
		}
	}
	if p.below <= r.list.first && len(unlisted) == 0 {
		return "", true
	}
	return p.String(), true
}

func parseListPosition(s string) (p listPosition, ok bool) {
	below, rest, hasEnd := strings.Cut(s, ".")
	ended, id, hasID := strings.Cut(rest, ".")
	p.id = id
	var err error
	if p.below, err = strconv.ParseUint(below, 10, 64); err != nil || !hasEnd || !hasID {
		return p, false
	}
	p.ended, err = strconv.ParseInt(ended, 10, 64)
	return p, err == nil
}

// RealRetention returns the times for which finished work really stays at a log time. They are
// shorter than record.Retention where a limit has displaced entries.
func (r *Store) RealRetention(now int64) *record.RealRetention {
	stayAfter := func(cut int64) int64 {
		if cut == 0 {
			return record.Retention
		}
		return min(now-cut, record.Retention)
	}
	times := &record.RealRetention{Tasks: stayAfter(r.list.cutTasks), Jobs: stayAfter(r.list.cutResults), Failed: record.Retention}
	for _, h := range r.classes.byExpiry {
		if stay := stayAfter(h.cut); stay < record.Retention {
			times.Failed = min(times.Failed, stay)
			times.Queues = append(times.Queues, record.QueueRetention{Queue: strings.TrimPrefix(h.name, failureClass), Failed: stay})
		}
	}
	slices.SortFunc(times.Queues, func(a, b record.QueueRetention) int { return strings.Compare(a.Queue, b.Queue) })
	return times
}
