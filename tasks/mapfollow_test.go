package tasks

import (
	"encoding/json"
	"sync"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/testutil/tier"
	"farm/tasks/internal/fake"
	"farm/tasks/internal/job/send"
)

// quickJob is the job of a node whose tasks succeed at once.
type quickJob struct {
	mu           sync.Mutex
	tasks        map[string]*api.Task
	inputs       uint64
	largestBatch int
}

// start returns the node. Each task claims to have a large result of this size, unless that is 0.
func (j *quickJob) start(t *testing.T, largeResult uint64) *fake.Node {
	j.tasks = map[string]*api.Task{}
	return fake.Start(t, func(n *fake.Node, st *fake.Stream, c *api.Call) *api.Reply {
		j.mu.Lock()
		defer j.mu.Unlock()
		switch op := c.Op.(type) {
		case *api.Call_Status:
			return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Workers: []*api.WorkerInfo{{Id: "w", Slots: 4}}}}}
		case *api.Call_OpenJob, *api.Call_GetJob, *api.Call_SealJob, *api.Call_CancelJob:
			return &api.Reply{Result: &api.Reply_Job{Job: &api.Job{State: "open", Succeeded: uint64(len(j.tasks)), Done: j.inputs}}}
		case *api.Call_Submit:
			task := &api.Task{Id: op.Submit.Id, State: "succeeded", Results: op.Submit.Work.Inputs}
			if largeResult > 0 && len(j.tasks) > 0 { // the client reads only the first result
				task.LargeResult = &api.Manifest{Size: largeResult}
			}
			j.tasks[task.Id] = task
			j.inputs += uint64(len(task.Results))
			j.largestBatch = max(j.largestBatch, len(task.Results))
			return &api.Reply{Result: &api.Reply_Task{Task: task}}
		case *api.Call_Wait:
			return &api.Reply{Result: &api.Reply_Task{Task: j.tasks[op.Wait.Id]}}
		}
		return fake.Default(n, st, c)
	})
}

// stallAtFirstResult runs a map whose consumer takes a minute for its first result, and then stops.
func stallAtFirstResult(t *testing.T, node *fake.Node, m Map, inputs int) {
	ones := func(yield func(json.RawMessage, error) bool) {
		for range inputs {
			if !yield(json.RawMessage("1"), nil) {
				return
			}
		}
	}
	for _, err := range dialFake(t, Options{}, node).Map(m, ones).Results(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // on the clock of synctest
		break
	}
}

func TestBatchesGrowBehindASlowReader(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const inputs = 2 * send.MaxUnread // more than batches of one input would reach
		var job quickJob
		stallAtFirstResult(t, job.start(t, 0), Map{Call: "f"}, inputs)
		if job.inputs != inputs || job.largestBatch < MaxChunk {
			t.Errorf("the farm has got %d of %d inputs, in batches of up to %d", job.inputs, inputs, job.largestBatch)
		}
	})
}

func TestMapStopsAtTheLimitOfUnreadResults(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		const size, fitting = send.MaxUnreadResults / 100, 100
		var job quickJob
		stallAtFirstResult(t, job.start(t, size), Map{Call: "f", Chunk: 1}, 10*fitting)
		if n := len(job.tasks); n < fitting || n > 2*fitting {
			t.Errorf("the farm has got %d tasks, and the results of %d fit", n, fitting)
		}
	})
}

func TestMapStopsAtTheLimitOfUnreadTasks(t *testing.T) {
	tier.Gate(t)
	tier.NoRace(t, "it takes ten times as long, and smaller jobs run the same code")
	faketime.Test(t, func(t *testing.T) {
		var job quickJob
		stallAtFirstResult(t, job.start(t, 0), Map{Call: "f", Chunk: 1}, send.MaxUnread+10)
		if n := len(job.tasks); n != send.MaxUnread {
			t.Errorf("the farm has got %d tasks, want %d", n, send.MaxUnread)
		}
	})
}
