package main

import (
	"os"
	"runtime/debug"

	"farm/internal/work/resources/offer"
)

// A node that a test starts with GOMEMLIMIT takes its machine to be just large enough for that
// heap. So tests of refusals need only small values. A real limit of that size would also end the
// processes of the node's worker.
func init() {
	if os.Getenv(farmEnv) == "" || os.Getenv("GOMEMLIMIT") == "" {
		return
	}
	small := offer.Machine{Memory: debug.SetMemoryLimit(-1) / 2 * 3}
	offer.Enforced = func() offer.Machine { return small }
}
