package problem

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/source"
	"farm/internal/work/warning"
	"farm/internal/work/warning/waiting"
)

// This file finds the problems of tasks, schedules and jobs. Failed tasks are told apart by who
// knows of them. A failure is unheard if nobody has waited for the task, and unconfirmed if a
// client may have seen it. It is an answer if a method has returned an error to its waiting caller,
// which is no problem.

// tasksThat returns a number of tasks with the fitting form of a verb.
func tasksThat(n uint64, singular, plural string) string {
	if n == 1 {
		return "1 task " + singular
	}
	return fmt.Sprintf("%d tasks %s", n, plural)
}

func date(t int64) string { return time.Unix(0, t).UTC().Format(time.RFC3339) }

// waitingTasks adds a problem for each group of waiting tasks that is stuck, or has waited for a
// condition for longer than MaxWait.
func (f *finder) waitingTasks() {
	paused := map[string]bool{}
	for _, q := range f.Overview.GetQueues() {
		paused[q.Name] = q.Paused
	}
	for _, g := range f.Overview.GetWaiting() {
		kind, r, since := Stuck, see("farm task show "+g.Task), ""
		switch cause := waiting.Cause(g.Cause); {
		case g.Blocked && g.Stuck:
			// The tasks wait in farm.Wait, and do not continue until somebody acts.
		case g.Blocked && f.Now-g.Oldest > int64(MaxWait):
			kind, since = Waiting, " since "+date(g.Oldest)
		case !g.Stuck, f.Status.GetFull() != "":
			// The wait is ordinary, or the full disks are a problem of their own.
			continue
		case cause == waiting.NodeMemory:
			r = see("farm queue list")
		case cause == waiting.Failures:
			r = f.seeFailed(source.Unheard)
		case g.Held: // the tasks belong to jobs that a local farm holds
			r = see("farm job list")
		case paused[g.Queue]:
			kind, r = Paused, remedy{"To continue", "farm queue resume " + g.Queue}
		case cause == waiting.Handler, cause == waiting.Label: // the other reasons name the missing worker themselves
			r = remedy{"Start a worker that has it, and see", "farm worker list"}
		default:
			r = see("farm worker list")
		}
		waits := tasksThat(g.Count, "waits", "wait")
		f.add(kind, g.Queue+": "+g.Reason, r, "in queue %s, %s for %s%s", g.Queue, waits, withoutAdvice(g.Reason), since).Task = g.Task
	}
}

func (f *finder) schedules() {
	for _, s := range f.Schedules {
		if s.Paused {
			continue
		}
		handOver := remedy{"To give it another token", "farm cron hand-over --to TOKEN " + s.Name}
		show := see("farm cron show " + s.Name)
		expires, exists := f.Expiry[s.By]
		wasRefused := s.Problem != "" && !warning.UniqueKeyHeld(s.Problem) // a unique key skips times on purpose
		switch {
		case s.By != "" && !exists:
			f.add(Schedule, s.Name, handOver, "schedule %s submits nothing, because token %s was revoked", s.Name, s.By)
		case expires != 0 && expires <= f.Now:
			f.add(Schedule, s.Name, handOver, "schedule %s submits nothing, because token %s has expired", s.Name, s.By)
		case wasRefused && s.Next <= f.Now:
			f.add(Schedule, s.Name, show, "schedule %s waits to submit %s", s.Name, withoutAdvice(s.Problem))
		case f.Now-s.Next > int64(MaxOverdue):
			f.add(Schedule, s.Name, show, "schedule %s was due at %s, and has not run", s.Name, date(s.Next))
		case wasRefused:
			f.add(Schedule, s.Name, show, "schedule %s could not submit %s", s.Name, withoutAdvice(s.Problem))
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
			r := remedy{"Restart them with a new token, and see", "farm token list"}
			f.add(Token, w.By, r, "the workers with token %s, such as %s, stop when it expires at %s", w.By, w.Id, date(expires))
		}
	}
}

func (f *finder) jobs() {
	for _, j := range f.IdleJobs {
		switch {
		case j.For < MaxJobIdle: // not idle for long enough
		case j.Retrying:
			f.add(Job, j.ID, remedy{"To complete it", "farm job retry " + j.ID}, "the retry of job %s was interrupted %v ago", j.ID, j.For.Round(time.Second))
		default:
			f.add(Job, j.ID, see("farm job show "+j.ID),
				"job %s lacks the end of its input, and nothing has arrived after input %d for %v", j.ID, j.Inputs, j.For.Round(time.Second))
		}
	}
}

