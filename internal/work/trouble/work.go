package trouble

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"farm/api"
	"farm/internal/work/straggler"
	"farm/internal/work/waiting"
	"farm/internal/work/wording"
)

// tasksThat returns a number of tasks with the fitting form of a verb.
func tasksThat(n uint64, singular, plural string) string {
	if n == 1 {
		return "1 task " + singular
	}
	return fmt.Sprintf("%d tasks %s", n, plural)
}

func date(t int64) string { return time.Unix(0, t).UTC().Format(time.RFC3339) }

func (f *finder) waitingTasks() {
	paused := map[string]bool{}
	for _, q := range f.Overview.GetQueues() {
		paused[q.Name] = q.Paused
	}
	for _, g := range f.Overview.GetWaiting() {
		kind, remedy := Stuck, "start a worker that fits, end the draining of one, or cancel the tasks"
		switch code := waiting.Cause(g.Cause); {
		case g.Blocked && g.Stuck:
			remedy = `cancel one of the tasks that "farm task show ` + g.Task + `" names`
		case g.Blocked && f.Now-g.Oldest > int64(MaxWait):
			kind, remedy = Waiting, "task "+g.Task+" is from "+date(g.Oldest)+": make its condition true, or cancel it"
		case !g.Stuck, f.Status.GetFull() != "": // the full disks are a problem of their own
			continue
		case code == waiting.NodeMemory:
			remedy = waiting.FreeMemory
		case g.Held:
			remedy = `find the job with "farm job list", and use "farm job wait JOB" or "farm job remove --cancel JOB"`
		case paused[g.Queue]:
			kind, remedy = Paused, `continue with "farm queue resume `+g.Queue+`"`
		case g.Timers > 0:
			remedy = "start a worker that fits, or end the draining of one: objects need the timers or replies among these tasks"
		}
		f.add(kind, g.Queue+": "+g.Reason, remedy, "in queue %s, %s for %s", g.Queue, tasksThat(g.Count, "waits", "wait"), g.Reason).Task = g.Task
	}
}

func (f *finder) schedules() {
	for _, s := range f.Schedules {
		if s.Paused {
			continue
		}
		handOver := `an administrator can give it another token with "farm cron hand-over --to TOKEN ` + s.Name + `"`
		expires, exists := f.Expiry[s.By]
		wasRefused := s.Problem != "" && !wording.UniqueKeyHeld(s.Problem) // a unique key skips times on purpose
		switch {
		case s.By != "" && !exists:
			f.add(Schedule, s.Name, handOver, "schedule %s submits nothing, because token %s was revoked", s.Name, s.By)
		case expires != 0 && expires <= f.Now:
			f.add(Schedule, s.Name, handOver, "schedule %s submits nothing, because token %s has expired", s.Name, s.By)
		case wasRefused && s.Next <= f.Now:
			f.add(Schedule, s.Name, "remove the cause, and the schedule continues by itself", "schedule %s waits to submit %s", s.Name, s.Problem)
		case f.Now-s.Next > int64(MaxOverdue):
			f.add(Schedule, s.Name, "search the leader's log for its name", "schedule %s was due at %s, and has not run", s.Name, date(s.Next))
		case wasRefused:
			f.add(Schedule, s.Name, `remove the cause, and catch up with "farm cron run-now `+s.Name+`"`, "schedule %s could not submit %s", s.Name, s.Problem)
		case f.soon(expires):
			f.add(Token, "schedule "+s.Name, handOver, "schedule %s stops at %s, when token %s expires", s.Name, date(expires), s.By)
		}
	}
}

func (f *finder) soon(expires int64) bool {
	return expires != 0 && expires-f.Now < int64(ExpiryWarning)
}

func (f *finder) workers() {
	reported := map[string]bool{}
	for _, w := range f.Status.GetWorkers() {
		if expires := f.Expiry[w.By]; f.soon(expires) && !reported[w.By] {
			reported[w.By] = true
			f.add(Token, w.By, "restart them with a new token", "the workers with token %s, such as %s, stop when it expires at %s", w.By, w.Id, date(expires))
		}
	}
}

func (f *finder) jobs() {
	for _, j := range f.IdleJobs {
		switch {
		case j.For < MaxJobIdle:
		case j.Retrying:
			f.add(Job, j.ID, `repeat "farm job retry `+j.ID+`"`, "the retry of job %s was interrupted %v ago", j.ID, j.For.Round(time.Second))
		default:
			f.add(Job, j.ID, fmt.Sprintf(`repeat its command with "--id %s", or end it with "farm job cancel %[1]s"`, j.ID),
				"job %s lacks the end of its input, and nothing has arrived after input %d for %v", j.ID, j.Inputs, j.For.Round(time.Second))
		}
	}
}

