package main

import "testing"

func TestFirstDifference(t *testing.T) {
	const before = "package p\n\n// F adds.\nfunc F(a int) int {\n\treturn a + 1 // one\n}\n"
	for _, c := range []struct {
		name, before, after string
		line                int
	}{
		{"same", before, before, 0},
		{"comment", before, "package p\n\n// F returns a+1.\n// It does.\nfunc F(a int) int {\n\treturn a + 1\n}\n", 0},
		{"layout", before, "package p\n\nfunc F(a int) int { return a + 1; }\n", 0},
		{"operator", before, "package p\n\nfunc F(a int) int {\n\treturn a - 1\n}\n", 4},
		{"name", before, "package p\n\nfunc G(a int) int {\n\treturn a + 1\n}\n", 3},
		{"less", before, "package p\n", 1},
		{"more", "package p\n", before, 4},
		{"text that looks like a comment", "package p\nvar s = `// a`\n", "package p\nvar s = `// b`\n", 2},
		{"directive", "//go:build linux\n\npackage p\n", "//go:build darwin\n\npackage p\n", 1},
		{"output", "package p\nfunc E() {\n\t// Output:\n\t// 1\n}\n", "package p\nfunc E() {\n\t// Output:\n\t// 2\n}\n", 4},
	} {
		if got := firstDifference([]byte(c.before), []byte(c.after)); got != c.line {
			t.Errorf("%s: line %d, want %d", c.name, got, c.line)
		}
	}
}
