package compat

import (
	"errors"
	"testing"

	"farm/internal/released"
)

// releaseBinary returns the path of the farm command of the last release. If the Git history is
// incomplete, it skips the test.
func releaseBinary(t *testing.T) string {
	t.Helper()
	binary, err := released.Last.Binary(t.Context())
	needHistory(t, err)
	return binary
}

// releaseFile returns a file of the source of the last release, or skips the test like
// releaseBinary.
func releaseFile(t *testing.T, path string) []byte {
	t.Helper()
	content, err := released.Last.ReadFile(t.Context(), path)
	needHistory(t, err)
	return content
}

// needHistory ends the test after an error of package released.
func needHistory(t *testing.T, err error) {
	t.Helper()
	if errors.Is(err, released.ErrNoHistory) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
}
