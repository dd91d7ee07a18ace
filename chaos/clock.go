package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"farm/tasks"
)

// clockSlack is the accepted error of calendar times in these checks. It covers slow answers.
const clockSlack = 30 * time.Second

// clockJumps first changes the leader's wall clock. That must not change the calendar time, which
// is the date and time that the farm shows and that schedules use. Then it changes the clocks of
// all nodes, and the calendar time must follow. Delays of tasks must not change in either case.
func clockJumps(ctx context.Context, x *run, r *rand.Rand) (string, error) {
	n, err := x.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	by := time.Duration(float64(5*time.Minute) + r.Float64()*float64(48*time.Hour))
	if r.IntN(2) == 0 {
		by = -by
	}
	defer func() { _ = x.setClocks(0, x.cluster.members()...) }()
	waiting, err := x.load.clients[0].Submit(ctx, x.load.withEngine(tasks.Task{Source: "1", Delay: 72 * time.Hour}))
	if err != nil {
		return "", err
	}
	if len(x.cluster.running()) > 2 { // with fewer nodes, farm cannot know which clock is wrong
		if err := x.setClocks(by, n); err != nil {
			return "", err
		}
		if err := x.awaitClockReport(ctx, n); err != nil {
			return "", err
		}
		if err := x.awaitCalendar(ctx, 0); err != nil {
			return "", err
		}
	}
	for _, off := range []time.Duration{by, 0} {
		if err := x.setClocks(off, x.cluster.members()...); err != nil {
			return "", err
		}
		if err := x.awaitCalendar(ctx, off); err != nil {
			return "", err
		}
	}
	if i, err := waiting.Cancel(ctx); err != nil {
		return "", err
	} else if !i.Started.IsZero() {
		x.violate(promiseTimes, "a task with a delay of 72 h ran when clocks jumped by %v", by)
	}
	return fmt.Sprintf("the clocks were wrong by %v for a while", by.Round(time.Minute)), nil
}

// setClocks sets the wall clocks of nodes ahead by off.
func (x *run) setClocks(off time.Duration, nodes ...*node) error {
	for _, n := range nodes {
		if err := os.WriteFile(x.cluster.clockPath(n), []byte(off.String()), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// awaitClockReport waits until the farm's status names n as a node with a wrong clock.
func (x *run) awaitClockReport(ctx context.Context, n *node) error {
	return x.requireSoon(ctx, "the status names the node with the wrong clock", func(ctx context.Context) (bool, error) {
		s, err := x.load.clients[0].Status(ctx)
		if err != nil {
			return false, err
		}
		for _, i := range s.Nodes {
			if i.ID == n.id && i.ClockAhead != 0 {
				return true, nil
			}
		}
		return false, nil
	})
}

// awaitCalendar waits until the calendar time is ahead of the real time by the given duration. It
// also checks that a task with a short delay ends.
func (x *run) awaitCalendar(ctx context.Context, ahead time.Duration) error {
	return x.requireSoon(ctx, fmt.Sprintf("the calendar time is %v ahead", ahead), func(ctx context.Context) (bool, error) {
		i, err := x.load.clients[0].Run(ctx, x.load.withEngine(tasks.Task{Source: "1", Delay: 100 * time.Millisecond}))
		if err != nil {
			return false, err
		}
		return (time.Until(i.Submitted) - ahead).Abs() < clockSlack, nil
	})
}

// requireSoon waits until a condition is true. If that takes longer than healthLimit, it reports a
// violation.
func (x *run) requireSoon(ctx context.Context, what string, condition func(context.Context) (bool, error)) error {
	limited, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	for {
		ok, err := condition(limited)
		if ok {
			return nil
		}
		if limited.Err() != nil && ctx.Err() == nil {
			x.violate(promiseLive, "timed out after %v, waiting until %s", healthLimit, what)
			return fmt.Errorf("timed out after %v, waiting until %s", healthLimit, what)
		}
		if err != nil {
			return err
		}
		if err := sleep(limited, 50*time.Millisecond); err != nil && ctx.Err() != nil {
			return err
		}
	}
}
