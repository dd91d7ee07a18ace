package compat

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The data folder and the backup of release 0.3 contain the same farm.
const (
	storedFolder = "testdata/stored/0.3-wal.tar.zst"
	storedBackup = "testdata/stored/0.3-plain.backup"
	// afterBackoff is a time after the making of these files at which their task "saved" runs
	// again.
	afterBackoff = 15 * time.Minute
)

// storedInputs are the input files of the stored jobs, and wordCounts the results for them.
var storedInputs = []string{"in/a.txt", "in/deep/b c.txt", "in/long.txt"}

const wordCounts = "2\n3\n200000"

// finishedWork lists what release 0.3 has finished or stored. Each job of a command or program
// exists twice: finished, and waiting in the paused queue "later".
var finishedWork = []step{
	{"results of commands", "", args{"job", "results", "--out-dir", "cmd-done", "cmd-done"}, wordCounts},
	{"their job", "", args{"job", "show", "-o", "{{.state}} {{.kind}} {{.command}} {{.keep_files}} {{.shared_bytes}} {{.cpu_seconds}} {{.peak_memory}}", "cmd-done"},
		`succeeded command ./both '{}' true 125 0.034174 237568`},
	{"the same command again", "", args{"run", "--id", "cmd-done", "--files", "in/**/*.txt", "--file", "note.txt", "--keep-files", "--", "./both", "{}"}, wordCounts},
	{"results of a program", "", args{"job", "results", "--out-dir", "prog-done", "prog-done"}, wordCounts},
	{"its job", "", args{"job", "show", "-o", "{{.state}} {{.kind}} {{.call}} {{.program_bytes}}", "prog-done"}, `succeeded program Shout 4763810`},
	{"binary result", "", args{"task", "show", "-o", "{{json .value}}", "sweep.0"}, `{"base64":"/zE="}`},
	{"failed command", "", args{"job", "failures", "-o", "{{.position}} {{json .input}} {{.error.kind}}", "sweep"}, `1 {"n":"2"} exit`},
	{"schedule", "", args{"cron", "list", "-o", "{{.name}} {{.spec}} {{.paused}}"}, `monthly @monthly true`},
	{"task that fits nowhere", "", args{"task", "show", "-o", "{{.state}} {{json .labels}} {{.cpus}} {{.memory}} {{json .resources}}", "far"}, `queued {"far":"1"} 1 314572800 {"gpu":1}`},
	{"waiting commands", "", args{"job", "show", "-o", "{{.state}} {{.done}}/{{.inputs}}", "cmd-waits"}, `running 0/3`},
	{"waiting program", "", args{"job", "show", "-o", "{{.state}} {{.done}}/{{.inputs}}", "prog-waits"}, `running 0/3`},
}

// continuedWork runs what release 0.3 has left waiting.
var continuedWork = []step{
	{"cancellation of the waiting program", "", args{"job", "cancel", "prog-waits"}, anything},
	{"its retry, which has no source", "", args{"job", "retry", "prog-waits"}, anything},
	{"queue resumes", "", args{"queue", "resume", "later"}, ``},
	{"fold of the waiting commands", "", args{"job", "wait", "cmd-waits"}, `200005`},
	{"their results", "", args{"job", "results", "--out-dir", "cmd-waits", "cmd-waits"}, wordCounts},
	{"fold of the stored program", "", args{"job", "wait", "prog-waits"}, `200005`},
	{"its results", "", args{"job", "results", "--out-dir", "prog-waits", "prog-waits"}, wordCounts},
	{"checkpoint", "", args{"task", "wait", "saved"}, `42`},
	{"token that may run commands", "shell", args{"run", "--", "echo", "hi"}, `hi`},
	{"token that may not", "cells", args{"run", "--", "echo", "hi"}, denied},
}

// The current farm opens the data folder of release 0.3, runs its commands and its compiled
// program, and answers the released HTTP routes about them.
func TestStoredWork(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackStored(t)
	farm.mustRun(t, "verify", ".farm/n1")
	farm = startDev(t, farm.dir, farm.env, "-n", "1")
	checkStoredWork(t, farm)
	checkRoutes(t, farm)
}

// The current farm does the same with the backup of that release.
func TestStoredWorkInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackStored(t) // it has the tokens and the input files
	farm.replaceByBackup(t, storedBackup)
	checkStoredWork(t, startNode(t, farm.dir, farm.env, append(allowAll(t), "--data", "restored")...))
}

func unpackStored(t *testing.T) *dev {
	t.Helper()
	needStoredExecutables(t)
	farm := unpackSecured(t, storedFolder, afterBackoff)
	if err := os.Chmod(filepath.Join(farm.dir, "both"), 0o700); err != nil { // released.Untar keeps no modes
		t.Fatal(err)
	}
	return farm
}

func checkStoredWork(t *testing.T, farm *dev) {
	farm.follow(t, slices.Concat(finishedWork, continuedWork))
	withNote := func(input []byte) []byte { return append([]byte("shared\n"), input...) }
	for _, end := range []string{"-done", "-waits"} {
		checkCreated(t, farm.dir, "cmd"+end, ".out", true, withNote)
		checkCreated(t, farm.dir, "prog"+end, ".loud", false, bytes.ToUpper)
	}

	id := farm.mustRun(t, "cron", "run-now", "-o", "{{.id}}", "monthly")
	farm.follow(t, []step{{"function main of a schedule", "", args{"task", "wait", "-o", "{{.stdout}}", id}, "report [last]"}})

	startWorker(t, farm.command(t, "worker", "--join", farm.addrs, "--token-file", "worker.token", "--name", "hands",
		"--label", "far=1", "--cpus", "1", "--memory", "1GiB", "--resource", "gpu=1"))
	farm.follow(t, []step{{"worker with a stored token", "", args{"task", "wait", "-o", "{{.value}} {{.worker}}", "far"}, `42 hands`}})
}

// checkCreated checks the file that a job has created for each input, and that farm has written
// into a folder with the job's name.
func checkCreated(t *testing.T, dir, job, suffix string, executable bool, convert func(input []byte) []byte) {
	t.Helper()
	for _, name := range storedInputs {
		path := filepath.Join(dir, job, name+suffix)
		info, err := os.Stat(path)
		if err != nil {
			t.Errorf("job %s: %v", job, err)
			continue
		}
		if (info.Mode()&0o100 != 0) != executable {
			t.Errorf("job %s: %s has the mode %v", job, name+suffix, info.Mode())
		}
		got, want := readFile(t, path), convert(readFile(t, filepath.Join(dir, name)))
		if !bytes.Equal(got, want) {
			t.Errorf("job %s: %s has %d bytes, %.40q, instead of %d, %.40q", job, name+suffix, len(got), got, len(want), want)
		}
	}
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func readText(t *testing.T, dir, name string) string {
	t.Helper()
	return strings.TrimSpace(string(readFile(t, filepath.Join(dir, name))))
}
