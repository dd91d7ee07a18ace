package layout

import (
	"cmp"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// maxRepetitions limits the functions that farm's packages compile although an earlier package has
// compiled them. Go compiles the methods of a generic type again in each package that can reach the
// type, also in the programs of users. A type argument that embeds another type adds the methods of
// that type.
const maxRepetitions = 34500

// countedBuild has the compiler flags of the gate. They replace the flags of GOFLAGS, because the
// count depends on them: with the data for debuggers it is up to 2,000 higher.
const countedBuild = "-gcflags=all=-dwarf=false"

func TestGenericCodeIsSeldomRepeated(t *testing.T) {
	tier.Gate(t)
	var archives []string // in the order of their imports
	isOwn := map[string]bool{}
	for line := range strings.Lines(goOutput(t, "list", countedBuild, "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}", "./cmd/farm")) {
		if pkg, archive, _ := strings.Cut(strings.TrimSpace(line), " "); archive != "" {
			archives = append(archives, archive)
			isOwn[archive] = strings.HasPrefix(pkg, module+"/")
		}
	}
	compiled := map[string]bool{}
	repetitions, byCause := 0, map[string]int{}
	for line := range strings.Lines(goOutput(t, append([]string{"tool", "nm", "-sort", "none"}, archives...)...)) {
		place, name, isFunction := strings.Cut(line, " T ")
		if !isFunction {
			continue
		}
		if archive, _, _ := strings.Cut(place, ":"); compiled[name] && isOwn[archive] {
			cause, _, _ := strings.Cut(name, "[")
			repetitions++
			byCause[cause]++
		}
		compiled[name] = true
	}
	t.Logf("%d repetitions", repetitions)
	if repetitions == 0 {
		t.Fatal("the test finds no repetition, so it cannot read the output of nm")
	}
	if repetitions <= maxRepetitions {
		return
	}
	t.Errorf("farm's packages repeat %d functions, and may repeat %d; the main causes are:", repetitions, maxRepetitions)
	causes := slices.SortedFunc(maps.Keys(byCause), func(a, b string) int { return cmp.Compare(byCause[b], byCause[a]) })
	for _, cause := range causes[:min(len(causes), 10)] {
		t.Logf("%6d %s", byCause[cause], cause)
	}
}

// goOutput runs the go command in the root of the module.
func goOutput(t *testing.T, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = moduleRoot(t), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", args[0], err, &stderr)
	}
	return string(out)
}
