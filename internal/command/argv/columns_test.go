package argv

import (
	"strings"
	"testing"
)

func TestColumnsOfALine(t *testing.T) {
	const all = "a,b,first name,column4"
	for line, want := range map[string]string{
		"p|{b}|{#}": "b", "p|{b/.}|{a}|{print $1}": "a,b", "p|{a}|{first name}": "a,first name", "p|{a}|{4}": "a,column4",
		"p|{B}|${a}": "a,b", "p|{a}|{b.x}": all,
		"p": all, "p|{}|{a}": all, "p|{a}|{c}": all, "p|{a}|{1}": all, "p|{a}|{frist name}": all,
	} {
		template, err := Parse(strings.Split(line, "|"), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(template.Columns(strings.Split(all, ",")), ","); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}
