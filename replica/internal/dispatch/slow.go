package dispatch

import (
	"time"

	"farm/internal/api"
	"farm/internal/work/kinds"
)

// warnIfSlow gives a report a notice if its namespace keeps loading or encoding a whole variable.
// The warning waits for a success or a returned error without another notice, so that the user
// reads it.
func (d *Dispatcher) warnIfSlow(c *api.Complete) {
	o := c.Outcome
	hasReturned := c.Ending == api.Ending_SUCCESS || o.GetError().GetKind() == kinds.ReturnedError
	if len(o.GetSlow()) > 0 && hasReturned && o.Notice == "" {
		o.Notice = d.slow.Add(o.Slow, c.Base, time.Now())
	}
}
