package taskindex

import (
	"cmp"
	"context"
	"slices"
	"time"

	"farm/internal/api"
	"farm/internal/work/names"
	"farm/internal/work/warning/waiting"
	"farm/scheduler"
	"farm/scheduler/record"
)

// The record of a job does not show what its unfinished tasks do. This file takes that from a
// census of the unfinished tasks, and adds it to the descriptions of jobs.

// liveJob describes the unfinished tasks of a job in a census.
type liveJob struct {
	running    uint64
	bytes      uint64
	queued     []queuedGroup
	stragglers stragglers
}

// queuedGroup has the queued tasks of a job that are in one class.
type queuedGroup struct {
	class *class
	fold  bool // the tasks fold results
	tasks uint64
	first string // ID of the first one
}

// maxQueuedGroups limits the groups of a job, which could have a class for each task. Groups of
// stuck tasks can exceed it, up to twice that number.
const maxQueuedGroups = 16

func (j *liveJob) add(t *record.Task, c *class) {
	j.bytes += t.StoredBytes()
	if t.State == record.Running {
		j.running++
		return
	}
	fold := t.FoldOf != ""
	i := slices.IndexFunc(j.queued, func(g queuedGroup) bool { return g.class == c && g.fold == fold })
	limit := maxQueuedGroups
	if c.wait.Stuck {
		limit *= 2
	}
	switch {
	case i >= 0:
		j.queued[i].tasks++
	case len(j.queued) < limit:
		j.queued = append(j.queued, queuedGroup{class: c, fold: fold, tasks: 1, first: t.ID})
	}
}

// Describe adds to jobs what only their tasks show: the stored bytes, the running tasks, the
// stragglers, and the reason why they wait. token and now are as in Answer.
func (ix *Index) Describe(ctx context.Context, jobs []*api.Job, token *record.Token, now int64) error {
	r := ix.newReader(ctx, token, now)
	foldBegins := map[string][]queuedGroup{}
	typicalInput := map[string]time.Duration{}
	r.step(func(s *scheduler.State) {
		reasons := s.WaitReasons()
		for _, j := range jobs {
			j.StoredBytes += r.data.jobBytes[hashProperty(jobProperty, j.Id)]
			if !isUnfinished(j) {
				continue
			}
			foldBegins[j.Id] = queuedFoldBegin(s, reasons, j.Id)
			if job := s.Job(j.Id); job != nil {
				typicalInput[j.Id] = time.Duration(job.TypicalInput())
			}
		}
	})
	if !slices.ContainsFunc(jobs, isUnfinished) {
		return r.err
	}
	census := r.recentCensus()
	for _, j := range jobs {
		if isUnfinished(j) {
			live := cmp.Or(census.jobs[j.Id], &liveJob{})
			j.StoredBytes += live.bytes
			j.Running = live.running
			j.Waiting = r.whyWaits(j, live, foldBegins[j.Id])
			j.Stragglers = r.stragglersOf(live)
			j.Rate = recentRate(j.Rate, live.running, typicalInput[j.Id])
		}
	}
	r.step(func(s *scheduler.State) {
		for _, j := range jobs {
			nameWorkAhead(j.Waiting, s, token)
		}
	})
	return r.err
}

func isUnfinished(j *api.Job) bool { return j.Finished == 0 }

// nameWorkAhead replaces the text of a wait for a busy worker by one that names the work ahead of
// the job. w can be nil.
func nameWorkAhead(w *api.JobWait, s *scheduler.State, token *record.Token) {
	if w.GetCause() != string(waiting.Busy) || !s.IsLive(w.Task) {
		return
	}
	if t := s.Task(w.Task); t.State == record.Queued { // the census can be older than the state
		w.Text = cmp.Or(s.WaitReasons().OfTask(t, token, 0), w.Text)
	}
}

// recentRate returns the inputs per second of a running job, given its average rate (pace) and the
// typical time of its latest inputs.
//
// The pace covers five minutes or more. After 10,000 quick inputs, it would promise that 100 slow
// ones take three seconds. So the latest inputs decide if they are much slower. They never raise
// the rate, because their median ignores the few long inputs that can dominate a job.
func recentRate(pace float64, running uint64, typical time.Duration) float64 {
	const slowdown = 2 // below this, the steadier pace is better
	if running == 0 || typical == 0 {
		return pace
	}
	if recent := float64(running) / typical.Seconds(); slowdown*recent < pace {
		return recent
	}
	return pace
}

// queuedFoldBegin returns a group for the task that resets the variables of a job's fold, if the
// job waits for it. That task is not in the job.
func queuedFoldBegin(s *scheduler.State, reasons scheduler.WaitReasons, job string) []queuedGroup {
	if j := s.Job(job); j == nil || j.Begin != record.BeginLive {
		return nil
	}
	t := s.Task(names.BeginID(job))
	if t == nil || t.State != record.Queued {
		return nil
	}
	c := &class{traits: traitsOf(t, reasons.Of(t))}
	return []queuedGroup{{class: c, fold: true, tasks: 1, first: t.ID}}
}

// whyWaits returns the reason why a job waits, or nil. All commands and pages show this reason.
// Tasks that are stuck always count, and so do those that wait for an earlier job, which then sets
// the pace. Other reasons count only while nothing of the job runs.
func (r *reader) whyWaits(j *api.Job, live *liveJob, foldBegin []queuedGroup) *api.JobWait {
	groups := slices.DeleteFunc(slices.Concat(live.queued, foldBegin), func(g queuedGroup) bool { return !r.sees(&g.class.scope) })
	slices.SortStableFunc(groups, func(a, b queuedGroup) int {
		waitA, waitB := &a.class.wait, &b.class.wait
		// Stuck groups come first, and then the largest. Tasks that wait for their turn in a
		// namespace come last, because they wait for the same thing as the first task there.
		return cmp.Or(
			trueFirst(waitA.Stuck, waitB.Stuck),
			trueFirst(waitA.Code != waiting.Turn, waitB.Code != waiting.Turn),
			cmp.Compare(b.tasks, a.tasks))
	})
	isReportable := func(g queuedGroup) bool {
		return g.class.wait.Stuck || g.class.wait.Code == waiting.EarlierJob || live.running == 0
	}
	if i := slices.IndexFunc(groups, isReportable); i >= 0 {
		g, wait := groups[i], groups[i].class.wait
		return &api.JobWait{Cause: string(wait.Code), Text: wait.Text, Remedy: wait.Remedy, Stuck: wait.Stuck, Fold: g.fold, Tasks: g.tasks, Task: g.first, Queue: g.class.scope.Queue}
	}
	switch {
	case live.running > 0 || j.Succeeded+j.Failed < j.Total: // the job still has work
		return nil
	case j.Resuming:
		return &api.JobWait{Cause: string(waiting.Retry), Text: "the rest of its retry", Remedy: "if the command that began it has ended, repeat that command"}
	case j.State == "open":
		return &api.JobWait{Cause: string(waiting.Input), Text: "further inputs, or their end", Remedy: `if its command has ended, repeat it with "--id ` + j.Id + `"`}
	}
	return nil
}

// countBytes adds the size of a finished task to its job. The size is negative for a removed task.
func (d *contents) countBytes(job propertyHash, bytes int64) {
	d.jobBytes[job] += uint64(bytes)
	if d.jobBytes[job] == 0 {
		delete(d.jobBytes, job)
	}
}
