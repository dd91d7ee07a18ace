package replica

import (
	"farm/internal/traceparent"
	"farm/replica/monitor"
	"farm/scheduler"
)

// startObserver starts the traces and the log of tasks.
func (n *replica) startObserver() (err error) {
	n.observer.Log = monitor.NewTaskLog(n.log)
	n.goroutines.Go(func() { n.observer.Log.Run(n.ctx) })
	n.observer.Tracer, err = monitor.NewTracer(n.cfg.Traces, n.id, n.cfg.Version, n.farmClock.logTime, n.log)
	return err
}

// traceSubmit lets a task continue the trace of its client. A malformed trace is ignored.
func (n *replica) traceSubmit(c *scheduler.Submit, header string) {
	if n.observer.Tracer != nil && traceparent.Parse(header).IsValid() {
		n.fsm.View(func(s *scheduler.State) { s.SetTrace(c, header) })
	}
}

// traceChildren lets the tasks that an attempt submits continue its trace.
func (n *replica) traceChildren(s *scheduler.State, c *scheduler.Complete) {
	if n.observer.Tracer == nil {
		return
	}
	header := n.observer.Tracer.RunSpan(s, s.Task(c.Task))
	for _, child := range c.Submits {
		s.SetTrace(child, header)
	}
}
