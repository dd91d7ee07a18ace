package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestRepeatedMap(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	c := dialNewFarm(t, dir)
	const program = "func F(n int) int { return -n }"
	run := func(inputs, chunk string) commandResult {
		if err := os.WriteFile(filepath.Join(dir, "in.json"), []byte(inputs), 0o600); err != nil {
			t.Fatal(err)
		}
		return runProcess(t, dir, program, "map", "--id", "j", "--call", "F", "--in", "in.json", "--chunk", chunk, "-")
	}
	for _, chunk := range []string{"2", "3", "1", "0"} {
		run("[1,2,3,4]", chunk).prints(t, "-1\n-2\n-3\n-4\n")
		for _, other := range []string{"[1,2,3,4,5]", "[1,2,3]", "[1,2]", "[1,2,3,5]", "[]"} {
			if r := run(other, chunk); r.code != exitRefused || r.out != "" || !strings.Contains(r.err, "inputs differ") {
				t.Errorf("%s with --chunk %s: %+v", other, chunk, r)
			}
		}
	}

	spec := tasks.Map{ID: "waiting", Source: program, Call: "F", Labels: map[string]string{"no": "worker"}}
	if _, err := c.Map(spec, tasks.Values([]int{1})).Submit(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Map(spec, tasks.Values([]int{1, 2})).Submit(t.Context()); !errors.Is(err, tasks.ErrConflict) {
		t.Errorf("more inputs: %v", err)
	}
	if job, err := c.JobHandle(spec.ID).Get(t.Context()); err != nil || job.State != "running" {
		t.Errorf("the job after a conflict: %+v, %v", job, err)
	}
}
