package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// readingVerbs must contain only existing verbs.
func TestReadingVerbs(t *testing.T) {
	verbs := verbsByPath(allCommands(), "")
	for _, path := range readingVerbs {
		if verbs[path] == nil {
			t.Errorf("%s is not a verb", path)
		}
	}
	for _, path := range []string{"set", "exec", "map", "submit"} {
		if slices.Contains(readingVerbs, path) {
			t.Errorf("%s does not only read", path)
		}
	}
}

func TestReadingVerbsCreateNoFarm(t *testing.T) {
	tier.Nightly(t)
	dir := t.TempDir()
	for _, args := range [][]string{{"get", "c0", "a"}, {"status"}, {"ns", "list"}, {"task", "show", "x"}} {
		r := runProcess(t, dir, "", args...)
		if r.code != exitUnreachable || r.out != "" || !strings.Contains(r.err, "neither this folder nor one above it has a local farm") {
			t.Errorf("%q: %+v", args, r)
		}
	}
	if list, err := os.ReadDir(dir); err != nil || len(list) > 0 {
		t.Errorf("left behind: %v, %v", list, err)
	}
}
