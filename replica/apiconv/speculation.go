package apiconv

import (
	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/command/here"
	"farm/scheduler"
	"farm/scheduler/record"
)

// speculateJob returns the command that turns speculation on or off for a job: second attempts for
// its unusually slow tasks.
func speculateJob(s *scheduler.State, id string, on bool) (record.Command, error) {
	switch {
	case !on:
		return &record.SpeculateJob{ID: id, Mode: record.SpeculateNever}, nil
	case runsHere(s.Job(id)):
		return nil, here.ErrSpeculation
	}
	return &record.SpeculateJob{ID: id, Mode: record.SpeculateAlways}, nil
}

// runsHere reports whether the commands of a job, which can be nil, run in the folder of its
// client.
func runsHere(j *record.Job) bool {
	var spec api.JobSpec
	return j != nil && proto.Unmarshal(j.Body, &spec) == nil && spec.Here != nil
}

// showSpeculation adds the second attempts to the description of a job.
func showSpeculation(v *api.Job, x *record.JobSpeculation) {
	v.SecondAttempts, v.SecondAttemptsWon, v.ExtraTime = x.Started, x.Won, x.Time
}
