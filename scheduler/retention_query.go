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

// RealRetention tells how long finished tasks without their own retention period really stay. Each time is in
// nanoseconds and at most Retention. No limit has displaced a task of the class that has ended within that time.
type RealRetention struct {
	Tasks  int64 // succeeded and cancelled tasks that belong to no job
	Jobs   int64 // jobs, and their succeeded and cancelled tasks
	Failed int64 // failed tasks: the shortest time of all queues
	// Queues has the queues whose failed tasks stay for less than Retention, by name.
	Queues []QueueRetention
}

// QueueRetention is the time for which the failed tasks of a queue really stay.
type QueueRetention struct {
	Queue  string // empty for the queues that share their limit, because too many others have failed tasks
	Failed int64
}

// RealRetention returns the real retention at a log time. It returns nil below the level RetentionByOutcome, where the
// state does not know it.
func (s *State) RealRetention(now int64) *RealRetention {
	if s.Level < RetentionByOutcome {
		return nil
	}
	since := func(cut int64) int64 {
		if cut == 0 {
			return Retention
		}
		return min(max(now, s.Clock)-cut, Retention)
	}
	r := &RealRetention{Tasks: since(s.retention.finished.cutTasks), Jobs: since(s.retention.finished.cutResults), Failed: Retention}
	for _, h := range s.retention.shelves.byExpiry {
		if stay := since(h.cut); stay < Retention {
			r.Failed = min(r.Failed, stay)
			r.Queues = append(r.Queues, QueueRetention{strings.TrimPrefix(h.name, failureShelf), stay})
		}
	}
	slices.SortFunc(r.Queues, func(a, b QueueRetention) int { return strings.Compare(a.Queue, b.Queue) })
	return r
}

// usages returns the usage of the limits of finished tasks. The output of loops stays for as long as
// their last parts, so it counts among the kept bytes. It has its own limits, and roomToKeep leaves it out.
func (r *retentionStore) usages(at moment, loopOutput uint64) (list []LimitUsage) {
	add := func(name string, used, limit amount, expires bool) {
		list = append(list,
			LimitUsage{Name: name + "_tasks", Used: used.count, Max: limit.count, Expires: expires},
			LimitUsage{Name: name + "_bytes", Used: used.bytes, Max: limit.bytes, Expires: expires})
	}
	add("finished", r.finished.total(), r.limits.class, true)
	if at.level < RetentionByOutcome {
		add("kept", amount{uint64(len(r.kept.byID)), r.kept.bytes}, amount{MaxKept, MaxKeptBytes}, true)
		return list
	}
	add("kept", r.shelves.total(keepShelf).plus(amount{bytes: loopOutput}), r.limits.keep, false)
	add("result", r.results(), r.limits.class, true)
	add("failed", r.shelves.failures, r.limits.failures, true)
	var fullest amount
	for _, h := range r.shelves.byExpiry {
		if h.hasFailures() {
			fullest = amount{max(fullest.count, h.count), max(fullest.bytes, h.bytes)}
		}
	}
	add("queue_failed", fullest, r.limits.class, true)
	return append(list, r.lastingUsages()...)
}

// ErrPlace is the error for an invalid position in the list of finished tasks.
var ErrPlace = errors.New("scheduler: no place in the list of finished tasks")

// listPosition is a position in the sequence of finished tasks, the newest first. It consists
// of a number in the list of finished tasks, and the end and ID of a task that is not in
// that list. The next page has the tasks behind both.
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
	p := listPosition{below: s.retention.finished.next, ended: s.Clock + 1}
	if from != "" {
		if p, err = parseListPosition(from); err != nil {
			return "", err
		}
		p.below = min(p.below, s.retention.finished.next)
	}
	own := s.retention.unlistedBehind(p, look)
	list := lookup{from: &s.retention.finished}
	for ; look > 0; look-- {
		var l listed
		if p.below > s.retention.finished.first {
			l = *list.at(p.below - 1)
		} else if len(own) == 0 {
			return "", nil
		}
		if len(own) > 0 && (p.below <= s.retention.finished.first || own[0].at > l.at) {
			p.ended, p.id = own[0].at, own[0].id
			l, own = own[0], own[1:]
		} else {
			p.below--
		}
		hasRecord := l.isTask() && !s.retention.isOverwritten(l.id, l.at, s.moment())
		if hasRecord && !fn(mustTask(s.rec.Get(l.key())).in(s.rec)) {
			break
		}
	}
	if p.below <= s.retention.finished.first && len(own) == 0 {
		return "", nil
	}
	return p.String(), nil
}

// unlistedBehind returns the tasks behind a position that are not in the list, the newest first. It returns all of
// them, or more than look. Only the first look are sure to have no gaps.
func (r *retentionStore) unlistedBehind(p listPosition, look int) (list []listed) {
	order := func(a, b listed) int { return cmp.Or(cmp.Compare(b.at, a.at), strings.Compare(a.id, b.id)) }
	for _, e := range r.shelves.tasksBehind(p.ended, p.id, min(look, math.MaxInt-1)+1) {
		list = append(list, e.listed)
	}
	for _, k := range r.kept.byExpiry {
		if l := (listed{kind: listedTask, at: k.ended, id: k.id}); order(l, listed{at: p.ended, id: p.id}) > 0 {
			list = append(list, l)
		}
	}
	slices.SortFunc(list, order)
	return list
}
