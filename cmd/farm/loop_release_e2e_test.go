package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"farm/internal/released"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// A worker of the last release holds the rounds of a default loop, and runs each effect once.
func TestEffectsOfLoopsOnAWorkerOfTheLastRelease(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	old, err := released.Last.Binary(t.Context())
	if errors.Is(err, released.ErrNoHistory) {
		t.Skip(err)
	}
	mustNot(t, err)
	f := startEffectFarm(t, localfarm.ClusterOptions{Nodes: 1})
	token := filepath.Join(t.TempDir(), "token")
	mustNot(t, os.WriteFile(token, []byte(loopFarm{t, f.dir}.want(0, "", "", "token", "create", "--worker")), 0o600))
	worker := exec.CommandContext(t.Context(), old, "worker", "--join", strings.Join(f.nodes.Addrs(), ","), "--token-file", token,
		"--label", "release=last", "--slots", "2", "--allow", "programs", "--work-dir", t.TempDir())
	worker.Dir, worker.Stderr = t.TempDir(), t.Output()
	worker.Cancel = func() error { return worker.Process.Signal(syscall.SIGTERM) }
	mustNot(t, worker.Start())
	t.Cleanup(func() { _ = worker.Wait() }) // the end of the context is its error
	f.flags = []string{"--label", "release=last"}
	f.runPlans(t, []string{"methods", "vm"}, []string{"default"})
}
