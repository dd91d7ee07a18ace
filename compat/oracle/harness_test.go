package oracle

import (
	"slices"
	"strings"
	"testing"
)

func TestScriptHasAStepForEachStatement(t *testing.T) {
	s, err := parseCase("#: since 0.4\n# Comment\ncat >a <<'END'\n# text\nEND\nfalse # exits 1 2\n# Comment\necho 'a\nb'; echo c\nls\nls\n")
	check(t, err)
	want := []step{
		{"cat >a <<'END'", "cat >a <<'END'\n# text\nEND", []int{0}},
		{"false", "false # exits 1 2", []int{1, 2}},
		{"echo 'a", "echo 'a\nb'; echo c", []int{0}},
		{"ls", "ls", []int{0}},
		{"ls (2)", "ls", []int{0}},
	}
	if encode(s.Steps) != encode(want) || s.Since != 4 {
		t.Errorf("got %+v", s)
	}
}

func TestCaseMustWorkWithTheRelease(t *testing.T) {
	s, err := parseCase("farm new-verb\n")
	check(t, err)
	for _, useless := range []record{{Exit: 2, Stdout: "usage\n"}, {}} {
		if s.checkRelease([]record{useless}) == nil {
			t.Errorf("%+v counts as a comparison", useless)
		}
	}
	check(t, s.checkRelease([]record{{Stdout: "1\n"}}))
}

func TestOnlyNoiseAndAdditionsAreHidden(t *testing.T) {
	const id1, id2 = "01mb08zqt04xdw33xxeff6x4rf", "01mb090409psrcgnk03dv7xpxe"
	for _, c := range []struct {
		code, old, other string
		differs          bool
	}{
		{"farm map", id1 + " 127.0.0.1:1 2030-01-02T03:04:05.6Z\n", id2 + " 127.0.0.1:22 2031-02-03T04:05:06Z\n", false},
		{"farm map", id1 + " " + id1, id1 + " " + id2, true},
		{"farm map", "2020-01-02T03:04:05Z", "2020-01-02T04:04:05Z", true},
		{"farm map", "2030-01-02T03:04:05Z", "2030-01-02 03:04:05Z", true},
		{"farm map", strings.Repeat("a", 64) + "\n", strings.Repeat("b", 64) + "\n", true},
		{"farm map", "1\n", "1", true},
		{"farm map", "a b\n", "a  b\n", true},
		{"farm map", `{"a":1}`, `{"a":1,"b":2}`, true},
		{"farm map --json", `{"a":1}`, `{"a":1,"b":2}`, false},
		{"farm map --json", `{"a":1,"b":2}`, `{"a":1}`, true},
		{"farm map --json", `{"a":1}`, `{"a":"1"}`, true},
		{"farm map --json", `{"a":[1]}`, `{"a":[1,2]}`, true},
		{"farm map --json", `{"value":{"a":1}}`, `{"value":{"a":1,"b":2}}`, true},
		{"farm job show a", "state  done\n", "state     done\nkept  yes\n", false},
		{"farm job show a", "state  done\n", "state  failed\n", true},
		{"farm job list", "a\tdone\n", "a\tdone\tann\n", false},
		{"farm job list", "a\tdone\n", "a\tann\tdone\n", true},
		{"farm job list", "a  done\n", "a  done\nb  done\n", true},
	} {
		if lines := compareOutput(c.code, c.old, c.other); (len(lines) > 0) != c.differs {
			t.Errorf("%s prints %q and %q: the differences are %q", c.code, c.old, c.other, lines)
		}
	}
}

func TestDifferenceNamesItsStepAndRound(t *testing.T) {
	s, err := parseCase("write\nlook\n")
	check(t, err)
	file := func(mode string) record { return record{Files: map[string][]string{"a": {mode}}} }
	old := []record{file("644"), file("644"), file("644"), file("644")}
	other := []record{file("644"), file("644"), file("600"), file("600")}
	want := []difference{{step: "write", lines: "= round 2\n- a: 644\n+ a: 600"}}
	if got := compareRecords(s, old, other); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestFlagMustKeepItsSentences(t *testing.T) {
	page := func(text string) map[flagOf][]string {
		return parseManPage(".SS \"farm run\"\n.TP\n\\fB\\-\\-wait TIME\\fR\n" + text + "\n")
	}
	old := page("give up after TIME (default: 1s)")
	if got := compareFlags(old, page("give up after TIME (default: 1s). See \\-\\-keep")); len(got) > 0 {
		t.Errorf("a new sentence gives %+v", got)
	}
	want := []difference{{step: "--wait of run", lines: "- (default: 1s)\n+ (default: 2s)"}}
	if got := compareFlags(old, page("give up after TIME (default: 2s)")); !slices.Equal(got, want) {
		t.Errorf("a new default gives %+v", got)
	}
	if got := compareFlags(old, nil); len(got) != 1 {
		t.Errorf("a lost flag gives %+v", got)
	}
}

func TestEntryAcceptsOnlyItsDifference(t *testing.T) {
	accepted, err := parseAccepted("two releases disagree: One counts.\n@ old case\n$ count\n- 1\n+ 2\n")
	check(t, err)
	pinned := difference{step: "count", lines: "- 1\n+ 2"}
	for name, c := range map[string]struct {
		found      map[string][]difference
		disputed   bool
		complaints int
	}{
		"the same":           {map[string][]difference{"old": {pinned}}, true, 0},
		"releases agree":     {map[string][]difference{"old": {pinned}}, false, 1},
		"stale":              {nil, true, 1},
		"another value":      {map[string][]difference{"old": {{step: "count", lines: "- 1\n+ 3"}}}, true, 2},
		"another step":       {map[string][]difference{"old": {pinned, {step: "sum", lines: pinned.lines}}}, true, 1},
		"in another release": {map[string][]difference{"old": {pinned}, "new": {pinned}}, true, 1},
	} {
		got := verdict("case", c.found, accepted, func(string, string) bool { return c.disputed })
		if len(got) != c.complaints {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestEntryNeedsAReasonAndADifference(t *testing.T) {
	const entry = "@ old case\n$ count\n- 1\n"
	for _, text := range []string{
		entry,
		"it is better now: It counts.\n" + entry,
		"the release was wrong: \n" + entry,
		"the release was wrong: It lost one.\n\n" + entry,
		"the release was wrong: It lost one.\n@ old case\n$ count\n",
	} {
		if _, err := parseAccepted(text); err == nil {
			t.Errorf("no error for %q", text)
		}
	}
}

// The comparison is slow, so a mistake in its files should show in the short tests.
func TestFilesOfTheComparisonAreValid(t *testing.T) {
	accepted, err := parseAccepted(readFile(t, acceptedFile))
	check(t, err)
	corpus := corpusScripts(t)
	for _, entry := range accepted {
		if _, err := findRelease(entry.release); err != nil {
			t.Errorf("%s:%d: %v", acceptedFile, entry.line, err)
		}
		named := func(st step) bool { return st.Name == entry.step }
		if strings.HasPrefix(entry.caseName, "corpus/") && !slices.ContainsFunc(corpus[entry.caseName].Steps, named) {
			t.Errorf("%s:%d: %s has no command %s", acceptedFile, entry.line, entry.caseName, entry.step)
		}
	}
}
