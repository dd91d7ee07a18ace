package assist

import (
	"strings"
	"testing"
)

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
