package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/dev/released"
	"farm/scheduler"
)

// countProgram counts the files in its TMPDIR after it has added one. Its function main prints the mode of a file.
// It has a method, because farm generates further code for one.
const countProgram = `package main

import (
	"fmt"
	"os"
)

func main() {
	if info, err := os.Stat("c.txt"); err == nil {
		fmt.Printf("%o\n", info.Mode())
	}
}

type Tally struct{ Sum int }

func (t *Tally) Add(n int) { t.Sum += n }

func Count(n int) (int, error) {
	if err := os.WriteFile(fmt.Sprint(os.TempDir(), "/", n), nil, 0o600); err != nil {
		return 0, err
	}
	entries, err := os.ReadDir(os.TempDir())
	return len(entries), err
}
`

// The nodes and the client have this version. A release has begun the work, or its worker comes after the submission.
func TestWorkAcrossAnUpgrade(t *testing.T) {
	needConfinement(t)
	farm := startDev(t, t.TempDir(), []string{"XDG_CACHE_HOME=" + t.TempDir(), "GOCACHE=" + goCache(t)}, "-n", "1")
	t.Run("new worker", func(t *testing.T) { joinLater(t, farm, "new", current, true) })
	for _, r := range slices.Backward(released.All) { // new work does without modes as long as the farm lists a worker of level 3
		if r.Level < scheduler.WorkerMachines {
			continue
		}
		keepsModes := r.Level >= scheduler.AccountedFiles
		t.Run(r.Version+" program", func(t *testing.T) { continueProgram(t, farm, r, releaseBinary(t, r)) })
		t.Run(r.Version+" worker", func(t *testing.T) { joinLater(t, farm, fmt.Sprint("level", r.Level), releaseBinary(t, r), keepsModes) })
	}
}

func goCache(t *testing.T) string {
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOCACHE").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func (d *dev) writeFile(t *testing.T, name, text string, mode os.FileMode, age time.Duration) {
	t.Helper()
	path := filepath.Join(d.dir, name)
	for _, err := range []error{os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode),
		os.Chtimes(path, time.Time{}, time.Now().Add(-age))} {
		if err != nil {
			t.Fatal(err)
		}
	}
}

func continueProgram(t *testing.T, farm *dev, r released.Release, binary string) {
	run := func(binary, input, line string) (string, error) {
		// The command compiles with the runtime of each release, which can take longer than commandTimeout.
		cmd := farm.program(t, binary, strings.Fields(strings.ReplaceAll(line, "ID", fmt.Sprint("level", r.Level)))...)
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.Output()
		return string(out), err
	}
	const job = "map --id ID --chunk 2 --call Count ./count"
	others := []string{"cron add ID @yearly ./count", "submit --id one-ID ./count"}
	farm.writeFile(t, "count/count.go", countProgram, 0o644, 0)
	if _, err := run(binary, "1\n2\nthree\n", job); err == nil {
		t.Fatal("the job has all its inputs")
	}
	out, err := run(current, "1\n2\n3\n4\n5\n6\n", job)
	keepsTemp := r == released.Level4 // the job goes on with the code of its release
	seesEarlierFiles := !keepsTemp && out != strings.Repeat("1\n", 6)
	if err != nil || len(strings.Fields(out)) != 6 || seesEarlierFiles {
		t.Errorf("the continued job has printed %q: %v", out, err)
	}
	for _, line := range others {
		for _, client := range []string{binary, current} {
			if _, err := run(client, "", line); err != nil {
				t.Errorf("%s %s: %v", client, line, err)
			}
		}
	}
	farm.writeFile(t, "count/count.go", strings.Replace(countProgram, "len(entries)", "len(entries) + 1", 1), 0o644, 0)
	if _, err := run(current, "", others[0]); err == nil {
		t.Error("other code counts as the same")
	}
}

func joinLater(t *testing.T, farm *dev, name, binary string, keepsModes bool) {
	farm.writeFile(t, "count/count.go", countProgram, 0o644, 0)
	farm.writeFile(t, "a.txt", "one\n", 0o664, time.Hour)
	farm.writeFile(t, "b.txt", "two\n", 0o600, 0)
	farm.writeFile(t, "c.txt", "three\n", 0o640, time.Minute)
	token, err := farm.command(t, "token", "create", "--worker").Output()
	if err != nil {
		t.Fatal(err)
	}
	farm.writeFile(t, "worker.token", string(token), 0o600, 0)
	common := []string{"--detach", "--label", "side=" + name, "--file", "b.txt", "--file", "c.txt"}
	farm.mustRun(t, append(append([]string{"run", "--id", "job-" + name, "--files", "a.txt"}, common...), "--", "stat", "-c", "%a", "{}", "b.txt")...)
	farm.mustRun(t, append(append([]string{"submit", "--id", "task-" + name}, common...), "./count")...)
	worker := farm.command(t, append([]string{"worker", "--join", farm.addrs, "--token-file", "worker.token", "--label", "side=" + name}, allowAll(t)...)...)
	worker.Path = binary
	defer startWorker(t, worker)()
	farm.mustRun(t, "job", "wait", "job-"+name)
	got := strings.Fields(farm.mustRun(t, "job", "results", "job-"+name) + "\n" + farm.mustRun(t, "task", "wait", "-o", "{{.stdout}}", "task-"+name))
	if len(got) != 3 || keepsModes && strings.Join(got, " ") != "664 600 640" {
		t.Errorf("the modes are %q", got)
	}
}
