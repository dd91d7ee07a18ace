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

	"farm/internal/dev/released"
)

var (
	enabled     = flag.Bool("releases", false, "compare this version with the releases")
	onlyLast    = flag.Bool("last", false, "leave out the releases before the last one")
	onlyRelease = flag.String("only", "", "version of the only release in the comparison")
	substitute  = flag.String("farm", "", "absolute path of a farm command, or version of a release, that takes the place of this version")
	recordsDir  = flag.String("records", "", "folder that keeps what each farm command did, so that a later test does not run it again")
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == notebookCommand {
		if err := runNotebook(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, "notebook:", err)
			os.Exit(1)
		}
		return
	}
	flag.Parse()
	if *onlyLast {
		*onlyRelease = released.Last.Version
	}
	m.Run()
}

// isChosen reports whether the flags include the release with this version.
func isChosen(version string) bool { return *onlyRelease == "" || *onlyRelease == version }

//farm:long
func TestReleases(t *testing.T) {
	if !*enabled {
		t.Skip("make test-releases runs this test")
	}
	lab := newLab(t)
	accepted, err := parseAccepted(readFile(t, acceptedFile))
	check(t, err)
	accepted = slices.DeleteFunc(accepted, func(entry acceptance) bool { return !isChosen(entry.version()) })
	cases := lab.cases(t)
	for _, entry := range accepted {
		if cases[entry.caseName] == nil && entry.caseName != flagsCase {
			t.Errorf("%s:%d: there is no case %s", acceptedFile, entry.line, entry.caseName)
		}
	}
	t.Run(flagsCase, func(t *testing.T) {
		compare := func(old, other *version) []difference {
			return compareFlags(flagsOf(t, old), flagsOf(t, other))
		}
		found := map[string][]difference{}
		for _, release := range lab.releases {
			found[release.name] = compare(release, lab.current)
		}
		lab.judge(t, flagsCase, found, accepted, compare)
	})
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lab.testCase(t, name, cases[name], accepted)
		})
	}
}

// cases returns the script of each case, for each release that has the case.
func (l *lab) cases(t *testing.T) map[string]map[*version]script {
	corpus := corpusScripts(t)
	all := map[string]map[*version]script{}
	for _, release := range l.releases {
		origins := []map[string]script{manualScripts(t, release), helpScripts(t, release), corpus}
		for _, scripts := range origins {
			if len(scripts) < minCases {
				t.Fatalf("an origin has only these cases for %s: %v", release.name, slices.Sorted(maps.Keys(scripts)))
			}
			for name, s := range scripts {
				if s.Since > release.level {
					continue
				}
				if all[name] == nil {
					all[name] = map[*version]script{}
				}
				all[name][release] = s.whenSteady()
			}
		}
	}
	return all
}

// minCases is the least number of cases of one origin. Fewer cases mean that a release has changed the
// format of its pages, and that this package does not find its examples.
const minCases = 10

// testCase compares this version with each release that has a script for the case.
func (l *lab) testCase(t *testing.T, name string, scripts map[*version]script, accepted []acceptance) {
	records := map[string][]record{}
	run := func(s script, v, release *version) []record {
		key := s.key(v, release)
		if records[key] == nil {
			records[key] = l.recordsOf(t, s, v, release)
		}
		return records[key]
	}
	compare := func(old, other *version) []difference {
		s := scripts[old]
		if isRelease := other.level > 0; isRelease && other.level < s.Since { // it lacks the feature, so it cannot disagree
			return nil
		}
		return compareRecords(s, run(s, old, old), run(s, other, old))
	}
	found := map[string][]difference{}
	for _, release := range l.releases {
		s, ok := scripts[release]
		if !ok {
			continue
		}
		if s.Root && os.Getuid() != 0 {
			t.Skip("the case needs root")
		}
		if err := s.checkRelease(run(s, release, release)); err != nil {
			t.Errorf("the case says nothing about %s: %v", release.name, err)
		}
		found[release.name] = compare(release, l.current)
		if !s.NoFarm && release.level >= firstLevelOfNodes {
			mixed := compare(release, l.current.onNodesOf(release))
			found[release.name+nodesSuffix] = without(mixed, found[release.name])
		}
	}
	l.judge(t, name, found, accepted, compare)
}

// judge reports the differences of a case that the list does not accept, and the entries that are not true.
func (l *lab) judge(t *testing.T, name string, found map[string][]difference, accepted []acceptance, compare func(old, other *version) []difference) {
	t.Helper()
	disputed := func(entry acceptance) bool {
		if *onlyRelease != "" {
			return true // only the comparison with all releases can tell
		}
		old := l.releases[slices.IndexFunc(l.releases, func(v *version) bool { return v.name == entry.version() })]
		return slices.ContainsFunc(old.peers, func(peer *version) bool {
			return slices.ContainsFunc(compare(old, peer), func(d difference) bool { return d.overlaps(entry.step) })
		})
	}
	if complaints := verdict(name, found, accepted, disputed); len(complaints) > 0 {
		t.Errorf("%s differs from a release:\n%s", l.current.name, strings.Join(complaints, "\n"))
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
