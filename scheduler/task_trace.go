package scheduler

const (
	// Traces is the level from which a task keeps the trace of its submitter.
	Traces = 2
	// MaxTraceBytes limits TaskOptions.Trace. It is the size of a W3C traceparent.
	MaxTraceBytes = 55
)

// SetTrace adds the trace of the submitter to a command that has not been proposed yet. It does
// nothing below the level Traces, because older nodes could not decode the command.
func (s *State) SetTrace(c *Submit, traceparent string) {
	if s.Level < Traces || traceparent == "" || len(traceparent) > MaxTraceBytes {
		return
	}
	if c.Options == nil {
		c.Options = &TaskOptions{}
	}
	c.Options.Trace = traceparent
}
