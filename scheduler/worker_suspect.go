package scheduler

import "slices"

// SuspectLosses is the number of lost workers after which a task is a suspect: it may be the
// cause of the losses. At first, farm cannot know which task ended a worker, so the loss counts
// against every task that was running there. A suspect runs alone. If it loses another worker,
// only the suspect is blamed, and it fails at its loss limit. Its former neighbours succeed.
//
// A suspect gets the worker with the lowest load. Tasks that run there continue, and the worker
// gets no others until the suspect has ended.
const SuspectLosses = 3

// A task with a raised loss limit expects losses, so it becomes a suspect only SuspectLosses before that
// limit. Until then it could make a neighbour with a lower limit fail. Two rules prevent that:
//
//   - If it has lost SuspectLosses workers and runs beside a suspect, it is blamed instead (see blamed).
//   - If it is lost together with an endangered task, it runs alone until its next loss (see settleLoss).
//     It can then finish if that task is the cause.

func (t *TaskRecord) suspect(level uint64) bool {
	return level >= LoneSuspects && t.Losses > 0 && (t.Losses >= t.aloneFrom() || t.Options != nil && t.Options.singledOut)
}

// aloneFrom returns the number of losses from which the task is a suspect. Under a low limit, at least its
// last attempt runs alone.
func (t *TaskRecord) aloneFrom() uint32 {
	if t.toleratesLosses() {
		return t.lossLimit() - SuspectLosses
	}
	return min(t.lossLimit()-1, SuspectLosses)
}

// endangered reports whether the task is a suspect because it is close to its loss limit.
func (t *TaskRecord) endangered() bool {
	return t.Losses > 0 && t.Losses >= t.aloneFrom() && !t.LostTooOften()
}

// RunsAlone reports whether the task is unfinished and a suspect at a feature level.
func (t *TaskRecord) RunsAlone(level uint64) bool { return !t.State.Final() && t.suspect(level) }

// LoneTask returns the ID of the suspect because of which the worker gets no other tasks, or "".
func (w *Worker) LoneTask() (id string) {
	if !w.place.Exclusive {
		return ""
	}
	for _, t := range w.tasks {
		if t.suspect(LoneSuspects) && (id == "" || t.ID < id) { // the tasks have no particular order
			id = t.ID
		}
	}
	return id
}

// findSuspect updates whether a worker has a suspect.
func (w *Worker) findSuspect(level uint64) {
	w.place.Exclusive = slices.ContainsFunc(w.tasks, func(t *TaskRecord) bool { return t.suspect(level) })
}

// blamed returns the tasks against which the loss of a worker counts: the suspects among those
// that had started or, if there are none, all of them. A task that has lost as many workers as makes
// a suspect, and is none only because of its higher loss limit, is blamed instead of the suspects.
func blamed(begun []*TaskRecord, level uint64) []*TaskRecord {
	var suspects, rivals []*TaskRecord
	enough := uint32(SuspectLosses)
	for _, t := range begun {
		if t.suspect(level) {
			suspects = append(suspects, t)
			enough = min(enough, t.Losses)
		}
	}
	if len(suspects) == 0 {
		return begun
	}
	for _, t := range begun {
		if !t.suspect(level) && t.Losses >= enough {
			rivals = append(rivals, t)
		}
	}
	if len(rivals) > 0 {
		return rivals
	}
	return suspects
}
