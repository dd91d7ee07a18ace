package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// sampleTests append their names to the file "ran". FAULT makes TestB fail or end its process.
const sampleTests = `package p

import ("fmt"; "os"; "testing")

func note(t *testing.T) {
	f, _ := os.OpenFile("../ran", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	fmt.Fprintln(f, t.Name())
	f.Close()
}
func TestA(t *testing.T) { note(t); t.Log("needless detail") }
func TestAB(t *testing.T) { note(t) }
func TestParts(t *testing.T) { t.Run("x.y", note); t.Run("x-y", note) }
func TestB(t *testing.T) {
	switch note(t); os.Getenv("FAULT") {
	case "error":
		t.Error("the cause")
	case "exit":
		fmt.Println("the cause")
		os.Exit(3)
	}
}
`

// enterSample makes a module with one test file the current folder.
func enterSample(t *testing.T, source string) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"go.mod": "module sample\n", "p/p_test.go": source} {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEachTestRunsInOneHalf(t *testing.T) {
	enterSample(t, sampleTests)
	listed := parseList("# TestB is short\nTestA # a comment\n\nTestParts/x.y\n")
	for long, want := range map[bool][]string{true: {"TestA", "TestParts/x.y"}, false: {"TestAB", "TestParts/x-y", "TestB"}} {
		os.Remove("ran")
		var out strings.Builder
		if err := run(&out, listed, long, nil); err != nil {
			t.Fatalf("%v\n%s", err, &out)
		}
		if ran, _ := os.ReadFile("ran"); !slices.Equal(strings.Fields(string(ran)), want) {
			t.Errorf("long=%v ran %q, want %q", long, ran, want)
		}
		if text := out.String(); !strings.Contains(text, "ok  \tsample/p\t") || !strings.Contains(text, " passed, 0 failed") || strings.Contains(text, "needless") {
			t.Errorf("long=%v prints\n%s", long, text)
		}
	}
}

func TestSuiteFails(t *testing.T) {
	for _, c := range []struct {
		name, source, fault, list, want string
		long                            bool
	}{
		{name: "stale test", source: sampleTests, list: "TestA TestGone", want: "there is no test TestGone;"},
		{name: "stale subtest", source: sampleTests, list: "TestParts/gone", long: true, want: "there is no test TestParts/gone;"},
		{name: "error", source: sampleTests, fault: "error", list: "TestA", want: "s)\n    p_test.go:16: the cause"},
		{name: "exit", source: sampleTests, fault: "exit", list: "TestB", long: true, want: "the cause"},
		{name: "compiler", source: sampleTests + "var _ = missing\n", list: "TestA", want: "undefined: missing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			enterSample(t, c.source)
			t.Setenv("FAULT", c.fault)
			var out strings.Builder
			if err := run(&out, parseList(c.list), c.long, nil); err == nil || !strings.Contains(out.String()+err.Error(), c.want) {
				t.Errorf("%v, want %q\n%s", err, c.want, &out)
			}
		})
	}
}

func TestSlowPackageHoldsNothingBack(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	r.add(`{"Action":"run","Package":"slow","Test":"TestA"}`)
	r.add(`{"Action":"pass","Package":"quick","Elapsed":1}`)
	r.printRunning(r.printed.Add(maxSilence - time.Second))
	r.printRunning(r.printed.Add(maxSilence))
	if text := out.String(); !strings.HasPrefix(text, "ok  \tquick\t1.000s\n") || strings.Count(text, "\tslow TestA\n") != 1 {
		t.Errorf("the output is\n%s", text)
	}
}
