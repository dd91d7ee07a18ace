package slurm

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/tasks"
)

func withoutDefaults(t *testing.T) {
	for _, ending := range batchDefaults {
		t.Setenv("SALLOC_"+ending, "")
	}
}

func TestTimeLimits(t *testing.T) {
	withoutDefaults(t)
	for text, want := range map[string]string{
		"-t 90": "1h30m", "-t2:30": "3m", "--time=8:00:00": "8h", "--time 1-2": "26h", "-t 1-2:30": "26h30m", "-t 1-0:0:1": "24h1m",
		"-t 5 -t 10": "10m", "-t 0": "0", "-t UNLIMITED": "0", "--time-min=5": "0",
	} {
		limit, _ := time.ParseDuration(want)
		if got := Options(strings.Fields(text)).timeLimit(); got != limit {
			t.Errorf("%s: %v, want %s", text, got, want)
		}
	}
}

func TestNeedsBeyondTheOptions(t *testing.T) {
	withoutDefaults(t)
	gpus := func(n int) tasks.Task { return tasks.Task{Resources: map[string]int{"gpu": n}} }
	for _, c := range []struct {
		options string
		task    tasks.Task
		want    string
	}{
		{"-c 4", tasks.Task{CPUs: 8}, "8 CPUs instead of 4"},
		{"-c 4 -n 2", tasks.Task{CPUs: 8}, ""},
		{"-c 4 --exclusive", tasks.Task{CPUs: 8}, ""},
		{"--mem=8G", tasks.Task{Memory: 8 << 30}, "offers of 8GiB"},
		{"--mem 8192", tasks.Task{Memory: 6 << 30}, ""},
		{"--mem=0", tasks.Task{Memory: 8 << 30}, ""},
		{"-c 2 --mem-per-cpu=2g", tasks.Task{Memory: 5 << 30}, "offers of 4GiB"},
		{"-p gpu", gpus(1), "gpu=1 instead of 0"},
		{"--gres=gpu", gpus(2), "gpu=2 instead of 1"},
		{"--gres=gpu:a100:2", gpus(3), "gpu=3 instead of 2"},
		{"--gres=gpu:a100", gpus(1), ""},
		{"-G v100:2", gpus(2), ""},
		{"--gpus-per-node=2", gpus(3), "gpu=3 instead of 2"},
		{"--gpus-per-task=1 -n 4", gpus(4), ""},
	} {
		got := Options(strings.Fields(c.options)).mayLack(&c.task)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", c.options, got, c.want)
		}
	}
}

func TestDefaultsOfSbatch(t *testing.T) {
	withoutDefaults(t)
	t.Setenv("SALLOC_ACCOUNT", "own")
	t.Setenv("SBATCH_ACCOUNT", "other")
	t.Setenv("SBATCH_PARTITION", "long")
	if err := os.Unsetenv("SALLOC_PARTITION"); err != nil {
		t.Fatal(err)
	}
	got := withBatchDefaults([]string{"SALLOC_CLUSTERS=far"})
	if want := []string{"SALLOC_ACCOUNT=own", "SALLOC_PARTITION=long"}; !slices.Equal(got, want) {
		t.Errorf("salloc gets %q, want %q", got, want)
	}
}
