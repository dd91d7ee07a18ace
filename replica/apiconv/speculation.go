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
	case runsHere(s.Job(id)): // two attempts would write to the same folder
		return nil, here.ErrSpeculation
	}
	return &record.SpeculateJob{ID: id, Mode: record.SpeculateAlways}, nil
}

// runsHere reports whether the commands of a job, which can be nil, run in the folder of its
// client.
func runsHere(job *record.Job) bool {
	var spec api.JobSpec
	return job != nil && proto.Unmarshal(job.Body, &spec) == nil && spec.Here != nil
}

// addSpeculation adds the second attempts to the description of a job.
func addSpeculation(desc *api.Job, speculation *record.JobSpeculation) {
	desc.SecondAttempts = speculation.Started
	desc.SecondAttemptsWon = speculation.Won
	desc.ExtraTime = speculation.Time
}
