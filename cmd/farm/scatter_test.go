package main

import (
	"os"
	"testing"
)

func TestScatterAndGatherCommands(t *testing.T) {
	f := newFakeFarm(t)
	t.Chdir(t.TempDir())
	if err := os.WriteFile("xs.json", []byte("[1, 2,\n3, 4, 5]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(stdin string, args ...string) commandResult {
		t.Helper()
		return farmCommand(t.Context(), t, f, stdin, args...)
	}
	run("", "scatter", "c{0..2}", "xs", "xs.json").check(t, 0, "", "farm: 5 elements in 3 namespaces\n")
	if got := f.vars["c0"]["xs"] + f.vars["c1"]["xs"] + f.vars["c2"]["xs"]; got != "[1,2][3,4][5]" {
		t.Errorf("scattered %s", got)
	}
	run("", "gather", "c*", "xs").check(t, 0, "[1,2,3,4,5]\n", "")
	run("", "gather", "--lines", "c{2..1}", "xs").check(t, 0, "5\n3\n4\n", "")
	run("", "gather", "--json", "c{1..2}", "xs").check(t, 0, `{"key":"xs","elements":3,"namespaces":["c1","c2"],"values":[3,4,5]}`+"\n", "")
	run("\"a\"\n\n\"b\"\n", "scatter", "--json", "d{0..2}", "ws", "-").check(t, 0, `{"key":"ws","elements":2,"namespaces":["d0","d1","d2"]}`+"\n", "")
	run("", "get", "d{0..2}", "ws").check(t, 0, "d0: [\"a\"]\nd1: [\"b\"]\nd2: []\n", "")
	run("", "set", "c{0..2}", "n", "7").check(t, 0, "", "")
	run("", "gather", "c*", "n").check(t, 0, "[7,7,7]\n", "")
	run("", "remove", "c1", "n").check(t, 0, "", "")
	run("", "set", "c2", "n", "[7]").check(t, 0, "", "")
	run("", "gather", "c*", "n").check(t, exitUsage, "", "farm: c1: get n in c1: not found: namespace c1 has no variable n\n"+
		"farm: c2: invalid: n is a list, but in c0 it has type int, which is not a slice or array\nfarm: 2 of 3 failed\n")
	run("", "set", "c{0..", "n", "7").check(t, exitUsage, "", "farm: invalid: \"c{0..\" has an unmatched brace\n")
	run("", "exec", "c{0..99999}", "1").check(t, exitRefused, "", "farm: limit reached: \"c{0..99999}\" selects 100000 namespaces, the limit is 10000\n")
}
