package main

import (
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// A null that becomes 0 does not stop a command, and each way in reports it.
func TestNullForANumberIsReported(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	startFarm(t, dir)
	writeTree(t, dir, map[string]string{"f.go": "func Half(x float64) float64 { return x / 2 }\n", "t.json": "[12, null, 18]\n"})
	for _, c := range []struct{ command, out, says string }{
		{"exec n temps:=[]float64{}", "", ""},
		{"map --call Half --in t.json f.go", "6\n0\n9\n", "line 1 has null"},
		{"set --in t.json n temps", "", `has null at "[1]"`},
		{"set n temps [null,3]", "", `has null at "[0]"`},
		{"get n temps", "[0,3]\n", ""},
		{"set n temps null", "", ""},
	} {
		r := runProcess(t, dir, "", strings.Fields(c.command)...)
		if r.code != 0 || r.out != c.out || !strings.Contains(r.err, c.says) || c.says == "" && r.err != "" {
			t.Errorf("%s: %+v, want %q and the message %q", c.command, r, c.out, c.says)
		}
	}
}
