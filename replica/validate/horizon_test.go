package validate

import (
	"math"
	"testing"

	"farm/internal/work/feature"
	"farm/scheduler"
)

func TestHorizonOfEachLevel(t *testing.T) {
	const year = scheduler.MaxAhead
	first := feature.DistantTimes.Level()
	for level, most := range map[uint64]int64{first - 1: year, first: 100 * year} {
		for _, d := range []int64{most, most + 1, math.MaxInt64 - today} {
			for i, timing := range []scheduler.Timing{{}, {At: today + d}, {Deadline: today + d}, {Within: d}} {
				c := &scheduler.Submit{ID: "t", Kind: scheduler.Run, Options: &scheduler.TaskOptions{Timing: timing}}
				if i == 0 {
					c.Delay = d
				}
				s, _ := scheduler.Load(records{})
				s.Advance(today)
				s.Step(&scheduler.RaiseLevel{Level: level})
				refusal, r := Command(c, func() (uint64, int64) { return level, today }), s.Step(c)
				if valid := d <= most; (refusal == nil) != valid || (r.Code == scheduler.OK) != valid {
					t.Errorf("level %d, %d ns as %+v: the node answers %v, and the scheduler %v", level, d, timing, refusal, r)
				}
			}
		}
	}
}
