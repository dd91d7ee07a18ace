package worker

import (
	"strings"
	"testing"
	"time"

	"farm/internal/work/warning/advice"
)

// A worker starts one child at first, and its stop does not wait until that child is ready.
func TestChildThatIsNotReady(t *testing.T) {
	l := start(t, func(c *Setup) { c.Command, c.Limits.StartTimeout = []string{"/bin/sleep", "3600"}, time.Hour })
	cells, starting := l.w.cells, 0
	l.awaitStats("the start of a child", func(Stats) bool {
		cells.Agent.Lock()
		defer cells.Agent.Unlock()
		starting = cells.starting
		return starting > 0 && len(cells.startTokens) == 0
	})
	if starting != 1 {
		t.Errorf("%d children start at once", starting)
	}
	l.end()
}

// If the program ends before it becomes a child, the error names its initialization and has its
// output.
func TestProgramEndsBeforeItIsAChild(t *testing.T) {
	limits := Limits{}.withDefaults()
	for _, script := range []string{"echo DATABASE_URL is not set >&2; exit 1", "echo panic: DATABASE_URL is not set >&2; exit 2"} {
		p, err := startProcess([]string{"/bin/sh", "-c", script}, limits, responseFD)
		if err != nil {
			t.Fatal(err)
		}
		cause, remedy := advice.Split(p.awaitReady(limits))
		if !strings.Contains(cause, "initialization") || !strings.Contains(cause, "DATABASE_URL") || !strings.Contains(remedy, "into main") {
			t.Errorf("%s: %s; %s", script, cause, remedy)
		}
	}
}
