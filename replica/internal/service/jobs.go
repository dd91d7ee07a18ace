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

// jobCursorFormat has the log time of the last listed job's creation, and its ID.
const jobCursorFormat = "%d-%s"

// listJobs answers with the newest jobs. It reads all jobs of the state, which takes time, so
// it must not run on a goroutine that handles other calls.
func (s *Service) listJobs(call *route.Call, req *api.ListJobs) {
	limit := int(req.Limit)
	if limit == 0 {
		limit = 100
	}
	if limit > MaxListed {
		call.Fail(api.Code_LIMIT, "the request asks for %d jobs, but a list can have at most %d", req.Limit, MaxListed)
		return
	}
	cursor := &api.Job{Created: math.MaxInt64} // the last job of the previous page
	if req.Cursor != "" {
		if _, err := fmt.Sscanf(req.Cursor, jobCursorFormat, &cursor.Created, &cursor.Id); err != nil {
			call.Fail(api.Code_INVALID, "the cursor is not from a list of jobs")
			return
		}
	}
	collector := apiconv.NewJobCollector(req.State, limit+1) // one more shows whether a next page exists
	add := func(jobs []*record.Job) {
		collector.Add(slices.DeleteFunc(slices.Clone(jobs), func(job *record.Job) bool {
			onEarlierPage := job.Created > cursor.Created || (job.Created == cursor.Created && job.ID <= cursor.Id)
			return onEarlierPage || (call.Limited != nil && !call.Limited.SeesJob(job.By))
		}))
	}
	s.store.FSM.View(func(state *scheduler.State) { add(state.OpenJobs()) })
	from := ""
	wantsFinished := req.State != "open" && req.State != "running"
	for more := wantsFinished; more && s.life.Ctx.Err() == nil; {
		s.store.FSM.View(func(state *scheduler.State) {
			jobs := state.Jobs(from, jobsPerRead)
			add(jobs)
			more = len(jobs) == jobsPerRead
			if more {
				from = jobs[len(jobs)-1].ID + "\x00" // the first possible ID after the last one
			}
		})
	}
	jobs := collector.Newest()
	nextCursor := ""
	if len(jobs) > limit {
		nextCursor = fmt.Sprintf(jobCursorFormat, jobs[limit-1].Created, jobs[limit-1].Id)
	}
	jobs = jobs[:min(len(jobs), limit)]
	for _, job := range jobs {
		s.store.FSM.View(func(state *scheduler.State) { apiconv.AddWork(state, job) })
	}
	s.describeAndAnswer(call, jobs, &api.Reply{Seq: call.Seq, Result: &api.Reply_Jobs{Jobs: &api.JobList{Jobs: jobs, Next: nextCursor}}})
}

// inspectJob answers with a job and its costly details, such as its workers and stages.
func (s *Service) inspectJob(call *route.Call, id string) {
	var view *api.Job
	s.store.FSM.View(func(state *scheduler.State) {
		if job := state.Job(id); job != nil {
			view = apiconv.InspectedJob(job)
			view.Unseen = apiconv.ExplainUnseenFolder(state, view)
			apiconv.ForeseeDisturbance(state, job, view)
			view.Workers = apiconv.JobWorkers(state, job)
			view.Stages = apiconv.Stages(state, job, call.Limited)
		}
	})
	if view == nil { // ShowJob reports that the job is missing
		s.answerView(call, apiconv.ShowJob(id))
		return
	}
	s.describeAndAnswer(call, append([]*api.Job{view}, view.Stages...), &api.Reply{Seq: call.Seq, Result: &api.Reply_Job{Job: view}})
}

// describeAndAnswer lets the index of tasks add details to the jobs of a reply, and sends it.
func (s *Service) describeAndAnswer(call *route.Call, jobs []*api.Job, reply *api.Reply) {
	if err := s.index.Describe(s.life.Ctx, jobs, call.Limited, s.indexTime()); err != nil {
		call.Fail(api.Code_UNAVAILABLE, "%v", err)
		return
	}
	s.answer(call, reply)
}

