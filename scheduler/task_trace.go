package scheduler

// MaxTraceBytes limits TaskOptions.Trace. It is the size of a W3C traceparent.
const MaxTraceBytes = 55

// SetTrace adds the trace of the submitter to a command that has not been proposed yet.
func (c *Submit) SetTrace(traceparent string) {
	if traceparent == "" || len(traceparent) > MaxTraceBytes {
		return
	}
	if c.Options == nil {
		c.Options = &TaskOptions{}
	}
	c.Options.Trace = traceparent
}
