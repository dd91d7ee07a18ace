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

func formatTime(t int64) string { return time.Unix(0, t).UTC().Format(time.RFC3339) }

// waitingTasks adds a problem for each group of waiting tasks that is stuck, or has waited for a
// condition for longer than MaxWait.
func (f *finder) waitingTasks() {
	paused := map[string]bool{}
	for _, q := range f.Overview.GetQueues() {
		paused[q.Name] = q.Paused
	}
	for _, group := range f.Overview.GetWaiting() {
		kind, advice := Stuck, see("farm task show "+group.Task)
		since := ""
		switch cause := waiting.Cause(group.Cause); {
		case group.Blocked && group.Stuck:
			// The tasks wait in farm.Wait, and do not continue until somebody acts. The defaults
			// apply.
		case group.Blocked && f.Now-group.Oldest > int64(MaxWait):
			kind, since = Waiting, " since "+formatTime(group.Oldest)
		case !group.Stuck, f.Status.GetFull() != "":
			// The wait is ordinary, or the full disks are a problem of their own.
			continue
		case cause == waiting.NodeMemory:
			advice = see("farm queue list")
		case cause == waiting.Failures:
			advice = f.seeFailed(source.Unheard)
		case group.Held: // the tasks belong to jobs that a local farm holds
			advice = see("farm job list")
		case paused[group.Queue]:
			kind, advice = Paused, remedy{"To continue", "farm queue resume " + group.Queue}
		case cause == waiting.Handler, cause == waiting.Label: // the other reasons name the missing worker themselves
			advice = remedy{"Start a worker that has it, and see", "farm worker list"}
		default:
			advice = see("farm worker list")
		}
		waits := tasksThat(group.Count, "waits", "wait")
		p := f.add(kind, group.Queue+": "+group.Reason, advice, "in queue %s, %s for %s%s", group.Queue, waits, withoutAdvice(group.Reason), since)
		p.Task = group.Task
	}
}

// schedules adds a problem for each schedule that cannot submit its task, or whose token expires
// soon.
func (f *finder) schedules() {
	for _, schedule := range f.Schedules {
		if schedule.Paused {
			continue
		}
		handOver := remedy{"To give it another token", "farm cron hand-over --to TOKEN " + schedule.Name}
		show := see("farm cron show " + schedule.Name)
		expires, tokenExists := f.Expiry[schedule.By]                                    // By is the ID of its token; 0 means never
		wasRefused := schedule.Problem != "" && !warning.UniqueKeyHeld(schedule.Problem) // a unique key skips times on purpose
		switch {
		case schedule.By != "" && !tokenExists:
			f.add(Schedule, schedule.Name, handOver, "schedule %s submits nothing, because token %s was revoked", schedule.Name, schedule.By)
		case expires != 0 && expires <= f.Now:
			f.add(Schedule, schedule.Name, handOver, "schedule %s submits nothing, because token %s has expired", schedule.Name, schedule.By)
		case wasRefused && schedule.Next <= f.Now:
			f.add(Schedule, schedule.Name, show, "schedule %s waits to submit %s", schedule.Name, withoutAdvice(schedule.Problem))
		case f.Now-schedule.Next > int64(MaxOverdue):
			f.add(Schedule, schedule.Name, show, "schedule %s was due at %s, and has not run", schedule.Name, formatTime(schedule.Next))
		case wasRefused:
			f.add(Schedule, schedule.Name, show, "schedule %s could not submit %s", schedule.Name, withoutAdvice(schedule.Problem))
		case f.expiresSoon(expires):
			f.add(Token, "schedule "+schedule.Name, handOver, "schedule %s stops at %s, when token %s expires", schedule.Name, formatTime(expires), schedule.By)
		}
	}
}

func (f *finder) expiresSoon(expires int64) bool {
	return expires != 0 && expires-f.Now < int64(ExpiryWarning)
}

// workerTokens adds a problem for each token of workers that expires soon.
func (f *finder) workerTokens() {
	reported := map[string]bool{}
	for _, w := range f.Status.GetWorkers() {
		if expires := f.Expiry[w.By]; f.expiresSoon(expires) && !reported[w.By] {
			reported[w.By] = true
			r := remedy{"Restart them with a new token, and see", "farm token list"}
			f.add(Token, w.By, r, "the workers with token %s, such as %s, stop when it expires at %s", w.By, w.Id, formatTime(expires))
		}
	}
}

func (f *finder) idleJobs() {
	for _, job := range f.IdleJobs {
		if job.For < MaxJobIdle {
			continue
		}
		if job.Retrying {
			f.add(Job, job.ID, remedy{"To complete it", "farm job retry " + job.ID}, "the retry of job %s was interrupted %v ago", job.ID, job.For.Round(time.Second))
		} else {
			f.add(Job, job.ID, see("farm job show "+job.ID),
				"job %s lacks the end of its input, and nothing has arrived after input %d for %v", job.ID, job.Inputs, job.For.Round(time.Second))
		}
	}
}

