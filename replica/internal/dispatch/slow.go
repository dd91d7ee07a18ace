package dispatch

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// warnIfSlow adds a warning to a report if the tasks of its namespace keep losing time by loading
// or encoding a whole variable. The worker lists such costs in Outcome.Slow, and slowWatch decides
// when they deserve a warning.
//
// Only a report whose result the user will read counts: the task has succeeded or returned an
// error, and the report has no other notice.
func (d *Dispatcher) warnIfSlow(report *api.Complete) {
	outcome := report.Outcome
	hasReturned := report.Ending == api.Ending_SUCCESS || outcome.GetError().GetKind() == kinds.ReturnedError
	if len(outcome.GetSlow()) > 0 && hasReturned && outcome.Notice == "" {
		outcome.Notice = d.slowWatch.Add(outcome.Slow, report.Base, time.Now())
	}
}
