package taskindex

import (
	"strings"
	"testing"

	"farm/internal/api"
	"farm/scheduler/record"
)

func TestHandledFailureIsNoProblem(t *testing.T) {
	f := newIndexedState(t, record.NewestLevel)
	f.apply(workerUp("w", 4), &record.OpenJob{ID: "j"}, &record.Submit{ID: "j.0", Job: "j", Kind: record.Run, Inputs: 1},
		&record.SealJob{ID: "j", Total: 1})
	f.apply(f.report("j.0", "panic: no"))
	list := func(q *api.ListTasks) string {
		ids, _ := f.searchAll(&api.SearchTasks{List: q}, nil)
		return strings.Join(ids, " ")
	}
	for _, c := range []struct {
		command         record.Command
		problems        uint64
		failed, unheard string
	}{
		{&record.Tick{}, 1, "j.0", "j.0"},
		{&record.Replace{Job: "j", Round: 1, Task: "j.0", Last: true, Items: []record.Replacement{{ID: "j.0/r1"}}}, 0, "j.0", "j.0"},
		{&record.RemoveTask{ID: "j.0"}, 0, "", ""},
	} {
		f.apply(c.command)
		for range 2 { // also after a restart
			if o := f.ask(overviewCall, nil).GetOverview(); o.Tasks["failed"] != c.problems || uint64(len(o.Failures)) != c.problems {
				t.Errorf("after %T, the overview has %v and %v", c.command, o.Tasks, o.Failures)
			}
			failed, unheard := list(&api.ListTasks{State: "failed", Job: "j"}), list(&api.ListTasks{State: "unheard"})
			if failed != c.failed || unheard != c.unheard {
				t.Errorf("after %T, the failed tasks are %q, and the unheard ones %q", c.command, failed, unheard)
			}
			if all := list(&api.ListTasks{Job: "j"}); !strings.HasSuffix(all, "j.0") {
				t.Errorf("after %T, the job has the tasks %q", c.command, all)
			}
			f.reload()
			f.index.Build(t.Context())
		}
	}
}
