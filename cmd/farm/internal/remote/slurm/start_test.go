package slurm

import (
	"slices"
	"strings"
	"testing"

	"farm/tasks"
)

func TestLostVariables(t *testing.T) {
	token := "farm1-admin-" + strings.Repeat("a", 52) + "-b"
	always := []string{"BASH_FUNC_module%%=() { :; }", "SLURM_MPI_TYPE=pmix"}
	environ := slices.Concat(always, []string{"SRUN_CPUS_PER_TASK=2", "PATH=/bin", "SLURM_CONF=/etc/s", "BASH_FUNC_f%%=() { echo " + token + "; }"})
	if got := lostVariables(environ); !slices.Equal(got, append(always, "SRUN_CPUS_PER_TASK=2")) {
		t.Errorf("on a login machine: %q", got)
	}
	if got := lostVariables(append(environ, "SLURM_JOB_ID=7")); !slices.Equal(got, always) {
		t.Errorf("in an allocation: %q", got)
	}
}

func TestStepGetsAllGPUs(t *testing.T) {
	for variables, want := range map[string]string{
		"SLURM_NTASKS=4 SLURM_GPUS_PER_TASK=1":      "--gpus-per-node=4",
		"SLURM_GPUS_PER_TASK=a100:2 SLURM_NTASKS=3": "--gpus-per-node=a100:6",
		"SLURM_GPUS_PER_TASK=2":                     "",
		"SLURM_NTASKS=4 SLURM_GPUS=4":               "",
	} {
		if got := strings.Join(allGPUs(strings.Fields(variables)), " "); got != want {
			t.Errorf("%s: %q, want %q", variables, got, want)
		}
	}
}

func TestGPUWarning(t *testing.T) {
	for _, c := range []struct {
		options    string
		cpus, gpus int
		want       string
	}{
		{"-c 8", 0, 0, ""},
		{"-c 8 --gres=gpumem:8", 0, 0, ""},
		{"--gres=gpu:1", 0, 0, ""},
		{"-c 8 --gres=gpu", 8, 0, ""},
		{"-c 8 --gres=gpu:a100", 0, 0, "share all its GPUs"},
		{"-n 4 --gpus-per-task=1", 0, 1, ""},
		{"-n 4 --gpus-per-task=1", 0, 0, "share all its GPUs"},
		{"--gres=gpu:4", 0, 1, "only 1 of the 4 inputs that could use them: ask for 4 CPUs"},
		{"-G 4 -c 8", 4, 1, "only 2 of the 4 inputs that could use them: ask for 16 CPUs"},
		{"-G 4 --cpus-per-gpu=4", 4, 1, ""},
		{"--gpus-per-node=4 --exclusive", 0, 1, ""},
		{"--gpus-per-node=4 --exclusive", 0, 3, "leaves 1 of its 4 GPUs unused"},
	} {
		got := Options(strings.Fields(c.options)).GPUWarning(c.cpus, c.gpus)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestOnlySharedWorkersFitAnotherJob(t *testing.T) {
	task := &tasks.Info{Labels: map[string]string{"slurm-options": "a.job-1"}}
	for own, fits := range map[string]bool{"a.job-1": true, "a": true, "a.job-2": false, "b": false} {
		s := Shape{Labels: map[string]string{"slurm-options": own}}
		if lack := s.unmetNeed(task); (lack == "") != fits {
			t.Errorf("a worker with %s lacks %q", own, lack)
		}
	}
}
