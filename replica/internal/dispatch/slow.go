package dispatch

import (
	"time"

	"farm/api"
)

// warnIfSlow gives a report a notice if its namespace keeps loading or encoding a whole variable. The warning waits for a
// success without another notice, so that the user reads it.
func (d *Dispatcher) warnIfSlow(c *api.Complete) {
	o := c.Outcome
	if len(o.GetSlow()) > 0 && c.Ending == api.Ending_SUCCESS && o.Notice == "" {
		o.Notice = d.slow.Add(o.Slow, c.Base, time.Now())
	}
}
