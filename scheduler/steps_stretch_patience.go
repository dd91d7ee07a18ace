package scheduler

import "slices"

// The loss of a draft costs all rounds of its stretch, however young the running attempts are. So from the
// level awaitedStretches on, the farm waits for the stretches of a silent worker as for long attempts
// (worker_patience.go). Such an AwaitedAttempt has the ID of the loop, and the number 0.
//
// The worker keeps all attempts of an awaited stretch, and gets the next tasks of its drafts like a
// draining worker (steps_stretch_end.go). It receives them when it connects again.

// StretchesOn returns the loops that would lose rounds with a worker, with the log times at which their
// stretches have begun. It returns nil at the feature levels at which the farm does not wait for them.
func (s *State) StretchesOn(w *Worker) map[string]int64 {
	if s.Level < awaitedStretches {
		return nil
	}
	began := map[string]int64{}
	for _, x := range s.steps.loops {
		if s.holders.draftsOn(x, w) > 0 {
			began[x.id] = x.stretch.began
		}
	}
	return began
}

// namesStretchOn reports whether an awaited attempt stands for a stretch that needs the worker.
func (d *draftHolders) namesStretchOn(a AwaitedAttempt, w *Worker, level uint64) bool {
	x := d.steps.open[a.Task]
	return level >= awaitedStretches && a.Number == 0 && x != nil && d.draftsOn(x, w) > 0
}

// waitForStretch returns the wait for the stretch of a loop on a silent worker, or nil. x can be nil.
func (w *Worker) waitForStretch(x *stepRecord) *AwaitedAttempt {
	i := slices.IndexFunc(w.awaited, func(a AwaitedAttempt) bool { return x != nil && a.AttemptRef == AttemptRef{Task: x.id} })
	if i < 0 {
		return nil
	}
	return &w.awaited[i]
}
