package moved

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	ns "farm/internal/namespace"
	"farm/internal/testutil/testcells"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
	"farm/tasks"
)

// compiledState is what compiled Go has after a cell. testdata/oracle/print.go writes it.
type compiledState struct {
	Value     string // JSON of the cell's value; empty if the cell ends with a statement
	Variables map[string]compiledVariable
}

// compiledVariable is the JSON of a variable, or the reason why it has none.
type compiledVariable struct {
	JSON    string
	Refusal string // "cycle", "hidden" if the JSON would be only {}, or empty
}

// runCompiled runs cells of package testcells as a program of compiled Go, and returns the state
// after each of them. The first cells must be those of testcells.Declarations.
func runCompiled(ctx context.Context, t *testing.T, cells []string) []compiledState {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata/oracle")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "cells.go"), programOf(cells), 0o600); err != nil {
		t.Fatal(err)
	}
	var messages strings.Builder
	cmd := exec.CommandContext(ctx, "go", "run", "cells.go", "print.go")
	cmd.Dir = dir
	cmd.Stderr = &messages
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("the cells as compiled Go: %v\n%s", err, &messages)
	}
	states := make([]compiledState, len(cells))
	decoder := json.NewDecoder(bytes.NewReader(out))
	for i := 1; i < len(cells); i++ { // the first cell has neither a value nor variables
		if err := decoder.Decode(&states[i]); err != nil {
			t.Fatalf("cell %d as compiled Go: %v", i, err)
		}
	}
	return states
}

// shortDeclaration matches the start of a line that declares a variable.
var shortDeclaration = regexp.MustCompile(`(?m)^\w+ :=`)

// programOf returns the source of a program that runs the cells, and calls report after each cell
// but the first.
func programOf(cells []string) []byte {
	var b bytes.Buffer
	statements, function, _ := strings.Cut(cells[1], "\nfunc ")
	fmt.Fprintf(&b, "package main\n%s\nfunc %s\n", cells[0], function)
	b.WriteString("var _, _, _ = rand.New, sort.Sort, slices.Max[[]int] // only some cells use them\n")
	fmt.Fprintf(&b, "func main() {\n%s\nvariables := map[string]any{\n", statements)
	for _, name := range testcells.VariableNames() {
		fmt.Fprintf(&b, "%q: &%[1]s,\n", name)
	}
	b.WriteString("}\nreport(nil, variables)\n")
	for _, src := range cells[2:] {
		changes, expression, _ := strings.CutLast(src, "\n")
		value := "nil"
		if expression != "" {
			value = "new(" + expression + ")"
		}
		// A cell can declare a name twice, so each declaration opens a block.
		ends := strings.Repeat("}", len(shortDeclaration.FindAllString(changes, -1)))
		changes = shortDeclaration.ReplaceAllString(changes, "{ $0")
		fmt.Fprintf(&b, "func() {\n%s\n%s\nreport(%s, variables)\n}()\n", changes, ends, value)
	}
	b.WriteString("}\n")
	return b.Bytes()
}

// wantedValue returns the JSON that a client must get for a cell. A last statement can have a value
// too, which compiled Go discards. So that value comes from local, the cell's run outside farm.
func (s compiledState) wantedValue(local ns.RunResult) string {
	switch {
	case s.Value != "":
		return s.Value
	case local.Exact == nil:
		return string(local.JSON)
	}
	return string(gotypes.CompleteJSON(local.Exact, local.JSON, valuejson.MarshalOptions{Result: true}))
}

// checkVariable checks that a variable has the JSON that it has in compiled Go, or is refused for
// the same reason. The name of its type and the path of a cycle come from items.
func checkVariable(ctx context.Context, t *testing.T, n *tasks.Namespace, name string, items ns.Items, want compiledVariable) {
	t.Helper()
	got, err := n.Variable(ctx, name)
	_, typ, cycle := ns.GetJSON(items, name)
	isRefused := errors.Is(err, tasks.ErrInvalid) && got != nil && got.JSON == nil
	var isRight bool
	switch want.Refusal {
	case "cycle":
		isRight = isRefused && cycle != nil && strings.Contains(err.Error(), cycle.Error())
	case "hidden":
		isRight = isRefused && strings.Contains(err.Error(), "JSON cannot show")
	default:
		isRight = err == nil && string(got.JSON) == want.JSON && got.Warning == ""
	}
	if !isRight || got.Type != typ {
		t.Errorf("%s.%s: %v, %+v, want %+v of type %s", n.Name(), name, err, got, want, typ)
	}
}
