package chaos

import (
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

// TestCheckUnique checks that the check of unique keys finds a second owner, and that it accepts
// tasks that hold the key one after the other.
func TestCheckUnique(t *testing.T) {
	begin := time.Unix(1_000, 0)
	at := func(second int) time.Time { return begin.Add(time.Duration(second) * time.Second) }
	info := func(id string, submitted, started, finished int) *tasks.Info {
		return &tasks.Info{ID: id, UniqueKey: "k", Attempt: 1, Submitted: at(submitted), Started: at(started), Finished: at(finished)}
	}
	retried := info("retried", 0, 9, 10)
	retried.Attempt = 2
	queued, running := tasks.Unique{Key: "k", While: tasks.WhileQueued}, tasks.Unique{Key: "k"}
	for _, x := range []struct {
		name   string
		unique tasks.Unique
		list   []*tasks.Info
		broken int
	}{
		{"one after the other", running, []*tasks.Info{info("b", 2, 3, 4), info("a", 0, 1, 2)}, 0},
		{"both at once", running, []*tasks.Info{info("b", 1, 3, 4), info("a", 0, 1, 2)}, 1},
		{"both queued", queued, []*tasks.Info{info("b", 0, 2, 3), info("a", 0, 1, 2)}, 1},
		{"started in the entry that accepted the next one", queued, []*tasks.Info{info("b", 0, 2, 3), info("a", 0, 0, 1)}, 0},
		{"an earlier attempt started in that entry", queued, []*tasks.Info{info("b", 0, 2, 3), retried}, 0},
	} {
		t.Run(x.name, func(t *testing.T) {
			r := &harness{options: RunOptions{Logf: t.Logf}, load: &loadGenerator{requests: requests{tasks: map[string]tasks.Task{}}}, report: &Report{}, history: &history{begun: time.Now()}}
			ends := map[string]*tasks.Info{}
			for _, i := range x.list {
				ends[i.ID] = i
				r.load.requests.tasks[i.ID] = tasks.Task{Unique: x.unique}
			}
			r.checkUnique(ends)
			if n := len(r.report.Violations); n != x.broken {
				t.Errorf("%d violations, want %d: %v", n, x.broken, r.report.Violations)
			}
			if claim := r.report.Checks[0]; strings.Contains(claim, "broken") != (x.broken > 0) {
				t.Errorf("after %d violations, the report says %q", x.broken, claim)
			}
		})
	}
}
