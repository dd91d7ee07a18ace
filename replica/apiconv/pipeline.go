package apiconv

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk/transfer"
	"farm/internal/work/mapjob"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A pipeline is a set of jobs in which later jobs, its stages, depend on earlier ones. A stage
// takes each result of an earlier job as an input (FromEach), takes all results together (FromAll),
// or only waits for the job (AfterAll).
//
// The functions of this file show only the jobs that a token can read. The token is nil for a
// caller without limits.

// maxLaterStages is the number of later jobs that the description of a job shows.
const maxLaterStages = 64

// earlierJobs returns the jobs that a stage names.
func earlierJobs(spec *api.JobSpec) (list []record.EarlierJob) {
	add := func(use record.Use, ids []string) {
		for _, id := range ids {
			list = append(list, record.EarlierJob{ID: id, Use: use})
		}
	}
	add(record.FromEach, spec.GetFrom())
	add(record.FromAll, spec.GetFromAll())
	add(record.AfterAll, spec.GetAfter())
	return list
}

// shapeOf returns whether a stage pairs, spreads or groups the inputs of its earlier jobs.
func shapeOf(spec *api.JobSpec) record.Shape {
	switch {
	case len(spec.GetGroupBy()) > 0:
		return record.Grouped
	case spec.GetSpreads():
		return record.Spread
	}
	return record.Paired
}

func membersOf(list []*api.Members) record.Members {
	members := make(record.Members, len(list))
	for i, inJob := range list {
		for _, r := range inJob.GetRanges() {
			members[i] = append(members[i], record.Span{First: r.GetFirst(), Count: r.GetCount()})
		}
	}
	return members
}

func describeMembers(members record.Members) (list []*api.Members) {
	for _, spans := range members {
		inJob := &api.Members{}
		for _, span := range spans {
			inJob.Ranges = append(inJob.Ranges, &api.InputRange{First: span.First, Count: span.Count})
		}
		list = append(list, inJob)
	}
	return list
}

// PassedFiles converts the passed files of a report.
func PassedFiles(list []*api.PassedFiles) (passed []record.PassedFiles, err error) {
	if size := mapjob.PassedBytes(list); size > mapjob.MaxPassedBytes {
		return nil, fmt.Errorf("the list of the passed files has %d bytes, the limit is %d", size, mapjob.MaxPassedBytes)
	}
	for _, files := range list {
		bundle, err := transfer.DecodeManifest(cmp.Or(files.GetBundle(), &api.Manifest{}))
		if err != nil {
			return nil, err
		}
		converted := record.PassedFiles{Bundle: *bundle}
		for _, name := range files.Without {
			converted.Without = append(converted.Without, string(name))
		}
		passed = append(passed, converted)
	}
	return passed, nil
}

// DescribePassed returns the received files that a task passes on.
func DescribePassed(task *record.Task) (list []*api.PassedFiles) {
	for _, files := range task.Passed() {
		described := &api.PassedFiles{Bundle: transfer.EncodeManifest(&files.Bundle)}
		for _, name := range files.Without {
			described.Without = append(described.Without, []byte(name))
		}
		list = append(list, described)
	}
	return list
}

// addStage adds the fields of a stage to the description of a job. stage can be nil.
func addStage(desc *api.Job, stage *record.JobStage) {
	if stage == nil {
		return
	}
	desc.Skipped, desc.SkippedTasks = stage.Skipped, stage.SkippedTasks
	for _, earlier := range stage.Earlier {
		switch earlier.Use {
		case record.FromEach:
			desc.From = append(desc.From, earlier.ID)
		case record.FromAll:
			desc.FromAll = append(desc.FromAll, earlier.ID)
		case record.AfterAll:
			desc.After = append(desc.After, earlier.ID)
		}
	}
}

// seenBy returns a filter for the jobs that a token can read.
func seenBy(token *record.Token) func(*record.Job) bool {
	return func(job *record.Job) bool { return token == nil || token.SeesJob(job.By) }
}

