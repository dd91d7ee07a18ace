package compat

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"farm/internal/base/clock"
	"farm/internal/released"
	"farm/internal/testutil/tier"
)

// args are the arguments of a farm command.
type args []string

// releasedData lists the content of the data folders of release 0.1. Each entry has a
// farm command and its expected output. The commands run in this order. JOB stands for the
// ID of the only job.
var releasedData = []struct {
	what    string
	command args
	want    string
}{
	{"variable", args{"get", "c0", "a"}, `10`},
	{"computed variable", args{"get", "c0", "b"}, `20`},
	{"method of a struct type", args{"exec", "types", "p.Sum()"}, `7`},
	{"unexported field", args{"exec", "types", "p.name"}, `"hidden"`},
	{"pointer", args{"exec", "types", "q != &p || q.X == 3"}, `true`},
	{"map with struct keys", args{"exec", "types", "len(ps[p])"}, `2`},
	{"two slices of one array", args{"exec", "types", "part[0] = 9; shared[1]"}, `9`},
	{"cycle of pointers", args{"exec", "types", "loop.Left == loop && loop.V == 7"}, `true`},
	{"NaN", args{"exec", "types", "nan != nan"}, `true`},
	{"nil slice and empty slice", args{"exec", "types", "none == nil && empty != nil"}, `true`},
	{"error", args{"exec", "types", "err.Error()"}, `"kept"`},
	{"time", args{"get", "types", "when"}, `"2026-03-29T02:30:00.000000005Z"`},
	{"closure that counts its calls", args{"exec", "types", "inc()"}, `3`},
	{"large integer", args{"get", "types", "big"}, `4611686018427387904`},
	{"namespace of the engine yaegi", args{"exec", "old", "double(t.N)"}, `42`},
	{"value stored in parts", args{"exec", "large", "xs[len(xs)-1]"}, `9999800001`},
	{"namespace with several versions", args{"exec", "past", "v - 2"}, `2`},
	{"fork of a namespace", args{"get", "copy", "v"}, `4`},
	{"result of a task", args{"task", "wait", "done-1"}, `42`},
	{"output of a task", args{"logs", "done-1"}, `printed`},
	{"failed task", args{"task", "show", "-o", "{{.state}}", "failed-1"}, `failed`},
	{"task in a paused queue", args{"task", "show", "-o", "{{.state}}", "waiting-1"}, `queued`},
	{"delayed task", args{"task", "show", "-o", "{{.state}}", "later-1"}, `queued`},
	{"failed input of a job", args{"job", "failures", "-o", "{{json .input}}", "JOB"}, `"x"`},
	{"paused queue resumes", args{"queue", "resume", "mail"}, ``},
	{"task from the paused queue", args{"task", "wait", "waiting-1"}, `30`},
	{"task that ran after it", args{"task", "wait", "after-1"}, `"after"`},
	{"schedule", args{"cron", "ls", "-o", "{{.name}}"}, `nightly`},
}

// The current farm opens the data folders of release 0.1 and continues their tasks.
func TestReleasedData(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	archives, err := filepath.Glob("testdata/stored/0.1-*.tar.gz")
	if err != nil || len(archives) == 0 {
		t.Fatalf("there are no archives in testdata: %v", err)
	}
	for _, archive := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(archive), ".tar.gz"), func(t *testing.T) { checkReleasedData(t, archive) })
	}
}

func checkReleasedData(t *testing.T, archive string) {
	dir := t.TempDir()
	unpack(t, archive, dir)
	job := readJob(t, dir)
	farm := startDev(t, dir, []string{clock.Variable + "=" + clockAt(t, job.Created.Add(time.Minute))}, "-n", "1")
	for _, c := range releasedData {
		command := slices.Clone(c.command)
		if i := slices.Index(command, "JOB"); i >= 0 {
			command[i] = job.ID
		}
		if got, err := farm.run(t, command...); got != c.want {
			t.Errorf("%s: farm %s printed %q, not %q (%v)", c.what, strings.Join(command, " "), got, c.want, err)
		}
	}
}

// unpack extracts the archive of a local farm to dir.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := decompress(f)
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	if err := released.Untar(z, dir); err != nil {
		t.Fatal(err)
	}
	// Another process may use the ports of the archived farm. Only a local farm has this file.
	if err := os.RemoveAll(filepath.Join(dir, ".farm", "nodes.json")); err != nil {
		t.Fatal(err)
	}
}

// decompress returns the content of a .gz or .zst file.
func decompress(f *os.File) (io.ReadCloser, error) {
	if filepath.Ext(f.Name()) == ".gz" {
		return gzip.NewReader(f)
	}
	z, err := zstd.NewReader(f)
	if err != nil {
		return nil, err
	}
	return z.IOReadCloser(), nil
}

// job is an object in the output of "farm job ls --json" of the release.
type job struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created"`
}

func readJob(t *testing.T, dir string) (j job) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(dir, "jobs.json"))
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &j); err != nil {
		t.Fatal(err)
	}
	return j
}

// clockAt returns the path of a file that sets the clock of nodes to a time. The farm
// deletes finished tasks and jobs after some days, so the data of a release must be opened
// at its own time.
func clockAt(t *testing.T, at time.Time) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "clock")
	if err := os.WriteFile(path, []byte(time.Until(at).String()), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
