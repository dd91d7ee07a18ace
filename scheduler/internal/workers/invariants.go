package workers

import (
	"fmt"
	"slices"

	"farm/scheduler/record"
)

// Check returns an error unless each streak gives its worker the cooldown mark exactly while its
// timer is set. Marks derives that mark from the phase, so the timer is an independent witness.
// The scheduler's tests call Check.
func (h *Health) Check() error {
	for _, w := range h.workers.all {
		own, _ := h.Marks(w)
		for _, x := range h.tracks[w][cooldown] {
			hasMark := slices.Contains(own, x.work.Mark(record.CooldownMark))
			if until := x.timers[cooldown].at; hasMark != (until != 0) {
				return fmt.Errorf("the streak of worker %s in job %s has the timer %d, but its cooldown mark is %v", w.ID, x.job, until, hasMark)
			}
		}
	}
	return nil
}
