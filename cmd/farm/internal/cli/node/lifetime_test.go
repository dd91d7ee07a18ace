package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/urfave/cli/v2"

	"farm/internal/command/batch"
	"farm/internal/worker"
	"farm/tasks"
)

func TestLifetimeSettings(t *testing.T) {
	t.Setenv("SLURM_JOB_ID", "")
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
		t.Setenv(batch.EndVariable, c.slurm)
		var o lifeOptions
		err := (&cli.App{Writer: io.Discard, Flags: o.lifeFlags(), Action: o.validateLife}).Run(strings.Fields("farm " + c.args))
		if (err == nil) != (c.mistake == "") || err != nil && !strings.Contains(err.Error(), c.mistake) || err == nil && o.lifetime.Round(time.Hour).Hours() != c.hours {
			t.Errorf("%+v: %v, %v", c, o.lifetime, err)
		}
	}
}

func TestStartAfterTheFirstEndOfTheAllocation(t *testing.T) {
	past, later := time.Now().Add(-time.Hour).Unix(), time.Now().Add(3*time.Hour).Unix()
	for name, c := range map[string]struct {
		squeue  string // a shell script
		hours   float64
		mistake string
	}{
		"extended":                 {squeue: fmt.Sprint("echo 7 ", later), hours: 3},
		"unlimited":                {squeue: "echo 7 NONE", hours: 8784},
		"over":                     {squeue: fmt.Sprint("echo 7 ", past), mistake: "squeue confirms"},
		"the controller is silent": {squeue: "echo no controller >&2; exit 1", mistake: "no controller): if it lasts longer, set --lifetime"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "squeue"), []byte("#!/bin/sh\n"+c.squeue), 0o700); err != nil {
				t.Fatal(err)
			}
			t.Setenv("PATH", dir)
			t.Setenv("SLURM_JOB_ID", "7")
			t.Setenv(batch.EndVariable, fmt.Sprint(past))
			var o lifeOptions
			err := (&cli.App{Writer: io.Discard, Flags: o.lifeFlags(), Action: o.validateLife}).Run([]string{"farm"})
			if c.mistake != "" {
				if err == nil || !strings.Contains(err.Error(), c.mistake) {
					t.Errorf("got %v, want %q", err, c.mistake)
				}
				return
			}
			if err != nil || o.lifetime.Round(time.Hour).Hours() != c.hours {
				t.Fatalf("got a lifetime of %v and %v, want %v hours", o.lifetime, err, c.hours)
			}
			if got, want := os.Getenv(batch.EndVariable), fmt.Sprint(o.started.Add(o.lifetime).Unix()); got != want {
				t.Errorf("commands get the end %s, want %s", got, want)
			}
		})
	}
}

func TestPlanEnd(t *testing.T) {
	born := time.Now()
	end := born.Add(time.Hour)
	if got, want := planEnd(born, time.Hour, time.Minute), (endSchedule{end.Add(-65 * time.Second), end.Add(-5 * time.Second), end.Add(-time.Second)}); got != want {
		t.Errorf("%v, want %v", got, want)
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		lifetime, timeout := minWorkerTime+time.Duration(r.Int64N(int64(maxWorkerTime))>>r.IntN(40)), 1+time.Duration(r.Int64()>>(1+r.IntN(62)))
		s := planEnd(born, lifetime, timeout)
		drain, handOver, exit := s.drain.Sub(born), s.handOver.Sub(born), s.exit.Sub(born)
		if drain < lifetime/3 || drain >= handOver || handOver-drain > timeout || handOver >= exit || exit >= lifetime {
			t.Errorf("a lifetime of %v with a timeout of %v has the steps %v", lifetime, timeout, s)
		}
	}
}

// Each worker begins with a lifetime of an hour, and drains for a minute.
func TestLifetimeFollowsTheAllocation(t *testing.T) {
	const never = 0
	for name, c := range map[string]struct {
		at, limit time.Duration // of the change; a negative limit means that Slurm no longer answers
		suspended time.Duration // during the first question after the change
		stopAt    time.Duration
		want      string // the ages at the drain and at the return of the attempts
	}{
		"unchanged":                {limit: time.Hour, want: "58m55s 59m55s"},
		"extended":                 {at: 58 * time.Minute, limit: 2 * time.Hour, want: "1h58m55s 1h59m55s"},
		"extended in the drain":    {at: 59*time.Minute + 50*time.Second, limit: 2 * time.Hour, want: "58m55s 1h59m55s"},
		"stopped in a long drain":  {at: 59 * time.Minute, limit: 2 * time.Hour, stopAt: 70 * time.Minute, want: "58m55s 1h11m0s"},
		"unlimited":                {limit: never, want: "8783h58m55s 8783h59m55s"},
		"shortened":                {at: time.Minute, limit: 30 * time.Minute, want: "28m55s 29m55s"},
		"shortened into the past":  {at: 9 * time.Minute, limit: time.Minute, want: "10m0s 10m0s"},
		"suspended while it asks":  {at: 54 * time.Minute, limit: 2 * time.Hour, suspended: time.Hour, want: "1h58m55s 1h59m55s"},
		"the controller is silent": {at: time.Minute, limit: -1, want: "58m55s 59m55s"},
	} {
		t.Setenv(batch.EndVariable, "")
		synctest.Test(t, func(t *testing.T) {
			born := time.Now()
			l := &lifespan{started: born, lifetime: time.Hour, drainTimeout: time.Minute, schedule: planEnd(born, time.Hour, time.Minute), log: slog.New(slog.DiscardHandler)}
			handOver := l.schedule.handOver
			l.moveEnd = func(d time.Duration) { handOver = handOver.Add(d) }
			l.askEnd = func(context.Context) (time.Time, error) {
				switch {
				case time.Since(born) < c.at:
					return born.Add(time.Hour), nil
				case c.suspended > 0:
					time.Sleep(c.suspended)
					c.suspended = 0
					return born.Add(time.Hour), nil
				case c.limit < 0:
					return time.Time{}, io.EOF
				case c.limit == never:
					return time.Time{}, nil
				}
				return born.Add(c.limit), nil
			}
			ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(c.stopAt, 2*maxWorkerTime))
			defer cancel()
			var drain time.Duration
			exit := l.follow(ctx, func() { drain = cmp.Or(drain, time.Since(born)) })
			if got := fmt.Sprint(drain, handOver.Sub(born)); got != c.want || !exit.After(handOver) {
				t.Errorf("%s: %s, want %s; the exit is at %v", name, got, c.want, exit.Sub(born))
			}
		})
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
		"a draft":            {5, []phase{{100, worker.Stats{Connected: true, HasWorkingCopies: true}}, {6, idle}}, errIdle},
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
