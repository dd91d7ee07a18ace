package attempts

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/work/superstep"
)

func TestFloodOfDirectMessagesFailsTheRound(t *testing.T) {
	many := func(receiver string, count int) func(*Report) {
		return sending(slices.Repeat([]*api.Submit{messageTo(receiver)}, count)...)
	}
	for name, c := range map[string]struct {
		first, second func(*Report)
		want          superstep.Exit
	}{
		"at the limit":  {first: many("c0", superstep.MaxReceived-1), second: many("c0", 1)},
		"two receivers": {first: many("c0", superstep.MaxReceived), second: many("c1", 1)},
		"one too many":  {first: many("c0", superstep.MaxReceived), second: many("c0", 1), want: superstep.Failure},
	} {
		t.Run(name, func(t *testing.T) {
			w := onFastPath(t)
			w.endCall(w.startCall(), c.first)
			w.endCall(w.startCall(), c.second)
			if a := w.takeAnswer(); a.Exit != c.want {
				t.Fatalf("the exit is %d", a.Exit)
			}
			if c.want == superstep.NoExit {
				return
			}
			w.end(5, 0, true)
			if r := w.reportOf(0, 5); r.Ending != api.Ending_SUCCESS {
				t.Errorf("the report of the first sender would hide the error: %s", r.Cause)
			}
			if r := w.reportOf(1, 5); r.Ending != api.Ending_PERMANENT || !strings.Contains(r.Cause, "100000 messages wait for namespace c0") {
				t.Errorf("the report is %v", r)
			}
		})
	}
}
