package validate

import (
	"math"
	"testing"

	"farm/scheduler"
	"farm/scheduler/record"
)

func TestHorizon(t *testing.T) {
	const most int64 = 100 * record.MaxAhead
	for _, d := range []int64{most, most + 1, math.MaxInt64 - today} {
		for i, timing := range []record.Timing{{}, {At: today + d}, {Deadline: today + d}, {Within: d}} {
			c := &record.Submit{ID: "t", Kind: record.Run, Options: &record.TaskOptions{Timing: timing}}
			if i == 0 {
				c.Delay = d
			}
			s, _ := scheduler.Load(record.MapRecords{})
			s.Advance(today)
			s.Step(&record.RaiseLevel{Level: record.NewestLevel})
			refusal, r := Command(c, func() int64 { return today }), s.Step(c)
			if valid := d <= most; (refusal == nil) != valid || (r.Code == record.OK) != valid {
				t.Errorf("%d ns as %+v: the node answers %v, and the scheduler %v", d, timing, refusal, r)
			}
		}
	}
}
