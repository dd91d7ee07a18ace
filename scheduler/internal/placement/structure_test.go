package placement

import (
	"errors"
	"fmt"
	"slices"

	"farm/scheduler/internal/heap"
)

// checkBuckets compares the heaps above the candidates with the expected ones.
func checkBuckets(p *Placement, live []*Task) error {
	tasks, subqueues := map[*bucket]int{}, map[*subqueue]int{}
	for _, t := range live {
		tasks[t.bucket]++
	}
	for at, b := range p.buckets {
		sub, g := b.subqueue, b.subqueue.needsSet.group
		inGroup := sub.requirement == nil && !sub.queue.limiter.blocked && !sub.isBlockedByJob()
		asks := sub.requirement != nil && len(sub.ready) > 0 && !sub.isBlockedByJob()
		if asks != slices.Contains(p.requirementSubqueues, sub) || !ordered(p.requirementSubqueues) {
			return fmt.Errorf("the subqueues with requests are incomplete or out of order at %q", sub.needsSet.needs)
		}
		open := b.key == nil || !b.key.limiter.blocked
		if at.subqueue != sub || at.key != b.key || p.subqueues[sub.key()] != sub || tasks[b] != b.tasks || b.tasks == 0 && b != p.defaultBucket {
			return fmt.Errorf("the bucket of %q has %d tasks, counted %d", sub.needsSet.needs, tasks[b], b.tasks)
		}
		subqueues[sub]++
		if (len(b.candidates) > 0 && open) != slices.Contains(sub.ready, b) || (len(sub.ready) > 0 && inGroup) != slices.Contains(g.ready, sub) ||
			(len(g.ready) > 0 && !g.full) != slices.Contains(p.readyGroups, g) {
			return fmt.Errorf("the bucket of %q is in the wrong heaps", sub.needsSet.needs)
		}
		if (b.key != nil && len(b.candidates) > 0 && open) != slices.Contains(sub.keyTurns, byTurn[*bucket]{b}) ||
			(len(sub.keyTurns) > 0 && inGroup) != slices.Contains(g.keyTurns, byTurn[*subqueue]{sub}) ||
			(len(g.keyTurns) > 0 && !g.full) != slices.Contains(p.keyTurns, byTurn[*workerGroup]{g}) {
			return fmt.Errorf("the bucket of %q is in the wrong heaps by turn", sub.needsSet.needs)
		}
		if !ordered(sub.keyTurns) || !ordered(g.keyTurns) || !ordered(p.keyTurns) {
			return fmt.Errorf("the turns of %q are out of order", sub.needsSet.needs)
		}
		if !ordered(b.candidates) || !ordered(sub.ready) || !ordered(g.ready) || !ordered(p.readyGroups) {
			return fmt.Errorf("the heaps of %q are out of order", sub.needsSet.needs)
		}
		if slices.ContainsFunc(b.candidates, func(c candidate) bool { return c.Task.bucket != b }) {
			return fmt.Errorf("the bucket of %q has a candidate of another one", sub.needsSet.needs)
		}
	}
	for sub, n := range subqueues {
		if sub.bucketCount != n || !slices.Contains(sub.needsSet.subqueues, sub) || !slices.Contains(sub.queue.subqueues, sub) {
			return fmt.Errorf("a subqueue of %q has %d buckets, counted %d", sub.needsSet.needs, n, sub.bucketCount)
		}
	}
	for limit, j := range p.jobs {
		if len(j.subqueues) == 0 || slices.ContainsFunc(j.subqueues, func(sub *subqueue) bool { return subqueues[sub] == 0 || sub.job != j }) {
			return fmt.Errorf("the job %v has no subqueues, or wrong ones", limit)
		}
	}
	if len(p.subqueues) != len(subqueues) {
		return fmt.Errorf("%d subqueues have buckets, %d are known", len(subqueues), len(p.subqueues))
	}
	return nil
}

