package apiconv

import (
	"strconv"

	"farm/internal/api"
	"farm/scheduler"
	"farm/scheduler/record"
)

// maxGapProbes is the number of positions that one request examines, because log entries wait
// meanwhile.
const maxGapProbes = 4096

// skipGap returns a view of the first task that a map still has from a position on. A gap is a
// range of inputs whose tasks the farm no longer keeps.
func skipGap(q *api.ListMapTasks) View {
	return func(s *scheduler.State) *api.Reply {
		job := s.Job(q.Job)
		if job == nil {
			return Failure(api.Code_NOT_FOUND, "there is no job %s", q.Job)
		}
		list := &api.TaskList{}
		reply := &api.Reply{Result: &api.Reply_Tasks{Tasks: list}}
		for first := q.First; hasReceived(job, first); first++ {
			if first-q.First == maxGapProbes {
				list.Next = strconv.FormatUint(first, 10)
				break
			}
			// An earlier job can have had the same ID.
			if t, _ := mapTask(s, job.ID, first); t != nil && t.Submitted >= job.Created {
				list.Tasks = []*api.Task{{Id: t.ID, First: first}}
				break
			}
		}
		return reply
	}
}

// hasReceived reports whether a map has got the input at a position. An input that is still on its
// way is no gap.
func hasReceived(job *record.Job, position uint64) bool {
	if !job.KnowsInputs() {
		return position < job.Inputs
	}
	next, found := job.Received.Next(position)
	return found && next == position
}
