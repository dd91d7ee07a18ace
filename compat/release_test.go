package compat

import (
	"errors"
	"testing"

	"farm/internal/released"
)

const release = released.Version

// releaseBinary returns the path of the farm command of the release. If the Git history is
// incomplete, it skips the test.
func releaseBinary(t *testing.T) string {
	t.Helper()
	binary, err := released.Binary(t.Context())
	if errors.Is(err, released.ErrNoHistory) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return binary
}
