package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"farm/internal/testutil/tier"
)

func TestWorkerFindsFarmDev(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	u := newUser(t)
	u.want(exitUsage, `start "farm dev"`, "worker")
	startDev(t, u)
	u.dir = filepath.Join(u.dir, "below")
	if err := os.Mkdir(u.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, variable := range []string{"FARM_WORKER_JOIN=", "FARM_WORKER_TOKEN=", "FARM_ADDR=other"} {
		script := u
		script.env = append(slices.Clone(u.env), variable)
		script.want(exitUsage, "--join HOST:PORT", "worker", "--check")
	}
	elsewhere := u
	elsewhere.env = append(slices.Clone(u.env), "FARM_ADDR=127.0.0.1:1")
	elsewhere.want(0, "join=127.0.0.1:1 ", "worker", "--check")
	elsewhere.want(0, "join=127.0.0.1:2 ", "worker", "--check", "--join", "127.0.0.1:2")
	w := &runningNode{Cmd: farmProcess(t.Context(), u.dir, "worker", "--slots", "1", "--label", "own=yes")}
	w.Env = append(w.Env, u.env...)
	w.Stderr = t.Output()
	if err := w.Start(); err != nil {
		t.Fatal(err)
	}
	defer w.stop()
	u.want(0, "42", "submit", "--label", "own=yes", "-c", "6*7")
}
