package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/base/clock"
	"farm/internal/released"
	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

// corrected lists the wrong results of the last release. Each key is a regular expression for the
// differences that TestGeneratedUses prints, and its value says why no ordinary use has relied on
// the result. A new release empties the list.
var corrected = map[string]string{}

// usualSeed is the seed of a run without RAPID_SEED.
const usualSeed = 1

// maxShownDifferences limits the output, because one change can affect hundreds of uses.
const maxShownDifferences = 30

// Generated uses of values and of subtasks have the same outcome with the library and the farm of
// this version as with those of the last release.
func TestGeneratedUses(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	plan := usePlan{seed: seeds.Chosen(), furtherTrials: len(paddings), chains: 100}
	if plan.seed == usualSeed {
		plan.chains = 300 // the list corrected is written for these
	}
	uses := writeUses(t, plan)
	open, unused := withoutMatches(differences(uses.runRelease(t), uses.runCurrent(t)), corrected)
	if len(open) > 0 {
		shown := open[:min(len(open), maxShownDifferences)]
		t.Errorf("%d uses differ between release %s (-) and this version (+):\n%s", len(open), released.Last.Version, strings.Join(shown, "\n"))
	}
	// Only a run with the usual seed is sure to contain the use for which an entry was written.
	if len(unused) > 0 && plan.seed == usualSeed {
		t.Errorf("remove these entries of the list corrected, which match no difference: %q", unused)
	}
}

func TestDifferencesOfUses(t *testing.T) {
	old := outcomes{"same": "1", "other": "1\n2\n3", "lost": "1", "stricter": "1", "kinder": "refused: a", "reworded": "refused: a"}
	now := outcomes{"same": "1", "other": "1\n4\n5", "stricter": "refused: b", "kinder": "1", "reworded": "refused: b"}
	open, unused := withoutMatches(differences(old, now), map[string]string{"^lost": "", "^same": ""})
	if want := []string{"other\n- 2\n+ 4", "stricter\n- 1\n+ refused: b"}; !slices.Equal(open, want) {
		t.Errorf("the differences are %q, want %q", open, want)
	}
	if want := []string{"^same"}; !slices.Equal(unused, want) {
		t.Errorf("the unused entries are %q, want %q", unused, want)
	}
}

// outcomes has the outcome of each use, by the name of the use.
type outcomes map[string]string

// differences returns the name and the first different line of each use that the old version has
// not refused.
func differences(old, now outcomes) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(old)) {
		if old[name] == now[name] || strings.HasPrefix(old[name], "refused: ") {
			continue
		}
		before, after := strings.Split(old[name], "\n"), strings.Split(now[name], "\n")
		for min(len(before), len(after)) > 1 && before[0] == after[0] {
			before, after = before[1:], after[1:]
		}
		list = append(list, fmt.Sprintf("%s\n- %s\n+ %s", name, before[0], after[0]))
	}
	return list
}

// withoutMatches returns the texts that match no key of a list, and the keys that match no text.
func withoutMatches(texts []string, list map[string]string) (open, unused []string) {
	open = slices.Clone(texts)
	for _, pattern := range slices.Sorted(maps.Keys(list)) {
		matches := regexp.MustCompile(pattern).MatchString
		open = slices.DeleteFunc(open, matches)
		if !slices.ContainsFunc(texts, matches) {
			unused = append(unused, pattern)
		}
	}
	return open, unused
}

// usePlan decides the generated uses.
type usePlan struct {
	seed                  uint64
	furtherTrials, chains int
}

// usesProgram is the source of the program in testdata/uses, with the trials of a plan.
type usesProgram struct {
	usePlan
	files []string // of the client, in one folder
	model string   // folder with the package of its methods
}

// writeUses writes a program that the last release and this version compile. With the flag
// -artifacts, go test keeps it.
func writeUses(t *testing.T, plan usePlan) usesProgram {
	needConfinement(t)
	cases, model := sourceOfUses(generateUses(plan.seed, plan.furtherTrials))
	client := map[string]string{"cases.go": cases}
	for _, name := range []string{"roads/roads.go", "roads/declared.go", "uses/uses.go", "uses/values.go", "uses/chains.go"} {
		client[filepath.Base(name)] = readText(t, "testdata", name)
	}
	p := usesProgram{usePlan: plan, model: filepath.Join(t.ArtifactDir(), "model")}
	p.files = writeFolder(t, filepath.Join(t.ArtifactDir(), "client"), client)
	writeFolder(t, p.model, map[string]string{"model.go": model, "go.mod": "module model\n\ngo 1.27\n"})
	return p
}

func (p usesProgram) runRelease(t *testing.T) outcomes {
	program := filepath.Join(t.TempDir(), "uses")
	needHistory(t, released.Last.BuildProgram(t.Context(), filepath.Dir(p.files[0]), program))
	return p.run(t, released.Last.Version, releaseBinary(t), program)
}

func (p usesProgram) runCurrent(t *testing.T) outcomes {
	return p.run(t, "current", current, buildProgram(t, p.files...))
}

// run runs the compiled program with a new node.
func (p usesProgram) run(t *testing.T, version, binary, program string) (all outcomes) {
	env := []string{clock.Variable + "=" + clockAt(t, time.Now())}
	file := filepath.Join(t.ArtifactDir(), version+".json")
	hasRun := t.Run(version, func(t *testing.T) {
		farm := startNodeOf(t, binary, t.TempDir(), env, "--open", "--data", "data", "--slots", "2", "--allow", "programs", "--work-dir", t.TempDir())
		flags := args{"-seed", fmt.Sprint(p.seed), "-chains", fmt.Sprint(p.chains), "-model", p.model, "-out", file}
		out, err := farm.program(t, program, flags...).CombinedOutput()
		t.Logf("%s", out)
		if err != nil {
			t.Fatal(err)
		}
	})
	if !hasRun {
		t.FailNow()
	}
	if err := json.Unmarshal(readFile(t, file), &all); err != nil {
		t.Fatal(err)
	}
	return all
}