// stalledJobs adds a problem for each job that waits only for an old straggler. It leaves out the
// values of inputs, because the node also logs these messages.
func (f *finder) stalledJobs() {
	for _, s := range f.Overview.GetStalling() {
		if age := time.Duration(s.Age); age >= MaxStall {
			what := warning.DescribeStraggler(s.First, s.Inputs, "", s.Worker, age, time.Duration(s.Typical))
			f.add(Slow, s.Job, see("farm job show "+s.Job), "job %s waits for a straggler: %s", s.Job, what).Task = s.Task
		}
	}
}

// failures adds the problems of tasks that workers keep returning, of retries, of failed tasks and
// of cancelled replies.
func (f *finder) failures() {
	o := f.Overview
	n, groups := o.GetRetryingTasks(), o.GetRetrying()
	if i := slices.IndexFunc(groups, func(g *api.FailureGroup) bool { return warning.IsCircling(g.Cause) }); i >= 0 {
		r := remedy{"Start a worker that lives longer, and see", "farm task show " + groups[i].Task}
		f.add(Stuck, "returned tasks", r,
			"%s again and again, because workers stop too early", tasksThat(groups[i].Count, "starts", "start")).Task = groups[i].Task
		n, groups = n-groups[i].Count, slices.Concat(groups[:i], groups[i+1:])
	}
	if n > 0 {
		p := f.add(Retrying, "tasks", see("farm task list --state retrying"), "%s again after a failed attempt", tasksThat(n, "tries", "try"))
		addExample(p, groups)
	}
	f.failedTasks()
	if g := o.GetOwed(); g != nil { // cancelled replies for which objects still wait
		r := see("farm task list --state cancelled --source reply")
		f.add(Failed, "cancelled replies", r, "objects still wait for replies that were cancelled (%d)", g.Count).Task = g.Task
	}
}

// listFailed is the command that lists all failed tasks, with their cautions.
const listFailed = "farm task list --state failed"

// failedTasks adds one problem for the failed calls whose callers have not waited (Unconfirmed in
// the overview). It adds another for the remaining failures that are no answers: those for which
// nobody has waited (Unheard), and those for which a client has (Awaited).
func (f *finder) failedTasks() {
	o := f.Overview
	unheard, groups, awaited := o.GetTasks()["failed"], o.GetFailures(), o.GetAwaited().GetCount()
	if o.GetUnheard() != nil { // without that group, all failed tasks count as unheard
		unheard = o.Unheard.Count
	}
	if o.GetUnconfirmed() != nil { // the largest group can consist of calls
		groups = []*api.FailureGroup{cmp.Or(o.Awaited, o.Unheard)}
	}
	if n := unheard + awaited; n > 0 {
		part := source.Unheard
		if unheard == 0 {
			part = source.Unconfirmed
		}
		addExample(f.add(Failed, "tasks", f.seeFailed(part), "%s failed%s", tasksThat(n, "has", "have"), f.inJob(n)), groups)
	}
	if calls := o.GetUnconfirmed(); calls != nil {
		p := f.add(Failed, "calls", f.seeFailed(source.Unconfirmed), "%s failed in a call that was detached or broke off", tasksThat(calls.Count, "has", "have"))
		addExample(p, []*api.FailureGroup{calls})
	}
}

// seeFailed returns the command that lists the failed tasks. A healthy service can decline
// thousands of calls. If such answers would fill the first page, the command lists only the given
// part.
func (f *finder) seeFailed(part source.Hearing) remedy {
	if f.Overview.GetAnswers() > maxListedAnswers {
		return see("farm task list --state " + part.String())
	}
	return see(listFailed)
}

// maxListedAnswers is the number of answers among which a person still finds the other failures.
const maxListedAnswers = 20

// inJob returns the clause that names a job with some of the failed tasks, or "".
func (f *finder) inJob(failed uint64) string {
	switch n := f.Overview.GetFailedInJob(); {
	case n == 0:
		return ""
	case n >= failed:
		return " in job " + f.Overview.FailedJob
	default:
		return fmt.Sprintf(", %d of them in job %s", n, f.Overview.FailedJob)
	}
}

// addExample adds a task of the largest group to a problem.
func addExample(p *api.Problem, groups []*api.FailureGroup) {
	if len(groups) > 0 {
		p.Task = groups[0].Task
		p.Error = warning.OneLine(cmp.Or(groups[0].Message, groups[0].Cause))
	}
}
