package compat

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"farm/internal/chunk"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
	"farm/internal/work/taskopts"
)

// paddings put a value just above each size at which it takes another path, and so below the next
// one: into chunks on its way, in a namespace and in a push, and without its JSON in a message.
var paddings = []int{0, 0, taskopts.MaxSubmissionBytes, chunk.LargeBytes, 32 << 10, taskopts.MaxSubmissionBytes / 2}

// writeRoads writes the program in testdata/roads with a trial for each padding, and returns its
// files.
func writeRoads(t *testing.T) (files []string) {
	m := typeMaker{Rand: rand.New(rand.NewPCG(seeds.Chosen(), 0))}
	cases := "package main\n" + roadImports
	for i, padding := range paddings {
		name, targets := fmt.Sprint("Trial", i), []string{"", "vm", "yaegi"}
		if padding > 0 {
			targets = targets[(i+2)%3:][:1]
		}
		source := m.trial(name)
		call := fmt.Sprintf("add(&trial{name: %q, source: %q, padding: %d, targets: %#v}, make%[1]s, show%[1]s)", name, roadImports+source, padding, targets)
		cases += source + fmt.Sprintf("func init() { addDeclared[%s](%s) }\n", name, call)
	}
	contents := map[string]string{"cases.go": cases}
	for _, name := range []string{"roads.go", "check.go", "declared.go"} {
		contents[name] = readText(t, "testdata/roads", name)
	}
	return writeFolder(t, t.TempDir(), contents)
}

// writeFolder writes files by their names, and returns their paths.
func writeFolder(t *testing.T, dir string, contents map[string]string) (files []string) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range contents {
		files = append(files, filepath.Join(dir, name))
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// expectedWarnings matches the warnings that the generated values cause on purpose.
var expectedWarnings = regexp.MustCompile(`(?m)^.* WARN farm: a \S+ has slices that overlap.*\n`)

// Values of generated types arrive unchanged through each pair of a way in and a way out. Compiled
// Go is the oracle.
func TestValueRoads(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	program := buildProgram(t, writeRoads(t)...)
	farm := startNode(t, t.TempDir(), nil, "--data", "data", "--slots", "3")
	out, err := farm.program(t, program).CombinedOutput()
	out = expectedWarnings.ReplaceAll(out, nil)
	if err != nil || !regexp.MustCompile(`^compared [1-9]\d+\n$`).Match(out) {
		t.Fatalf("the program ended with %v:\n%s", err, out)
	}
	t.Logf("%s", out)
}
