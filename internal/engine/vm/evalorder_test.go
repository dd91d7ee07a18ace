package vm_test

import (
	"errors"
	"fmt"
	"go/version"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"farm/internal/engine/vm"
	"farm/internal/testutil/tier"
)

// The operands are integers and never panic. Each # stands for another operand.
var (
	simpleOperands = []string{"f()", "f()", "x", "x", "p.a", "p.next.a", "o.b", "t.a", "s[0]", "m[1]", "*q", "array[1]", "len(text)", "e.(int)"}
	nestedOperands = []string{
		"(# + #)", "(# - #*3)", "(-#)", "int(int32(#))", "min(#, #)", "h(#, #)", "fn(#)", "total(#, #)", "total([]int{#, #}...)",
		"p.add(#)", "o.add(#)", "adder.add(#)", "t.sum(#, #)", "(&T{a: #, b: #}).add(1)", "(T{a: #, b: #}).a", "(<-ready(#))",
		"s[#&1]", "m[#&1]", "array[#&1]", "pair(#)[#&1]", "int(digits(#)[#&1])", "int(text[#&1])", "([2]int{#, #})[#&1]",
		"([2][2]int{pair(#), {#}})[#&1][#&1]", "(map[int]int{1: #, 2: #})[1]", "len(append(s[:1:1], #))", "any(#).(int)",
	}
)

// withOperands replaces each # by a random operand, which has at most the given depth.
func withOperands(r *rand.Rand, text string, depth int) string {
	parts := strings.Split(text, "#")
	for i := range len(parts) - 1 {
		if depth == 0 || r.IntN(4) == 0 {
			parts[i] += simpleOperands[r.IntN(len(simpleOperands))]
		} else {
			parts[i] += withOperands(r, nestedOperands[r.IntN(len(nestedOperands))], depth-1)
		}
	}
	return strings.Join(parts, "")
}

// compiledOutput compiles a program with the Go compiler and returns what it prints.
func compiledOutput(t *testing.T, src string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(src), 0o600); err != nil {
		t.Fatal(err)
	}
	// The compiler chooses another order for the race detector.
	cmd := exec.CommandContext(t.Context(), "go", "run", "-race=false", "main.go")
	cmd.Dir = dir
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		t.Fatalf("%v\n%.3000s", err, exit.Stderr)
	} else if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

// TestOperandsAsInGo compares statements whose calls change all variables with compiled Go.
func TestOperandsAsInGo(t *testing.T) {
	tier.Gate(t)
	if version.Lang(runtime.Version()) != vm.GoVersion {
		t.Skipf("the language leaves the order open, and the VM follows the compiler of %s", vm.GoVersion)
	}
	b, err := os.ReadFile("testdata/operands.txt")
	if err != nil {
		t.Fatal(err)
	}
	src, forms, _ := strings.Cut(string(b), "// Statements:\n")
	r := rand.New(rand.NewPCG(1, 2))
	var statements []string
	for _, depth := range []int{0, 1, 2, 3} {
		for form := range strings.Lines(forms) {
			statements = append(statements, withOperands(r, strings.TrimSpace(form), depth))
		}
	}
	src += fmt.Sprintf("func main() {\ntry(func() { %s })\n}\n", strings.Join(statements, " })\ntry(func() { "))

	var out output
	if err := run(t.Context(), t, src, vm.MachineLimits{}, &out); err != nil {
		t.Fatal(err)
	}
	got, want := strings.Split(out.String(), "\n"), strings.Split(compiledOutput(t, src), "\n")
	if len(got) != len(statements)+1 || len(want) != len(got) {
		t.Fatalf("%d statements printed %d lines, and %d in compiled Go", len(statements), len(got)-1, len(want)-1)
	}
	for i, statement := range statements {
		if got[i] != want[i] {
			t.Errorf("%s\nprinted %s\nwant    %s", statement, got[i], want[i])
		}
	}
}
