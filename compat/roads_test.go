package compat

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"farm/internal/chunk"
	"farm/internal/dev/released"
	"farm/internal/dev/seeds"
	"farm/internal/taskopts"
)

// paddings put a value just above each size at which it takes another path, and so below the next one: into chunks on its
// way, in a namespace and in a push, and without its JSON in a message.
var paddings = []int{0, 0, taskopts.MaxSubmissionBytes, chunk.LargeBytes, 32 << 10, taskopts.MaxSubmissionBytes / 2}

// writeRoads writes the program in testdata/roads with generated trials, and returns its files. A tame program needs only
// the library of a release.
func writeRoads(t *testing.T, count int, tame bool) (files []string) {
	m := typeMaker{Rand: rand.New(rand.NewPCG(seeds.Chosen(), 0)), tame: tame}
	cases := "package main\n" + roadImports
	for i := range count {
		name, padding, targets := fmt.Sprint("Trial", i), paddings[i%len(paddings)], []string{"", "vm", "yaegi"}
		if padding > 0 {
			targets = targets[(i+2)%3:][:1]
		}
		source := m.trial(name)
		call := fmt.Sprintf("add(&trial{name: %q, source: %q, padding: %d, targets: %#v}, make%[1]s, show%[1]s)", name, roadImports+source, padding, targets)
		if !tame {
			call = fmt.Sprintf("addDeclared[%s](%s)", name, call)
		}
		cases += source + "func init() { " + call + " }\n"
	}
	contents := map[string]string{"cases.go": cases}
	for _, name := range []string{"roads.go", "check.go"} {
		contents[name] = readText(t, "testdata/roads", name)
	}
	if !tame {
		contents["declared.go"] = readText(t, "testdata/roads", "declared.go")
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
var expectedWarnings = regexp.MustCompile(`(?m)^.* WARN farm: (of the type \S+ farm stores the unexported fields|a \S+ has slices that overlap).*\n`)

// checkRoads runs a command for the program with a new farm.
func checkRoads(t *testing.T, binary string, command ...string) {
	args := []string{"node", "--listen", "127.0.0.1:0", "--raft", "127.0.0.1:0", "--http", "off", "--data", "data", "--slots", "3"}
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "FARM_ADDR="+start(t, binary, t.TempDir(), nil, nodeReadyLine, args).addrs)
	out, err := cmd.CombinedOutput()
	out = expectedWarnings.ReplaceAll(out, nil)
	if err != nil || !regexp.MustCompile(`^compared [1-9]\d+\n$`).Match(out) {
		t.Fatalf("the program ended with %v:\n%s", err, out)
	}
	t.Logf("%s", out)
}

// Values of generated types arrive unchanged through each pair of a way in and a way out. Compiled Go is the oracle.
func TestValueRoads(t *testing.T) {
	checkRoads(t, current, append([]string{"go", "run"}, writeRoads(t, len(paddings), false)...)...)
}

// The values that release 0.5 carries correctly also pass between that release and this version.
func TestValueRoadsWithTheFifthRelease(t *testing.T) {
	files := writeRoads(t, 1, true)
	t.Run("farm of the release", func(t *testing.T) {
		checkRoads(t, releaseBinary(t, released.Level5), append([]string{"go", "run"}, files...)...)
	})
	t.Run("library of the release", func(t *testing.T) {
		program := filepath.Join(t.TempDir(), "roads")
		needHistory(t, released.Level5.BuildProgram(t.Context(), filepath.Dir(files[0]), program))
		checkRoads(t, current, program)
	})
}
