package service

import (
	"sync"

	"farm/internal/api"
	"farm/replica/apiconv"
	"farm/replica/internal/route"
	"farm/scheduler"
)

// A run of "farm map" (a map) that ends early cancels its job. It must not do that if another map
// has continued the job meanwhile, as when a script starts again while its earlier command is still
// there. The leader remembers the last map that has continued each job. A new leader knows none, so
// the job is then cancelled, and the second map says how to continue it.

// maxContinued is the number of continued jobs that a leader remembers.
const maxContinued = 4096

// continuedJobs remembers the last map of each continued job. The zero value is empty.
type continuedJobs struct {
	mu   sync.Mutex
	term uint64            // in which this node has learned runs
	runs map[string]string // OpenJob.run by job
}

// record remembers the map that has continued a job. The empty run forgets the job.
func (j *continuedJobs) record(term uint64, job, run string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.term != term || len(j.runs) >= maxContinued {
		j.term, j.runs = term, map[string]string{}
	}
	if run == "" {
		delete(j.runs, job)
	} else {
		j.runs[job] = run
	}
}

// byAnother reports whether the last map that has continued a job is not the given one.
func (j *continuedJobs) byAnother(term uint64, job, run string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	last := j.runs[job]
	return j.term == term && last != "" && last != run
}

// openJob opens a job, and records the map if the farm accepts it.
func (n *Service) openJob(c *route.Call, q *api.OpenJob) {
	o := apiconv.OperationOf(c.Call)
	if q.GetRun() == "" || len(q.Run) > maxRunBytes {
		n.operate(c, o)
		return
	}
	continuing := "" // stays empty for a new job, which makes record forget an earlier job with this ID
	n.store.FSM.View(func(s *scheduler.State) {
		if s.Job(q.Id) != nil {
			continuing = q.Run
		}
	})
	term, _ := n.store.Log.IsLeader()
	show := o.Reply
	o.Reply = func(s *scheduler.State) *api.Reply {
		r := show(s)
		if r.GetJob() != nil {
			n.continued.record(term, q.Id, continuing)
		}
		return r
	}
	n.operate(c, o)
}

// maxRunBytes is the greatest size of an OpenJob.run that counts.
const maxRunBytes = 64

// cancelUnlessContinued cancels a job, unless the request comes from a map whose job another one
// has continued.
func (n *Service) cancelUnlessContinued(c *route.Call, q *api.CancelJob) {
	term, _ := n.store.Log.IsLeader()
	if q.GetRun() != "" && n.continued.byAnother(term, q.Id, q.Run) {
		n.show(c, apiconv.ShowJob(q.Id))
		return
	}
	n.operate(c, apiconv.OperationOf(c.Call))
}