func (f *finder) strandedStages() {
	for _, id := range f.StrandedStages {
		f.add(Job, id, remedy{"To finish the pipeline", "farm job retry " + id}, "job %s has skipped inputs whose earlier jobs have succeeded since", id)
	}
}

// stalledJobs adds a problem for each job that waits only for an old straggler. It leaves out the
// values of inputs, because the node also logs these messages.
func (f *finder) stalledJobs() {
	for _, straggler := range f.Overview.GetStalling() {
		if age := time.Duration(straggler.Age); age >= MaxStall {
			what := warning.DescribeStraggler(straggler.First, straggler.Inputs, "", straggler.Worker, age, time.Duration(straggler.Typical))
			p := f.add(Slow, straggler.Job, see("farm job show "+straggler.Job), "job %s waits for a straggler: %s", straggler.Job, what)
			p.Task = straggler.Task
		}
	}
}

// failures adds the problems of tasks that workers keep returning, of retries, of failed tasks and
// of cancelled replies.
func (f *finder) failures() {
	overview := f.Overview
	retrying, groups := overview.GetRetryingTasks(), overview.GetRetrying()
	if i := slices.IndexFunc(groups, func(group *api.FailureGroup) bool { return warning.IsCircling(group.Cause) }); i >= 0 {
		returned := groups[i] // these tasks get a problem of their own
		r := remedy{"Start a worker that lives longer, and see", "farm task show " + returned.Task}
		p := f.add(Stuck, "returned tasks", r,
			"%s again and again, because workers stop too early", tasksThat(returned.Count, "starts", "start"))
		p.Task = returned.Task
		retrying -= returned.Count
		groups = slices.Concat(groups[:i], groups[i+1:])
	}
	if retrying > 0 {
		p := f.add(Retrying, "tasks", see("farm task list --state retrying"), "%s again after a failed attempt", tasksThat(retrying, "tries", "try"))
		addExample(p, groups)
	}
	f.failedTasks()
	if group := overview.GetOwed(); group != nil { // cancelled replies for which objects still wait
		r := see("farm task list --state cancelled --source reply")
		p := f.add(Failed, "cancelled replies", r, "objects still wait for replies that were cancelled (%d)", group.Count)
		p.Task = group.Task
	}
}

// listFailed is the command that lists all failed tasks.
const listFailed = "farm task list --state failed"

// failedTasks adds up to two problems. The overview has three groups of failures that are no
// answers: Unconfirmed has the calls whose callers have not waited, Awaited the other tasks for
// which a client has waited, and Unheard those for which nobody has. The calls get one problem, and
// the other two groups share one.
func (f *finder) failedTasks() {
	overview := f.Overview
	unheard, awaited := overview.GetTasks()["failed"], overview.GetAwaited().GetCount()
	if overview.GetUnheard() != nil { // without that group, all failed tasks count as unheard
		unheard = overview.Unheard.Count
	}
	// The problem names one task of groups[0], which is normally the largest group of failures. If
	// there are unconfirmed calls, that group may consist of them, so take a group without calls.
	groups := overview.GetFailures()
	if overview.GetUnconfirmed() != nil {
		groups = []*api.FailureGroup{cmp.Or(overview.Awaited, overview.Unheard)}
	}
	if failed := unheard + awaited; failed > 0 {
		hearing := source.Unheard
		if unheard == 0 {
			hearing = source.Unconfirmed
		}
		p := f.add(Failed, "tasks", f.seeFailed(hearing), "%s failed%s", tasksThat(failed, "has", "have"), f.jobClause(failed))
		addExample(p, groups)
	}
	if calls := overview.GetUnconfirmed(); calls != nil {
		p := f.add(Failed, "calls", f.seeFailed(source.Unconfirmed), "%s failed in a call that was detached or broke off", tasksThat(calls.Count, "has", "have"))
		addExample(p, []*api.FailureGroup{calls})
	}
}

// seeFailed returns the command that lists the failed tasks. A healthy service can decline
// thousands of calls. If such answers would fill the first page, the command lists only the
// failures that are unheard or those that are unconfirmed, as hearing says.
func (f *finder) seeFailed(hearing source.Hearing) remedy {
	if f.Overview.GetAnswers() > maxListedAnswers {
		return see("farm task list --state " + hearing.String())
	}
	return see(listFailed)
}

// maxListedAnswers is the number of answers among which a person still finds the other failures.
const maxListedAnswers = 20

// jobClause returns the clause that names a job with some of the failed tasks, or "".
func (f *finder) jobClause(failed uint64) string {
	switch n := f.Overview.GetFailedInJob(); {
	case n == 0:
		return ""
	case n >= failed:
		return " in job " + f.Overview.FailedJob
	default:
		return fmt.Sprintf(", %d of them in job %s", n, f.Overview.FailedJob)
	}
}

// addExample adds a task of the first group, if there is one, and its error to a problem.
func addExample(p *api.Problem, groups []*api.FailureGroup) {
	if len(groups) > 0 {
		p.Task = groups[0].Task
		p.Error = warning.OneLine(cmp.Or(groups[0].Message, groups[0].Cause))
	}
}
