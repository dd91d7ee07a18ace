package tasks

import (
	"slices"
	"testing"
	"time"

	"farm/internal/api"
)

func TestNoEstimateBehindAStraggler(t *testing.T) {
	j := &api.Job{Inputs: 1000, Done: 998, Succeeded: 998, Running: 2, Rate: 10, Stragglers: []*api.Straggler{{Age: int64(time.Minute)}}}
	if left := newJob(j).Remaining(); left != 0 {
		t.Errorf("a job that waits for a straggler has %v left", left)
	}
	j.Done, j.Succeeded = 100, 100
	if left := newJob(j).Remaining(); left != 90*time.Second {
		t.Errorf("a job with many inputs to go has %v left", left)
	}
}

func TestSuspects(t *testing.T) {
	broken, healthy, mixed := &api.JobWorker{Id: "broken", Failures: 2}, &api.JobWorker{Id: "healthy"}, &api.JobWorker{Id: "mixed", Done: 1, Failures: 9}
	command := &api.JobSpec{Kind: "command"}
	for name, c := range map[string]struct {
		job     *api.Job
		retries int
	}{
		"one of three":        {&api.Job{Spec: command, Failed: 2, Workers: []*api.JobWorker{broken, healthy, mixed}}, 2},
		"all fail":            {&api.Job{Spec: command, Failed: 2, Workers: []*api.JobWorker{broken, broken}}, 0},
		"bad inputs":          {&api.Job{Spec: command, Failed: 2, Workers: []*api.JobWorker{healthy, mixed}}, 0},
		"only cancelled":      {&api.Job{Spec: command, Failed: 2, Cancelled: 2, Workers: []*api.JobWorker{broken, healthy}}, 0},
		"retries did not fix": {&api.Job{Spec: command, Failed: 2, LeastRetries: 2, Workers: []*api.JobWorker{broken, healthy}}, 0},
		"cells":               {&api.Job{Spec: &api.JobSpec{}, Failed: 2, Workers: []*api.JobWorker{broken, healthy}}, 0},
	} {
		workers, retries := newJob(c.job).Suspects()
		if retries != c.retries || slices.Equal(workers, []string{"broken"}) != (c.retries > 0) {
			t.Errorf("%s: %q with %d retries", name, workers, retries)
		}
	}
}
