package main

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// Succeeded tasks go only with --force, or if they have no --keep and full disks have stopped the
// farm.
func TestRemoveSucceededTasks(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	full := filepath.Join(dir, "full")
	farm, err := localfarm.Start(t.Context(), localfarm.ClusterOptions{Dir: filepath.Join(dir, localDir), Nodes: 1,
		Env: []string{farmEnv + "=1", "FARM_CRASH=disk.free:1:full:" + full}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := farm.Stop(); err != nil {
			t.Error(err)
		}
	})
	run := func(line string) commandResult { t.Helper(); return runProcess(t, dir, "", strings.Fields(line)...) }
	for _, flags := range []string{"--id one", "--id usual", "--id charge --keep 24h"} {
		run("submit "+flags+" -c 1").prints(t, "1\n")
	}
	run("task remove one").has(t, exitRefused, "is succeeded")
	run("task remove --force one").check(t, 0, "", "")
	run("task remove --all --state succeeded").has(t, 0, "removed 0 tasks", "unless you add --force")

	if err := os.WriteFile(full, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := tasks.Dial(t.Context(), farm.Addrs()...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for poll := time.Tick(50 * time.Millisecond); ; <-poll {
		s, err := c.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if s.Full != "" {
			break
		}
	}
	// A farm that refuses work needs an eighth more than the usual 512 MiB.
	run("status").printsPart(t, "see what jobs store: farm job list", "needs 576 MiB to take new work")
	run("task remove --all --state succeeded").prints(t, "usual\n")
	run("task remove --all --state succeeded --force").prints(t, "charge\n")
}

// chunkBytes returns the size of the chunk files in a local farm. A file that several nodes have
// counts once.
func chunkBytes(t *testing.T, dir string) (bytes int64) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, localDir, "n?", "chunks", "*"))
	if err != nil {
		t.Fatal(err)
	}
	sizes := map[string]int64{}
	for _, path := range paths {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) { // a node has just removed it
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		sizes[info.Name()] = info.Size()
	}
	for _, size := range sizes {
		bytes += size
	}
	return bytes
}

// The command reports the space that a job keeps. The farm deletes the input files when the job
// ends, and the output files when the job is removed.
func TestJobsGiveTheirSpaceBack(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	const size = 4 << 20
	u := newUser(t)
	content := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // it never fails
	if err := os.WriteFile(filepath.Join(u.dir, "in"), content, 0o600); err != nil {
		t.Fatal(err)
	}
	startFarm(t, u.dir)
	if !strings.Contains(u.want(0, "", "worker", "list", "-o", "{{.allows}}"), "command") && os.Getenv("FARM_TEST_TOOLS") != "required" {
		t.Skip("this machine cannot confine commands")
	}
	await := func(most int64) {
		for poll := time.Tick(50 * time.Millisecond); chunkBytes(t, u.dir) > most; {
			<-poll
		}
	}
	u.want(0, `job j keeps up to 260MiB in the farm for 2 days; "farm job remove j" frees that space`, "run", "--id", "j", "--keep", "48h", "--keep-files",
		"--files", "in", "--shell", "--", "dd conv=swab bs=65536 if={} of=out && dd if=/dev/null of=zeros bs=1048576 seek=256")
	await(size + 2<<20)
	if kept := chunkBytes(t, u.dir); kept < size {
		t.Errorf("the farm keeps only %d bytes", kept)
	}
	u.want(0, "keeps up to 260MiB", "job", "wait", "j")
	u.want(0, "", "job", "remove", "j")
	await(0)
}
