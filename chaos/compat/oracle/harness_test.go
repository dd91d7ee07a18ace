package oracle

import (
	"slices"
	"strings"
	"testing"

	"farm/internal/released"
)

func TestScriptHasAStepForEachStatement(t *testing.T) {
	s, err := parseCase("#: root\n# Comment\ncat >a <<'END'\n# text\nEND\nfalse # exits 1 2\n# Comment\necho 'a\nb'; echo c\nls\nls\n")
	check(t, err)
	want := []step{
		{"cat >a <<'END'", "cat >a <<'END'\n# text\nEND", []int{0}},
		{"false", "false # exits 1 2", []int{1, 2}},
		{"echo 'a", "echo 'a\nb'; echo c", []int{0}},
		{"ls", "ls", []int{0}},
		{"ls (2)", "ls", []int{0}},
	}
	if encode(s.Steps) != encode(want) || !s.Root {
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

func TestFlagKeepsItsFactsButNotItsWords(t *testing.T) {
	const page = `.SS "farm run"
.TP
\fB\-\-jobs, \-j N\fR
run at most N inputs at once (default: 4). See \-\-cpus
.TP
\fB\-\-cpus N\fR
give each task N CPUs
.TP
\fB\-\-here\fR
run in this folder
.TP
\fB\-\-addr ADDRESSES\fR
connect to ADDRESSES; may be repeated [$FARM_ADDR]
.TP
\fB\-\-engine ENGINE\fR
use ENGINE (default for new ones: vm)
`
	for _, c := range []struct {
		what  string
		edits []string // pairs of old and new text
		want  string
	}{
		{"other words", []string{"run at most N inputs at once", "limit the job to N tasks", `. See \-\-cpus`, ""}, ""},
		{"moved default", []string{" (default: 4)", "", "at most N", "at most N (default: 4)"}, ""},
		{"new alias", []string{`\-here`, `\-here, \-H`}, ""},
		{"swapped names", []string{`\-\-jobs, \-j`, `\-j, \-\-jobs`}, ""},
		{"new list", []string{"N CPUs", "N CPUs; may be repeated"}, ""},
		{"other name", []string{`\-here`, `\-local`}, "--here of run: - the flag exists;"},
		{"lost alias", []string{`, \-j N`, " N"}, "--jobs of run: - the same as -j;-j of run: - the flag exists;"},
		{
			"alias of another flag", []string{`\-jobs, \-j N\fR`, "\\-jobs N\n(default: 4)\n.TP\n-j N"},
			"--jobs of run: - the same as -j;-j of run: - the same as --jobs;",
		},
		{"other type", []string{`\-cpus N`, `\-cpus SIZE`}, "--cpus of run: - argument: N\n+ argument: SIZE;"},
		{"new argument", []string{`\-here`, `\-here FOLDER`}, "--here of run: - argument: none\n+ argument: FOLDER;"},
		{"lost argument", []string{`\-cpus N`, `\-cpus`}, "--cpus of run: - argument: N\n+ argument: none;"},
		{"lost list", []string{"; may be repeated", ""}, "--addr of run: - may be repeated;"},
		{"lost variable", []string{" [$FARM_ADDR]", ""}, "--addr of run: - [$FARM_ADDR];"},
		{"other default", []string{"ones: vm", "ones: yaegi"}, "--engine of run: - (default for new ones: vm)\n+ (default for new ones: yaegi);"},
		{"new default", []string{"N CPUs", "N CPUs (default: 2)"}, "--cpus of run: - (no default)\n+ (default: 2);"},
		{"lost default", []string{" (default for new ones: vm)", ""}, "--engine of run: - (default for new ones: vm)\n+ (no default);"},
	} {
		edited := strings.NewReplacer(c.edits...).Replace(page)
		got := ""
		for _, d := range compareFlags(parseManPage(page), parseManPage(edited)) {
			got += d.step + ": " + d.lines + ";"
		}
		if got != c.want || edited == page {
			t.Errorf("%s: the differences are %q, not %q, for\n%s", c.what, got, c.want, edited)
		}
	}
}

func TestOldNodesAllowTheOutcomesOfBothVersions(t *testing.T) {
	s, err := parseCase("first\nsecond\nthird\n")
	check(t, err)
	printing := func(words string) (records []record) {
		for word := range strings.FieldsSeq(strings.Repeat(words+" ", rounds)) {
			records = append(records, record{Stdout: word + "\n"})
		}
		return records
	}
	release := printing("old old old")
	known := compareRecords(s, release, printing("new new new"))
	got := without(compareRecords(s, release, printing("old new neither")), known)
	if want := []difference{{step: "third", lines: "- |old|\n+ |neither|"}}; !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}

func TestEntryAcceptsOnlyItsDifference(t *testing.T) {
	accepted, err := parseAccepted("the changelog announces it: It counts from two.\n@ old case\n$ count\n- 1\n+ 2\n")
	check(t, err)
	pinned := difference{step: "count", lines: "- 1\n+ 2"}
	for name, c := range map[string]struct {
		found      map[string][]difference
		complaints int
	}{
		"the same":      {map[string][]difference{"old": {pinned}}, 0},
		"stale":         {nil, 1},
		"another value": {map[string][]difference{"old": {{step: "count", lines: "- 1\n+ 3"}}}, 2},
		"another step":  {map[string][]difference{"old": {pinned, {step: "sum", lines: pinned.lines}}}, 1},
		"on old nodes":  {map[string][]difference{"old": {pinned}, "old" + nodesSuffix: {pinned}}, 1},
	} {
		got := verdict("case", c.found, accepted)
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
		if entry.version() != released.Last.Version {
			t.Errorf("%s:%d: remove this entry, which is not about release %s", acceptedFile, entry.line, released.Last.Version)
		}
		named := func(st step) bool { return st.Name == entry.step }
		if strings.HasPrefix(entry.caseName, "corpus/") && !slices.ContainsFunc(corpus[entry.caseName].Steps, named) {
			t.Errorf("%s:%d: %s has no command %s", acceptedFile, entry.line, entry.caseName, entry.step)
		}
	}
}
