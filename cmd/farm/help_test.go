package main

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/cmd/farm/internal/cli/cmdline"
	"farm/cmd/farm/internal/cli/manual"
	"farm/cmd/farm/internal/view/console"
	"farm/internal/base/text/present"
	"farm/internal/testutil/tier"
)

const (
	screenLines  = 32 // the most lines of -h, at 80 columns
	maxUngrouped = 10 // the most flags in one list
)

// visiblePages returns the pages of farm itself and of all visible commands.
func visiblePages() []manual.Page {
	pages := manual.Pages((&app{io: &console.Streams{}}).newCLI(nil))
	return slices.DeleteFunc(pages, func(p manual.Page) bool { return p.Command.Hidden })
}

// helpText returns the output of a command line on a terminal with this width. 0 stands for a pipe.
func helpText(t *testing.T, width int, line string) string {
	t.Helper()
	var out, errs strings.Builder
	a := fakeApp(t, nil, &console.Streams{Out: &out, Err: &errs, Width: width})
	if code := a.run(t.Context(), strings.Fields(line)); code != exitDone || errs.Len() > 0 {
		t.Errorf("%s: exit %d, %q", line, code, &errs)
	}
	return out.String()
}

// TestHelp shows the layout of each kind of page. TestReference has the texts of all commands.
func TestHelp(t *testing.T) {
	for _, name := range []string{"farm", "farm map", "farm run", "farm job", "farm worker"} {
		file := filepath.Join("help", strings.ReplaceAll(name, " ", "-"))
		golden(t, file+".txt", helpText(t, 0, name+" --help"))
		golden(t, file+".short.txt", helpText(t, 0, name+" -h"))
	}
	for _, c := range allCommands() {
		if c.Category == "" && !c.Hidden {
			t.Errorf("farm %s is in none of the groups", c.Name)
		}
	}
}

func TestHelpBeginsWithSentenceAndExamples(t *testing.T) {
	tier.Nightly(t)
	for _, p := range visiblePages() {
		opening := regexp.MustCompile(`^[A-Z][^.\n]+\.\n\nEXAMPLES\n(  #.*\n)?  [^#\n]*` + p.Name())
		for _, flag := range []string{" -h", " --help"} {
			if text := helpText(t, 0, p.Name()+flag); !opening.MatchString(text) {
				t.Errorf("%s%s:\n%s", p.Name(), flag, text)
			}
		}
	}
}

func TestHelpFitsTheTerminal(t *testing.T) {
	for _, p := range visiblePages() {
		for width, most := range map[int]int{0: 80, 56: 56, 250: 100} {
			text := helpText(t, width, p.Name()+" -h") + helpText(t, width, p.Name()+" --help")
			for line := range strings.SplitSeq(text, "\n") {
				if present.Columns(line) > most {
					t.Errorf("%s has more than %d columns: %s", p.Name(), most, line)
				}
			}
		}
		if n := strings.Count(helpText(t, 0, p.Name()+" -h"), "\n"); n > screenLines {
			t.Errorf("%s -h has %d lines; choose its mainFlags in package manual", p.Name(), n)
		}
	}
}

