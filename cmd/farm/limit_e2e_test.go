package main

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// testLimit runs commands that fail if another one of their job runs.
func (f commandFarm) testLimit(t *testing.T) {
	alone := fmt.Sprintf("mkdir %s/lock && sleep 0.1 && rmdir %[1]s/lock && echo {i}", t.TempDir())
	f.run(t, "", "run -j1 --id alone --key k --grid i=1..4 --shell --", alone).check(t, 0, "1\n2\n3\n4\n", "")
	f.run(t, "", "job show alone").printsPart(t, "1 at once (-j)")
	f.run(t, "", "run --id alone --grid i=1..4 --shell --", alone).prints(t, "1\n2\n3\n4\n")
	f.run(t, "", "job show -o {{.concurrency}} alone").prints(t, "1\n")
	f.run(t, "", "run -j 0 --id alone --grid i=1..4 --shell --", alone).prints(t, "1\n2\n3\n4\n")
	if r := f.run(t, "", "job show alone"); r.code != 0 || strings.Contains(r.out, "(-j)") {
		t.Errorf("after -j 0: %v", r)
	}
	f.run(t, "a\n", "run --jobs 5000 -- echo {}").has(t, 0, "-j 5000: the workers for this job have only")
}

// testTimers checks that commands do not inherit the timer slack of a node.
func (f commandFarm) testTimers(t *testing.T) {
	f.run(t, "", "run -- cat /proc/self/timerslack_ns").prints(t, "50000\n")
}

// Each command waits for all others, so more of them must run than the machine has CPUs.
func TestLimitGivesLocalFarmSlots(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	f, n := commandFarm{t.TempDir()}, min(runtime.NumCPU()+3, 32)
	meet := fmt.Sprintf("touch %s/{i}; until [ $(ls %[1]s | wc -l) = %d ]; do sleep 0.1; done", t.TempDir(), n)
	f.run(t, "", fmt.Sprintf("run -j %d --timeout 1m --grid i=1..%[1]d --shell --", n), meet).prints(t, "")
}
