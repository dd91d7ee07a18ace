package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// gatedRun returns the arguments of a job whose runs record their start in the file "started", and
// end when the file "open" exists.
func gatedRun() []string {
	const script = "echo {n} >>started; until [ -e open ]; do sleep 0.05; done; echo done {n}"
	return []string{"run", "--here", "-j", "1", "--id", "killed", "--grid", "n=1,2", "--bash", "--", script}
}

// starts returns the number of runs of a gatedRun that have started.
func starts(u user) int {
	b, _ := os.ReadFile(filepath.Join(u.dir, "started"))
	return strings.Count(string(b), "\n")
}

// oneNodeFarm starts the local farm of a new user, with one node.
func oneNodeFarm(t *testing.T) (user, *localfarm.Cluster) {
	u := newUser(t)
	c, err := localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: filepath.Join(u.dir, localDir), Nodes: 1, AnyPorts: true,
		Env: []string{farmEnv + "=1"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Stop() })
	return u, c
}

// killedRun starts a gatedRun, and kills it and its farm when the first run has started.
func killedRun(t *testing.T) user {
	u, c := oneNodeFarm(t)
	cmd := farmProcess(t.Context(), u.dir, gatedRun()...)
	cmd.Env = append(cmd.Env, u.env...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, "the first run has started", func() bool { return starts(u) > 0 })
	await(t, "the job has all inputs", func() bool { return u.want(0, "", "job", "show", "-o", "{{.state}}", "killed") == "running" })
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	if err := errors.Join(c.Kill(0), c.Stop()); err != nil {
		t.Fatal(err)
	}
	return u
}

// runDevUntil runs "farm dev" until it prints a message.
func runDevUntil(t *testing.T, u user, message string) {
	_ = os.Remove(filepath.Join(u.dir, localDir, "nodes.json")) // another test can have these ports by now
	log, err := os.Create(filepath.Join(u.dir, "dev.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	dev := farmProcess(t.Context(), u.dir, "dev", "-n", "1")
	dev.Env, dev.Stderr = append(dev.Env, u.env...), log
	if err := dev.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, message, func() bool { return strings.Contains(readFileIn(t, u.dir, "dev.log"), message) })
	_ = dev.Process.Signal(syscall.SIGTERM)
	_ = dev.Wait()
}

func TestKilledJobWaitsForItsUser(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	for name, resume := range map[string]func(*testing.T, user){
		"ID":   func(_ *testing.T, u user) { u.want(0, "done 1\ndone 2", gatedRun()...) },
		"Wait": func(_ *testing.T, u user) { u.want(0, "can overwrite the files of job later", "job", "wait", "killed") },
		"Dev": func(t *testing.T, u user) {
			runDevUntil(t, u, "could overwrite the files of the later job later")
			u.want(0, "is unfinished, and waits", "job", "remove", "later")
			runDevUntil(t, u, "job killed of an earlier command continues")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := killedRun(t)
			before := starts(u)
			u.want(0, `"farm job remove --cancel killed"`, "job", "list")
			u.want(0, "See: farm job list", "status")
			// The tasks of the killed job are older, so they would have had their turn.
			u.want(0, `"--id killed"`, "run", "--here", "--id", "later", "--", "touch", "open")
			if n := starts(u); n != before {
				t.Fatalf("%d runs have started behind the user's back", n-before)
			}
			resume(t, u)
		})
	}
}

func TestDetachedJobContinuesWithTheNextFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	u, c := oneNodeFarm(t)
	u.want(0, "", "queue", "pause", "later")
	u.want(0, "", "run", "--here", "--detach", "--max-failures", "0", "--queue", "later", "--", "touch", "ran")
	if err := c.Stop(); err != nil {
		t.Fatal(err)
	}
	u.want(0, "", "queue", "resume", "later")
	u.want(0, "", "run", "--here", "-j", "2", "--bash", "--", "until [ -e ran ]; do sleep 0.05; done")
}

func TestPipelineIsHeldAsAWhole(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	u, c := oneNodeFarm(t)
	u.want(0, "", "queue", "pause", "later")
	u.want(0, "", "run", "--here", "--detach", "--id", "first", "--queue", "later", "--", "touch", "ran")
	total := farmProcess(t.Context(), u.dir, "run", "--here", "--id", "total", "--from-all", "first", "--", "true")
	total.Env = append(total.Env, u.env...)
	if err := total.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, "the total has its input", func() bool {
		return strings.Contains(u.want(0, "", "job", "list", "-o", "{{.id}} {{.state}}"), "total running")
	})
	_ = total.Process.Kill()
	_ = total.Wait()
	if err := errors.Join(c.Kill(0), c.Stop()); err != nil {
		t.Fatal(err)
	}
	u.want(0, "", "queue", "resume", "later")
	u.want(0, "", "run", "--here", "--", "true")
	if fileExists(filepath.Join(u.dir, "ran")) {
		t.Fatal("the first stage has run behind the user's back")
	}
	u.want(0, "", "job", "wait", "total")
	if !fileExists(filepath.Join(u.dir, "ran")) {
		t.Error("the first stage has not run before the total")
	}
}
