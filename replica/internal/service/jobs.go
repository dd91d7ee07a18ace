package service

import (
	"fmt"
	"math"
	"slices"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
	"farm/scheduler/record"
)

// jobsPerRead is the number of finished jobs that listJobs reads before it unlocks the state.
const jobsPerRead = 1_000

// jobCursor is the format of a cursor: the log time of the last listed job's creation, and its ID.
const jobCursor = "%d-%s"

// listJobs answers with the newest jobs. It reads all jobs of the state, which takes time, so
// it must not run on a goroutine that handles other calls.
func (n *Service) listJobs(c *route.Call, q *api.ListJobs) {
	limit := int(q.Limit)
	if limit == 0 {
		limit = 100
	}
	if limit > MaxListed {
		c.Fail(api.Code_LIMIT, "the request asks for %d jobs, but a list can have at most %d", q.Limit, MaxListed)
		return
	}
	last := &api.Job{Created: math.MaxInt64} // of the previous page
	if _, err := fmt.Sscanf(q.Cursor, jobCursor, &last.Created, &last.Id); q.Cursor != "" && err != nil {
		c.Fail(api.Code_INVALID, "the cursor is not from a list of jobs")
		return
	}
	l := apiconv.NewJobs(q.State, limit+1)
	add := func(jobs []*record.Job) {
		l.Add(slices.DeleteFunc(slices.Clone(jobs), func(j *record.Job) bool {
			listed := j.Created > last.Created || j.Created == last.Created && j.ID <= last.Id
			return listed || c.Limited != nil && !c.Limited.SeesJob(j.By)
		}))
	}
	n.store.FSM.View(func(s *scheduler.State) { add(s.OpenJobs()) })
	from := ""
	for more := q.State != "open" && q.State != "running"; more && n.life.Ctx.Err() == nil; {
		n.store.FSM.View(func(s *scheduler.State) {
			jobs := s.Jobs(from, jobsPerRead)
			add(jobs)
			more = len(jobs) == jobsPerRead
			if more {
				from = jobs[len(jobs)-1].ID + "\x00" // the first possible ID after the last one
			}
		})
	}
	jobs, next := l.Newest(), ""
	if len(jobs) > limit {
		next = fmt.Sprintf(jobCursor, jobs[limit-1].Created, jobs[limit-1].Id)
	}
	jobs = jobs[:min(len(jobs), limit)]
	for _, j := range jobs {
		n.store.FSM.View(func(s *scheduler.State) { apiconv.AddWork(s, j) })
	}
	n.answerDescribed(c, jobs, &api.Reply{Seq: c.Seq, Result: &api.Reply_Jobs{Jobs: &api.JobList{Jobs: jobs, Next: next}}})
}

// inspectJob answers with a job and with what its tasks show.
func (n *Service) inspectJob(c *route.Call, id string) {
	var job *api.Job
	n.store.FSM.View(func(s *scheduler.State) {
		if j := s.Job(id); j != nil {
			job = apiconv.InspectedJob(j)
			job.Unseen = apiconv.Unseen(s, job)
			apiconv.ForeseeDisturbance(s, j, job)
			job.Workers = apiconv.JobWorkers(s, j)
			job.Stages = apiconv.Stages(s, j, c.Limited)
		}
	})
	if job == nil {
		n.show(c, apiconv.ShowJob(id))
		return
	}
	n.answerDescribed(c, append([]*api.Job{job}, job.Stages...), &api.Reply{Seq: c.Seq, Result: &api.Reply_Job{Job: job}})
}

// answerDescribed lets the index complete the jobs of an answer, and sends it.
func (n *Service) answerDescribed(c *route.Call, jobs []*api.Job, r *api.Reply) {
	if err := n.index.Describe(n.life.Ctx, jobs, c.Limited, n.indexTime()); err != nil {
		c.Fail(api.Code_UNAVAILABLE, "%v", err)
		return
	}
	n.answer(c, r)
}

// removeJob removes a job, and answers when nothing of it is left. Each log entry removes a part.
func (n *Service) removeJob(c *route.Call, id string) {
	o := apiconv.RemoveJob(id)
	var cmd record.Command
	var err error
	n.store.FSM.View(func(s *scheduler.State) { cmd, err = o.Command(s, 0) })
	if err != nil {
		c.Fail(api.Code_INVALID, "%v", err)
		return
	}
	if cmd == nil { // the node is stopping
		n.router.Forward(c)
		return
	}
	cmd = c.Request(cmd)
	// After the command itself, each Tick is a further log entry that removes a part.
	for more := true; more; cmd = new(record.Tick) {
		if err := n.store.Commit(n.life.Ctx, cmd); err != nil {
			n.router.Retry(c, err)
			return
		}
		n.store.FSM.View(func(s *scheduler.State) { more = s.BeingRemoved(id) })
	}
	r := o.Reply(nil) // this reply does not read the state
	r.Seq = c.Seq
	n.send(c, r)
}

// retryJob replaces the failed tasks of a job and of its pipeline one after the other, and answers
// with the job. This node leads, or led a moment ago. If the leader changes, the next leader
// repeats the call and continues with the remaining tasks.
func (n *Service) retryJob(c *route.Call, q *api.RetryJob) {
	if !n.router.AwaitCurrent(c) { // a state that is behind can have nothing to retry
		return
	}
	var requests []*api.RetryJob
	n.store.FSM.View(func(s *scheduler.State) { requests = apiconv.PipelineRetries(s, q, c.Limited) })
	for _, request := range requests {
		if !n.retryOneJob(c, request) {
			return
		}
	}
	n.show(c, apiconv.ShowJobWithStages(q.Id, c.Limited))
}

// retryOneJob replaces the failed tasks of one job. It returns false if it has ended the call.
func (n *Service) retryOneJob(c *route.Call, q *api.RetryJob) bool {
	retry := &apiconv.Retry{Request: q}
	for over, permitted := false, false; !over; {
		var steps []*record.Replace
		var refusal *api.Error
		n.store.FSM.View(func(s *scheduler.State) { steps, over, refusal = retry.NextSteps(s) })
		if refusal != nil {
			c.FailWith(refusal)
			return false
		}
		if len(steps) == 0 {
			continue
		}
		if !permitted && !n.mayRetry(c, q.Id) {
			return false
		}
		permitted = true
		for _, cmd := range steps {
			if err := n.store.Commit(n.life.Ctx, c.Request(cmd)); err != nil {
				n.router.Retry(c, err)
				return false
			}
		}
	}
	return true
}

// retriesPerRead is the number of tasks that mayRetry examines before it unlocks the state.
const retriesPerRead = 64

// mayRetry refuses a call whose token cannot run all failed tasks of a job, and returns false then.
// The scheduler checks each step too, but its refusal would leave the job in the middle of its
// retry.
func (n *Service) mayRetry(c *route.Call, job string) bool {
	verdict := record.Result{Code: record.OK}
	for from, more := uint64(0), c.By != ""; more; { // a call without a token needs no check
		n.store.FSM.View(func(s *scheduler.State) {
			page := s.Unfinished(job, from, retriesPerRead)
			more = len(page) == retriesPerRead
			for _, u := range page {
				from = u.Order + 1
				if verdict.Code != record.OK || s.TaskToRetry(u) == nil {
					continue
				}
				step := &record.Replace{Job: job, Task: u.Task}
				verdict = s.Permits(c.By, step)
				if verdict.Code == record.OK {
					verdict = s.LendingAllowed(c.By, step)
				}
			}
		})
		if verdict.Code != record.OK {
			c.Refuse(verdict)
			return false
		}
	}
	return true
}
