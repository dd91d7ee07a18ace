package workers

import (
	"fmt"
	"slices"

	"farm/scheduler/record"
)

// Check verifies an invariant of cooldowns for the scheduler's tests: a worker has the cooldown
// mark of a work exactly while the timer of its streak is set. Marks derives the mark from the
// phase of the streak and not from the timer, so Check notices if those two disagree.
func (h *Health) Check() error {
	for _, worker := range h.workers.all {
		own, _ := h.Marks(worker)
		for _, track := range h.tracks[worker][cooldown] {
			hasMark := slices.Contains(own, track.work.Mark(record.CooldownMark))
			if until := track.timers[cooldown].at; hasMark != (until != never) {
				return fmt.Errorf("the streak of worker %s in job %s has the timer %d, but its cooldown mark is %v", worker.ID, track.job, until, hasMark)
			}
		}
	}
	return nil
}
