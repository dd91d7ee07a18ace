package main

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// A null for a number stops the command in a data file. In an argument it becomes 0, with a warning.
func TestNullForANumberIsReported(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	startFarm(t, dir)
	writeTree(t, dir, map[string]string{"f.go": "func Half(x float64) float64 { return x / 2 }\n", "t.json": "[12, null, 18]\n"})
	for _, c := range []struct {
		command   string
		code      int
		out, says string
	}{
		{"exec n temps:=[]float64{}", 0, "", ""},
		{"map --call Half --in t.json f.go", exitUsage, "", "line 1 is null"},
		{"map --call Half --rows empty=skip --in t.json f.go", 0, "6\n9\n", "has left out 1 of its rows"},
		{"map --call Half --rows empty=keep --in t.json f.go", 0, "6\n0\n9\n", ""},
		{"set --in t.json n temps", exitUsage, "", `has null at "[1]"`},
		{"get n temps", 0, "[]\n", ""},
		{"set n temps [null,3]", 0, "", `has null at "[0]"`},
		{"get n temps", 0, "[0,3]\n", ""},
		{"set n temps null", 0, "", ""},
	} {
		r := runProcess(t, dir, "", strings.Fields(c.command)...)
		if r.code != c.code || r.out != c.out || !strings.Contains(r.err, c.says) || (c.says == "" && r.err != "") {
			t.Errorf("%s: %+v, want exit code %d, %q and the message %q", c.command, r, c.code, c.out, c.says)
		}
	}
}
