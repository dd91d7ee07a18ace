package cases

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// TestRedeclarationsAreGos compares the stored answers with those of compiled Go. With -update it
// writes them.
func TestRedeclarationsAreGos(t *testing.T) {
	tier.Gate(t)
	file := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(file, []byte(sequencesProgram()), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), "go", "run", file).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if *update {
		if err := os.WriteFile("redeclarations.want", out, 0o600); err != nil {
			t.Fatal(err)
		}
	} else if string(out) != redeclarationsWant {
		t.Error("redeclarations.want does not have the answers of Go: go test ./internal/namespace/internal/cases -run Redeclarations -update")
	}
}

// sequencesProgram returns a Go program that prints the answers of the generated cases.
func sequencesProgram() string {
	var b strings.Builder
	b.WriteString("package main\nimport \"fmt\"\n" + sequenceType + sequenceShow)
	b.WriteString("var now struct{ x, y *int; a *[2]int; t *T; ps *[]*int }\n")
	b.WriteString(regexp.MustCompile(`@(\w)`).ReplaceAllString(sequenceFuncs, "(*now.$1)"))
	b.WriteString("func main() {\n")
	write := func(s statement) {
		b.WriteString(s.text + "\n")
		for _, name := range strings.Fields(s.declares) {
			fmt.Fprintf(&b, "now.%s = &%[1]s\n", name)
		}
	}
	for _, s := range sequences() {
		fmt.Fprintf(&b, "fmt.Println(%q)\n{\n", "## "+s.name)
		write(statement{sequenceStart, "x y a t"})
		for _, cell := range s.cells {
			b.WriteString("{\n")
			for _, st := range cell {
				write(st)
			}
			b.WriteString("fmt.Println(" + sequenceQuestion + ")\n")
		}
		b.WriteString(strings.Repeat("}\n", len(s.cells)+1))
	}
	return b.String() + "}\n"
}