// removeJob removes a job, and answers when nothing of it is left. Each log entry removes a part.
func (s *Service) removeJob(call *route.Call, id string) {
	op := apiconv.RemoveJob(id)
	var cmd record.Command
	var err error
	s.store.FSM.View(func(state *scheduler.State) { cmd, err = op.Command(state, 0 /* now */) })
	if err != nil {
		call.Fail(api.Code_INVALID, "%v", err)
		return
	}
	if cmd == nil { // the node is stopping
		s.router.Forward(call)
		return
	}
	cmd = call.Request(cmd)
	// After the command itself, each Tick is a further log entry that removes a part.
	for more := true; more; cmd = new(record.Tick) {
		if err := s.store.Commit(s.life.Ctx, cmd); err != nil {
			s.router.Retry(call, err)
			return
		}
		s.store.FSM.View(func(state *scheduler.State) { more = state.BeingRemoved(id) })
	}
	reply := op.Reply(nil) // this reply does not read the state
	reply.Seq = call.Seq
	s.send(call, reply)
}

// retryJob replaces the failed tasks of a job and of its pipeline one after the other, and answers
// with the job. This node leads, or led a moment ago. If the leader changes, the next leader
// repeats the call and continues with the remaining tasks.
func (s *Service) retryJob(call *route.Call, req *api.RetryJob) {
	if !s.router.AwaitCurrent(call) { // a state that is behind can have nothing to retry
		return
	}
	var requests []*api.RetryJob
	s.store.FSM.View(func(state *scheduler.State) { requests = apiconv.PipelineRetries(state, req, call.Limited) })
	for _, request := range requests {
		if !s.retryOneJob(call, request) {
			return
		}
	}
	s.answerView(call, apiconv.ShowJobWithStages(req.Id, call.Limited))
}

// retryOneJob replaces the failed tasks of one job. It returns false if it has ended the call.
func (s *Service) retryOneJob(call *route.Call, req *api.RetryJob) bool {
	retry := &apiconv.Retry{Request: req}
	rightsChecked := false
	for done := false; !done; {
		var replacements []*record.Replace
		var refusal *api.Error
		s.store.FSM.View(func(state *scheduler.State) { replacements, done, refusal = retry.NextSteps(state) })
		if refusal != nil {
			call.FailWith(refusal)
			return false
		}
		if len(replacements) == 0 {
			continue
		}
		if !rightsChecked && !s.mayRetry(call, req.Id) {
			return false
		}
		rightsChecked = true
		for _, cmd := range replacements {
			if err := s.store.Commit(s.life.Ctx, call.Request(cmd)); err != nil {
				s.router.Retry(call, err)
				return false
			}
		}
	}
	return true
}

// retriesPerRead is the number of tasks that mayRetry examines before it unlocks the state.
const retriesPerRead = 64

// mayRetry reports whether the token of a call may run all failed tasks of a job. If not, it
// refuses the call. The scheduler checks each replacement too, but its refusal would leave the job
// in the middle of its retry.
func (s *Service) mayRetry(call *route.Call, jobID string) bool {
	if call.By == "" { // a call without a token needs no check
		return true
	}
	verdict := record.Result{Code: record.OK}
	var from uint64
	for more := true; more; {
		s.store.FSM.View(func(state *scheduler.State) {
			page := state.Unfinished(jobID, from, retriesPerRead)
			more = len(page) == retriesPerRead
			for _, entry := range page {
				from = entry.Order + 1
				if verdict.Code != record.OK || state.TaskToRetry(entry) == nil {
					continue
				}
				replacement := &record.Replace{Job: jobID, Task: entry.Task}
				verdict = state.Permits(call.By, replacement)
				if verdict.Code == record.OK {
					verdict = state.LendingAllowed(call.By, replacement)
				}
			}
		})
		if verdict.Code != record.OK {
			call.Refuse(verdict)
			return false
		}
	}
	return true
}
