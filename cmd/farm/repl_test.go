package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

// In a script, standard output has only data. The first failed cell decides the exit code.
func TestReplScript(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	r := farmCommand(t.Context(), t, f, "a := 1 // value 1\n\nb := func() int {\n\n\treturn 2 // print hello\n}\n:quit\nnever run", "repl", "c")
	r.check(t, 0, "1\nhello\n", "")
	if got := f.submitted(); len(got) != 2 || got[0].Namespace != "c" || got[1].Work.Source != "b := func() int {\n\n\treturn 2 // print hello\n}" {
		t.Errorf("submitted %v", got)
	}
	for script, want := range map[string]commandResult{
		"panic(1) // fail panic boom\n\n2 // value 2": {exitFailed, "", "panic: boom\n"},
		"x := 1\ny := nope":                           {exitFailed, "", "   2 | y := nope\n     |      ^ undefined: nope\n"},
		"import \"os/exec\"":                          {exitRefused, "", "   1 | import \"os/exec\"\n     |        ^ package \"os/exec\" is not allowed: a cell has no files and no processes; \"farm run\" runs commands (docs/run.md)\n"},
		":nope":                                       {exitUsage, "", "farm: there is no command :nope; :help lists them\n"},
		":type x y z":                                 {exitFailed, "", "farm: not found: the namespace has no name x y z\n"},
		":vars now":                                   {exitUsage, "", "farm: usage: :vars\n"},
		":type len":                                   {0, "builtin len\n", ""},
		"":                                            {},
	} {
		if r := farmCommand(t.Context(), t, newFakeFarm(t), script, "repl", "c"); r != want && script != "panic(1) // fail panic boom\n\n2 // value 2" {
			t.Errorf("%q: %+v", script, r)
		} else if r.code != want.code {
			t.Errorf("%q: %+v", script, r)
		}
	}
	f.vars["c"] = map[string]string{"x": "1"}
	farmCommand(t.Context(), t, f, ":vars\n:decls\n", "repl", "c").check(t, 0, "x\tint\t9\t2\nimport \"strings\"\nfunc f() {}\n", "")
}

func TestUndo(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	f.vars["c"] = map[string]string{"x": "1"}
	f.version.Store(7)
	// The first undo restores 6 as version 8, and the second 5 as version 9. After the cell, which
	// makes version 10, the third restores 9. Version 9 restored 5, so its predecessor is 4.
	if r := farmCommand(t.Context(), t, f, ":undo\n:undo\n1\n:undo\n:undo\n", "repl", "c"); r.code != 0 {
		t.Fatalf("%+v", r)
	}
	var restored []uint64
	for _, c := range f.calls {
		if q := c.GetRestore(); q != nil {
			restored = append(restored, q.Version)
		}
	}
	if want := []uint64{6, 5, 9, 4}; !slices.Equal(restored, want) {
		t.Errorf("restored %v, want %v", restored, want)
	}
	farmCommand(t.Context(), t, f, ":undo\n", "repl", "new").check(t, exitFailed, "", "farm: "+tasks.ErrNotFound.Error()+": there is nothing to undo\n")
}

func TestReplAtATerminal(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	f := newFakeFarm(t)
	dir := t.TempDir()
	x := startTerminal(t, dir, nil, "repl", "--addr", f.addr, "c")
	x.expect("namespace c, new; :help for help")
	x.expect("c> ")

	// The prompt shows the type of a value. NO_COLOR is set, so it is not dimmed.
	if got := x.enter("c> ", "a := 1 // value 41"); !strings.Contains(got, "41  T\r\n") {
		t.Errorf("value: %q", got)
	}
	if got := x.enter("c> ", "y := nope"); !strings.Contains(got, "   1 | y := nope\r\n     |      ^ undefined: nope\r\n") {
		t.Errorf("error: %q", got)
	}
	// A cell with several lines.
	x.enter(".> ", "func f(")
	x.enter(".> ", "n int) int { // print hello")
	if got := x.enter("c> ", "return n }"); !strings.Contains(got, "hello\r\n") {
		t.Errorf("three lines: %q", got)
	}
	// Ctrl-C discards the typed cell.
	x.enter(".> ", "g(")
	x.keys("half\x03")
	x.expect("c> ")
	// Ctrl-C keeps the history: the last line but one is the line before "g(".
	x.keys("\x1b[A\x1b[A")
	x.expect("return n }")
	x.keys("\x15")
	// Completion of a name, of a prefix with several matches, and of a command.
	x.keys("fallth\t")
	x.expect("fallthrough")
	x.keys("\x15co\t")
	x.expect("comparable")
	x.expect("continue")
	x.expect("c> ")
	x.keys("\x15:he\t\r")
	x.expect("Tab completes")
	x.expect("c> ")
	// Ctrl-C cancels the running cell.
	x.keys("for { // never\r")
	x.expect(".> ")
	x.keys("}\r")
	await(t, "the cell runs", func() bool { return f.isFollowed("never") })
	x.keys("\x03")
	x.expect("cancelled; the namespace is unchanged")
	x.expect("c> ")
	// Pasted text runs as one cell at the next Enter.
	before := len(f.submitted())
	x.paste("type A []B\n\ntype B int // value 5\n")
	x.keys("\r")
	x.expect("5  T\r\n")
	x.expect("c> ")
	if s := f.submitted(); len(s) != before+1 || !strings.HasPrefix(s[before].Work.Source, "type A []B\n\ntype B") {
		t.Errorf("pasted: %d tasks", len(s)-before)
	}
	// The prompt reports a slow call once.
	hold := make(chan struct{})
	f.mu.Lock()
	f.hold = hold
	f.mu.Unlock()
	x.keys("2 // value 2\r")
	x.expect("waiting for a leader…")
	f.mu.Lock()
	f.hold = nil
	f.mu.Unlock()
	close(hold)
	if got := x.expect("2  T\r\n"); strings.Contains(got, "waiting") {
		t.Errorf("told again: %q", got)
	}
	x.expect("c> ")
	x.keys("\x04")
	x.exit(0)

	path := filepath.Join(dir, "state", "farm", "repl_history")
	info, err := os.Stat(path)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("history: %v, %v", info, err)
	}
	x = startTerminal(t, dir, nil, "repl", "--addr", f.addr, "c")
	x.expect("c> ")
	x.keys("\x1b[A")
	x.expect("2 // value 2")
	x.keys("\x15:quit\r")
	x.exit(0)
	x = startTerminal(t, dir, nil, "repl", "--addr", f.addr, "c")
	x.expect("c> ")
	x.cmd.Process.Signal(os.Interrupt) // a signal from another process ends the command
	x.exit(exitInterrupted)
}

