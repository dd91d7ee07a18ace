package main

import (
	"testing"
	"time"

	"farm/tools/dist/internal/testcmd"
)

func TestLaterCommitsAreUpgrades(t *testing.T) {
	testcmd.Need(t, "dpkg")
	dir, previous := t.TempDir(), "0"
	for i, tag := range []string{"", "", "v1.0.0-rc.1", "", "v1.0.0", "", "v1.0.1"} {
		testcmd.Commit(t, dir)
		if tag != "" {
			testcmd.Run(t, dir, "git", "tag", tag)
		}
		text, err := gitVersion(dir, time.Unix(int64(i), 0))
		if err != nil || tag != "" && text != tag {
			t.Fatalf("tag %q: %q, %v", tag, text, err)
		}
		version, err := parseVersion(text)
		if err != nil {
			t.Fatal(err)
		}
		testcmd.Run(t, "", "dpkg", "--compare-versions", previous, "lt", packageVersion(version))
		previous = packageVersion(version)
	}
}

func TestWrongVersions(t *testing.T) {
	for _, text := range []string{"", "v1", "1.2", "latest", "1.2.3 -X", "1.2.3/.."} {
		if got, err := parseVersion(text); err == nil {
			t.Errorf("%q is the version %q", text, got)
		}
	}
}
