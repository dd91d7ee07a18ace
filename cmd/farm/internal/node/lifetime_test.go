package node

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"farm/tasks"
	"farm/worker"
)

func TestLifetimeSettings(t *testing.T) {
	in := func(d time.Duration) string { return fmt.Sprint(time.Now().Add(d).Unix()) }
	for _, c := range []struct {
		slurm, args string
		hours       float64
		mistake     string
	}{
		{},
		{args: "--lifetime 8784h --idle-exit 1s", hours: 8784},
		{slurm: in(3 * time.Hour), hours: 3},
		{slurm: in(3 * time.Hour), args: "--lifetime 5h", hours: 5},
		{slurm: "soon", args: "--lifetime 0"},
		{slurm: "99999999999", hours: 8784},
		{slurm: "soon", mistake: `SLURM_JOB_END_TIME is "soon"`},
		{slurm: "9223372036854775807", mistake: "seconds since 1970"},
		{slurm: in(-time.Hour), mistake: "the allocation is over"},
		{args: "--lifetime 999ms", mistake: "--lifetime must be between 1s and 366 days"},
		{args: "--lifetime 8785h", mistake: "--lifetime must be"},
		{args: "--idle-exit -1s", mistake: "--idle-exit must be"},
	} {
		t.Setenv(slurmEnd, c.slurm)
		var o lifeOptions
		err := (&cli.App{Writer: io.Discard, Flags: o.lifeFlags(), Action: o.validateLife}).Run(strings.Fields("farm " + c.args))
		if (err == nil) != (c.mistake == "") || err != nil && !strings.Contains(err.Error(), c.mistake) || err == nil && o.lifetime.Round(time.Hour).Hours() != c.hours {
			t.Errorf("%+v: %v, %v", c, o.lifetime, err)
		}
	}
}

func TestPlanEnd(t *testing.T) {
	if got, want := planEnd(time.Hour, time.Minute), (lastSteps{58*time.Minute + 55*time.Second, time.Hour - 5*time.Second, time.Hour - time.Second}); got != want {
		t.Errorf("%v, want %v", got, want)
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		lifetime, timeout := minWorkerTime+time.Duration(r.Int64N(int64(maxWorkerTime))>>r.IntN(40)), 1+time.Duration(r.Int64()>>(1+r.IntN(62)))
		if s := planEnd(lifetime, timeout); s.drain < lifetime/3 || s.drain >= s.handOver || s.handOver-s.drain > timeout || s.handOver >= s.exit || s.exit >= lifetime {
			t.Errorf("a lifetime of %v with a timeout of %v has the steps %v", lifetime, timeout, s)
		}
	}
}

func TestIdleClock(t *testing.T) {
	idle, away := worker.Stats{Connected: true}, worker.Stats{}
	type phase struct {
		minutes int
		stats   worker.Stats
	}
	for name, c := range map[string]struct {
		limit  int     // minutes
		phases []phase // the last minute must end the worker
		want   error
	}{
		"no task":            {5, []phase{{6, idle}}, errIdle},
		"a long task":        {5, []phase{{5, idle}, {100, worker.Stats{Running: 1}}, {6, idle}}, errIdle},
		"a quick task":       {5, []phase{{5, idle}, {7, worker.Stats{Connected: true, Failed: 1}}}, errIdle},
		"an upload":          {5, []phase{{100, worker.Stats{Connected: true, Unsettled: 1}}, {6, idle}}, errIdle},
		"a draft":            {5, []phase{{100, worker.Stats{Connected: true, HasDrafts: true}}, {6, idle}}, errIdle},
		"short outages":      {5, []phase{{4, idle}, {15, away}, {1, idle}, {15, away}, {1, idle}}, errIdle},
		"a dead farm":        {5, []phase{{5, idle}, {16, away}}, tasks.ErrUnavailable},
		"a report for it":    {5, []phase{{100, worker.Stats{Running: 1}}, {16, worker.Stats{Unsettled: 1}}}, tasks.ErrUnavailable},
		"a longer idle time": {60, []phase{{61, away}}, tasks.ErrUnavailable},
	} {
		clock := idleClock{limit: time.Duration(c.limit) * time.Minute}
		var got error
		for _, p := range c.phases {
			for range p.minutes {
				if got != nil {
					t.Fatalf("%s: too early: %v", name, got)
				}
				got = clock.advance(p.stats, time.Minute)
			}
		}
		if !errors.Is(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
