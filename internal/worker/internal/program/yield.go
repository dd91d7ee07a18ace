package program

import (
	"time"

	"farm/internal/program/protocol"
	"farm/internal/work/mapjob"
)

// A slow batch ends between two inputs, as package mapjob explains. The process watches the time,
// because the worker does not see each input. A batch can need several processes, for example after
// a panic, and they share that time. It begins when the first process has run its init functions.

// planYield tells the next request how much time is left.
func (c *exchange) planYield() {
	after := mapjob.YieldAfter(c.attempt.Assign, c.attempt.Work)
	if after == 0 || !c.canYield {
		return
	}
	if c.yieldAt.IsZero() {
		c.yieldAt = time.Now().Add(after)
	}
	c.request.YieldAfter = max(time.Until(c.yieldAt), time.Nanosecond) // 0 would mean no limit
}

// yields reports whether the attempt leaves its remaining inputs to other tasks.
func (x *execution) yields() bool {
	return !x.yieldAt.IsZero() && (!time.Now().Before(x.yieldAt) || x.results.Size() >= protocol.YieldBytes)
}

// mayEndEarly reports whether a response may lack the results of the last inputs.
func (x *execution) mayEndEarly(resp *protocol.Response) bool {
	return len(resp.Results) > 0 && (resp.Spent || x.yields())
}
