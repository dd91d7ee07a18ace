package oracle

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/seeds"
	"farm/internal/testutil/tier"
)

var (
	substitute = flag.String("farm", "", "absolute path of a farm command that takes the place of this version")
	recordsDir = flag.String("records", "", "folder that keeps what each farm command did, so that a later test does not run it again")
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == notebookCommand {
		if err := runNotebook(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, "notebook:", err)
			os.Exit(1)
		}
		return
	}
	m.Run()
}

func TestReleases(t *testing.T) {
	tier.Gate(t)
	lab := newLab(t)
	accepted, err := parseAccepted(readFile(t, acceptedFile))
	check(t, err)
	cases := lab.cases(t)
	for _, entry := range accepted {
		if cases[entry.caseName].Steps == nil && entry.caseName != flagsCase {
			t.Errorf("%s:%d: there is no case %s", acceptedFile, entry.line, entry.caseName)
		}
	}
	t.Run(flagsCase, func(t *testing.T) {
		found := compareFlags(flagsOf(t, lab.release), flagsOf(t, lab.current))
		lab.judge(t, flagsCase, map[string][]difference{lab.release.name: found}, accepted)
	})
	for i, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			tier.Nightly(t)
			seeds.TakeTurns(t, i, 3)
			t.Parallel()
			lab.testCase(t, name, cases[name], accepted)
		})
	}
}

// cases returns the script of each case.
func (l *lab) cases(t *testing.T) map[string]script {
	all := map[string]script{}
	for _, scripts := range []map[string]script{manualScripts(t, l.release), helpScripts(t, l.release), corpusScripts(t)} {
		if len(scripts) < minCases {
			t.Fatalf("an origin has only these cases: %v", slices.Sorted(maps.Keys(scripts)))
		}
		for name, s := range scripts {
			all[name] = s.whenSteady()
		}
	}
	return all
}

// minCases is the least number of cases of one origin. Fewer cases mean that a release has changed
// the format of its pages, and that this package does not find its examples.
const minCases = 10

// testCase compares this version with the release in one case.
func (l *lab) testCase(t *testing.T, name string, s script, accepted []acceptance) {
	if s.Root && os.Getuid() != 0 {
		t.Skip("the case needs root")
	}
	old := l.recordsOf(t, s, l.release)
	if err := s.checkRelease(old); err != nil {
		t.Errorf("the case says nothing about %s: %v", l.release.name, err)
	}
	own := compareRecords(s, old, l.recordsOf(t, s, l.current))
	found := map[string][]difference{l.release.name: own}
	if !s.NoFarm {
		mixed := compareRecords(s, old, l.recordsOf(t, s, l.current.onNodesOf(l.release)))
		found[l.release.name+nodesSuffix] = without(mixed, own)
	}
	l.judge(t, name, found, accepted)
}

// judge reports the differences of a case that the list does not accept, and the entries that are
// not true.
func (l *lab) judge(t *testing.T, name string, found map[string][]difference, accepted []acceptance) {
	t.Helper()
	if complaints := verdict(name, found, accepted); len(complaints) > 0 {
		t.Errorf("%s differs from release %s:\n%s", l.current.name, l.release.name, strings.Join(complaints, "\n"))
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	check(t, err)
	return string(content)
}

func writeFile(t *testing.T, path, content string, mode os.FileMode) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, []byte(content), mode))
}
