package scheduler

import (
	"strings"
	"testing"

	"farm/scheduler/record"
)

func TestLoopNamesAStuckTaskOutsideItsGroup(t *testing.T) {
	for _, receiver := range []string{"", "ledger"} {
		s := newStepScene(t)
		s.do(loopOf(1, false))
		report := s.logReport(s.heads()[0].ID, receiver)
		report.Submits[0].Options = &record.TaskOptions{Needs: []string{"label:mail=1"}}
		s.do(report)
		s.runHeads()
		if got := s.state.LoopWaitsFor("l", nil); !strings.Contains(got, report.Submits[0].ID) {
			t.Errorf("with the receiver %q, the loop waits for %q", receiver, got)
		}
	}
}
