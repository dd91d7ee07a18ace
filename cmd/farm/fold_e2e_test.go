package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A fold whose variables another map has used gives an error instead of a wrong total.
func TestFoldsInOneNamespace(t *testing.T) {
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

	// This job stops before it has reset its variables, because their namespace is busy. So it can still continue.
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
}

// interruptFold starts a map of the inputs 1 and 2, and stops it with an invalid input after its fold has begun.
// The job and the namespace of the fold are both named id.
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
	t.Parallel()
	dir := t.TempDir()
	startFarm(t, dir)
	runProcess(t, dir, "", "exec", "p", "var r struct{ Pay float64 `json:\"Pay (£)\"` }")
	runProcess(t, dir, "", "set", "p", "r", `{"Pay (£)": 3}`)
	if r := runProcess(t, dir, "", "exec", "p", "r.Pay"); r.out != "3\n" {
		t.Errorf("the field is %+v, want 3", r)
	}
}

// A fold that fails for one result takes all others in their order, also if the results are stored in chunks.
func TestFoldFailsForOneResult(t *testing.T) {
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
