package scheduler

import (
	"fmt"
	"slices"
	"strings"
)

func checkWorkers(s *State) error {
	if !slices.IsSortedFunc(s.placement.workers, func(a, b *Worker) int { return strings.Compare(a.ID, b.ID) }) {
		return fmt.Errorf("workers are not in order")
	}
	assigned := 0
	for _, w := range s.placement.workers {
		load := 0
		for _, t := range w.tasks {
			if t.State != Running || s.tasks[t.ID] != t || !w.has(t) {
				return fmt.Errorf("worker %s has task %s, which does not run", w.ID, t.ID)
			}
			if n := s.namespaces[t.Home()]; n == nil || n.tasks[0] == t {
				load++
			}
		}
		assigned += len(w.tasks)
		if load != w.load {
			return fmt.Errorf("worker %s has load %d, %d is counted", w.ID, load, w.load)
		}
		for _, c := range waiting(s) {
			if s.full == "" && w.hasRoom() && fitting(w, c.head()) && s.canStart(c.head()) {
				return fmt.Errorf("worker %s has room and what %s needs, which waits", w.ID, c.head().ID)
			}
		}
		for _, t := range w.tasks {
			if !fitting(w, t) {
				return fmt.Errorf("worker %s with %q was given %s", w.ID, w.Has, t.ID)
			}
		}
	}
	if assigned != s.running {
		return fmt.Errorf("%d tasks are assigned, %d run", assigned, s.running)
	}
	return nil
}

// waiting returns the candidates in all buckets.
func waiting(s *State) (candidates []candidate) {
	for _, b := range s.placement.buckets {
		candidates = append(candidates, b.candidates.items...)
	}
	return candidates
}

// fitting implements the documentation of TaskOptions.Needs.
func fitting(w *Worker, t *TaskRecord) bool {
	handler := false
	if t.Options != nil {
		for _, n := range t.Options.Needs {
			if !slices.Contains(w.Has, n) {
				return false
			}
			handler = handler || strings.HasPrefix(n, "handler:")
		}
	}
	return handler || !slices.ContainsFunc(w.Has, func(h string) bool { return strings.HasPrefix(h, "handler:") })
}

// checkBuckets compares the heaps above the candidates with the expected ones.
func checkBuckets(s *State) error {
	tasks, subqueues := map[*bucket]int{}, map[*subqueue]int{}
	for _, t := range s.tasks {
		if (t.bucket == nil) != (t.Kind != Run) {
			return fmt.Errorf("task %s has a bucket: %v", t.ID, t.bucket != nil)
		}
		tasks[t.bucket]++
	}
	for at, b := range s.placement.buckets {
		sub, g := b.subqueue, b.subqueue.needs.group
		open := b.key == nil || !b.key.limiter.blocked
		if at.subqueue != sub || at.key != b.key || s.placement.subqueues[subqueueKey{sub.queue, sub.needs}] != sub || tasks[b] != b.tasks || b.tasks == 0 && b != s.placement.defaultBucket {
			return fmt.Errorf("the bucket of %q has %d tasks, counted %d", sub.needs.needs, tasks[b], b.tasks)
		}
		subqueues[sub]++
		if (b.candidates.len() > 0 && open) != slices.Contains(sub.ready.items, b) || (sub.ready.len() > 0 && !sub.queue.limiter.blocked) != slices.Contains(g.ready.items, sub) ||
			(g.ready.len() > 0 && !g.full) != slices.Contains(s.placement.readyGroups.items, g) {
			return fmt.Errorf("the bucket of %q is in the wrong heaps", sub.needs.needs)
		}
		if (b.key != nil && b.candidates.len() > 0 && open) != slices.Contains(sub.turns.items, byTurn[*bucket]{b}) ||
			(sub.turns.len() > 0 && !sub.queue.limiter.blocked) != slices.Contains(g.turns.items, byTurn[*subqueue]{sub}) ||
			(g.turns.len() > 0 && !g.full) != slices.Contains(s.placement.turns.items, byTurn[*workerGroup]{g}) {
			return fmt.Errorf("the bucket of %q is in the wrong heaps by turn", sub.needs.needs)
		}
		if !ordered(sub.turns) || !ordered(g.turns) || !ordered(s.placement.turns) {
			return fmt.Errorf("the turns of %q are out of order", sub.needs.needs)
		}
		for i, c := range b.candidates.items {
			if c.position() != i || c.bucket() != b || c.head().bucket != b || i > 0 && c.before(b.candidates.items[(i-1)/2]) {
				return fmt.Errorf("the bucket of %q is out of order at %d", sub.needs.needs, i)
			}
		}
	}
	for sub, n := range subqueues {
		if sub.bucketCount != n || !slices.Contains(sub.needs.subqueues, sub) || !slices.Contains(sub.queue.subqueues, sub) {
			return fmt.Errorf("a subqueue of %q has %d buckets, counted %d", sub.needs.needs, n, sub.bucketCount)
		}
	}
	if len(s.placement.subqueues) != len(subqueues) {
		return fmt.Errorf("%d subqueues have buckets, %d are known", len(subqueues), len(s.placement.subqueues))
	}
	if err := checkLive(s); err != nil {
		return err
	}
	return checkGroups(s)
}

