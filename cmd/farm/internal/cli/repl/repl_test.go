package repl

import (
	"slices"
	"strings"
	"testing"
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
		var typed, script cellBuffer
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

func TestCommandsAreCompleted(t *testing.T) {
	for head, want := range map[string][]string{":u": {":undo"}, ":t": {":timeout ", ":type "}, ":x": nil} {
		if start, got := new(repl).complete(t.Context(), head); start != 0 || !slices.Equal(got, want) {
			t.Errorf("%q: %d %q", head, start, got)
		}
	}
}
