package main

import (
	"fmt"
	"runtime"
	"testing"

	"farm/internal/api"
	"farm/internal/base/zones"
	"farm/internal/testutil/tier"
)

// Scripts take words of the line by their positions, so the level follows all words of the
// releases.
func TestVersionEndsWithTheLevel(t *testing.T) {
	tier.Nightly(t)
	released := fmt.Sprintf("farm %s %s %s/%s %s", versionText(), runtime.Version(), runtime.GOOS, runtime.GOARCH, zones.Describe())
	want := fmt.Sprintf("%s feature level %d\n", released, api.NewestLevel)
	for _, word := range []string{"version", "--version"} {
		farmCommand(t.Context(), t, nil, "", word).check(t, 0, want, "")
	}
}
