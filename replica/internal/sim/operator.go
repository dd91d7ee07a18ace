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
func (d *planner) addAdvice() {
	times := []time.Duration{0, d.at(), d.at(), d.at(), d.at()}
	for i := range d.plan.Events {
		if e := &d.plan.Events[i]; e.Do == doDrain || e.Op == opPause {
			times = append(times, e.At+d.at()/12)
		}
	}
	for _, at := range times {
		// A client waits for a failed task.
		d.add(Event{At: d.at(), Do: doOperate, Op: opHear, N: int64(d.below(100))})
		d.add(Event{At: at, Do: doOperate, Op: opAdvice})
	}
}

// addOperator adds the operator to every third plan with tasks and jobs. It has its own random
// generator, so that the rest of the plan stays the same.
func (d *planner) addOperator() {
	own := &planner{rnd: rand.New(rand.NewPCG(d.plan.Seed, 97)), plan: d.plan}
	if own.below(3) == 0 {
		own.addAdvice()
	}
}

// addMistake sometimes lets the operator cancel all calls, and then retry them all.
func (d *planner) addMistake() {
	if at := d.at(); d.below(4) == 0 {
		d.add(Event{At: at, Do: doOperate, Op: opCancelAll})
		d.add(Event{At: at + 100*time.Millisecond, Do: doOperate, Op: opRetryAll})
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
	w.operator.checkSeen(problems)
	for _, p := range problems {
		w.operator.follow(advice{text: p.Remedy, kind: problem.Kind(p.Kind), subject: p.Subject, task: p.Task})
	}
}

// problems returns what the status would show if nothing changed for a day. Histories are too short
// for the problems that need time.
func (o *operator) problems() []*api.Problem {
	overview, err := o.index.OverviewOfProblems(context.Background(), nil, 0)
	if err != nil {
		panic(err)
	}
	f := problem.Facts{Now: overview.Time + int64(problem.MaxWait), Status: &api.Status{}, Overview: overview}
	if m := o.state.Memory(); m.Max > 0 {
		f.Limits, f.Backlog = []*api.LimitUsage{{Name: m.Name, Used: m.Used, Max: m.Max}}, o.state.LargestBacklog()
	}
	// Like Now above, each age lies problem.MaxWait ahead.
	for _, straggler := range overview.Stalling {
		straggler.Age += int64(problem.MaxWait)
	}
	for _, w := range o.state.Workers() {
		info := apiconv.Worker(w, true, "")
		for _, aside := range o.state.QuarantinedFor(w) {
			info.SetAside = append(info.SetAside, &api.SetAside{Work: aside.Work, Task: aside.Task})
		}
		f.Status.Workers = append(f.Status.Workers, info)
	}
	for _, j := range o.state.OpenJobs() {
		if !j.Sealed && j.Succeeded+j.Failed == j.Total {
			f.IdleJobs = append(f.IdleJobs, problem.IdleJob{ID: j.ID, For: problem.MaxWait})
		}
	}
	f.Loops = apiconv.OperationOf(&api.Call{Op: &api.Call_ListLoops{}}).Reply(o.state).GetLoops().GetLoops()
	return problem.Find(f)
}

// search returns the tasks that "farm task list" shows, in the order of their submission.
func (o *operator) search(q *api.SearchTasks) (found []*expectedTask) {
	for _, t := range o.listed(q) {
		found = append(found, o.tasks[t.Id])
	}
	return found
}

// listed is like search, but returns farm's descriptions of the tasks.
func (o *operator) listed(q *api.SearchTasks) (found []*api.Task) {
	q.List.Limit, q.List.Brief = 1000, true
	for {
		reply := o.index.Answer(context.Background(), &api.Call{Op: &api.Call_SearchTasks{SearchTasks: q}}, nil, 0)
		if reply.GetTasks() == nil {
			o.w.fail("unseen", "the search %v has the reply %v", q, reply)
		}
		found = append(found, reply.GetTasks().Tasks...)
		q.List.From = reply.GetTasks().Next
		if q.List.From == "" {
			slices.SortFunc(found, func(a, b *api.Task) int { return o.tasks[a.Id].number - o.tasks[b.Id].number })
			return found
		}
	}
}

func (o *operator) inState(state string) []*expectedTask {
	return o.search(&api.SearchTasks{List: &api.ListTasks{State: state}})
}

// owedReplies returns the cancelled replies that farm lists, and for which their objects wait.
func (o *operator) owedReplies() []*expectedTask {
	cancelled := o.search(&api.SearchTasks{List: &api.ListTasks{State: "cancelled"}, Source: "reply"})
	return slices.DeleteFunc(cancelled, func(k *expectedTask) bool { return !k.isOwed() })
}

// nextCallName returns a new name for a call.
func (o *operator) nextCallName() string {
	o.callsMade++
	return fmt.Sprint("advised-", o.callsMade)
}

func (o *operator) send(c record.Command) {
	o.w.callFarm(o.nextCallName(), func() record.Command { return c })
}
