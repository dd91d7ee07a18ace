package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"farm/cmd/farm/internal/view"
	"farm/internal/testutil/tier"
	"farm/localfarm"
	"farm/tasks"
)

// pickyProgram fails for some inputs in their first task, and always for 250. Note records
// the results that the fold receives.
const pickyProgram = `
import ("errors"; "farm"; "strings")

var seen []int

func Note(n int) []int { seen = append(seen, n); return seen }

func Picky(n int) (int, error) {
	switch {
	case n%100 == 7 && !strings.Contains(farm.TaskID(), "/r"):
		return 0, errors.New("not yet")
	case n == 250:
		panic("never")
	}
	return n, nil
}
`

// onlyJob returns the only job of the farm in dir.
func onlyJob(t *testing.T, dir string) (j view.JobJSON) {
	t.Helper()
	r := runProcess(t, dir, "", "job", "list", "--json")
	if err := json.Unmarshal([]byte(r.out), &j); err != nil || r.code != 0 {
		t.Fatalf("job list: %+v, %v", r, err)
	}
	return j
}

// TestRetryOfAJob checks that failed inputs do not affect the others, and that a retry runs
// and folds each failed input once, although the leader was killed.
func TestRetryOfAJob(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	farm := startFarm(t, dir)
	if err := os.WriteFile(filepath.Join(dir, "picky.go"), []byte(pickyProgram), 0o600); err != nil {
		t.Fatal(err)
	}
	var in strings.Builder
	for i := range 300 {
		fmt.Fprintln(&in, i)
	}
	r := runProcess(t, dir, in.String(), "map", "--id", "p", "--call", "Picky", "--fold", "ns:Note", "--out", "-", "--chunk", "50", "--max-failures", "-1", "picky.go")
	lines := strings.Split(strings.TrimSuffix(r.out, "\n"), "\n")
	if r.code != exitFailed || len(lines) != 300 || lines[8] != "8" || lines[7] != "null" || !strings.Contains(r.err, "input 107: call: not yet; its value is 107") || !strings.Contains(r.err, "4 inputs failed") {
		t.Fatalf("%d lines, %d, %s", len(lines), r.code, r.err)
	}
	if j := onlyJob(t, dir); j.State != "failed" || j.Inputs != 300 || j.Done != 296 || j.Failed != 4 {
		t.Errorf("after the map: %+v", j)
	}
	r = runProcess(t, dir, "", "job", "failures", "p")
	if want := "7\t7\tcall: not yet\tp.0\n107\t107\tcall: not yet\tp.100\n207\t207\tcall: not yet\tp.200\n250\t250\tcall: panic: never (at Picky:6:8)\tp.250\n"; r.out != want {
		t.Errorf("failures: %+v, want %q", r, want)
	}
	// Otherwise retried inputs can finish before the command reads the numbers.
	runProcess(t, dir, "", "queue", "pause", "default").check(t, 0, "", "")
	if err := farm.Kill(findLeader(t, farm)); err != nil {
		t.Fatal(err)
	}
	runProcess(t, dir, "", "job", "retry", "p").check(t, 0, "", "farm: job p is running: 296/300 inputs done\n")
	runProcess(t, dir, "", "queue", "resume", "default").check(t, 0, "", "")
	if r := runProcess(t, dir, "", "job", "wait", "p"); r.code != exitFailed {
		t.Errorf("wait: %+v", r)
	}
	if j := onlyJob(t, dir); j.State != "failed" || j.Done != 299 || j.Failed != 1 || j.Retries != 1 {
		t.Errorf("after the retry: %+v", j)
	}
	runProcess(t, dir, "", "job", "failures", "p").check(t, 0, "250\t250\tcall: panic: never (at Picky:6:8)\tp.250/0/r1\n", "")
	r = runProcess(t, dir, "", "job", "results", "--max-failures", "1", "p")
	lines = strings.Split(strings.TrimSuffix(r.out, "\n"), "\n")
	if r.code != exitFailed || len(lines) != 300 || lines[7] != "7" || lines[250] != "null" || lines[299] != "299" {
		t.Errorf("results: %d, %d lines, %s", r.code, len(lines), r.err)
	}
	checkFolded(t, runProcess(t, dir, "", "get", "ns", "seen").out, 300, 250)
}

