package apiconv

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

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

// showStage adds the fields of a stage to the description of a job. x can be nil.
func showStage(v *api.Job, x *record.JobStage) {
	if x == nil {
		return
	}
	v.Skipped, v.SkippedTasks = x.Skipped, x.SkippedTasks
	for _, e := range x.Earlier {
		switch e.Use {
		case record.FromEach:
			v.From = append(v.From, e.ID)
		case record.FromAll:
			v.FromAll = append(v.FromAll, e.ID)
		case record.AfterAll:
			v.After = append(v.After, e.ID)
		}
	}
}

// seenBy selects the jobs that a token can read. nil stands for a token without limits.
func seenBy(limited *record.Token) func(*record.Job) bool {
	return func(j *record.Job) bool { return limited == nil || limited.SeesJob(j.By) }
}

// ExplainJobAsDependency returns the refusal of a submission, with a better text if the task would
// wait for a job.
func ExplainJobAsDependency(s *scheduler.State, q *api.Submit, limited *record.Token, r record.Result) record.Result {
	for _, id := range q.GetAfter() {
		if j := s.Job(id); j != nil && seenBy(limited)(j) && s.Task(id) == nil {
			r.Detail = fmt.Sprintf(`%s is a job, but a task waits only for tasks; start the work with "farm run --after" or "farm map --after", `+
				`or first use "farm job wait %[1]s"`, id)
		}
	}
	return r
}

// Stages describes the jobs in the pipeline of a job, or returns nil if the job is alone.
func Stages(s *scheduler.State, j *record.Job, limited *record.Token) (stages []*api.Job) {
	members := s.Pipelines.Of(j, maxLaterStages, seenBy(limited))
	if len(members) == 1 {
		return nil
	}
	for _, member := range members {
		v := Job(member.Job)
		AddWork(s, v)
		stages = append(stages, v)
	}
	return stages
}

// ShowJobWithStages is like ShowJob, but adds the pipeline of the job.
func ShowJobWithStages(id string, limited *record.Token) View {
	return func(s *scheduler.State) *api.Reply {
		reply := ShowJob(id)(s)
		if v := reply.GetJob(); v != nil {
			v.Stages = Stages(s, s.Job(id), limited)
		}
		return reply
	}
}

// PipelineRetries returns a request for each job of a pipeline that the retry of the named job
// includes, the earliest first. New limits apply to the named job and the earlier ones. A client
// that only continues its own job gets no further requests.
//
// Only the round of the named job is known to the client. So a call that a new leader repeats can
// give the failed inputs of the others one further attempt.
func PipelineRetries(s *scheduler.State, q *api.RetryJob, limited *record.Token) (requests []*api.RetryJob) {
	j := s.Job(q.Id)
	if j == nil || q.Resume {
		return []*api.RetryJob{q}
	}
	for _, member := range s.Pipelines.ToRetry(j, seenBy(limited)) {
		request := &api.RetryJob{}
		switch {
		case member.ID == j.ID:
			requests = append(requests, q)
			continue
		case member.LacksEnd(): // only its client can continue it
			continue
		case member.Precedes: // an earlier job, which gets the new limits too
			request = proto.CloneOf(q)
		}
		request.Id, request.Round = member.ID, member.Round+1
		requests = append(requests, request)
	}
	return requests
}