// ordered reports whether a heap is in order.
func ordered[T heap.Item[T]](h heap.Heap[T]) bool {
	for i, x := range h {
		if int(*x.Position()) != i+1 || (i > 0 && x.Before(h[(i-1)/2])) {
			return false
		}
	}
	return true
}

func checkGroups(p *Placement) error {
	if len(p.needsSets) != len(p.orderedSets) {
		return fmt.Errorf("%d sets of needs, listed %d", len(p.needsSets), len(p.orderedSets))
	}
	sets := map[*workerGroup]int{}
	for _, set := range slices.Concat(p.orderedSets, p.spareSets) {
		if live := !slices.Contains(p.spareSets, set); (p.needsSets[needsKey(set.needs)] == set) != live || (len(set.subqueues) > 0) != live {
			return fmt.Errorf("the needs %q are not known, or have no subqueue", set.needs)
		}
		sets[set.group]++
		for _, w := range p.workers {
			if w.fits(set.needs) != slices.Contains(set.group.workers, w) || w.fits(set.needs) != set.group.has(w) {
				return fmt.Errorf("worker %s is in the group of %q: %v", w.ID, set.needs, set.group.has(w))
			}
		}
	}
	for i, g := range p.groups {
		if sets[g] != len(g.sets) || len(g.sets) == 0 || slices.ContainsFunc(p.groups[:i], func(o *workerGroup) bool { return slices.Equal(o.workers, g.workers) }) {
			return fmt.Errorf("worker group %d has %d sets of needs, counted %d, or exists twice", i, sets[g], len(g.sets))
		}
		if !ordered(g.withCapacity) || slices.ContainsFunc(g.workers, func(w *Worker) bool { return w.hasCapacity() && !slices.Contains(g.withCapacity, w.membershipIn(g)) }) {
			return fmt.Errorf("the workers with room of group %d are out of order or incomplete", i)
		}
		if g.full && slices.ContainsFunc(g.workers, (*Worker).hasCapacity) {
			return fmt.Errorf("worker group %d is marked as full and has room", i)
		}
	}
	return nil
}

// checkLimiters checks the limiters, and the heaps of timers and idle keys.
func checkLimiters(p *Placement) error {
	check := func(l *limiter, id string) error {
		blocked, until := l.check(p.now)
		timed := slices.Contains(p.rateTimers, l)
		switch {
		case l.waiting > 0 && l.blocked != blocked:
			return fmt.Errorf("limiter %s is blocked: %v, want %v", id, l.blocked, blocked)
		case timed != (l.waiting > 0 && until > 0) || (timed && l.blockedUntil != until):
			return fmt.Errorf("limiter %s should unblock at %d, unblocks at %d: %v", id, until, l.blockedUntil, timed)
		}
		return nil
	}
	if !ordered(p.rateTimers) || !ordered(p.idleKeys) {
		return errors.New("the timers or the idle keys are out of order")
	}
	for _, q := range p.queues {
		if err := check(&q.limiter, q.name); err != nil {
			return err
		}
		held := 0
		for name, k := range q.keys {
			tasks := 0
			for _, b := range slices.Concat(k.buckets, k.requirementBuckets) {
				tasks += b.tasks
			}
			isForgettable := tasks == 0 && k.limiter.nextDue <= p.now
			if k.tasks != tasks || (tasks == 0) != slices.Contains(p.idleKeys, k) || isForgettable {
				return fmt.Errorf("key %s/%s has %d tasks, counted %d, next at %d", q.name, name, tasks, k.tasks, k.limiter.nextDue)
			}
			if err := check(&k.limiter, q.name+"/"+name); err != nil {
				return err
			}
			if k.limiter.blocked {
				held += k.limiter.waiting
			}
		}
		if held != q.blockedByKeys {
			return fmt.Errorf("the keys of queue %s hold %d candidates, counted %d", q.name, held, q.blockedByKeys)
		}
	}
	return nil
}