// checkFolded checks that all numbers below n except but were folded once and in order. The
// three retried ones come last.
func checkFolded(t *testing.T, text string, n, but int) {
	t.Helper()
	var seen []int
	if err := json.Unmarshal([]byte(text), &seen); err != nil {
		t.Fatal(err)
	}
	if first := seen[:max(len(seen)-3, 0)]; !slices.IsSorted(first) {
		t.Errorf("folded in the order %v", seen)
	}
	times := make([]int, n)
	for _, i := range seen {
		times[i]++
	}
	for i, c := range times {
		if c != 1 && i != but || i == but && c != 0 {
			t.Errorf("%d was folded %d times", i, c)
		}
	}
}

// findLeader returns the index of the leader.
func findLeader(t *testing.T, farm *localfarm.Cluster) int {
	t.Helper()
	c, err := tasks.Dial(t.Context(), farm.Addrs()...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	return leaderOf(t, c, farm)
}

// A map of this size must not need more memory than this, on the client and on each node.
const (
	largeMap  = 100_000
	mostBytes = 300 << 20
)

// TestLargeMapSurvives kills the client and the leader in the middle of a large map. The
// job must continue, and another command must find all results in order.
func TestLargeMapSurvives(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	farm := startFarm(t, dir)
	var in bytes.Buffer
	for i := range largeMap {
		fmt.Fprintln(&in, i)
	}
	// The last input takes long. Otherwise the job can end a moment after the client has sealed it.
	program := fmt.Sprintf("import \"time\"\nfunc square(n int) int { if n == %d { time.Sleep(5 * time.Second) }; return n * n }\n", largeMap-1)
	for name, b := range map[string][]byte{"in": in.Bytes(), "square.go": []byte(program)} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	client := farmProcess(t.Context(), dir, "map", "--call", "square", "--in", "in", "--out", "out", "--id", "large", "square.go")
	if err := client.Start(); err != nil {
		t.Fatal(err)
	}
	defer client.Wait()
	awaitJob(t, farm, func(j *tasks.Job) bool { return j.State == "running" && j.Done > largeMap/10 })
	clientBytes := peakMemory(t, client.Process.Pid)
	if err := client.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	leader := findLeader(t, farm)
	if err := farm.Kill(leader); err != nil {
		t.Fatal(err)
	}
	if r := runProcess(t, dir, "", "job", "wait", "--timeout", "60s", "large"); r.code != 0 {
		t.Fatalf("wait: %+v", r)
	}
	if err := farm.Restart(t.Context(), leader); err != nil {
		t.Fatal(err)
	}
	r := runProcess(t, dir, "", "job", "results", "large")
	i := 0
	for s := bufio.NewScanner(strings.NewReader(r.out)); s.Scan(); i++ {
		if s.Text() != strconv.Itoa(i*i) {
			t.Fatalf("result %d is %s", i, s.Text())
		}
	}
	if i != largeMap || r.code != 0 {
		t.Errorf("%d results, exit code %d, %s", i, r.code, r.err)
	}
	if clientBytes > mostBytes {
		t.Errorf("the client had %d MB", clientBytes>>20)
	}
	for i := range farm.Nodes() {
		if n := peakMemory(t, farm.PID(i)); n > mostBytes {
			t.Errorf("node %d had %d MB", i+1, n>>20)
		}
	}
}

// awaitJob waits until is returns true for the job "large".
func awaitJob(t *testing.T, farm *localfarm.Cluster, is func(*tasks.Job) bool) {
	t.Helper()
	c, err := tasks.Dial(t.Context(), farm.Addrs()...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	deadline := time.Now().Add(60 * time.Second)
	for time.Now().Before(deadline) {
		if j, err := c.JobHandle("large").Get(t.Context()); err == nil && is(j) {
			return
		}
		time.Sleep(20 * time.Millisecond)
	}
	j, err := c.JobHandle("large").Get(t.Context())
	t.Fatalf("the job did not reach the expected state: %+v, %v", j, err)
}

var peak = regexp.MustCompile(`(?m)^VmHWM:\s*(\d+) kB`)

// peakMemory returns the largest resident size of a process in bytes.
func peakMemory(t *testing.T, pid int) int64 {
	t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	m := peak.FindSubmatch(b)
	if m == nil {
		t.Fatalf("no VmHWM in %s", b)
	}
	kb, err := strconv.ParseInt(string(m[1]), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return kb << 10
}

// A job of "farm map --detach" must continue after the end of its client and of a node.
// Other commands can follow it and read its results.
func TestJobsOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	dir := t.TempDir()
	farm := startFarm(t, dir)
	run := func(stdin string, args ...string) commandResult {
		t.Helper()
		return runProcess(t, dir, stdin, args...)
	}
	program := "func Square(n int) int { if n == 666 { panic(\"no\") }; return n * n }\n\nvar total int\n\nfunc Add(n int) int { total += n; return total }\n"
	if err := os.WriteFile(filepath.Join(dir, "squares.go"), []byte(program), 0o600); err != nil {
		t.Fatal(err)
	}
	var in, want strings.Builder
	sum := 0
	for i := range 600 {
		fmt.Fprintln(&in, i)
		fmt.Fprintln(&want, i*i)
		sum += i * i
	}
	r := run(in.String(), "map", "--call", "Square", "--fold", "sums:Add", "--id", "first", "--detach", "squares.go")
	if r.code != 0 || r.out != "first\n" || !strings.Contains(r.err, "job first with 600 inputs") {
		t.Fatalf("%+v", r)
	}
	if err := farm.Kill(1); err != nil {
		t.Fatal(err)
	}
	run("", "job", "wait", "first").check(t, 0, fmt.Sprintln(sum), "")
	run("", "job", "results", "first").check(t, 0, want.String(), "")
	run("", "job", "show", "-o", "{{.state}} {{.failed}} {{eq .total .succeeded}} {{eq .folded .folds}}", "first").check(t, 0, "succeeded 0 true true\n", "")
	run("", "get", "sums", "total").check(t, 0, fmt.Sprintln(sum), "")
	if err := farm.Restart(t.Context(), 1); err != nil {
		t.Fatal(err)
	}

	// The second job fails, and the third is cancelled after Ctrl-C has ended the waiting
	// for it.
	r = run("1\n666\n3\n", "map", "--call", "Square", "--id", "second", "--chunk", "1", "--detach", "squares.go")
	if r.code != 0 {
		t.Fatalf("%+v", r)
	}
	if r := run("", "job", "wait", "second"); r.code != exitFailed || r.out != "" || !strings.Contains(r.err, "task second.1:\n  ") || !strings.Contains(r.err, "job second failed: 2 of 3 tasks succeeded") {
		t.Errorf("%+v", r)
	}
	if r := run("", "job", "results", "second"); r.code != exitFailed || r.out != "1\n" || !strings.Contains(r.err, "panic") {
		t.Errorf("%+v", r)
	}
	slow := "import \"time\"\n\nfunc Slow(n int) int { time.Sleep(time.Minute); return n }\n"
	if err := os.WriteFile(filepath.Join(dir, "slow.go"), []byte(slow), 0o600); err != nil {
		t.Fatal(err)
	}
	if r := run("1\n2\n", "map", "--call", "Slow", "--id", "third", "--detach", "slow.go"); r.code != 0 {
		t.Fatalf("%+v", r)
	}
	if r := run("", "job", "wait", "--timeout", "300ms", "third"); r.code != exitUnreachable {
		t.Errorf("%+v", r)
	}
	x := startTerminal(t, dir, nil, "job", "wait", "third")
	x.expect("] 0/2")
	x.keys("\x03")
	x.expect("job third continues; use \"farm job wait third\" to return to it")
	x.exit(exitInterrupted)
	if r := run("", "job", "list", "--state", "running", "-o", "{{.id}}"); r.out != "third\n" {
		t.Errorf("%+v", r)
	}
	run("", "job", "cancel", "-o", "{{.id}}", "third").check(t, 0, "third\n", "")
	if r := run("", "job", "wait", "third"); r.code != exitFailed || !strings.Contains(r.err, "job third cancelled: 0 of 2") {
		t.Errorf("%+v", r)
	}
	run("", "job", "list", "-o", "{{.id}} {{.state}}").check(t, 0, "third cancelled\nsecond failed\nfirst succeeded\n", "")
	run("", "job", "list", "--limit", "1", "-o", "{{.id}}").check(t, 0, "third\n", "")
	if r := run("", "job", "show", "nothing"); r.code != exitFailed {
		t.Errorf("%+v", r)
	}
}
