package compat

import (
	"errors"
	"testing"

	"farm/internal/dev/released"
)

// releaseBinary returns the path of the farm command of a release. If the Git history is
// incomplete, it skips the test.
func releaseBinary(t *testing.T, r released.Release) string {
	t.Helper()
	binary, err := r.Binary(t.Context())
	if errors.Is(err, released.ErrNoHistory) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return binary
}