// stalledJobs leaves out the values of inputs, because the log has the messages.
func (f *finder) stalledJobs() {
	for _, s := range f.Overview.GetStalling() {
		if age := time.Duration(s.Age); age >= MaxStall {
			what := straggler.Describe(s.First, s.Inputs, "", s.Worker, age, time.Duration(s.Typical))
			remedy := straggler.Remedy(straggler.Options{Job: s.Job, Task: s.Task, Worker: s.Worker, Node: s.Node, Inputs: s.Inputs,
				Age: age, WillYield: s.WillYield, CanSpeculate: s.CanSpeculate, FailedOn: s.FailedOn})
			f.add(Slow, s.Job, remedy, "job %s waits for a straggler: %s", s.Job, what).Task = s.Task
		}
	}
}

func (f *finder) failures() {
	o := f.Overview
	n, groups := o.GetRetryingTasks(), o.GetRetrying()
	if i := slices.IndexFunc(groups, func(g *api.FailureGroup) bool { return wording.Circling(g.Cause) }); i >= 0 {
		f.add(Stuck, "returned tasks", "start a worker that lives longer, and give such tasks a --duration or checkpoints",
			"%s again and again, because workers stop too early", tasksThat(groups[i].Count, "starts", "start")).Task = groups[i].Task
		n, groups = n-groups[i].Count, slices.Concat(groups[:i], groups[i+1:])
	}
	if n > 0 {
		p := f.add(Retrying, "tasks", `"farm task list --state retrying" lists them`, "%s again after a failed attempt", tasksThat(n, "tries", "try"))
		addExample(p, groups)
	}
	f.failedTasks()
	if g := o.GetOwed(); g != nil {
		const remedy = `find them with "farm task list --state cancelled --source reply", and use "farm task retry"; "farm task remove" gives them up`
		f.add(Failed, "cancelled replies", remedy, "objects still wait for replies that were cancelled (%d)", g.Count).Task = g.Task
	}
}

// failedTasks advises a retry only for the failures that no client has heard. A client that has got an error may have tried again.
func (f *finder) failedTasks() {
	const (
		retry = `correct the cause, and use "farm task retry --all --state unheard"; a removal gives up their work`
		ask   = `their clients may have repeated the work, so retry only a task or job that is still wanted, and remove the others`
	)
	o := f.Overview
	unheard, groups, awaited := o.GetTasks()["failed"], o.GetFailures(), o.GetAwaited().GetCount()
	if o.GetUnheard() != nil {
		unheard = o.Unheard.Count
	}
	if o.GetUnconfirmed() != nil { // the largest group can consist of calls
		groups = []*api.FailureGroup{cmp.Or(o.Awaited, o.Unheard)}
	}
	remedy := `"farm task list --state unheard" lists them: ` + retry
	switch {
	case unheard == 0:
		remedy = `"farm task list --state unconfirmed" lists them: ` + ask
	case awaited > 0:
		remedy = fmt.Sprintf(`"farm task list --state unheard" lists %d of them: %s. --state unconfirmed lists the rest: %s`, unheard, retry, ask)
	}
	if unheard+awaited > 0 {
		addExample(f.add(Failed, "tasks", remedy+f.doubts(), "%s failed", tasksThat(unheard+awaited, "has", "have")), groups)
	}
	if calls := o.GetUnconfirmed(); calls != nil {
		const remedy = `"farm task list --state unconfirmed" lists them: ask their callers, who may have called again, and then remove them`
		p := f.add(Failed, "calls", remedy, "%s failed in a call that was detached or broke off", tasksThat(calls.Count, "has", "have"))
		addExample(p, []*api.FailureGroup{calls})
	}
}

// doubts returns the sentences that must follow each advice to retry the unheard tasks, or "".
func (f *finder) doubts() (text string) {
	if g := f.Overview.GetUnreported(); g != nil {
		text += fmt.Sprintf(". Check first: %s from an older client or feature level (newest: %s), so farm cannot tell "+
			"whether a client has seen the failure and repeated the work", tasksThat(g.Count, "is", "are"), g.Task)
	}
	if g := f.Overview.GetOfDetachedJobs(); g != nil {
		text += fmt.Sprintf(". Check first: %s to jobs (newest: %s), whose owners may have read "+
			"the failure and repeated the work", tasksThat(g.Count, "belongs", "belong"), g.Task)
	}
	return text
}

// addExample adds a task of the largest group to a problem.
func addExample(p *api.Problem, groups []*api.FailureGroup) {
	if len(groups) > 0 {
		p.Task = groups[0].Task
		p.Error = wording.OneLine(cmp.Or(groups[0].Message, groups[0].Cause))
	}
}
