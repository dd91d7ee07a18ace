package scheduler

import (
	"testing"

	"farm/internal/work/kinds"
	"farm/scheduler/record"
	"farm/scheduler/since"
)

// farmWithGuest returns a farm in which the administrator has a cancelled command "task", a job
// "job" with such a task, a cancelled job "stopped" and a paused schedule "cron". The guest may run
// commands.
func farmWithGuest(t *testing.T, level uint64) (s *securedState, guest string) {
	s = newSecuredState(t)
	s.want(record.OK, "", &record.RaiseLevel{Level: level})
	guest = s.create(record.Grant{Name: "guest", Role: record.RoleRun, Namespaces: allNames, Queues: allNames, Handlers: allNames, Allow: []string{"command"}}, 0)
	for _, c := range []record.Command{
		commandTask("task", ""), &record.Cancel{ID: "task"},
		&record.OpenJob{ID: "job"}, commandTask("job.0", "job"), &record.SealJob{ID: "job", Total: 1, Inputs: 1}, &record.Cancel{ID: "job.0"},
		&record.OpenJob{ID: "stopped"}, commandTask("stopped.0", "stopped"), &record.CancelJob{ID: "stopped"},
		commandSchedule(), &record.ChangeSchedule{Name: "cron", Change: record.Pause},
	} {
		s.want(record.OK, s.admin, c)
	}
	return s, guest
}

func commandTask(id, job string) *record.Submit {
	c := &record.Submit{ID: id, Job: job, Kind: record.Run, Options: &record.TaskOptions{Work: "command", Needs: []string{kinds.Of("command", "").Capability("")}}}
	if job != "" {
		c.Inputs = 1
	}
	return c
}

func commandSchedule() record.Command {
	return &record.PutSchedule{Name: "cron", CatchUp: record.CatchUpNone, Next: record.Second, Replace: true, Task: commandTask("", "")}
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
	s.want(record.OK, "", &record.FireSchedule{Name: x.Name, Revision: x.Revision, From: x.Next, Times: []int64{x.Next}, Next: x.Next + record.Second})
	return s.state.Schedule("cron").LastTask
}

// starts has each way to start the work of farmWithGuest, by the task that it starts. The schedule
// chooses its own ID.
var starts = map[string][]record.Command{
	"task":                    {&record.Retry{ID: "task"}},
	"job.0":                   {&record.Retry{ID: "job.0"}},
	"job/1":                   {&record.Replace{Job: "job", Round: 1, Task: "job.0", Last: true, Items: []record.Replacement{{ID: "job/1"}}}},
	"stopped.0":               {&record.Replace{Job: "stopped", Round: 1}, &record.Replace{Job: "stopped", Round: 1, Task: "stopped.0"}},
	record.RunID("cron", "1"): {&record.ChangeSchedule{Name: "cron", Change: record.RunNow, ID: "1"}},
	"":                        {&record.ChangeSchedule{Name: "cron", Change: record.Resume, Next: record.Second}},
}

func TestOtherTokensLeaveTheirMark(t *testing.T) {
	for task, steps := range starts {
		for _, c := range []struct {
			level   uint64
			byGuest bool
			suffix  string
		}{{since.NotedOutsiders, true, kinds.OutsiderSuffix}, {since.NotedOutsiders, false, ""}, {since.NotedOutsiders - 1, true, ""}} {
			s, actor := farmWithGuest(t, c.level)
			if !c.byGuest {
				actor = s.admin
			}
			refused := false
			for _, step := range steps {
				refused = CanLend(record.WithToken(actor, step)) && s.state.LendingAllowed(actor, step).Code == record.Denied
				s.want(record.OK, actor, step) // the log of an older leader can have it
			}
			if refused != (c.level < since.NotedOutsiders) {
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
	s, guest := farmWithGuest(t, since.NotedOutsiders)
	s.want(record.OK, guest, &record.Retry{ID: "task"})
	s.want(record.OK, guest, &record.Cancel{ID: "task"})
	s.want(record.OK, s.admin, &record.Retry{ID: "task"})
	s.wantRequester("task", s.admin)

	s.want(record.OK, guest, starts[""][0])
	s.want(record.OK, s.admin, commandSchedule())
	s.wantRequester(s.fire(), s.admin)
}

func TestHandOverLendsNoExemption(t *testing.T) {
	s, _ := farmWithGuest(t, since.NotedOutsiders)
	other := s.create(record.Grant{Name: "other", Role: record.RoleAdmin, Namespaces: allNames, Queues: allNames, Handlers: allNames}, 0)
	handOver := &record.ChangeSchedule{Name: "cron", Change: record.HandOver, ID: s.admin}
	s.want(record.OK, other, commandSchedule())
	s.want(record.OK, other, handOver)
	s.want(record.Duplicate, other, handOver)
	s.want(record.OK, s.admin, starts[""][0]) // does not make the work its own
	s.wantRequester(s.fire(), s.admin+kinds.OutsiderSuffix)
	s.want(record.OK, s.admin, handOver)
	s.wantRequester(s.fire(), s.admin)
}

// The bearer of a worker's token chooses the commands that its handler submits.
func TestHandlersLendNoExemption(t *testing.T) {
	for _, own := range []bool{true, false} {
		s, _ := farmWithGuest(t, since.NotedOutsiders)
		worker, want := s.admin, s.admin
		if !own {
			worker = s.create(record.Grant{Name: "w", Role: record.RoleWork, Queues: allNames, Handlers: allNames, Allow: []string{"command"}}, 0)
			want += kinds.OutsiderSuffix
		}
		has := []string{"handler:h"}
		s.want(record.OK, worker, &record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: has})
		s.want(record.OK, s.admin, &record.Submit{ID: "h", Kind: record.Run, Options: &record.TaskOptions{Needs: has}})
		h := s.state.Task("h")
		s.want(record.OK, worker, &record.Complete{Task: "h", Attempt: h.Attempt, Worker: "w", Incarnation: 1, Epoch: h.Epoch, Status: record.Success, Submits: []*record.Submit{commandTask("child", "")}})
		s.want(record.OK, s.admin, &record.Cancel{ID: "child"})
		s.want(record.OK, s.admin, &record.Retry{ID: "child"})
		s.wantRequester("child", want)
	}
}
