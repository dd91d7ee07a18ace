package scheduler

import (
	"testing"

	"farm/internal/work/kinds"
)

// farmWithGuest returns a farm in which the administrator has a cancelled command "task", a job "job" with such a task, a
// cancelled job "stopped" and a paused schedule "cron". The guest may run commands.
func farmWithGuest(t *testing.T, level uint64) (s *securedState, guest string) {
	s = newSecuredState(t)
	s.want(OK, "", &RaiseLevel{level})
	guest = s.create(Grant{Name: "guest", Role: RoleRun, Namespaces: allNames, Queues: allNames, Handlers: allNames, Allow: []string{"command"}}, 0)
	for _, c := range []Command{
		commandTask("task", ""), &Cancel{"task"},
		&OpenJob{ID: "job"}, commandTask("job.0", "job"), &SealJob{ID: "job", Total: 1, Inputs: 1}, &Cancel{"job.0"},
		&OpenJob{ID: "stopped"}, commandTask("stopped.0", "stopped"), &CancelJob{ID: "stopped"},
		commandSchedule(), &ChangeSchedule{Name: "cron", Change: Pause},
	} {
		s.want(OK, s.admin, c)
	}
	return s, guest
}

func commandTask(id, job string) *Submit {
	c := &Submit{ID: id, Job: job, Kind: Run, Options: &TaskOptions{Work: "command", Needs: []string{kinds.Of("command", "").Capability("")}}}
	if job != "" {
		c.Inputs = 1
	}
	return c
}

func commandSchedule() Command {
	return &PutSchedule{Name: "cron", CatchUp: CatchUpNone, Next: second, Replace: true, Task: commandTask("", "")}
}

func (s *securedState) wantRequester(task, want string) {
	s.t.Helper()
	if got := s.state.Task(task).Requester(); got != want {
		s.t.Errorf("the worker runs %s for %s, want %s", task, got, want)
	}
}

// fire lets the schedule submit its next task, and returns the ID.
func (s *securedState) fire() string {
	x := s.state.Schedule("cron")
	s.state.Advance(x.Next)
	s.want(OK, "", &FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Times: []int64{x.Next}, Next: x.Next + second})
	return s.state.Schedule("cron").LastTask
}

// starts has each way to start the work of farmWithGuest, by the task that it starts. The schedule chooses its own ID.
var starts = map[string][]Command{
	"task":             {&Retry{ID: "task"}},
	"job.0":            {&Retry{ID: "job.0"}},
	"job/1":            {&Replace{Job: "job", Round: 1, Task: "job.0", Last: true, Items: []Replacement{{ID: "job/1"}}}},
	"stopped.0":        {&Replace{Job: "stopped", Round: 1}, &Replace{Job: "stopped", Round: 1, Task: "stopped.0"}},
	RunID("cron", "1"): {&ChangeSchedule{Name: "cron", Change: RunNow, ID: "1"}},
	"":                 {&ChangeSchedule{Name: "cron", Change: Resume, Next: second}},
}

func TestOtherTokensLeaveTheirMark(t *testing.T) {
	for task, steps := range starts {
		for _, c := range []struct {
			level   uint64
			byGuest bool
			suffix  string
		}{{NotedOutsiders, true, kinds.WithOutsider}, {NotedOutsiders, false, ""}, {NotedOutsiders - 1, true, ""}} {
			s, actor := farmWithGuest(t, c.level)
			if !c.byGuest {
				actor = s.admin
			}
			refused := false
			for _, step := range steps {
				refused = CanLend(WithToken(actor, step)) && s.state.LendingAllowed(actor, step).Code == Denied
				s.want(OK, actor, step) // the log of an older leader can have it
			}
			if refused != (c.level < NotedOutsiders) {
				t.Errorf("%q, %+v: refused before the log: %v", task, c, refused)
			}
			id := task
			if id == "" {
				id = s.fire()
			}
			s.wantRequester(id, s.admin+c.suffix)
		}
	}
}

func TestOwnersTakeTheirWorkBack(t *testing.T) {
	s, guest := farmWithGuest(t, NotedOutsiders)
	s.want(OK, guest, &Retry{ID: "task"})
	s.want(OK, guest, &Cancel{"task"})
	s.want(OK, s.admin, &Retry{ID: "task"})
	s.wantRequester("task", s.admin)

	s.want(OK, guest, starts[""][0])
	s.want(OK, s.admin, commandSchedule())
	s.wantRequester(s.fire(), s.admin)
}

func TestHandOverLendsNoExemption(t *testing.T) {
	s, _ := farmWithGuest(t, NotedOutsiders)
	other := s.create(Grant{Name: "other", Role: RoleAdmin, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	handOver := &ChangeSchedule{Name: "cron", Change: HandOver, ID: s.admin}
	s.want(OK, other, commandSchedule())
	s.want(OK, other, handOver)
	s.want(Duplicate, other, handOver)
	s.want(OK, s.admin, starts[""][0]) // does not make the work its own
	s.wantRequester(s.fire(), s.admin+kinds.WithOutsider)
	s.want(OK, s.admin, handOver)
	s.wantRequester(s.fire(), s.admin)
}

// The bearer of a worker's token chooses the commands that its handler submits.
func TestHandlersLendNoExemption(t *testing.T) {
	for _, own := range []bool{true, false} {
		s, _ := farmWithGuest(t, NotedOutsiders)
		worker, want := s.admin, s.admin
		if !own {
			worker = s.create(Grant{Name: "w", Role: RoleWork, Queues: allNames, Handlers: allNames, Allow: []string{"command"}}, 0)
			want += kinds.WithOutsider
		}
		has := []string{"handler:h"}
		s.want(OK, worker, &WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: has})
		s.want(OK, s.admin, &Submit{ID: "h", Kind: Run, Options: &TaskOptions{Needs: has}})
		h := s.state.Task("h")
		s.want(OK, worker, &Complete{Task: "h", Attempt: h.Attempt, Worker: "w", Incarnation: 1, Epoch: h.Epoch, Status: Success, Submits: []*Submit{commandTask("child", "")}})
		s.want(OK, s.admin, &Cancel{"child"})
		s.want(OK, s.admin, &Retry{ID: "child"})
		s.wantRequester("child", want)
	}
}
