package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/problem"
	"farm/replica/apiconv"
	"farm/replica/taskindex"
	"farm/scheduler"
	"farm/scheduler/record"
)

// This file has an operator who reads "farm status", which the real task index and package problem
// compute. The operator follows the advice there to the letter (see remedies), so bad advice leads
// to a broken promise.

// addAdvice lets clients read failures, and the operator read the status, often just after a drain
// or a pause.
func (p *planner) addAdvice() {
	times := []time.Duration{0, p.randomTime(), p.randomTime(), p.randomTime(), p.randomTime()}
	for i := range p.plan.Events {
		if e := &p.plan.Events[i]; e.Do == doDrain || e.Op == opPause {
			times = append(times, e.At+p.randomTime()/12)
		}
	}
	for _, at := range times {
		// A client waits for a failed task.
		p.add(Event{At: p.randomTime(), Do: doOperate, Op: opHear, N: int64(p.intN(100))})
		p.add(Event{At: at, Do: doOperate, Op: opAdvice})
	}
}

// addOperator adds the operator to a third of the plans with tasks and jobs.
func (p *planner) addOperator() {
	separate := &planner{rnd: p.separateRand(97), plan: p.plan} // 97 is an arbitrary stream
	if separate.intN(3) == 0 {
		separate.addAdvice()
	}
}

// addCancelAndRetryAll sometimes lets the operator cancel all calls, and then retry them all.
func (p *planner) addCancelAndRetryAll() {
	if at := p.randomTime(); p.intN(4) == 0 {
		p.add(Event{At: at, Do: doOperate, Op: opCancelAll})
		p.add(Event{At: at + 100*time.Millisecond, Do: doOperate, Op: opRetryAll})
	}
}

// operator follows farm's advice. It exists from the first opAdvice of a history on.
type operator struct {
	*checker
	index     *taskindex.Index // of the checker's state
	rnd       *rand.Rand       // chooses among the remedies that one text offers
	callsMade int
}

func newOperator(w *world) *operator {
	o := &operator{checker: w.checker, rnd: w.random("operator")}
	o.index = taskindex.New(func(read func(*scheduler.State)) { read(o.state) })
	o.index.Build(context.Background())
	return o
}

// readStatus follows the advice for each problem of the farm.
func (w *world) readStatus() {
	if w.operator == nil {
		w.operator = newOperator(w)
	}
	problems := w.operator.problems()
	w.operator.checkStatus(problems)
	for _, p := range problems {
		w.operator.follow(advice{text: p.Remedy, kind: problem.Kind(p.Kind), subject: p.Subject, task: p.Task})
	}
}

// problems returns what the status would show if nothing changed for problem.MaxWait, which is a
// day. Histories are too short for the problems that need time.
func (o *operator) problems() []*api.Problem {
	overview, err := o.index.OverviewOfProblems(context.Background(), nil, 0)
	if err != nil {
		panic(err)
	}
	facts := problem.Facts{Now: overview.Time + int64(problem.MaxWait), Status: &api.Status{}, Overview: overview}
	if m := o.state.Memory(); m.Max > 0 {
		facts.Limits = []*api.LimitUsage{{Name: m.Name, Used: m.Used, Max: m.Max}}
		facts.Backlog = o.state.LargestBacklog()
	}
	// The status lies problem.MaxWait ahead, so each straggler is older by that time.
	for _, straggler := range overview.Stalling {
		straggler.Age += int64(problem.MaxWait)
	}
	for _, w := range o.state.Workers() {
		info := apiconv.Worker(w, true, "")
		for _, aside := range o.state.QuarantinedFor(w) {
			info.SetAside = append(info.SetAside, &api.SetAside{Work: aside.Work, Task: aside.Task})
		}
		facts.Status.Workers = append(facts.Status.Workers, info)
	}
	for _, j := range o.state.OpenJobs() {
		if !j.Sealed && j.Succeeded+j.Failed == j.Total {
			facts.IdleJobs = append(facts.IdleJobs, problem.IdleJob{ID: j.ID, For: problem.MaxWait})
		}
	}
	listLoops := apiconv.OperationOf(&api.Call{Op: &api.Call_ListLoops{}})
	facts.Loops = listLoops.Reply(o.state).GetLoops().GetLoops()
	return problem.Find(facts)
}

// search returns the tasks that "farm task list" shows, in the order of their submission.
func (o *operator) search(query *api.SearchTasks) (tasks []*expectedTask) {
	for _, t := range o.searchRecords(query) {
		tasks = append(tasks, o.tasks[t.Id])
	}
	return tasks
}

// searchRecords is like search, but returns farm's descriptions of the tasks.
func (o *operator) searchRecords(query *api.SearchTasks) (tasks []*api.Task) {
	query.List.Limit, query.List.Brief = 1000, true
	for {
		reply := o.index.Answer(context.Background(), &api.Call{Op: &api.Call_SearchTasks{SearchTasks: query}}, nil, 0)
		if reply.GetTasks() == nil {
			o.world.fail("unseen", "the search %v has the reply %v", query, reply)
		}
		tasks = append(tasks, reply.GetTasks().Tasks...)
		query.List.From = reply.GetTasks().Next
		if query.List.From == "" {
			slices.SortFunc(tasks, func(a, b *api.Task) int { return o.tasks[a.Id].submitOrder - o.tasks[b.Id].submitOrder })
			return tasks
		}
	}
}

// inState returns the tasks that "farm task list --state" shows.
func (o *operator) inState(state string) []*expectedTask {
	return o.search(&api.SearchTasks{List: &api.ListTasks{State: state}})
}

// awaitedCancelledReplies returns the cancelled replies that farm lists, and for which their
// objects wait.
func (o *operator) awaitedCancelledReplies() []*expectedTask {
	cancelled := o.search(&api.SearchTasks{List: &api.ListTasks{State: "cancelled"}, Source: "reply"})
	return slices.DeleteFunc(cancelled, func(task *expectedTask) bool { return !task.isAwaitedCancelledReply() })
}

// nextCallName returns a new name for a call.
func (o *operator) nextCallName() string {
	o.callsMade++
	return fmt.Sprint("advised-", o.callsMade)
}

func (o *operator) send(c record.Command) {
	o.world.callFarm(o.nextCallName(), func() record.Command { return c })
}