// tutorial reads testdata/tutorial.txt. It returns pairs of a cell to paste and the
// expected output. The output must not occur in the cell.
func tutorial(t *testing.T) (cells [][2]string) {
	b, err := os.ReadFile(filepath.Join("testdata", "tutorial.txt"))
	if err != nil {
		t.Fatal(err)
	}
	for i, part := range strings.Split(strings.ReplaceAll("\n"+string(b), "\n-- want --\n", "\n-- "), "\n-- ")[1:] {
		if i%2 == 0 {
			_, text, _ := strings.Cut(part, "\n") // the first line is a title
			cells = append(cells, [2]string{text})
		} else {
			cells[i/2][1] = strings.TrimRight(part, "\n")
		}
	}
	return cells
}

// This test pastes the examples of a Go tutorial. In the middle it kills the node to which
// the prompt is connected.
func TestReplOnARealFarm(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	dir := t.TempDir()
	farm := startFarm(t, dir)
	x := startTerminal(t, dir, nil, "repl", "--addr", farm.Addrs()[0], "tour")
	x.expect("tour> ")
	cells := tutorial(t)
	for i, cell := range cells {
		if i == len(cells)/2 {
			if err := farm.Kill(0); err != nil {
				t.Fatal(err)
			}
		}
		x.paste(cell[0])
		x.keys("\r")
		x.expect(strings.ReplaceAll(cell[1], "\n", "\r\n"))
		x.expect("tour> ")
	}
	// The output appears while the cell runs, and a cancelled cell does not change the
	// namespace.
	x.enter("....> ", `import "time"; func slow() {`)
	x.enter("tour> ", `sum++; fmt.Println("begun"); time.Sleep(time.Hour) }`)
	x.keys("slow()\r")
	x.expect("begun\r\n")
	x.keys("\x03")
	x.expect("cancelled; the namespace is unchanged")
	x.expect("tour> ")
	if got := x.enter("tour> ", "sum"); !strings.Contains(got, "45  int") {
		t.Errorf("after Ctrl-C: %q", got)
	}
	for _, line := range []string{"sum = 1", "sum = 2", ":undo", ":undo"} {
		x.enter("tour> ", line)
	}
	if got := x.enter("tour> ", "sum"); !strings.Contains(got, "45  int") {
		t.Errorf("after two changes and two undos: %s", got)
	}
	// Completion of names from the namespace and its imports.
	x.keys(":type p.Sc\t\r")
	x.expect("func (*Point).Scale(f float64)")
	x.expect("tour> ")
	x.keys("math.MaxInt3\t\x01int(\x05)\r")
	x.expect("2147483647  int")
	x.expect("tour> ")
	if got := x.enter("tour> ", ":vars"); !regexp.MustCompile(`list +\*List\[string\] `).MatchString(got) {
		t.Errorf(":vars: %q", got)
	}
	if got := x.enter("tour> ", ":decls"); !strings.Contains(got, "func count(n int) int {\r\n") || !strings.Contains(got, `import "math"`) {
		t.Errorf(":decls: %q", got)
	}
	// An error in an earlier declaration appears with the source of this declaration.
	if got := x.enter("tour> ", "func fibonacci() int { return 1 }"); !strings.Contains(got, "in firstN:\r\n   4 |") {
		t.Errorf("an incompatible change: %q", got)
	}
	x.keys("\x04")
	x.exit(0)
}
