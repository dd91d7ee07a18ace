package slurm

import (
	"testing"
	"time"
)

func TestOnlyAWholeAllocationIsProof(t *testing.T) {
	ready := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		lifetime, started, ended time.Duration
		revoked, isProof         bool
	}{
		"whole":                    {lifetime: time.Hour, started: time.Second, ended: time.Hour - 6*time.Second, isProof: true},
		"ended by the time limit":  {lifetime: time.Hour, ended: time.Hour + time.Second, revoked: true, isProof: true},
		"behind a short input":     {lifetime: time.Hour, started: time.Minute, ended: time.Hour},
		"late in a short one":      {lifetime: 40 * time.Second, started: 5 * time.Second, ended: 34 * time.Second},
		"stopped":                  {lifetime: time.Hour, ended: 50 * time.Minute},
		"preempted in a short one": {lifetime: 40 * time.Second, ended: 20 * time.Second, revoked: true},
	} {
		y := Yield{ended: ready.Add(c.ended), cut: []cutAttempt{{"t", ready.Add(c.started)}}}
		if got := y.Outlasting(ready, ready.Add(c.lifetime), c.revoked); (got == "t") != c.isProof {
			t.Errorf("%s: the outlasting task is %q", name, got)
		}
		if got := y.Outlasting(ready, time.Time{}, c.revoked); got != "" {
			t.Errorf("%s: task %s outlasts an allocation without a limit", name, got)
		}
	}
}
