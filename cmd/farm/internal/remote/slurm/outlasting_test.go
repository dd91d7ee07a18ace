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
		y := Yield{ended: ready.Add(c.ended), cut: []cutAttempt{{task: "t", started: ready.Add(c.started)}}}
		if err := new(Lengths).Judge(y, Life{Ready: ready, End: ready.Add(c.lifetime), Revoked: c.revoked}); (err != nil) != c.isProof {
			t.Errorf("%s: the verdict is %v", name, err)
		}
		if err := new(Lengths).Judge(y, Life{Ready: ready, Revoked: c.revoked}); err != nil {
			t.Errorf("%s: without a limit, %v", name, err)
		}
	}
}

func TestShortAllocationIsNoProof(t *testing.T) {
	ready, backfill := time.Unix(1e9, 0), Options{"--time-min=5", "-t", "60"}
	for name, c := range map[string]struct {
		options         Options
		earlier, length time.Duration
		permitted, want int // allocations
	}{
		"equal":                {earlier: time.Hour, length: time.Hour - time.Second, want: 3},
		"after a longer one":   {earlier: time.Hour, length: 59 * time.Minute, want: maxShortAllocations},
		"only gaps":            {options: backfill, length: 5 * time.Minute, want: maxShortAllocations},
		"default limit":        {options: backfill[:1], length: 5 * time.Minute, want: maxShortAllocations},
		"full time":            {options: backfill, length: time.Hour - time.Second, want: 3},
		"restart file":         {length: time.Hour, permitted: 5, want: 5},
		"restart file in gaps": {options: backfill, length: 5 * time.Minute, permitted: 30, want: 30},
	} {
		l := Lengths{Options: c.options}
		l.Learn(c.earlier)
		life := Life{Length: c.length, Ready: ready, End: ready.Add(c.length)}
		y := Yield{ended: life.End, cut: []cutAttempt{{"t", ready, c.permitted}}}
		used := cutsBeforeCircling + 1
		for used < 100 && l.Judge(y, life) == nil {
			used++
		}
		if used != c.want {
			t.Errorf("%s: the task uses %d allocations, want %d", name, used, c.want)
		}
	}
}
