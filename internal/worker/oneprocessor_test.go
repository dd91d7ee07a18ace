package worker

import (
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/namespace"
	"farm/internal/worker/internal/outcome"
)

// The worker would not kill the child in time, so the child itself must notice the end of the
// attempt.
func TestTightLoopEndsWithOneProcessor(t *testing.T) {
	for _, engine := range namespace.Engines() {
		t.Run(engine, func(t *testing.T) {
			l := start(t, func(c *Setup) { c.Command, c.CPUs, c.Limits.Grace = nil, 1, time.Hour })
			l.onReport = settleReport
			run := func(task string, timeout time.Duration) {
				in := withEngine(engine, l.inPrivate(task, `import "fmt"; fmt.Println("spins"); for {}`))
				a := in.GetAssign()
				a.Resources, a.Timeout = &api.Resources{Cpus: 1}, int64(timeout)
				l.send(in)
			}
			run("a", 100*time.Millisecond)
			if e := l.report("a", 1).Outcome.Error; e.GetKind() != outcome.Timeout {
				t.Errorf("the timeout: %v", e)
			}
			run("b", 0)
			l.await("the output", func() bool { return l.streamed("b", false) != "" })
			l.send(stopTask("b"))
			if e := l.report("b", 1).Outcome.Error; e.GetKind() != outcome.Cancelled {
				t.Errorf("the cancellation: %v", e)
			}
		})
	}
}
