package job

import (
	"slices"
	"testing"
	"time"

	"farm/tasks"
)

func TestSummaryOnlyIfWorkersDiffer(t *testing.T) {
	healthy := tasks.JobWorker{ID: "a", Done: 30, Failures: 1, Mean: 2 * time.Second}
	for want, other := range map[string][]tasks.JobWorker{
		"b: 0 inputs done, 4 failed attempts; it rests, and gets only a probe now and then": {{Failures: 4, Rests: true}},
		"b: 2 inputs done, on average in 2s, 9 failed attempts":                             {{Done: 2, Failures: 9, Mean: 2 * time.Second}},
		"b: 1 input done, on average in 41.2s":                                              {{Done: 1, Mean: 41234 * time.Millisecond}},
		"":                                                                                  {{}, {Done: 25, Failures: 3, Mean: 3 * time.Second}, {Done: 1, Failures: 1, Mean: time.Second}},
	} {
		for _, w := range other {
			w.ID = "b"
			lines := []string{want, "a: 30 inputs done, on average in 2s, 1 failed attempt"}
			if want == "" {
				lines = nil
			}
			if got := summaryLines([]tasks.JobWorker{healthy, w}); !slices.Equal(got, lines) {
				t.Errorf("%+v: %q, want %q", w, got, lines)
			}
		}
	}
}

func TestNodesOfOneMachineGetNoSummary(t *testing.T) {
	status := &tasks.Status{
		Nodes:   []tasks.NodeStatus{{ID: "n1", API: "127.0.0.1:1"}, {ID: "n2", API: "127.0.0.1:2"}, {ID: "far", API: "10.0.0.1:1"}},
		Workers: []tasks.WorkerStatus{{ID: "n1", Node: "n1"}, {ID: "n2", Node: "n2"}, {ID: "far", Node: "far"}, {ID: "lab"}},
	}
	for other, want := range map[string]bool{"n2": true, "far": false, "lab": false, "gone": false} {
		if got := onOneMachine([]tasks.JobWorker{{ID: "n1"}, {ID: other}}, status); got != want {
			t.Errorf("n1 and %s: %v", other, got)
		}
	}
}

func TestStragglersAreNamedSeldom(t *testing.T) {
	notes := stragglerNotes{}
	var told []time.Duration
	for age := 10 * time.Second; age < time.Hour; age += time.Second {
		for _, s := range notes.due([]tasks.Straggler{{Worker: "lab2", Age: age}, {Worker: "lab2", Age: age - time.Millisecond}}) {
			told = append(told, s.Age/time.Second)
		}
	}
	if want := []time.Duration{10, 41, 165, 661, 2645}; !slices.Equal(told, want) {
		t.Errorf("the messages come after %d seconds, want %d", told, want)
	}
	if due := notes.due([]tasks.Straggler{{Worker: "lab3", Age: 10 * time.Second}}); len(due) != 1 {
		t.Error("another worker is not named")
	}
}
