package live

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	ns "farm/internal/namespace"
)

// TestExit checks os.Exit in different places. It ends the cell successfully with the
// changes so far, or fails it. No deferred function runs, nothing is printed later, and the
// process continues.
func TestExit(t *testing.T) { onEngines(t, exit) }

func exit(t *testing.T, engine string) {
	const defs = "import (\"os\"; \"fmt\"; \"sort\")\nn := 1\nfunc exit(c int) { defer func() { recover(); n = 50 }(); defer fmt.Println(\"deferred\"); n++; fmt.Print(\"out\"); os.Exit(c) }"
	for _, c := range []struct {
		name, src string
		code      int
		n         string
	}{
		{"in the cell", "n = 7\nos.Exit(0)\nn = 8", 0, "7"},
		{"in a function", "exit(0)\nn = 8", 0, "2"},
		{"with a code", "exit(9)", 9, "1"},
		{"in a deferred function", "func() { defer exit(0); panic(1) }()", 0, "2"},
		{"in a goroutine", "go exit(0)\nselect {}", 0, "2"},
		{"in a goroutine, with a code", "{ c := make(chan int); go exit(4); <-c }", 4, "1"},
		{"below native code", "xs := []int{2, 1}\nsort.Slice(xs, func(i, j int) bool { exit(0); return true })", 0, "2"},
		{"below native code that recovers", "import \"fmt\"\ntype T int\nfunc (T) String() string { exit(0); return \"\" }\nfmt.Sprint(T(1))\nn = 9", 0, "2"},
		{"while others run", "go func() { for { } }()\ngo func() { select {} }()\ngo func() { c := make(chan int); c <- 1 }()\nexit(0)", 0, "2"},
		{"in many", "for range 20 { go exit(0) }\nselect {}", 0, ""},
		{"while the cell runs on", "go exit(0)\nfor { }", 0, "2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out bytes.Buffer
			ctx := newOn(t, engine, LoadOptions{Stdout: &out})
			mustRun(t, ctx, defs)
			_, err := run(t, ctx, c.src)
			var exit *ns.ExitError
			if c.code == 0 && err != nil || c.code != 0 && (!errors.As(err, &exit) || exit.Code != c.code) {
				t.Fatalf("error %v, want code %d", err, c.code)
			}
			if ctx.Spent() != (engine == ns.EngineYaegi) {
				t.Error("a goroutine waits for ever and the context does not tell, or it tells of none")
			}
			printed := out.String()
			if strings.Contains(printed, "deferred") {
				t.Errorf("printed %q after the exit", printed)
			}
			if r := mustRun(t, ctx, "n"); c.n != "" && string(r.JSON) != c.n {
				t.Errorf("n is %s, want %s", r.JSON, c.n)
			}
		})
	}
}

// TestExitOfCall checks that a function call fails if the function calls os.Exit, because
// its result is missing.
func TestExitOfCall(t *testing.T) { onEngines(t, exitOfCall) }

func exitOfCall(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "import \"os\"\nfunc f() int { os.Exit(0); return 1 }")
	_, err := l.Run(t.Context(), ns.Run{Call: "f"})
	if _, ok := errors.AsType[*ns.ExitError](err); !ok {
		t.Errorf("%T: %v", err, err)
	}
	_, err = l.Run(t.Context(), ns.Run{Source: "os.Exit(0)", Call: "f"})
	if _, ok := errors.AsType[*ns.ExitError](err); !ok {
		t.Errorf("a call after the end: %T: %v", err, err)
	}
}

// TestProgramEndsItsGoroutines checks that the goroutines of a program end with main, as in
// Go, and that their earlier changes are kept.
func TestProgramEndsItsGoroutines(t *testing.T) { onEngines(t, programEndsItsGoroutines) }

