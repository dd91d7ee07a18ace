package retention

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"farm/scheduler/internal/active"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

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

// listPosition is a position in the sequence of finished tasks, the newest first. It consists
// of a number in the list of finished tasks, and the end and ID of a task that is not in
// that list. The next page has the tasks behind both.
type listPosition struct {
	below uint64
	ended int64
	id    string
}

func (p listPosition) String() string { return fmt.Sprintf("%d.%d.%s", p.below, p.ended, p.id) }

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

// unlistedBehind returns the tasks behind a position that are not in the list, the newest first. It
// returns all of them, or more than look. Only the first look tasks of the result are sure to have
// no gaps between them.
func (r *Store) unlistedBehind(p listPosition, look int) (list []listEntry) {
	order := func(a, b listEntry) int { return cmp.Or(cmp.Compare(b.at, a.at), strings.Compare(a.id, b.id)) }
	for _, e := range r.classes.tasksBehind(p.ended, p.id, min(look, math.MaxInt-1)+1) {
		list = append(list, e.listEntry)
	}
	for _, k := range r.kept.byExpiry {
		if l := (listEntry{kind: listedTask, at: k.ended, id: k.id}); order(l, listEntry{at: p.ended, id: p.id}) > 0 {
			list = append(list, l)
		}
	}
	slices.SortFunc(list, order)
	return list
}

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

// RealRetention returns the times for which finished work really stays at a log time. They are
// shorter than record.Retention where a limit has displaced entries.
func (r *Store) RealRetention(now int64) *record.RealRetention {
	// A cut is the log time at which the newest displaced entry had ended, or 0 if there is none.
	stayAfter := func(cut int64) int64 {
		if cut == 0 {
			return record.Retention
		}
		return min(now-cut, record.Retention)
	}
	times := &record.RealRetention{Tasks: stayAfter(r.list.cutTasks), Jobs: stayAfter(r.list.cutResults), Failed: record.Retention}
	for _, c := range r.classes.byExpiry {
		if stay := stayAfter(c.cut); stay < record.Retention {
			times.Failed = min(times.Failed, stay)
			times.Queues = append(times.Queues, record.QueueRetention{Queue: strings.TrimPrefix(c.name, failureClass), Failed: stay})
		}
	}
	slices.SortFunc(times.Queues, func(a, b record.QueueRetention) int { return strings.Compare(a.Queue, b.Queue) })
	return times
}

// Usages returns the usage of the limits of finished tasks. The output of loops stays for as long
// as their last parts, so it counts among the kept bytes. It has its own limits, and KeepAllowed
// leaves it out.
func (r *Store) Usages(at record.Moment, loopOutput uint64) (list []record.LimitUsage) {
	add := func(name string, used, limit Amount, expires bool) {
		list = append(list,
			record.LimitUsage{Name: name + "_tasks", Used: used.Count, Max: limit.Count, Expires: expires},
			record.LimitUsage{Name: name + "_bytes", Used: used.Bytes, Max: limit.Bytes, Expires: expires})
	}
	add("finished", r.list.total(), r.Limits.Class, true)
	if at.Level < since.RetentionByOutcome {
		add("kept", r.kept.total(), r.Limits.Kept, true)
		return list
	}
	add("kept", r.classes.total(keepClass).plus(Amount{Bytes: loopOutput}), r.Limits.Keep, false)
	add("result", r.results(), r.Limits.Class, true)
	add("failed", r.classes.failures, r.Limits.Failures, true)
	var fullest Amount
	for _, c := range r.classes.byExpiry {
		if c.hasFailures() {
			fullest = Amount{max(fullest.Count, c.Count), max(fullest.Bytes, c.Bytes)}
		}
	}
	add("queue_failed", fullest, r.Limits.Class, true)
	return append(list, r.LastingUsages()...)
}
