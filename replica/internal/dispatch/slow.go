package dispatch

import (
	"slices"
	"time"

	"farm/api"
	"farm/internal/work/kinds"
	"farm/internal/work/slow"
	"farm/scheduler"
)

// warnIfSlow gives a report a notice if its namespace keeps loading or encoding a whole variable. The warning waits for a
// success or a returned error without another notice, so that the user reads it.
func (d *Dispatcher) warnIfSlow(c *api.Complete) {
	o := c.Outcome
	hasReturned := c.Ending == api.Ending_SUCCESS || o.GetError().GetKind() == kinds.ReturnedError
	if len(o.GetSlow()) > 0 && hasReturned && o.Notice == "" {
		o.Notice = d.slow.Add(o.Slow, c.Base, time.Now())
	}
}

// adviseStoreEvery gives one report a notice if its loop spends much of its time storing. The loop
// keeps that notice for its user.
func (d *Dispatcher) adviseStoreEvery(c *api.Complete) {
	matters := c.Storing > 0 || d.loops.IsMeasuring()
	if !matters || c.Ending != api.Ending_SUCCESS {
		return
	}
	t := slow.LoopTask{Running: time.Duration(c.Took), Storing: time.Duration(c.Storing)}
	d.store.FSM.View(func(s *scheduler.State) { t.Loop, t.Round = s.LoopWithoutStretches(c.Task) })
	switch {
	case t.Loop == "":
	case defeatsStoreEvery(c):
		d.loops.Forget(t.Loop)
	case c.Outcome != nil && c.Outcome.Notice == "" && d.loops.Add(t, time.Now()):
		c.Outcome.Notice = slow.LoopAdvice
	}
}

// defeatsStoreEvery reports whether --store-every would not help a task. The flag saves only the
// uploads of variables, and it forbids some effects.
func defeatsStoreEvery(c *api.Complete) bool {
	hasLargeArguments := slices.ContainsFunc(c.Submits, func(s *api.Submit) bool { return s.Attached.GetInput() != nil })
	uploadsMore := c.Files != nil || c.LargeResult != nil || hasLargeArguments
	hasTies := len(c.Timers)+len(c.Replies) > 0
	return uploadsMore || hasTies || c.Access != nil
}