func programEndsItsGoroutines(t *testing.T, engine string) {
	for name, body := range map[string]string{
		"loop":    "for { }",
		"receive": "<-c",
		"send":    "c <- 1",
		"select":  "select { case <-c: case c <- 1: }",
		"range":   "for range c { }",
	} {
		t.Run(name, func(t *testing.T) {
			l := newOn(t, engine, LoadOptions{})
			mustRun(t, l, "package main\nvar n int\nfunc main() {\n\tready, c := make(chan bool), make(chan int)\n\t_ = c\n\tgo func() { n = 3; ready <- true; "+body+" }()\n\t<-ready\n}")
			if r := mustRun(t, l, "n"); string(r.JSON) != "3" {
				t.Errorf("n is %s", r.JSON)
			}
		})
	}
	l := newOn(t, engine, LoadOptions{})
	_, err := run(t, l, "package main\nimport \"io\"\nfunc main() {\n\tr, w := io.Pipe()\n\tgo func() { w.Write([]byte(\"ab\")) }()\n\tr.Read(make([]byte, 1))\n}")
	if _, ok := errors.AsType[*ns.GoroutineError](err); !ok {
		t.Errorf("a goroutine in native code: %T: %v", err, err)
	}
}

// TestLateGoroutine checks that a goroutine may end after goroutineGrace if it could run all the
// time. On a busy machine, that happens to a goroutine which only has to return.
func TestLateGoroutine(t *testing.T) { onEngines(t, lateGoroutine) }

func lateGoroutine(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "import \"time\"\nn := 0\ngo func() { for begun := time.Now(); time.Since(begun) < 200*time.Millisecond; { }; n = 1 }()")
	if r := mustRun(t, l, "n"); string(r.JSON) != "1" {
		t.Errorf("n is %s", r.JSON)
	}
}

// TestSelectIsNoEnd checks that a goroutine that waits in a select counts as running, and
// does not continue after the cell has returned.
func TestSelectIsNoEnd(t *testing.T) { onEngines(t, selectIsNoEnd) }

func selectIsNoEnd(t *testing.T, engine string) {
	for _, src := range []string{"go func() { select {} }()", "import \"fmt\"\nc := make(chan int)\ngo func() { select { case <-c: }; fmt.Print(\"on\") }()\nc = nil"} {
		var out bytes.Buffer
		l := newOn(t, engine, LoadOptions{Stdout: &out})
		_, err := run(t, l, src)
		if _, ok := errors.AsType[*ns.GoroutineError](err); !ok || l.Spent() != (engine == ns.EngineYaegi) || out.Len() > 0 {
			t.Errorf("%s: %T: %v, printed %q", src, err, err, out.String())
		}
	}
}

// TestOutputOfMembers checks the destinations of os.Stdout, os.Stderr and log, and that log
// lines contain the time.
func TestOutputOfMembers(t *testing.T) { onEngines(t, outputOfMembers) }

func outputOfMembers(t *testing.T, engine string) {
	var out, errs bytes.Buffer
	l := newOn(t, engine, LoadOptions{Stdout: &out, Stderr: &errs})
	mustRun(t, l, "import (\"os\"; \"fmt\"; \"log\")\ntype T struct{}\nfunc (T) String() string { return \"tee\" }\nfmt.Fprintln(os.Stdout, \"a\", T{})\nos.Stdout.WriteString(\"b\\n\")\nfmt.Fprint(os.Stderr, \"c\\n\")\nlog.SetFlags(0)\nlog.Print(\"d\", T{})")
	if out.String() != "a tee\nb\n" || errs.String() != "c\nd tee\n" && errs.String() != "c\ndtee\n" {
		t.Errorf("wrote %q and %q", out.String(), errs.String())
	}
	errs.Reset()
	mustRun(t, l, "log.Print(\"e\")") // with the default flags
	if _, err := time.Parse(time.DateTime, strings.ReplaceAll(strings.TrimSuffix(errs.String(), " e\n"), "/", "-")); err != nil {
		t.Errorf("logged %q: %v", errs.String(), err)
	}
}

// TestHostKeepsProcess checks that changes to host variables affect only the current run.
func TestHostKeepsProcess(t *testing.T) { onEngines(t, hostKeepsProcess) }

func hostKeepsProcess(t *testing.T, engine string) {
	l := newOn(t, engine, LoadOptions{})
	mustRun(t, l, "import (\"os\"; \"runtime\")\nos.Args[0] = \"changed\"\nruntime.GOMAXPROCS(77)")
	if r := mustRun(t, l, "os.Args[0]"); string(r.JSON) != `"`+programName+`"` {
		t.Errorf("os.Args[0] is %s", r.JSON)
	}
	if r := mustRun(t, l, "runtime.GOMAXPROCS(0)"); string(r.JSON) == "77" {
		t.Error("GOMAXPROCS outlived its cell")
	}
}
