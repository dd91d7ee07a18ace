package subprocess

import (
	"strings"
	"syscall"
	"testing"

	"farm/internal/worker/internal/outcome"
)

func TestLongTraceEndsTheChild(t *testing.T) {
	const crash, stack = "fatal error: runtime: cannot allocate memory\n", "\ngoroutine 7 gp=0xc000 m=nil [select]:\n"
	for _, c := range []struct {
		text  string
		kills int
	}{
		{crash + strings.Repeat(stack, 3*maxTraced), 1},
		{crash + strings.Repeat(stack, maxTraced-1), 0},
		{crash + strings.Repeat("a line of the cell\n", 3*maxTraced), 0},
		{strings.Repeat(stack, 3*maxTraced), 0},
		{"recovered a panic: singular matrix\n" + strings.Repeat("step 7 gp=0.5\n", 3*maxTraced), 0},
	} {
		kills := 0
		r := &Output{keepBytes: 1 << 10, OnLongTrace: func() { kills++ }, send: func(bool, int64, []byte) {}}
		r.add(1, []byte(c.text))
		if kills != c.kills {
			t.Errorf("%d kills after %.100q, want %d", kills, c.text, c.kills)
		}
	}
	d := Death{Status: syscall.WaitStatus(syscall.SIGKILL), TraceCut: true, CrashMessage: []byte(crash)}
	if f := d.Describe("the cell", 1<<30, 1<<20); f.Kind != outcome.Memory || d.Killed() {
		t.Errorf("the failure is %v", f)
	}
}