// ExplainJobAsDependency returns the refusal of a submission, with a better text if the submission
// names a job among the tasks for which it waits.
func ExplainJobAsDependency(s *scheduler.State, req *api.Submit, token *record.Token, refusal record.Result) record.Result {
	for _, id := range req.GetAfter() {
		if job := s.Job(id); job != nil && seenBy(token)(job) && s.Task(id) == nil {
			refusal.Detail = fmt.Sprintf(`%s is a job, but a task waits only for tasks; start the work with "farm run --after" or "farm map --after", `+
				`or first use "farm job wait %[1]s"`, id)
		}
	}
	return refusal
}

// Stages describes the jobs in the pipeline of a job, or returns nil if the job is alone.
func Stages(s *scheduler.State, job *record.Job, token *record.Token) (stages []*api.Job) {
	members := s.Pipelines.Of(job, maxLaterStages, seenBy(token))
	if len(members) == 1 {
		return nil
	}
	for _, member := range members {
		desc := Job(member.Job)
		AddWork(s, desc)
		stages = append(stages, desc)
	}
	return stages
}

// ShowJobWithStages is like ShowJob, but adds the pipeline of the job.
func ShowJobWithStages(id string, token *record.Token) View {
	return func(s *scheduler.State) *api.Reply {
		reply := ShowJob(id)(s)
		if desc := reply.GetJob(); desc != nil {
			desc.Stages = Stages(s, s.Job(id), token)
		}
		return reply
	}
}

// PipelineRetries extends the retry of a job to its pipeline. It returns a request for each job
// that must be retried, the earliest first. New limits apply to the named job and the earlier ones.
// A client that only continues its own job (Resume) gets no further requests.
//
// A request has the number of its retry (Round), which makes it idempotent. The client knows only
// the number for the named job. So a call that a new leader repeats can give the failed inputs of
// the other jobs one further attempt.
func PipelineRetries(s *scheduler.State, req *api.RetryJob, token *record.Token) (requests []*api.RetryJob) {
	job := s.Job(req.Id)
	if job == nil || req.Resume {
		return []*api.RetryJob{req}
	}
	if req.OnlyLater {
		return laterRetries(s, job, token)
	}
	for _, member := range s.Pipelines.ToRetry(job, seenBy(token)) {
		if member.ID == job.ID {
			requests = append(requests, req)
			continue
		}
		if member.LacksEnd() { // it may lack inputs, so only its client can continue it
			continue
		}
		request := &api.RetryJob{FoldAnyOrder: req.FoldAnyOrder}
		if member.Precedes { // an earlier job, which gets the new limits too
			request = proto.CloneOf(req)
		}
		request.Id, request.Round = member.ID, member.Round+1
		requests = append(requests, request)
	}
	return requests
}

// laterRetries returns the requests that bring back what the later stages of a job have skipped.
func laterRetries(s *scheduler.State, job *record.Job, token *record.Token) (requests []*api.RetryJob) {
	follows := map[string]bool{job.ID: true}
	for _, member := range s.Pipelines.ToRetry(job, seenBy(token)) {
		if !slices.ContainsFunc(member.EarlierJobs(), func(earlier record.EarlierJob) bool { return follows[earlier.ID] }) {
			continue
		}
		follows[member.ID] = true
		if member.Stage.Skipped > 0 && !member.LacksEnd() {
			requests = append(requests, &api.RetryJob{Id: member.ID, Round: member.Round + 1, OnlySkipped: true})
		}
	}
	return requests
}

// FollowedJobs returns the jobs of some retried tasks, as far as later stages need these jobs.
func FollowedJobs(s *scheduler.State, taskIDs []string) (jobs []string) {
	for _, id := range taskIDs {
		if !s.Pipelines.HoldsTask(id) {
			continue
		}
		if task := s.Task(id); task != nil && task.State != record.Failed && !slices.Contains(jobs, task.Job) {
			jobs = append(jobs, task.Job)
		}
	}
	return jobs
}

// AddMembers adds the members of a submission to its command, if its job groups or spreads. Call it
// after AddMapSpan.
func AddMembers(s *scheduler.State, cmd *record.Submit, members []*api.Members) {
	if job := s.Job(cmd.Job); job != nil && job.Stage != nil && job.Stage.Shape != record.Paired && cmd.Options != nil && len(members) > 0 {
		cmd.Options.SetMembers(membersOf(members))
	}
}
