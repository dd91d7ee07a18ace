package service

import (
	"sync"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
)

// A run is one execution of "farm map", and has a random ID. A run that ends early cancels its job.
// It must not do that if another run has continued the job meanwhile, as when a script starts again
// while its earlier command is still there. So the leader remembers the last run that has continued
// each job. A new leader knows none: the job is then cancelled, and the second run tells its user
// how to continue.

// maxContinued is the number of continued jobs that a leader remembers.
const maxContinued = 4096

// maxRunBytes is the size of the longest run ID that a leader remembers.
const maxRunBytes = 64

// continuedJobs remembers the last run of each continued job. The zero value is empty.
type continuedJobs struct {
	mu   sync.Mutex
	term uint64            // Raft term in which this node has recorded the runs
	runs map[string]string // run ID by job ID
}

// record remembers the run that has continued a job. The empty run forgets the job.
func (c *continuedJobs) record(term uint64, job, run string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.term != term || len(c.runs) >= maxContinued {
		c.term, c.runs = term, map[string]string{}
	}
	if run == "" {
		delete(c.runs, job)
	} else {
		c.runs[job] = run
	}
}

// continuedByAnother reports whether another run than the given one was the last to continue a job.
func (c *continuedJobs) continuedByAnother(term uint64, job, run string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	last := c.runs[job]
	return c.term == term && last != "" && last != run
}

// openJob opens a job, and records the run if the farm accepts it.
func (s *Service) openJob(call *route.Call, req *api.OpenJob) {
	op := apiconv.OperationOf(call.Call)
	if req.GetRun() == "" || len(req.Run) > maxRunBytes {
		s.runOperation(call, op)
		return
	}
	continuingRun := "" // stays empty for a new job, which makes record forget an earlier job with this ID
	s.store.FSM.View(func(state *scheduler.State) {
		if state.Job(req.Id) != nil {
			continuingRun = req.Run
		}
	})
	term, _ := s.store.Log.IsLeader()
	// The reply is built only after the command has been accepted, so it can record the run.
	buildReply := op.Reply
	op.Reply = func(state *scheduler.State) *api.Reply {
		reply := buildReply(state)
		if reply.GetJob() != nil {
			s.continuedJobs.record(term, req.Id, continuingRun)
		}
		return reply
	}
	s.runOperation(call, op)
}

// cancelUnlessContinued cancels a job, unless the request comes from a run whose job another run
// has continued.
func (s *Service) cancelUnlessContinued(call *route.Call, req *api.CancelJob) {
	term, _ := s.store.Log.IsLeader()
	if req.GetRun() != "" && s.continuedJobs.continuedByAnother(term, req.Id, req.Run) {
		s.answerView(call, apiconv.ShowJob(req.Id))
		return
	}
	s.runOperation(call, apiconv.OperationOf(call.Call))
}
