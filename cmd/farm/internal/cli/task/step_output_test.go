package task

import (
	"fmt"
	"strings"
	"testing"

	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

func TestOnlyATerminalJoinsEqualErrors(t *testing.T) {
	for isTerminal, want := range map[bool]string{
		true:  "farm: a: limit reached\nfarm: the same error in b\n",
		false: "farm: a: limit reached\nfarm: b: limit reached\n",
	} {
		var got strings.Builder
		out := stepOutput{actions: &actions{io: &console.Streams{Err: &got, ErrTerm: isTerminal}}}
		out.add(t.Context(), "a", nil, tasks.ErrLimit)
		out.add(t.Context(), "b", nil, tasks.ErrLimit)
		out.end()
		if got.String() != want {
			t.Errorf("terminal %t: got %q, want %q", isTerminal, &got, want)
		}
	}
}

func TestStepIsNotCompletedWithConflictingCode(t *testing.T) {
	for err, isAdvised := range map[error]bool{
		fmt.Errorf("run s-0: %w", tasks.ErrConflict): false,
		&tasks.TaskError{Kind: "conflict"}:           true,
	} {
		var got strings.Builder
		out := stepOutput{actions: &actions{io: &console.Streams{Err: &got}}, options: &stepOptions{verb: "submit"}}
		out.failed = []error{err}
		out.reportIncomplete(&tasks.StepReport{ID: "s"}, new(tasks.Client).View("a"), true)
		if strings.Contains(got.String(), "--resume") != isAdvised {
			t.Errorf("after %v, the report is %q", err, &got)
		}
	}
}
