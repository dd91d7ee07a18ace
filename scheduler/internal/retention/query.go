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

// These queries list the finished tasks, and report how full their places are. A finished task has
// an entry in one of three places (see doc.go). Most are in the list, in the order of their ends.
// The others, in retention classes or among the kept tasks, are the unlisted ones here.

// FinishedFrom calls visit for finished tasks, the newest first. It stops after maxEntries entries,
// not all of which need to be tasks, or if visit returns false. from is a position that an earlier
// call has returned, or "" for the newest task. next is the position after the last task, or "" at
// the end. ok is false if from is no position.
func (r *Store) FinishedFrom(from string, maxEntries int, at record.Moment, visit func(*record.Task) bool) (next string, ok bool) {
	position := listPosition{below: r.list.next, ended: at.Now + 1}
	if from != "" {
		position, ok = parseListPosition(from)
		if !ok {
			return "", false
		}
		position.below = min(position.below, r.list.next)
	}
	// Merge the list, from its end, with the unlisted tasks.
	unlisted := r.unlistedOlderThan(position, maxEntries)
	reader := listReader{list: &r.list}
	for range maxEntries {
		hasListed := position.below > r.list.first
		if !hasListed && len(unlisted) == 0 {
			break
		}
		var entry listEntry
		if hasListed {
			entry = *reader.entry(position.below - 1)
		}
		if len(unlisted) > 0 && (!hasListed || unlisted[0].at > entry.at) {
			entry, unlisted = unlisted[0], unlisted[1:]
			position.ended, position.id = entry.at, entry.id
		} else {
			position.below--
		}
		hasRecord := entry.isTask() && !r.isOverwritten(entry.id, entry.at, at)
		if hasRecord && !visit(record.MustDecodeTask(r.rec.Get(entry.key())).In(r.rec)) {
			break
		}
	}
	if position.below <= r.list.first && len(unlisted) == 0 {
		return "", true
	}
	return position.String(), true
}

// listPosition is the progress of FinishedFrom in both sequences that it merges.
type listPosition struct {
	below uint64 // the entries of the list with lower numbers are still to come
	ended int64  // end of the last unlisted task so far
	id    string // ID of that task
}

func (p listPosition) String() string { return fmt.Sprintf("%d.%d.%s", p.below, p.ended, p.id) }

// parseListPosition is the opposite of listPosition.String.
func parseListPosition(text string) (position listPosition, ok bool) {
	belowText, rest, hasEnd := strings.Cut(text, ".")
	endedText, id, hasID := strings.Cut(rest, ".")
	below, belowErr := strconv.ParseUint(belowText, 10, 64)
	ended, endedErr := strconv.ParseInt(endedText, 10, 64)
	ok = hasEnd && hasID && belowErr == nil && endedErr == nil
	return listPosition{below: below, ended: ended, id: id}, ok
}

// unlistedOlderThan returns the unlisted tasks that follow a position, the newest first. It returns
// all of them, or more than count, so that the caller knows that some are left. Only the first
// count tasks of the result are sure to have no gaps between them.
func (r *Store) unlistedOlderThan(position listPosition, count int) (entries []listEntry) {
	newestFirst := func(a, b listEntry) int { return cmp.Or(cmp.Compare(b.at, a.at), strings.Compare(a.id, b.id)) }
	oneMore := min(count, math.MaxInt-1) + 1
	for _, entry := range r.classes.tasksOlderThan(position.ended, position.id, oneMore) {
		entries = append(entries, entry.listEntry)
	}
	last := listEntry{at: position.ended, id: position.id}
	for _, kept := range r.kept.byExpiry {
		entry := listEntry{kind: listedTask, at: kept.ended, id: kept.id}
		if newestFirst(entry, last) > 0 {
			entries = append(entries, entry)
		}
	}
	slices.SortFunc(entries, newestFirst)
	return entries
}

