package live

import (
	"bytes"
	"errors"
	"os"
	"strconv"
	"strings"
	"testing"

	ns "farm/internal/namespace"
)

func TestStatementsPrintWhatCompiledGoPrints(t *testing.T) {
	checkPrinted(t, "testdata/statements.txt")
}

func TestCallsPrintWhatCompiledGoPrints(t *testing.T) { checkPrinted(t, "testdata/calls.txt") }

func TestTypesPrintWhatCompiledGoPrints(t *testing.T) { checkPrinted(t, "testdata/types.txt") }

func TestLibraryPrintsWhatCompiledGoPrints(t *testing.T) { checkPrinted(t, "testdata/library.txt") }

func TestUpgradeOfYaegiKeepsResults(t *testing.T) { checkPrinted(t, "testdata/upgrade.txt") }

// checkPrinted runs the paragraphs of a file on each engine. The file describes its format.
func checkPrinted(t *testing.T, path string) {
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	paragraphs := strings.Split(strings.TrimSpace(string(data)), "\n\n")
	onEngines(t, func(t *testing.T, engine string) {
		var out bytes.Buffer
		l := newOn(t, engine, LoadOptions{Stdout: &out, Stderr: &out})
		defer func() { l.Close() }()
		mustRun(t, l, paragraphs[0])
		for _, p := range paragraphs[1:] {
			lines := strings.Split(p, "\n")
			body, quoted := lines[len(lines)-2], lines[len(lines)-1]
			if len(lines) > 2 { // the names of different paragraphs may be equal
				l.Close()
				l = newOn(t, engine, LoadOptions{Stdout: &out, Stderr: &out})
				mustRun(t, l, paragraphs[0]+"\n"+lines[0])
			}
			want, err := strconv.Unquote(quoted)
			if err != nil {
				t.Fatalf("%s: %v", quoted, err)
			}
			out.Reset()
			if _, err := run(t, l, "func() { "+body+" }()"); err != nil || out.String() != want {
				t.Errorf("%s: got %q, %v, want %q", body, out.String(), err, want)
			}
		}
	})
}

// These cells are right, but similar ones are not, and only a run could tell them apart.
func TestPanicsThatYaegiMayGetWrongAreRefused(t *testing.T) {
	for cell, result := range map[string]string{
		"func stop() (r any) { p := &r; *p = recover(); return }\nfunc f() { defer stop(); panic(1) }\nf()": "a result of stop",
		"import \"fmt\"\nfunc f(i fmt.Stringer) { if i != nil { defer panic(i) } }\nf(nil)":                 "the value of this panic",
	} {
		l := newOn(t, "yaegi", LoadOptions{})
		_, err := run(t, l, cell)
		l.Close()
		if e, ok := errors.AsType[*ns.NotAllowedError](err); !ok || !strings.HasSuffix(e.What, result) {
			t.Errorf("%s: got %v, want a refusal of %s", cell, err, result)
		}
	}
}

func TestRecoverInFunctionValueIsRefusedAtAPanic(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	mustRun(t, l, "func divide(n int) int { stop := func() { recover() }; defer stop(); return 6 / n }")
	wantJSON(t, l, "divide(2)", "3")
	_, err := run(t, l, "divide(0)")
	if e, ok := errors.AsType[*ns.NotAllowedError](err); !ok || e.What != "recover in a function value" {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestMinOfSeveralResultsIsRefused(t *testing.T) {
	l := newOn(t, "yaegi", LoadOptions{})
	defer l.Close()
	_, err := run(t, l, "func two() (int, int) { return 2, 1 }\nmin(two())")
	if e, ok := errors.AsType[*ns.NotAllowedError](err); !ok || e.What != "min with the results of a call as arguments" {
		t.Errorf("got %v, want a refusal", err)
	}
}
