package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/tier"
	"farm/internal/work/problem"
	"farm/scheduler"
	"farm/tasks"
)

// Each way in which accepted work can stop appears in the status, and goes with its remedy.
func TestStoppedWorkIsAProblem(t *testing.T) {
	tier.Nightly(t)
	c, ctx := startSecured(t), testContext(t)
	admin := c.admin
	must := func(_ any, err error) {
		t.Helper()
		c.must(err)
	}
	// await waits until the problems of the work are one with this text, or none.
	await := func(want string) {
		t.Helper()
		eventually(t, "the problem "+want, func() bool {
			s, err := admin.PeekStatus(ctx, false)
			c.must(err)
			list := slices.DeleteFunc(s.Problems, func(p tasks.Problem) bool { return p.Kind == "node" || p.Kind == "disk" })
			return len(list) == 0 && want == "" || len(list) == 1 && want != "" && strings.Contains(fmt.Sprint(list[0].Kind, ": ", list[0].Message, ": ", list[0].Error), want)
		})
	}
	stops := func(want string, list ...tasks.Task) {
		t.Helper()
		for _, x := range list {
			must(admin.Submit(ctx, x))
		}
		await(want)
		for id, err := range admin.CancelAll(ctx, tasks.Filter{}) {
			must(id, err)
		}
		await("")
	}
	await("")
	stops("stuck: in queue default, 1 task waits for handler resize, no worker has it", tasks.Task{Handler: "resize"})
	stops("1 task waits for label gpu=yes", tasks.Task{Namespace: "a", Source: "1", Labels: map[string]string{"gpu": "yes"}}, tasks.Task{Namespace: "a", Source: "1"})
	c.must(admin.PauseQueue(ctx, "night"))
	stops("paused: in queue night", tasks.Task{Queue: "night", Source: "1"})

	c.must(admin.Namespace("a").Set(ctx, "X", 0))
	c.must(admin.Namespace("b").Set(ctx, "X", 0))
	stops("stuck: in queue default, 2 tasks wait for each other", tasks.Task{Namespace: "a", Source: `import ("farm"; "ns/b"); farm.Wait(b.X > 0); X++`},
		tasks.Task{Namespace: "b", Source: `import ("farm"; "ns/a"); farm.Wait(a.X > 0); X++`})

	must(admin.Submit(ctx, tasks.Task{Source: "1", Delay: time.Hour}))
	must(admin.Submit(ctx, tasks.Task{ID: "mail", Source: `panic("smtp 421")`, Retries: 1, Backoff: time.Hour}))
	await("retrying: 1 task tries again after a failed attempt: panic: smtp 421")
	for cause, want := range map[string]int{"": 1, "panic": 1, "panic: smtp #": 1, "panic: smtp 550": 0, "timeout": 0} {
		if list, err := admin.List(ctx, tasks.Filter{State: tasks.Retrying, Cause: cause}); err != nil || len(list) != want || want == 1 && list[0].ID != "mail" {
			t.Errorf("retrying with the cause %q: %v, %v", cause, list, err)
		}
	}
	stops("retrying")

	c.token(tasks.TokenOptions{Name: "web", Role: tasks.RoleCall, Namespaces: []string{"*"}, Handlers: []string{"A.Pay"},
		Lifetime: 14*24*time.Hour + time.Millisecond})
	await("token: the calls with token web.")
	must(admin.RemoveToken(ctx, "web"))

	ann := c.login(c.token(tasks.TokenOptions{Name: "ann", Role: tasks.RoleRun, Lifetime: time.Hour}))
	must(ann.Schedule(ctx, tasks.Schedule{Name: "tick", Spec: "@yearly", Task: tasks.Task{Source: "1"}}))
	await("token: schedule tick stops at")
	must(admin.RemoveToken(ctx, "ann"))
	await("schedule: schedule tick submits nothing")
	if list, err := admin.Schedules(ctx); err != nil || len(list) != 1 || !strings.Contains(list[0].Problem, "was revoked") {
		t.Errorf("the schedule of the revoked token is listed as %+v: %v", list, err)
	}
	if x, err := admin.HandOverSchedule(ctx, "tick", "admin"); err != nil || x.Problem != "" {
		t.Errorf("after the hand-over, the schedule is %+v: %v", x, err)
	}
	await("")

	raw := client{t, api.NewFarmClient(c.channel(0, &c.secret))}
	raw.call(&api.Call{Op: &api.Call_OpenJob{OpenJob: &api.OpenJob{Id: "sum", Spec: &api.JobSpec{}}}})
	for _, n := range c.nodes { // each node has first seen the job a minute ago
		eventually(t, "an old job", func() (old bool) {
			n.store.FSM.View(func(s *scheduler.State) {
				w, then := &n.service.Problems, s.Clock-int64(problem.MaxJobIdle)
				w.IdleJobs(&scheduler.State{}, nil, then) // forgets the job
				idle := w.IdleJobs(s, nil, then)
				old = len(idle) == 1 && idle[0].For == 0
			})
			return old
		})
	}
	await("job: job sum lacks the end of its input")
	raw.call(&api.Call{Op: &api.Call_CancelJob{CancelJob: &api.CancelJob{Id: "sum"}}})

	for _, n := range c.nodes {
		must(admin.DrainWorker(ctx, n.ID(), false))
	}
	stops("stuck: in queue default, 1 task waits for a worker", tasks.Task{Source: "1"})
	must(admin.Submit(ctx, tasks.Task{Source: "1", Within: time.Millisecond}))
	await("failed: 1 task has failed: expired")
}