// ListedBefore returns the IDs of the tasks in one page of the list, the newest first. It begins
// with the last entry whose number is less than bound. next is the bound for the next call, or 0 at
// the end.
func (r *Store) ListedBefore(bound uint64) (ids []string, next uint64) {
	reader := listReader{list: &r.list}
	for n := min(bound, r.list.next); n > r.list.first; {
		n--
		if entry := reader.entry(n); entry.isTask() {
			ids = append(ids, entry.id)
		}
		if n%PageEntries == 0 { // the first entry of its page
			return ids, n
		}
	}
	return ids, 0
}

// ClassEntriesFrom returns the IDs of some tasks in the classes that have ended at a log time or
// earlier, the oldest first. from is empty, or the previous value of next, which is empty at the
// end.
func (r *Store) ClassEntriesFrom(from string, lastEnd int64) (ids []string, next string) {
	for _, entry := range r.classes.tasksFrom(from, lastEnd, active.KeysPerScan) {
		ids = append(ids, entry.id)
		if len(ids) == active.KeysPerScan { // more can follow
			next = keyAfter(&entry.listEntry)
		}
	}
	return ids, next
}

// KeptIDs returns the IDs of the kept tasks.
func (r *Store) KeptIDs() []string {
	ids := make([]string, len(r.kept.byExpiry))
	for i, kept := range r.kept.byExpiry {
		ids[i] = kept.id
	}
	return ids
}

// RealRetention returns the times for which finished work really stays at a log time. They are
// shorter than record.Retention where a limit has displaced entries.
func (r *Store) RealRetention(now int64) *record.RealRetention {
	// A cut is the log time at which the newest displaced entry had ended, or 0 if there is none.
	retentionWith := func(cut int64) int64 {
		if cut == 0 {
			return record.Retention
		}
		return min(now-cut, record.Retention)
	}
	times := &record.RealRetention{Tasks: retentionWith(r.list.cutTasks), Jobs: retentionWith(r.list.cutResults), Failed: record.Retention}
	for _, c := range r.classes.byExpiry {
		if period := retentionWith(c.cut); period < record.Retention { // only classes of parked tasks have cuts
			times.Failed = min(times.Failed, period)
			times.Queues = append(times.Queues, record.QueueRetention{Queue: strings.TrimPrefix(c.name, failureClass), Failed: period})
		}
	}
	slices.SortFunc(times.Queues, func(a, b record.QueueRetention) int { return strings.Compare(a.Queue, b.Queue) })
	return times
}

// Usages returns the usage of the limits of finished tasks. loopOutput is the size of the output of
// loops, which stays for as long as their last parts. It is shown among the kept bytes, but has its
// own limits, and KeepAllowed leaves it out.
func (r *Store) Usages(at record.Moment, loopOutput uint64) (list []record.LimitUsage) {
	const displacesOldest, refusesNew = true, false // what happens at a limit
	add := func(name string, used, limit Amount, expires bool) {
		list = append(list,
			record.LimitUsage{Name: name + "_tasks", Used: used.Count, Max: limit.Count, Expires: expires},
			record.LimitUsage{Name: name + "_bytes", Used: used.Bytes, Max: limit.Bytes, Expires: expires})
	}
	add("finished", r.list.total(), r.Limits.Class, displacesOldest)
	if at.Level < since.RetentionByOutcome {
		add("kept", r.kept.total(), r.Limits.Kept, displacesOldest)
		return list
	}
	add("kept", r.classes.total(keepClass).plus(Amount{Bytes: loopOutput}), r.Limits.Keep, refusesNew)
	add("result", r.resultsTotal(), r.Limits.Class, displacesOldest)
	add("failed", r.classes.parked, r.Limits.Failures, displacesOldest)
	var fullestQueue Amount
	for _, c := range r.classes.byExpiry {
		if c.hasParkedTasks() {
			fullestQueue.Count = max(fullestQueue.Count, c.Count)
			fullestQueue.Bytes = max(fullestQueue.Bytes, c.Bytes)
		}
	}
	add("queue_failed", fullestQueue, r.Limits.Class, displacesOldest)
	return append(list, r.LastingUsages()...)
}
