package compat

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// The data folder and the backup of release 0.4 contain the same farm. Its queue "later" is paused.
const (
	storedJobsFolder = "testdata/stored/0.4-wal.tar.gz"
	storedJobsBackup = "testdata/stored/0.4-plain.backup"
	// storedSquares is the number of inputs of its jobs "large" and "folds".
	storedSquares = 50_000
)

// The current farm opens the data folder of release 0.4, and continues its jobs by their rules.
func TestStoredJobs(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackStoredJobs(t)
	farm.mustRun(t, "verify", ".farm/n1")
	checkStoredJobs(t, startDev(t, farm.dir, farm.env, "-n", "1"))
}

// The current farm does the same with the backup of that release.
func TestStoredJobsInABackup(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	farm := unpackStoredJobs(t) // it has the token and the input files
	farm.replaceByBackup(t, storedJobsBackup)
	checkStoredJobs(t, startNode(t, farm.dir, farm.env, append(allowAll(t), "--data", "restored")...))
}

func unpackStoredJobs(t *testing.T) *dev {
	t.Helper()
	needConfinement(t)
	return unpackSecured(t, storedJobsFolder, 15*time.Minute)
}

func checkStoredJobs(t *testing.T, farm *dev) {
	squares, total := make([]string, storedSquares), 0
	for i := range squares {
		squares[i] = fmt.Sprint((i + 1) * (i + 1))
		total += (i + 1) * (i + 1)
	}
	if err := os.WriteFile(filepath.Join(farm.dir, "three.jsonl"), []byte("1\n2\n3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const script = "cat {}.idx {} >{/..}.both; chmod 600 {/..}.both; wc -l <{/..}.both"
	farm.follow(t, []step{
		{"results of commands", "", args{"job", "results", "--out-dir", "sidecars", "sidecars"}, "2\n2\n2"},
		{"the same work with --reuse", "", args{"run", "--reuse", "--files", "in/*.txt", "--attach", "{}.idx", "--keep-files", "--bash", "--", script}, "2\n2\n2"},
		{"results of large batches", "", args{"job", "results", "large"}, strings.Join(squares, "\n")},
		{"job that lacks inputs", "", args{"map", "--id", "partial", "--in", "three.jsonl", "--call", "Square", "f.go"}, "1\n4\n9"},
		{"limit of inputs at once", "", args{"job", "show", "-o", "{{.concurrency}}", "stops"}, "1"},
		{"queue resumes", "", args{"queue", "resume", "later"}, ""},
		{"waiting fold", "", args{"job", "wait", "folds"}, fmt.Sprint(total)},
		{"job from HTTP", "", args{"job", "results", "web"}, "2\n4\n6"},
		{"variable that was declared again", "", args{"exec", "decl", "x*10 + *old"}, "21"},
	})
	for what, command := range map[string]args{
		"a removed job":                  {"job", "show", "gone"},
		"a job with a limit of failures": {"job", "wait", "stops"},
		"a job with a failed run":        {"job", "results", "--max-failures", "-1", "--out-dir", "broken", "broken"},
	} {
		if out, err := farm.run(t, command...); err == nil {
			t.Errorf("%s: farm %q succeeds: %s", what, command, out)
		}
	}
	failed := farm.mustRun(t, "job", "failures", "-o", `{{if eq .error.message "even"}}{{.position}}{{end}}`, "stops")
	if !slices.Equal(strings.Fields(failed), []string{"1", "3"}) {
		t.Errorf("the job with a limit of failures has failed at the inputs %q instead of 1 and 3", failed)
	}
	for name, want := range map[string]string{"sidecars/b.both": "index b\ntext b", "broken/farm-failed/input-1/part2": "half 2"} {
		if got := readText(t, farm.dir, name); got != want {
			t.Errorf("%s has %q instead of %q", name, got, want)
		}
	}
}