// ordered reports whether a heap is in order.
func ordered[T heapItem[T]](h heap[T]) bool {
	for i, x := range h.items {
		if x.position() != i || i > 0 && x.before(h.items[(i-1)/2]) {
			return false
		}
	}
	return true
}

func checkGroups(s *State) error {
	if len(s.placement.needsSets) != len(s.placement.needsList) {
		return fmt.Errorf("%d sets of needs, listed %d", len(s.placement.needsSets), len(s.placement.needsList))
	}
	sets := map[*workerGroup]int{}
	for _, set := range s.placement.needsList {
		if s.placement.needsSets[needsKey(set.needs)] != set || len(set.subqueues) == 0 {
			return fmt.Errorf("the needs %q are not known, or have no subqueue", set.needs)
		}
		sets[set.group]++
		for _, w := range s.placement.workers {
			if w.fits(set.needs) != slices.Contains(set.group.workers, w) || w.fits(set.needs) != set.group.has(w) {
				return fmt.Errorf("worker %s is in the group of %q: %v", w.ID, set.needs, set.group.has(w))
			}
		}
	}
	for i, g := range s.placement.groups {
		if sets[g] != g.needsSets || g.needsSets == 0 || slices.ContainsFunc(s.placement.groups[:i], func(o *workerGroup) bool { return slices.Equal(o.workers, g.workers) }) {
			return fmt.Errorf("worker group %d has %d sets of needs, counted %d, or exists twice", i, sets[g], g.needsSets)
		}
		if g.full && slices.ContainsFunc(g.workers, (*Worker).hasRoom) {
			return fmt.Errorf("worker group %d is marked as full and has room", i)
		}
	}
	return nil
}

// checkReady checks that the buckets contain exactly the tasks that can start if workers and
// limits allow it.
func checkReady(s *State) error {
	want := 0
	for _, t := range s.tasks {
		if t.Home() == "" && t.State == Queued && !t.awaiting && !t.Blocked() && !t.stranded && !t.Granted() && t.behindIn() == nil && !slices.Contains(s.delayed.items, t) {
			want++
		}
	}
	for _, n := range s.namespaces {
		if len(n.tasks) > 0 && s.inBackoff(n.tasks[0]) != slices.Contains(s.delayed.items, n.tasks[0]) {
			return fmt.Errorf("the head of namespace %s waits: %v", n.Name, s.inBackoff(n.tasks[0]))
		}
		if n.running == 0 && len(n.tasks) > 0 && !s.inBackoff(n.tasks[0]) && !n.tasks[0].IsTransaction() {
			want++
			if n.tasks[0].Kind != Run {
				return fmt.Errorf("task %s needs no worker and waits", n.tasks[0].ID)
			}
			if n.heapIndex < 0 || n.bucket != n.tasks[0].bucket {
				return fmt.Errorf("namespace %s can be assigned and is no candidate", n.Name)
			}
		} else if n.heapIndex >= 0 {
			return fmt.Errorf("namespace %s is a candidate without a reason", n.Name)
		}
	}
	if is := len(waiting(s)); want != is {
		return fmt.Errorf("%d candidates are in buckets, want %d", is, want)
	}
	if len(s.workerless) != 0 {
		return fmt.Errorf("a patch or drop was left undone")
	}
	for i, t := range s.delayed.items {
		if t.position() != i || t.NotBefore <= s.Clock || i > 0 && t.before(s.delayed.items[(i-1)/2]) {
			return fmt.Errorf("the delayed heap is out of order at %d", i)
		}
	}
	return nil
}
