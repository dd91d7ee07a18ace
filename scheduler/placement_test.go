package scheduler

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"farm/scheduler/internal/placement"
	"farm/scheduler/record"
)

func checkWorkers(s *State) error {
	if !slices.IsSortedFunc(s.workers.All(), func(a, b *record.Worker) int { return strings.Compare(a.ID, b.ID) }) {
		return fmt.Errorf("workers are not in order")
	}
	if err := s.health.Check(); err != nil { // avoids relies on the marks
		return err
	}
	assigned := 0
	for _, w := range s.workers.All() {
		load := 0
		for _, t := range w.Tasks {
			if t.State != record.Running || s.tasks.Live(t.ID) != t || !w.IsAssigned(t) {
				return fmt.Errorf("worker %s has task %s, which does not run", w.ID, t.ID)
			}
			if n := s.namespaces.Get(t.Home()); (n == nil && t.BehindIn() == nil) || (n != nil && n.Tasks[0] == t) {
				load++
			}
		}
		assigned += len(w.Tasks)
		if load != w.Place.Load() {
			return fmt.Errorf("worker %s has load %d, %d is counted", w.ID, load, w.Place.Load())
		}
		hasCapacity := !w.Drain && !w.Silent() && !w.Place.Exclusive && load < int(w.Slots)*(1+w.Ahead())
		if slices.ContainsFunc(slices.Concat(w.Tasks, candidates(s)), func(x *record.Task) bool { return x.Requirements() != nil }) {
			hasCapacity = hasCapacity && load < int(w.Slots) // nothing is booked in advance beside such a task
		}
		for _, c := range candidates(s) {
			couldStart := s.fullReason == "" && hasCapacity && fitting(w, c) && !avoids(s, w, c) && s.canStart(c)
			if couldStart && !sharesLimitWithRequirement(s, c) {
				return fmt.Errorf("worker %s has room and what %s needs, which waits", w.ID, c.ID)
			}
		}
		for _, t := range w.Tasks {
			if !fitting(w, t) {
				return fmt.Errorf("worker %s with %q was given %s", w.ID, w.Has, t.ID)
			}
		}
	}
	if assigned != s.workers.Running() {
		return fmt.Errorf("%d tasks are assigned, %d run", assigned, s.workers.Running())
	}
	return nil
}

// sharesLimitWithRequirement reports whether another candidate within a limit of t may have
// reserved a worker. Its reservation also keeps a place within that limit.
func sharesLimitWithRequirement(s *State, t *record.Task) bool {
	name, key := namesOf(t)
	q := s.queueState(name)
	return slices.ContainsFunc(candidates(s), func(x *record.Task) bool {
		otherName, otherKey := namesOf(x)
		inQueue := otherName == name && q.Limits != placement.Limits{}
		inKey := otherName == name && key != "" && otherKey == key && q.KeyLimits != placement.Limits{}
		inJob := t.Job != "" && x.Job == t.Job && s.jobs.FindOpen(t.Job).Concurrency > 0
		return x != t && x.Requirements() != nil && (inQueue || inKey || inJob)
	})
}

// candidates returns the tasks that wait for a worker or a limit.
func candidates(s *State) []*record.Task {
	return s.live.Where(func(t *record.Task) bool { return t.Placing.IsCandidate() })
}

// isDelayed reports whether a task is in the heap of delayed tasks.
func (s *State) isDelayed(t *record.Task) bool {
	return slices.Contains(s.delayed.List(), t)
}

// checkNeeds checks that the placement knows the needs of exactly the live tasks that need a
// worker.
func checkNeeds(s *State) error {
	sets := map[string]bool{"[]": true}
	for _, t := range liveTasks(s) {
		if t.Placing.Joined() != (t.Kind == record.Run) {
			return fmt.Errorf("task %s has joined the placement: %v", t.ID, t.Placing.Joined())
		}
		if t.Kind == record.Run && t.Placing.Served() != hasLivingWorker(s, t) {
			return fmt.Errorf("task %s counts as served: %v", t.ID, t.Placing.Served())
		}
		if t.Kind == record.Run && t.Options != nil && len(s.health.Avoided(t)) == 0 {
			sets[fmt.Sprint(t.Needs())] = true
			if !s.placement.HasNeeds(t.Needs()) {
				return fmt.Errorf("the needs %q are not known", t.Needs())
			}
		}
	}
	if n := s.placement.NeedsSets(); n != len(sets) {
		return fmt.Errorf("%d sets of needs, counted %d", len(sets), n)
	}
	return checkLive(s)
}

// fillPlacement adds n tasks with different keys, or without keys, that only the placement knows.
func (s *State) fillPlacement(queue string, n int, keys bool) {
	var t placement.Task
	for i := range n {
		d := placement.Demand{Queue: queue}
		if keys {
			d.Key = strconv.Itoa(i)
		}
		s.placement.Join(&t, d)
	}
}

// fitting implements the documentation of TaskOptions.Needs.
func fitting(w *record.Worker, t *record.Task) bool {
	handler := false
	if t.Options != nil {
		for _, n := range t.Needs() {
			if !slices.Contains(w.Has, n) {
				return false
			}
			handler = handler || strings.HasPrefix(n, "handler:")
		}
	}
	return handler || !slices.ContainsFunc(w.Has, func(h string) bool { return strings.HasPrefix(h, "handler:") })
}

// checkReady checks that the candidates are exactly the tasks that can start if workers and
// limits allow it.
func checkReady(s *State) error {
	want := 0
	for _, t := range liveTasks(s) {
		if t.Home() == "" && t.State == record.Queued && !t.Awaiting && !t.Blocked() && !t.Stranded && !t.Granted() && t.BehindIn() == nil && !s.isDelayed(t) {
			want++
		}
	}
	for _, n := range s.namespaces.TableForTests() {
		if len(n.Tasks) > 0 && n.Tasks[0].InBackoff(s.delayClock()) != s.isDelayed(n.Tasks[0]) {
			return fmt.Errorf("the head of namespace %s waits: %v", n.Name, n.Tasks[0].InBackoff(s.delayClock()))
		}
		if n.Running == 0 && len(n.Tasks) > 0 && !n.Tasks[0].InBackoff(s.delayClock()) && !n.Tasks[0].IsTransaction() {
			want++
			if n.Tasks[0].Kind != record.Run {
				return fmt.Errorf("task %s needs no worker and waits", n.Tasks[0].ID)
			}
			if !n.Tasks[0].Placing.IsCandidate() {
				return fmt.Errorf("namespace %s can be assigned and is not a candidate", n.Name)
			}
		} else if len(n.Tasks) > 0 && !n.Tasks[0].IsTransaction() && n.Tasks[0].Placing.IsCandidate() {
			return fmt.Errorf("namespace %s is a candidate without a reason", n.Name)
		}
	}
	if is := len(candidates(s)); want != is {
		return fmt.Errorf("there are %d candidates, want %d", is, want)
	}
	if len(s.workerless) != 0 {
		return fmt.Errorf("a patch or drop was left undone")
	}
	return s.delayed.Check(s.delayClock())
}
