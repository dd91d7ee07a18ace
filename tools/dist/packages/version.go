package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/mod/semver"
)

// sourceTime returns SOURCE_DATE_EPOCH, or the time of the commit.
func sourceTime(checkout string) (t time.Time, err error) {
	text := os.Getenv("SOURCE_DATE_EPOCH")
	if text == "" {
		if text, err = output(checkout, nil, "git", "log", "-1", "--no-show-signature", "--format=%ct"); err != nil {
			return t, fmt.Errorf("without Git, set VERSION and SOURCE_DATE_EPOCH: %w", err)
		}
	}
	seconds, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return t, fmt.Errorf("SOURCE_DATE_EPOCH is %q, not a number of seconds", text)
	}
	return time.Unix(seconds, 0).UTC(), nil
}

// gitVersion returns the tag of the commit. For other commits, and for a checkout with changes, it
// returns a version that package managers sort after the previous tag, and by time.
func gitVersion(checkout string, committed time.Time) (string, error) {
	describe := func(args ...string) (string, error) {
		return output(checkout, nil, "git", append([]string{"describe", "--tags", "--match=v[0-9]*"}, args...)...)
	}
	tag, err := describe("--abbrev=0")
	if err != nil {
		tag = "v0.0.0"
	} else if exact, _ := describe("--dirty"); exact == tag {
		return tag, nil
	}
	// With all tags excluded, Git prints only the hash of the commit.
	commit, err := describe("--exclude=*", "--always", "--abbrev=8", "--dirty=.dirty")
	return tag + "+" + committed.Format("20060102150405") + "." + commit, err
}

// parseVersion returns a semantic version without its "v".
func parseVersion(text string) (string, error) {
	v := "v" + strings.TrimPrefix(text, "v")
	if semver.Canonical(v)+semver.Build(v) != v {
		return "", fmt.Errorf("the version %q must have the form v1.2.3 or v1.2.3-rc.1", text)
	}
	return v[1:], nil
}

// packageVersion converts a version for dpkg and rpm, which sort 1.0.0~rc.1 before 1.0.0.
func packageVersion(version string) string { return strings.ReplaceAll(version, "-", "~") }
