package chaos

import (
	"path/filepath"
	"testing"
	"time"

	"farm/tasks"
)

func TestOnlyAWriteEndsTheWaitForAnAcknowledgement(t *testing.T) {
	h, err := newHistory(filepath.Join(t.TempDir(), "history"))
	if err != nil {
		t.Fatal(err)
	}
	defer h.close()
	for kind, want := range map[string]bool{opRead: false, opGet: false, opBigGet: false, opPull: false, opPeek: false, opAdd: true, opSet: true} {
		acked := h.nextAck()
		h.recordAnswer(h.recordCall(&Op{Kind: kind}), func(op *Op) { op.Outcome = outcomeAnswered })
		if got := len(acked) > 0; got != want {
			t.Errorf("a %s ends the wait: %v, want %v", kind, got, want)
		}
	}
}

func TestCheckOutcome(t *testing.T) {
	for _, c := range []struct {
		kind       string
		info       tasks.Info
		violations int
	}{
		{opAdd, tasks.Info{State: tasks.Succeeded}, 0},
		{opAdd, tasks.Info{State: tasks.Failed}, 1},
		{opFail, tasks.Info{State: tasks.Failed}, 1},
		{opFail, tasks.Info{State: tasks.Failed, Error: &tasks.TaskError{Kind: "panic"}}, 0},
	} {
		h := &harness{options: RunOptions{Logf: t.Logf}, report: &Report{}, history: &history{begun: time.Now()}}
		h.checkOutcome(&Op{Kind: c.kind}, &c.info)
		if len(h.report.Violations) != c.violations {
			t.Errorf("%s, %s: violations %v, want %d", c.kind, c.info.State, h.report.Violations, c.violations)
		}
	}
}
