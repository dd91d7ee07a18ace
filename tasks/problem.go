package tasks

import (
	"farm/internal/api"
	"farm/internal/work/problem"
)

// Problem is a reason why work fails, has stopped or is about to stop. A token with patterns sees
// only the problems of the nodes and of its own work.
type Problem struct {
	// Kind is node, disk, limit, stuck, paused, waiting, schedule, token, job, retrying or failed.
	// Later versions can add kinds.
	Kind    string
	Subject string // identifies the problem among those of its kind for as long as it lasts
	Message string
	Remedy  string
	Task    string // ID of one affected task, or empty
	Error   string // the error of that task in one line, or empty
}

func newProblems(s *api.Status) (out []Problem) {
	found := s.GetProblems()
	if !s.GetExamined() { // the leader has not looked for problems, so derive those of the nodes
		found = problem.Find(problem.Facts{Status: s})
	}
	for _, p := range found {
		out = append(out, Problem{Kind: p.Kind, Subject: p.Subject, Message: p.Message, Remedy: p.Remedy, Task: p.Task, Error: p.Error})
	}
	return out
}
