package taskindex

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/base/wire"
	"farm/internal/work/problem"
	"farm/internal/work/warning/caution"
	"farm/scheduler/record"
)

// wantAdvice checks whether the problems have a text, also after a restart.
func wantAdvice(t *testing.T, f *indexedState, text string, want bool) {
	t.Helper()
	for range 2 {
		var lines []string
		for _, p := range problem.Find(problem.Facts{Status: &api.Status{}, Overview: f.ask(overviewCall, nil).GetOverview()}) {
			lines = append(lines, p.Message, p.Remedy)
		}
		if got := strings.Join(lines, "\n"); strings.Contains(got, text) != want {
			t.Errorf("want %q: %t; the problems are:\n%s", text, want, got)
		}
		f.reload()
		f.index.Build(t.Context())
	}
}

// wantSeen checks which failed tasks have the caution "seen".
func wantSeen(t *testing.T, f *indexedState, want ...string) {
	t.Helper()
	var seen []string
	search := &api.Call{Op: &api.Call_SearchTasks{SearchTasks: &api.SearchTasks{List: &api.ListTasks{State: "failed"}}}}
	for _, v := range f.ask(search, nil).GetTasks().GetTasks() {
		if slices.Contains(v.GetCautions().GetCodes(), caution.Seen) {
			seen = append(seen, v.Id)
		}
	}
	slices.Sort(seen)
	if !slices.Equal(seen, want) {
		t.Errorf("a client may have seen %q, want %q", seen, want)
	}
}

func TestUnreportedWaitIsACaution(t *testing.T) {
	const levelWithoutSources = 8 // of release 0.8, whose tasks stay in the state
	f := newIndexedState(t, levelWithoutSources)
	f.apply(workerUp("w", 4))
	f.run("old-level", "panic: no", record.TaskOptions{})
	f.apply(&record.RaiseLevel{Level: record.NewestLevel})
	old := &record.Submit{ID: "old-client", Kind: record.Run, Unreported: true}
	logged, err := record.DecodeCommand(wire.NewReader(old.AppendTo(nil)))
	if err != nil {
		t.Fatal(err)
	}
	f.apply(logged)
	f.apply(f.report("old-client", "panic: no"))
	f.run("new", "panic: no", record.TaskOptions{})
	wantSeen(t, f, "old-client", "old-level")
}

func TestFailuresOfAJob(t *testing.T) {
	f := newIndexedState(t, record.NewestLevel)
	f.apply(workerUp("w", 4), &record.OpenJob{ID: "j"})
	for _, id := range []string{"j.0", "j.1"} {
		f.apply(&record.Submit{ID: id, Job: "j", Kind: record.Run})
		f.apply(f.report(id, "panic: no"))
	}
	f.run("single", "error: other", record.TaskOptions{})
	wantAdvice(t, f, "3 tasks have failed, 2 of them in job j\nSee: farm task list --state failed", true)
	wantSeen(t, f, "j.0", "j.1") // farm does not record who reads the results
}
