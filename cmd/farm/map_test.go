package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"farm/internal/api"
	"farm/internal/testutil/tier"
)

func TestMapCommand(t *testing.T) {
	tier.Nightly(t)
	f := newFakeFarm(t)
	dir := t.TempDir()
	program, in, out := filepath.Join(dir, "p.go"), filepath.Join(dir, "in.jsonl"), filepath.Join(dir, "out.jsonl")
	for path, text := range map[string]string{
		program: "package p\n\nfunc F(n int) []int { return []int{n} }\nfunc G(n []int) int { return 1 }\n",
		in:      "1\n2\n\n 3 \n4",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(stdin string, args ...string) commandResult {
		t.Helper()
		return farmCommand(t.Context(), t, f, stdin, append([]string{"map", "--call", "F"}, args...)...)
	}
	want := "[1]\n[2]\n[3]\n[4]\n"
	run("", "--in", in, program).check(t, 0, want, "")
	run("1\n2\n3\n4\n", program).check(t, 0, want, "")
	run("", "--in", in, "--out", out, program).check(t, 0, "", "")
	if b, err := os.ReadFile(out); err != nil || string(b) != want {
		t.Errorf("--out: %q, %v", b, err)
	}
	run("", "--in", in, "--fold", "ns:G", program).check(t, 0, "{\n  \"sum\": 10\n}\n", "")
	before := len(f.submitted())
	r := run("1\n2\n{\n", program)
	if r.code != exitUsage || !strings.Contains(r.err, "input line 3 is not JSON") {
		t.Errorf("bad input: %+v", r)
	}
	f.mu.Lock()
	cancelled := slices.ContainsFunc(f.calls, func(c *api.Call) bool { return c.GetCancelJob() != nil })
	f.mu.Unlock()
	if !cancelled {
		t.Error("bad input: the job was not cancelled")
	}
	for _, s := range f.submitted()[before:] {
		if len(s.Work.Inputs) > 2 {
			t.Error("the bad line was submitted")
		}
	}
	if r := run("", "--in", in, "--fold", "ns:H", program); r.code != exitUsage || !strings.Contains(r.err, "declares no function H") {
		t.Errorf("%+v", r)
	}
}
