package examples

import (
	"os"
	"testing"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

// TestFaults runs a script under "farm dev --kill-every". Then it runs the guide's Go test in a
// module of its own, where the test must pass with the right handler, and fail with a faulty one.
func TestFaults(t *testing.T) {
	tier.Gate(t)
	bin := t.TempDir()
	if _, err := localfarm.Build(bin); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	runPage(t, "../docs/testing.md", "")
}
