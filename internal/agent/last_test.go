package agent

import (
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
)

func TestNoAttemptFollowsTheLast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) {
			c.Slots, c.DrainTimeout = 1, time.Millisecond
			c.IsLast = func(a *api.Assign) bool { return a.Task == "last" }
		})
		s := r.run(r.manual("x"))
		s.say(assign("fold", "x"), assign("last", "x"), assign("ahead", "x"))
		r.expect("start fold as x")
		r.finish("fold")
		r.expect("start last as x")
		s.say(settle("fold"), assign("late", "x"))
		s.awaitReturns("ahead", "late")
		time.Sleep(time.Second)
		r.finish("last")
		s.awaitReports("fold", "last")
		r.expectNothing()
		s.say(settle("last"))
		soon(t, r.Stopping())
	})
}
