package scheduler

import "slices"

// SuspectLosses is the number of lost workers after which a task is a suspect: it may be the
// cause of the losses. At first, farm cannot know which task ended a worker, so the loss counts
// against every task that was running there. A suspect runs alone. If it loses another worker,
// only the suspect is blamed, and it fails after MaxLosses. Its former neighbours succeed.
//
// A suspect gets the worker with the lowest load. Tasks that run there continue, and the worker
// gets no others until the suspect has ended.
const SuspectLosses = 3

func (t *TaskRecord) suspect(level uint64) bool {
	return level >= LoneSuspects && t.Losses >= SuspectLosses
}

// findSuspect updates whether a worker has a suspect.
func (w *Worker) findSuspect(level uint64) {
	w.place.Exclusive = slices.ContainsFunc(w.tasks, func(t *TaskRecord) bool { return t.suspect(level) })
}

// blamed returns the tasks against which the loss of a worker counts: the suspects among those
// that had started or, if there are none, all of them.
func blamed(begun []*TaskRecord, level uint64) []*TaskRecord {
	var suspects []*TaskRecord
	for _, t := range begun {
		if t.suspect(level) {
			suspects = append(suspects, t)
		}
	}
	if len(suspects) > 0 {
		return suspects
	}
	return begun
}
