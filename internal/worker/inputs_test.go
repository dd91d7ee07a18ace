package worker

import (
	"testing"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/worker/internal/runner"
)

// The first part of a divided task counts its attempts like the other parts, which are new tasks.
func TestAttemptsOfADividedTask(t *testing.T) {
	for _, c := range []struct{ number, dividedAfter, want uint32 }{{2, 0, 2}, {2, 1, 1}, {5, 3, 2}} {
		a := &attempts.Attempt{Assign: &api.Assign{}, Work: &api.Work{DividedAfter: c.dividedAfter}}
		a.Number = c.number
		if newRequest(&runner.Attempt{Attempt: a}).attempt != c.want {
			t.Errorf("%+v: the code sees attempt %d", c, newRequest(&runner.Attempt{Attempt: a}).attempt)
		}
	}
}