// A user can paste examples that a narrow terminal has wrapped.
func TestHelpWrapsExamplesForTheShell(t *testing.T) {
	tier.Nightly(t)
	var wrapped, plain strings.Builder
	for path, examples := range manual.Examples() {
		if path == "completion" || path == "manual" { // their output does not reach the test
			continue
		}
		wrapped.WriteString(strings.TrimPrefix(strings.Split(helpText(t, 20, "farm help "+path), "\n\n")[1], "EXAMPLES"))
		for _, e := range examples {
			plain.WriteString(e.Line + "\n")
		}
	}
	words := func(script string) string {
		cmd := exec.Command("bash", "-ec", `seq() { :; }; farm() { printf '<%s>' "$@"; echo; }`+"\n"+script)
		cmd.Dir = t.TempDir()
		cmd.Env = []string{"PATH=" + cmd.Dir}
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return string(out)
	}
	if got, want := words(wrapped.String()), words(plain.String()); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

func TestHelpHasEachFlagAndVerbOnce(t *testing.T) {
	tier.Nightly(t)
	for _, p := range visiblePages() {
		text := helpText(t, 0, p.Name()+" --help")
		for _, f := range p.Command.Flags {
			want := 0
			if slices.Contains(p.Command.VisibleFlags(), f) {
				want = 1
			}
			form, _, _ := strings.Cut(cmdline.FlagText(f), "\t")
			if n := strings.Count(text, "\n  "+form+"  "); n != want {
				t.Errorf("%s lists %s %d times, want %d", p.Name(), form, n, want)
			}
		}
		for _, verb := range p.Command.VisibleCommands() {
			if n := strings.Count(text, "\n  "+verb.Name+"  "); n != 1 {
				t.Errorf("%s lists %s %d times", p.Name(), verb.Name, n)
			}
		}
	}
}

func TestHelpGroupsTheFlagsOfLargeCommands(t *testing.T) {
	for _, p := range visiblePages() {
		if len(p.Command.VisibleFlags()) <= maxUngrouped {
			continue
		}
		if _, left, found := strings.Cut(helpText(t, 0, p.Name()+" --help"), "\nFLAGS\n"); found {
			t.Errorf("add these flags of %s to flagGroups in package manual:\n%s", p.Name(), left)
		}
	}
}

func TestHelpOfConfusableFlags(t *testing.T) {
	about := map[string]string{}
	for _, p := range visiblePages() {
		for _, s := range p.Full() {
			for _, item := range s.Blocks[len(s.Blocks)-1].Items {
				about[p.Path+" "+strings.TrimSuffix(strings.Fields(item.Name)[0], ",")] = item.About
			}
		}
	}
	pointsTo := func(path, from, to string) {
		if text := about[path+" "+from]; !regexp.MustCompile(" " + to + `([ .,;]|$)`).MatchString(text) {
			t.Errorf("farm %s %s does not name %s: %q", path, from, to, text)
		}
	}
	const jobs = "--file/--files --in/--files --continue/--id --reuse/--id --keep/--keep-files --out/--out-dir --out/-o --retries/--max-failures --jobs/--cpus"
	const tasks = "--keep/--keep-files --timeout/--deadline"
	for path, pairs := range map[string]string{
		"map": jobs, "run": jobs, "submit": tasks, "cron add": tasks, "job results": "--out/--out-dir",
		"node": "--allow/--grant", "worker": "--allow/--grant", "restore": "--data/--dir",
	} {
		for pair := range strings.FieldsSeq(pairs) {
			a, b, _ := strings.Cut(pair, "/")
			pointsTo(path, a, b)
			pointsTo(path, b, a)
		}
	}
	pointsTo("run", "--tag", "--tags")
	pointsTo("map", "--tags", "--tag")
}

func TestHelpHasSeveralSpellings(t *testing.T) {
	tier.Nightly(t)
	for line, same := range map[string]string{
		"": "-h", "help": "--help", "help help": "--help", "job": "job --help", "job wait -h": "job wait --help", "job help": "job --help",
		"help map": "map --help", "map -help": "map --help", "-h map": "map -h", "map --call F -h": "map -h",
		"--timeout 1s map -h": "map -h", "help go": "go --help",
		"help ns export": "ns export --help", "--help task ls": "task list --help", "job help wait": "job wait --help",
		"-h node drain": "node drain -h", "help backup verify": "backup verify --help", "help jupyter kernel": "jupyter kernel --help",
	} {
		if got, want := helpText(t, 0, "farm "+line), helpText(t, 0, "farm "+same); got != want {
			t.Errorf("farm %s differs from farm %s:\n%s", line, same, got)
		}
	}
	if r := farmCommand(t.Context(), t, nil, "", "help", "backup", "nonsense"); r.code != exitUsage || !strings.Contains(r.err, "nonsense") {
		t.Errorf("%+v", r)
	}
}

func TestHelpLeavesTheFlagsOfACommand(t *testing.T) {
	tier.Nightly(t)
	r := farmCommand(t.Context(), t, nil, "a\n", "run", "--preview", "--", "df", "-h", "--help", "{}")
	r.check(t, exitDone, "df -h --help a\n", "farm: standard input: lines of text\n")
}
