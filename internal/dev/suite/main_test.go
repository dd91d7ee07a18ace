package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestMain lets the test binary take the place of the program when "go test" calls it back.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == execVerb {
		main()
	}
	m.Run()
}

// sampleTests append their package and name to the file "ran". FAULT makes TestB fail or end its process.
const sampleTests = `package p

import ("fmt"; "os"; "path/filepath"; "testing")

func note(t *testing.T, suffix any) {
	dir, _ := os.Getwd()
	f, _ := os.OpenFile("../ran", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	fmt.Fprint(f, filepath.Base(dir), ".", t.Name(), suffix, "\n")
	f.Close()
}
func TestA(t *testing.T) { note(t, ""); t.Log("needless detail") }
func TestScaled(t *testing.T) { note(t, fmt.Sprint("-", testing.Short())) }
func TestB(t *testing.T) {
	note(t, "")
	switch os.Getenv("FAULT") {
	case "error":
		t.Error("the cause")
	case "exit":
		fmt.Println("the cause")
		os.Exit(3)
	}
}
`

// enterSample makes a module the current folder. It has a package for each source, by name.
func enterSample(t *testing.T, sources map[string]string) {
	t.Chdir(t.TempDir())
	files := map[string]string{"go.mod": "module farm\n\ngo 1.26\n"}
	for pkg, source := range sources {
		files[pkg+"/p_test.go"] = source
	}
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

//farm:long
func TestEachPartRunsItsTests(t *testing.T) {
	withLongTest := strings.Replace(sampleTests, "func TestA", "//farm:long\nfunc TestA", 1)
	enterSample(t, map[string]string{"fsm": withLongTest, "p": sampleTests, "q": withLongTest})
	for p, want := range map[part][]string{
		short:  {"fsm.TestB", "fsm.TestScaled-true"},
		outer:  {"p.TestA", "p.TestB", "p.TestScaled-true", "q.TestB", "q.TestScaled-true"},
		long:   {"fsm.TestA", "fsm.TestScaled-false", "p.TestScaled-false", "q.TestA", "q.TestScaled-false"},
		gate:   {"fsm.TestA", "q.TestA"},
		rest:   {"fsm.TestScaled-false", "p.TestScaled-false", "q.TestScaled-false"},
		search: {"fsm.TestScaled-false", "p.TestScaled-false", "q.TestScaled-false"},
	} {
		os.Remove("ran")
		var out strings.Builder
		if err := run(&out, p, nil); err != nil {
			t.Fatalf("%v\n%s", err, &out)
		}
		ran, _ := os.ReadFile("ran")
		if got := slices.Sorted(strings.FieldsSeq(string(ran))); !slices.Equal(got, want) {
			t.Errorf("%s ran %q, want %q", p, got, want)
		}
		pkg, _, _ := strings.Cut(want[0], ".")
		if text := out.String(); !strings.Contains(text, "ok  \tfarm/"+pkg+"\t") || !strings.Contains(text, " passed, 0 failed") || strings.Contains(text, "needless") {
			t.Errorf("%s prints\n%s", p, text)
		}
	}
}

//farm:long
func TestSuiteFails(t *testing.T) {
	for _, c := range []struct{ name, source, fault, want string }{
		{name: "error", source: sampleTests, fault: "error", want: "s)\n    p_test.go:17: the cause"},
		{name: "exit", source: sampleTests, fault: "exit", want: "the cause"},
		{name: "compiler", source: sampleTests + "var _ = missing\n", want: "undefined: missing"},
		{name: "directive", source: sampleTests + "//farm:slow\nfunc TestC(*testing.T) {}\n", want: "TestC has the directive //farm:slow"},
	} {
		t.Run(c.name, func(t *testing.T) {
			enterSample(t, map[string]string{"fsm": c.source})
			t.Setenv("FAULT", c.fault)
			var out strings.Builder
			if err := run(&out, short, nil); err == nil || !strings.Contains(out.String()+err.Error(), c.want) {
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
