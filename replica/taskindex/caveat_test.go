package taskindex

import (
	"strings"
	"testing"

	"farm/api"
	"farm/internal/wire"
	"farm/internal/work/trouble"
	"farm/scheduler"
)

// wantAdvice checks whether the problems have a text, also after a restart.
func wantAdvice(t *testing.T, f *indexedState, text string, want bool) {
	t.Helper()
	for range 2 {
		var lines []string
		for _, p := range trouble.Find(trouble.Facts{Status: &api.Status{}, Overview: f.ask(overviewCall, nil).GetOverview()}) {
			lines = append(lines, p.Message, p.Remedy)
		}
		if got := strings.Join(lines, "\n"); strings.Contains(got, text) != want {
			t.Errorf("want %q: %t; the problems are:\n%s", text, want, got)
		}
		f.reload()
		f.index.Build(t.Context())
	}
}

func TestAdviceNamesUnreportedWaits(t *testing.T) {
	f := newIndexedState(t, 8)
	f.apply(workerUp("w", 4))
	f.run("old-level", "panic: no", scheduler.TaskOptions{})
	f.apply(&scheduler.RaiseLevel{Level: 9})
	old := &scheduler.Submit{ID: "old-client", Kind: scheduler.Run, Unreported: true}
	logged, err := scheduler.DecodeCommand(wire.NewReader(old.AppendTo(nil)))
	if err != nil {
		t.Fatal(err)
	}
	f.apply(logged)
	f.apply(f.report("old-client", "panic: no"))
	f.run("new", "panic: no", scheduler.TaskOptions{})
	wantAdvice(t, f, "2 tasks are from an older client", true)
	f.apply(&scheduler.Hear{ID: "old-client", Order: f.state.Task("old-client").Order})
	wantAdvice(t, f, "1 task is from an older client or feature level (newest: old-level)", true)
	f.apply(&scheduler.RemoveTask{ID: "old-level"})
	wantAdvice(t, f, "Check first", false)
}

func TestAdviceNamesDetachedJobs(t *testing.T) {
	for _, detached := range []bool{false, true} {
		f := newIndexedState(t, scheduler.NewestLevel)
		f.apply(workerUp("w", 4), &scheduler.OpenJob{ID: "j"}, &scheduler.Submit{ID: "j.0", Job: "j", Kind: scheduler.Run, Awaited: !detached})
		f.apply(f.report("j.0", "panic: no"))
		wantAdvice(t, f, "Check first: 1 task belongs to jobs (newest: j.0)", detached)
	}
}
