package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The data folder and the backup of release 0.5 contain the same farm. Its queue "later" is paused.
const (
	storedChunksFolder = "testdata/stored/0.5-wal.tar.gz"
	storedChunksBackup = "testdata/stored/0.5-plain.backup"
)

// The current farm opens the data folder of release 0.5, whose large values are files beside the
// log.
func TestStoredChunks(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needConfinement(t)
	farm := unpackSecured(t, storedChunksFolder, 15*time.Minute)
	farm.mustRun(t, "verify", ".farm/n1")
	start := func(t *testing.T) *dev { return startDev(t, farm.dir, farm.env, "-n", "1", "--slots", "2") }
	t.Run("on the same day", func(t *testing.T) { checkStoredChunks(t, start(t)) })
	farm.moveClock(t, 9*day)
	t.Run("nine days later", func(t *testing.T) { checkStoredRetention(t, start(t)) })
}

// The current farm does the same with the backup of that release.
func TestStoredChunksInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	needConfinement(t)
	farm := unpackSecured(t, storedChunksFolder, 15*time.Minute) // it has the tokens and the script
	farm.replaceByBackup(t, storedChunksBackup)
	checkStoredChunks(t, startNode(t, farm.dir, farm.env, append(allowAll(t), "--data", "restored", "--slots", "2")...))
}

// checkStoredRetention checks that the stored tasks expire by their own periods.
func checkStoredRetention(t *testing.T, farm *dev) {
	deadline := time.Now().Add(2 * commandTimeout)
	for _, id := range []string{"plain", "brief", "parked"} {
		for farm.command(t, "task", "show", id).Run() == nil {
			if time.Now().After(deadline) {
				t.Fatalf("task %s does not expire", id)
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
	farm.follow(t, []step{
		prints("task with --keep", "3", "task", "wait", "kept"),
		prints("job with --keep", "1\n4\n9", "job", "results", "lasting"),
	})
}

// prints returns a step with the token of the administrator.
func prints(what, want string, command ...string) step {
	return step{what: what, command: command, want: want}
}

// storedLines returns the lines of a large value in that farm, without the last line end.
func storedLines(word string) string {
	lines := make([]string, 4000)
	for i := range lines {
		lines[i] = fmt.Sprintf("%s %0200d", word, i+1)
	}
	return strings.Join(lines, "\n")
}

func checkStoredChunks(t *testing.T, farm *dev) {
	cksum := exec.CommandContext(t.Context(), "cksum")
	cksum.Stdin = strings.NewReader(storedLines("input") + "\n" + storedLines("shared") + "\n")
	sum, err := cksum.Output()
	if err != nil {
		t.Fatal(err)
	}
	farm.follow(t, []step{
		prints("large file", anything, "job", "results", "--out-dir", "out", "made"),
		prints("large result", storedLines("printed"), "job", "results", "printed"),
		prints("large variable", "4000", "exec", "large", `right := 0; for i, row := range rows { if row == fmt.Sprintf("row %0200d", i+1) { right++ } }; right`),
		prints("task with a short --keep", "2", "task", "wait", "brief"),
		prints("failed task", "failed", "task", "show", "-o", "{{.state}}", "parked"),
		prints("interfaces on yaegi", "26", "exec", "old", "shapes[0].Area() + shapes[1].Area()"),
		prints("values in any on yaegi", `"level 3 [1 2.5 x 1m30s]"`, "exec", "old", `fmt.Sprint(boxed) + " " + fmt.Sprint(mixed)`),
		prints("errors on yaegi", `"7 false plain"`, "exec", "old", "var f *Fault; errors.As(fault, &f); fmt.Sprint(f.Code, typedNil == nil, plain)"),
		prints("shared pointer on yaegi", "5", "exec", "old", `first.h = 5; byName["a"].Area()`),
		prints("recursive type", "2", "exec", "values", "len(forest[0].Below)"),
		prints("error of encoding/json", `"string"`, "exec", "values", "err.(*json.UnmarshalTypeError).Value"),
		prints("raised retries", "1", "job", "show", "-o", "{{.least_retries}}", "retried"),
		prints("second attempt that has won", "1", "job", "show", "-o", "{{.second_attempts_won}}", "overtaken"),
		{what: "replaced token", token: "spring", command: args{"submit", "-c", "1"}, want: denied},
	})
	if readText(t, farm.dir, "out/made.txt") != storedLines("made") {
		t.Error("the large file has another content")
	}
	if err := os.Chmod(filepath.Join(farm.dir, "draw"), 0o755); err != nil { // unpack keeps no modes
		t.Fatal(err)
	}
	draws, err := farm.command(t, "run", "--reuse", "--grid", "replicate=1..3", "--", "./draw").Output()
	if want := readText(t, farm.dir, "draws.txt"); err != nil || strings.TrimSpace(string(draws)) != want {
		t.Errorf("--reuse gives the random results %q instead of %q: %v", draws, want, err)
	}

	second := args{"worker", "--join", farm.addrs, "--token-file", "worker.token", "--slots", "1"}
	defer startWorker(t, farm.command(t, append(second, allowAll(t)...)...))()
	farm.follow(t, []step{
		prints("queue resumes", "", "queue", "resume", "later"),
		prints("waiting job that needs its --speculate", "1\n2\n3", "job", "results", "hangs"),
		prints("waiting job with large files", strings.TrimSpace(string(sum)), "job", "results", "waits"),
		prints("waiting fold", "385", "job", "wait", "folds"),
		prints("task of the replaced token", "42", "task", "wait", "inherited"),
	})
}
