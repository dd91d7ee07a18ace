package view

import (
	"fmt"
	"slices"
	"testing"

	"farm/tasks"
)

func TestEqualFailuresShareALine(t *testing.T) {
	var l tasks.Loop
	add := func(kind, message string, namespaces ...string) {
		for _, name := range namespaces {
			err := fmt.Errorf("task t%d: %w", len(l.Failed), &tasks.TaskError{Kind: kind, Message: message})
			l.Failed = append(l.Failed, &tasks.NamespaceError{Namespace: name, Err: err})
		}
	}
	add("cancelled", "", "?", "?", "?")
	add("panic", "oh", "a0", "a1", "?", "a1")
	add("error", "no", "b")
	want := []string{"task t0: cancelled (and further tasks)", "a0: task t3: panic: oh (and further tasks in a1)", "b: task t7: error: no"}
	if got := LoopFailures(&l); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
