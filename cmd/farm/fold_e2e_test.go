package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// A fold whose variables another map has used gives an error instead of a wrong total.
func TestFoldsInOneNamespace(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	for name, source := range map[string]string{
		"sum.go":   "func Id(n int) int { return n }\nvar total int\nfunc Add(n int) int { total += n; return total }",
		"sum2.go":  "func Id(n int) int { return n + 0 }\nvar total int\nfunc Add(n int) int { total += n; return total }",
		"busy.go":  "import \"time\"\ntime.Sleep(time.Hour)",
		"count.go": "func Id(n int) int { return n }\nvar count int\nfunc Count(int) int { count++; return count }",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(stdin, command string, code int, want string) {
		t.Helper()
		r := runProcess(t, dir, stdin, strings.Fields(command)...)
		if r.code != code || code == 0 && strings.TrimSpace(r.out) != want || code != 0 && (r.out != "" || !strings.Contains(r.err, want)) {
			t.Errorf("farm %s: %+v, want exit code %d and %q", command, r, code, want)
		}
	}
	const stops, whole = "1\n2\nx\n", "1\n2\n3\n"

	interruptFold(t, dir, "a")
	expect(whole, "map --call Id --id a2 --fold a:Add sum.go", 0, "6")
	expect(whole, "map --call Id --id a --fold a:Add sum.go", exitRefused, "job a2 has used its variables in namespace a")
	expect("", "job wait a2", 0, "6")

	// This job stops before it has reset its variables, because their namespace is busy. So it can
	// still continue.
	expect("", "submit --detach --id busy --ns d busy.go", 0, "busy")
	expect(stops, "map --call Id --chunk 1 --id d --fold d:Add sum.go", exitUsage, "--id d")
	runProcess(t, dir, "", "task", "cancel", "busy")
	expect("10\n", "map --call Id --id d2 --fold d:Add sum.go", 0, "10")
	expect(whole, "map --call Id --id d --fold d:Add sum.go", 0, "6")
	expect("", "job wait d2", 0, "10")

	interruptFold(t, dir, "b")
	expect(whole, "map --call Id --fold b:Count count.go", 0, "3")
	expect(whole, "map --call Id --id b --fold b:Add sum.go", 0, "6")
	expect(whole, "map --call Id --fold b:Add sum.go", 0, "6")
	expect("", "job wait b", 0, "6")

	// The retry folds its result after the reset.
	expect("", "exec switch Open:=false", 0, "")
	const gated = "import s \"ns/switch\"\nfunc Id(n int) int { if n == 3 && !s.Open { panic(n) }; return n }\nvar total int\nfunc Add(n int) int { total += n; return total }"
	if err := os.WriteFile(filepath.Join(dir, "gated.go"), []byte(gated), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(whole, "map --call Id --id c --max-failures 1 --fold c:Add gated.go", exitFailed, "1 input failed")
	expect(whole, "map --call Id --id c2 --fold c:Add sum2.go", 0, "6")
	expect("", "set switch Open true", 0, "")
	runProcess(t, dir, "", "job", "retry", "c")
	expect("", "job wait c", exitRefused, "job c2 has used")
	expect("", "job retry c", exitRefused, "a namespace of its own")
	if r := runProcess(t, dir, "", "job", "wait", "--json", "c"); r.code != exitRefused || !strings.Contains(r.out, `"state":"failed"`) {
		t.Errorf("with --json: %+v", r)
	}
	expect(whole, "map --call Id --id c3 --fold own:Add gated.go", 0, "6")
}

// Each message about a limit or an order names a remedy, and that remedy works.
func TestRemediesOfJobs(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	const source = `import ("farm"; "fmt"; "os"; "strings")
func F(n int) int { if n == 1 && farm.Attempt() < 2 { panic("once") }; return n }
func Loud(n int) int { fmt.Fprintln(os.Stderr, strings.Repeat("-", 30_000)); return n }
var all string
func Add(n int) string { all += fmt.Sprint(n); return all }`
	if err := os.WriteFile(filepath.Join(dir, "f.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	complaint := regexp.MustCompile("warning|keep their|than farm keeps")
	expect := func(stdin, command string, code int, out, message string) {
		t.Helper()
		r := runProcess(t, dir, stdin, strings.Fields(command)...)
		unwanted := message == "" && complaint.MatchString(r.err)
		if r.code != code || !strings.Contains(r.out, out) || !strings.Contains(r.err, message) || unwanted {
			t.Errorf("farm %s: exit code %d, %.500q and %.500q; want %d, %q and %q", command, r.code, r.out, r.err, code, out, message)
		}
	}
	const fold, inputs = "map --call F --chunk 1 ", "0\n1\n2\n"

	expect("0\nx\n", fold+"--id short --timeout 1m --fold short:Add f.go", exitUsage, "", "--id short")
	expect("", "job retry --retries 1 short", exitRefused, "", "that command can raise --timeout, --retries")
	expect(inputs, fold+"--id short --timeout 2m --retries 1 --fold short:Add f.go", 0, `"012"`, "")

	expect(inputs, fold+"--id stops --timeout 1m --fold stops:Add f.go", exitFailed, "", "once")
	expect("", "job wait stops", exitFailed, "", "stopped at input 1")
	expect(inputs, fold+"--id stops --timeout 2m --retries 1 --fold stops:Add f.go", 0, `"012"`, "")
	expect("", "job show -o {{.options.timeout}},{{.options.retries}} stops", 0, "2m0s,1", "")

	expect(inputs, fold+"--id skips --max-failures -1 --fold skips:Add f.go", exitFailed, "", "1 input failed")
	expect(inputs, fold+"--id skips --max-failures -1 --timeout 1h --fold skips:Add f.go", exitFailed, "", `"farm job retry" raises that limit`)
	expect("", "job retry --timeout 1h --retries 1 skips", 0, "", "job skips is")
	expect("", "job wait skips", 0, `"021"`, "run the map with a new ID; a new job runs all inputs again")
	expect(inputs, fold+"--retries 1 --fold skips:Add f.go", 0, `"012"`, "")

	expect("", "queue pause held", 0, "", "")
	expect(inputs, fold+"--id held --queue held --detach f.go", 0, "held", "submitted")
	expect(inputs, fold+"--id held --queue held --detach --timeout 1h f.go", 0, "held", `use "farm job cancel held" and repeat`)
	expect("", "job cancel held", 0, "", "")
	expect("", "queue resume held", 0, "", "")
	expect(inputs, fold+"--id held --queue held --timeout 1h --retries 1 f.go", 0, inputs, "")
	expect("", "job show -o {{.options.timeout}} held", 0, "1h0m0s", "")

	expect(inputs, "map --call Loud --chunk 3 --id loud f.go", 0, inputs, "")
	expect("", "job results --stderr loud", 0, inputs, "the 3 inputs in the batch of task loud.0")
	expect(inputs, "map --call Loud --chunk 1 --id alone f.go", 0, inputs, "")
	expect("", "job results --stderr alone", 0, inputs, "")
}

// interruptFold starts a map of the inputs 1 and 2, and stops it with an invalid input after its
// fold has begun. The job and the namespace of the fold are both named id.
func interruptFold(t *testing.T, dir, id string) {
	t.Helper()
	cmd := farmProcess(t.Context(), dir, "map", "--call", "Id", "--chunk", "1", "--id", id, "--fold", id+":Add", "sum.go")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(stdin, "1\n2\n"); err != nil {
		t.Fatal(err)
	}
	await(t, "the fold of both inputs", func() bool { return runProcess(t, dir, "", "get", id, "total").out == "3\n" })
	if _, err := io.WriteString(stdin, "x\n"); err != nil {
		t.Fatal(err)
	}
	if err := stdin.Close(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != exitUsage {
		t.Fatalf("the map ends with %v, want exit code %d", err, exitUsage)
	}
}

// The argument of "farm set" fills the same fields as a file with the same JSON.
func TestSetArgumentWithAnyKey(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	runProcess(t, dir, "", "exec", "p", "var r struct{ Pay float64 `json:\"Pay (£)\"` }")
	runProcess(t, dir, "", "set", "p", "r", `{"Pay (£)": 3}`)
	if r := runProcess(t, dir, "", "exec", "p", "r.Pay"); r.out != "3\n" {
		t.Errorf("the field is %+v, want 3", r)
	}
}

// A fold that fails for one result takes all others in their order, also if the results are stored
// in chunks.
func TestFoldFailsForOneResult(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	const source = `import ("farm"; "strconv"; "strings")
type R struct { N int; Pad string }
func F(n int) R { size, _ := strconv.Atoi(farm.Arg("pad")); return R{n, strings.Repeat("x", size)} }
var count, last int
func Add(r R) int {
	count++
	if r.N == 5 || r.N < last || farm.Arg("pad") == "" { panic("five") }
	last = r.N
	return count
}`
	if err := os.WriteFile(filepath.Join(dir, "f.go"), []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, pad := range []string{"0", "70000"} {
		r := runProcess(t, dir, "", "map", "--call", "F", "--grid", "n=0..44", "--chunk", "20", "--arg", "pad="+pad, "--fold", "sum:Add", "f.go")
		if r.code != exitFailed || !strings.Contains(r.err, "input 5") || !strings.Contains(r.err, `in namespace sum is incomplete; "farm job retry `) {
			t.Errorf("pad %s: %+v", pad, r)
		}
		if r := runProcess(t, dir, "", "get", "sum", "count"); r.out != "44\n" {
			t.Errorf("pad %s: the count is %+v, want 44", pad, r)
		}
	}
}
