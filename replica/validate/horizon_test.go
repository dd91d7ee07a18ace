package validate

import (
	"math"
	"testing"

	"farm/scheduler"
)

func TestHorizon(t *testing.T) {
	const most int64 = 100 * scheduler.MaxAhead
	for _, d := range []int64{most, most + 1, math.MaxInt64 - today} {
		for i, timing := range []scheduler.Timing{{}, {At: today + d}, {Deadline: today + d}, {Within: d}} {
			c := &scheduler.Submit{ID: "t", Kind: scheduler.Run, Options: &scheduler.TaskOptions{Timing: timing}}
			if i == 0 {
				c.Delay = d
			}
			s, _ := scheduler.Load(records{})
			s.Advance(today)
			s.Step(&scheduler.RaiseLevel{Level: scheduler.NewestLevel})
			refusal, r := Command(c, func() int64 { return today }), s.Step(c)
			if valid := d <= most; (refusal == nil) != valid || (r.Code == scheduler.OK) != valid {
				t.Errorf("%d ns as %+v: the node answers %v, and the scheduler %v", d, timing, refusal, r)
			}
		}
	}
}
