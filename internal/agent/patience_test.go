package agent

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/api"
)

// TestAwaited checks how long an agent without a leader expects the farm to wait.
func TestAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Patience = 5 * time.Hour })
		first := r.run(r.manual("x"))
		if h := first.await("the Hello", func(*api.FromWorker) bool { return true }).Hello; h.Patience != int64(5*time.Hour) {
			t.Errorf("%v", h)
		}
		first.say(&api.Instruction{Do: &api.Instruction_Patience{Patience: int64(5 * time.Hour)}}, assign("a", "x"))
		r.expect("start a as x")
		first.broken <- io.EOF
		second, _ := r.accept()
		check := func(age, away int, want bool) {
			t.Helper()
			r.do(func() {
				r.awaySince = time.Now().Add(-time.Duration(away) * time.Hour)
				r.started["a"].Started = r.awaySince.Add(-time.Duration(age) * time.Hour)
				if got := r.Awaited(r.started["a"]); got != want {
					t.Errorf("after %d hours of work and %d without a leader: %t", age, away, got)
				}
			})
		}
		check(3, 2, true)
		check(3, 4, false)
		check(9, 4, true)
		check(9, 6, false)
		second.say(welcome(), void("a"))
		r.expect("discard a")
		check(3, 2, false) // this leader has promised nothing
		r.do(func() { r.Return(r.started["a"]) })
	})
}

// TestMissingEchoes checks that the leader learns why the agent will close the connection.
func TestMissingEchoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Echo = true })
		s := r.run(r.manual("x"))
		s.say(assign("a", "x"))
		r.expect("start a as x")
		r.tick(time.Now().Add(lease / 2))
		s.await("the warning", func(m *api.FromWorker) bool { return m.Unanswered })
		r.finish("a")
		s.say(settle("a"))
	})
}
