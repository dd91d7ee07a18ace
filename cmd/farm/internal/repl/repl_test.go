package repl

import (
	"slices"
	"strings"
	"testing"

	"farm/namespace"
)

func TestEntry(t *testing.T) {
	for _, x := range []struct {
		name          string
		lines         []string // ^ marks a pasted line
		typed, script []string // expected cells and commands, from a terminal and from a script
	}{
		{"lines", []string{"x := 1", "x"}, []string{"x := 1\n", "x\n"}, []string{"x := 1\nx\n"}},
		{"blank between", []string{"x := 1", "", "x", ""}, []string{"x := 1\n", "\n", "x\n", "\n"}, []string{"x := 1\n\n", "x\n\n"}},
		{"bracket", []string{"f(", "1)", ""}, []string{"f(\n1)\n", "\n"}, []string{"f(\n1)\n\n"}},
		{"blank in bracket", []string{"f({", "", "})", ""}, []string{"f({\n\n", "})\n", "\n"}, []string{"f({\n\n})\n\n"}},
		{"blank in string", []string{"s := `a", "", "b`"}, []string{"s := `a\n\nb`\n"}, []string{"s := `a\n\nb`\n"}},
		{"operator", []string{"1 +", "2"}, []string{"1 +\n2\n"}, []string{"1 +\n2\n"}},
		{"operator given up", []string{"1 +", "", "2"}, []string{"1 +\n\n", "2\n"}, []string{"1 +\n\n", "2\n"}},
		{"command", []string{"x", ":vars", "  :quit"}, []string{"x\n", "", ":vars", "", "  :quit"}, []string{"x\n", ":vars", "", "  :quit"}},
		{"no command", []string{"s := `", ":vars`"}, []string{"s := `\n:vars`\n"}, []string{"s := `\n:vars`\n"}},
		{"paste", []string{"^type A []B", "^", "^type B []A", "^", "", "1"}, []string{"type A []B\n\ntype B []A\n\n\n", "1\n"}, nil},
		{"paste and type", []string{"^func f() {", "^", "}"}, []string{"func f() {\n\n}\n"}, nil},
	} {
		var typed, script entry
		var cells, scripted []string
		for _, line := range x.lines {
			text, pasted := strings.CutPrefix(line, "^")
			cells = append(cells, typed.addTypedLine(text, pasted)...)
			scripted = append(scripted, script.addScriptLine(text)...)
		}
		if rest := script.take(); rest != "" {
			scripted = append(scripted, rest)
		}
		if !slices.Equal(cells, x.typed) || typed.text != "" {
			t.Errorf("%s, typed: %q, left %q", x.name, cells, typed.text)
		}
		if x.script != nil && !slices.Equal(scripted, x.script) {
			t.Errorf("%s, in a script: %q", x.name, scripted)
		}
	}
}

func TestAnnotate(t *testing.T) {
	sources := map[string]string{"": "a := 1\n\tb := é + nope\nf(", "f": "func f() {\n\tg()\n}"}
	find := func(name string) string { return sources[name] }
	for _, x := range []struct{ msg, want string }{
		{"1:6: bad", "   1 | a := 1\n     |      ^ bad\n"},
		{"2:12: undefined: nope", "   2 | \tb := é + nope\n     | \t         ^ undefined: nope\n"}, // the position counts bytes, not columns
		{"3:3: expected )", "   3 | f(\n     |   ^ expected )\n"},
		{"3:2: too many\n\thave (int)\n\twant ()", "   3 | f(\n     |  ^ too many\n     |   have (int)\n     |   want ()\n"},
		{"in f 2:2: undefined: g", "in f:\n   2 | \tg()\n     | \t^ undefined: g\n"},
		{"in gone 2:2: x", "in gone 2:2: x\n"},
		{"99:1: beyond", "beyond\n"},
		{"no place", "no place\n"},
	} {
		if got := annotate(x.msg, find); got != x.want {
			t.Errorf("%q:\n%s", x.msg, got)
		}
	}
	if got := withStack("panic: p", []string{"f:2", "f:2", "T.M:3", "cell:1", "1:28"}); got != "panic: p\n\tin f\n\tin T.M\n\tin the cell\n" {
		t.Errorf("stack:\n%s", got)
	}
	if got := withStack("lost", nil); got != "lost\n" {
		t.Errorf("no stack: %q", got)
	}
	long := strings.Repeat("é", 500) + "here" + strings.Repeat("x", 500)
	got := underline("", long, "1", "1001", "m")
	text, under, _ := strings.Cut(got, "\n")
	if i := strings.Index(text, "here"); i < 0 || len([]rune(text)) > maxShownLine+len(gutter)+2 || len([]rune(text[:i])) != strings.IndexByte(under, '^') {
		t.Errorf("a long line:\n%s", got)
	}
}

func TestCompletions(t *testing.T) {
	names, err := namespace.NewNames(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		head, before string
		start        int
		want         []string
	}{
		{":u", "", 0, []string{":undo"}},
		{":t", "", 0, []string{":type "}},
		{"x := appe", "", 5, []string{"append"}},
		{"sw", "", 0, []string{"switch"}},
		{"coun", "counter, county := 1, 2", 0, []string{"counter", "county"}},
		{"x.nope", "", 2, nil},
		{"f(", "", 2, nil},
		{"zzz", "", 0, nil},
	} {
		if start, got := replCompletions(x.head, x.before, names); start != x.start || !slices.Equal(got, x.want) {
			t.Errorf("%q: %d %q", x.head, start, got)
		}
	}
	if _, got := replCompletions("swi", "", nil); !slices.Equal(got, []string{"switch"}) {
		t.Errorf("without names: %q", got)
	}
}
