package command

import (
	"slices"
	"testing"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/worker/internal/runner"
)

func executionOf(job string, cfg Config) *execution {
	x := &execution{Executor: &Executor{cfg: cfg, allocation: findOwnAllocation(cfg)}}
	x.attempt = runner.Attempt{Attempt: &attempts.Attempt{Assign: &api.Assign{Job: job}}}
	return x
}

func TestAllocationBelongsToOneJob(t *testing.T) {
	cfg := Config{SlurmJob: "mine", GPUs: []string{"0", "1"}}
	for job, want := range map[string][]string{"mine": cfg.GPUs, "other": nil, "": nil} {
		if got := executionOf(job, cfg).visibleGPUs(); !slices.Equal(got, want) {
			t.Errorf("job %q sees the GPUs %q, want %q", job, got, want)
		}
	}
	if executionOf("", Config{}).ownsAllocation() {
		t.Error("a task without a job owns the allocation of a shared worker")
	}
}

func TestOwnVariablesKeepTheirMeaning(t *testing.T) {
	for name, want := range map[string][]string{"SITE": {"9"}, "PATH": {"9"}, "OMP_NUM_THREADS": nil, "RAYON_NUM_THREADS": nil, "TMPDIR": nil, "FARM_WORKER_TOKEN": nil} {
		t.Setenv(name, "9")
		if got := valuesOf(findOwnAllocation(Config{SlurmJob: "j"}).hereEnv, name); !slices.Equal(got, want) {
			t.Errorf("commands inherit %s as %q, want %q", name, got, want)
		}
	}
}
