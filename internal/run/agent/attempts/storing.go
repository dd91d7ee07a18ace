package attempts

import "time"

// MeasureStoring records in the report of a step's task how long its chunks have taken to reach
// the farm. Only the first upload counts, because a stream may be reading a report that is repeated.
func (a *Attempt) MeasureStoring(now time.Time) {
	if c := a.report.Complete; a.State == Reported && a.inStep && c.Storing == 0 {
		c.Storing = max(int64(now.Sub(a.Started))-c.Took, 1)
	}
}
