package main

import (
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

func TestBackupOfALocalFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	from, to := t.TempDir(), t.TempDir()
	startFarm(t, from)
	run := func(dir, stdin string, code int, args ...string) string {
		t.Helper()
		r := runProcess(t, dir, stdin, args...)
		if r.code != code {
			t.Fatalf("farm %q: %+v", args, r)
		}
		return r.out
	}
	key := filepath.Join(from, "backup.key")
	public := strings.TrimSpace(run(from, "", 0, "backup", "key", key))
	run(from, "", 0, "exec", "a", "n := 21\nfunc twice() int { return 2 * n }")
	file := run(from, "", 0, "backup", "--key", public, "-")
	run(to, file, exitFailed, "backup", "verify", "-")
	taken := run(to, file, 0, "backup", "verify", "--key", key, "-o", "{{.taken}}", "-")

	run(from, file, exitRefused, "restore", "--key", key, "-")
	run(from, file, exitRefused, "restore", "--key", key, "--ns", "a", "-")
	run(from, file, 0, "restore", "--key", key, "--ns", "a", "--as", "b", "-")
	runProcess(t, from, "", "exec", "b", "twice()").check(t, 0, "42\n", "")

	run(to, "", exitUnreachable, "backup", "file")
	run(to, file[:len(file)-1], exitFailed, "restore", "--key", key, "-")
	if left, _ := filepath.Glob(to + "/*"); len(left) > 0 {
		t.Errorf("failed commands left %q", left)
	}
	run(to, file, 0, "restore", "--key", key, "-")
	startFarm(t, to)
	runProcess(t, to, "", "exec", "a", "twice()").check(t, 0, "42\n", "")
	runProcess(t, to, "", "status", "-o", "{{.security}} {{.restored_from}}").check(t, 0, "secured "+taken, "")
}

func TestBackupUsage(t *testing.T) {
	tier.Nightly(t)
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"backup --key= f":                 "contains no key",
		"backup --key age1typo f":         "has a typo",
		"backup --key AGE-SECRET-KEY-1 f": "into a file",
		"backup --keep 0 d":               "at least 1",
		"backup --json -":                 "standard output",
		"backup --data a, f":              "empty name",
		"restore --data= -":               "is empty",
		"restore --ns a --data d -":       "either",
		"restore --keep-tokens -":         "needs --data",
		"restore --ns a --paused -":       "either",
		"restore --unpause -":             "takes no file",
		"restore --unpause --dir d":       "--dir",
		"restore --interrupted=retry -":   "queue or fail",
		"restore --data d --secret= -":    "--secret",
	} {
		if r := farmCommand(t.Context(), t, newFakeFarm(t), "", strings.Fields(line)...); r.code != exitUsage || !strings.Contains(r.err, want) {
			t.Errorf("%s: %+v", line, r)
		}
	}
}
