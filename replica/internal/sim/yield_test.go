package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/seeds"
)

// TestYieldingBatches adds a map with a fold to drawn histories, so that its batches meet their
// faults and upgrades.
func TestYieldingBatches(t *testing.T) {
	const job, count, size = "slow", 8, 10
	yielded := false
	for seed := range uint64(seeds.Count(3, 30)) {
		p := Draw(seed + 1)
		pause := p.Events[len(p.Events)-1].At / (count + 1)
		p.Events = append(p.Events, Event{Do: doOpenJob, ID: job, NS: "total"})
		at := pause
		for i := range count {
			p.Events = append(p.Events, Event{At: at, Do: doSubmit, ID: fmt.Sprint(job, ".", i*size), Job: job, Op: opBatch, N: size})
			at += pause
		}
		p.Events = append(p.Events, Event{At: at, Do: doSealJob, ID: job, Op: opBatch, N: count * size})
		if seed%3 == 2 {
			p.Events = append(p.Events, Event{At: at - pause + 10*time.Millisecond, Do: doCancelJob, ID: job})
		}
		slices.SortStableFunc(p.Events, func(a, b Event) int { return cmp.Compare(a.At, b.At) })
		h := Run(p, true)
		if h.Err != nil {
			t.Fatalf("seed %d: %v", p.Seed, h.Err)
		}
		isOfAPart := func(line string) bool {
			return strings.Contains(line, "Complete "+job+".") && strings.Contains(line, "9/fold attempt")
		}
		yielded = yielded || slices.ContainsFunc(h.Trace, isOfAPart)
	}
	if !yielded {
		t.Error("no batch has yielded")
	}
}
