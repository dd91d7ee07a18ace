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
func clockJumps(ctx context.Context, h *harness, r *rand.Rand) (string, error) {
	leader, err := h.awaitLeader(ctx)
	if err != nil {
		return "", err
	}
	// The clocks jump by 5 minutes to about two days, in either direction.
	jump := time.Duration(float64(5*time.Minute) + r.Float64()*float64(48*time.Hour))
	if r.IntN(2) == 0 {
		jump = -jump
	}
	defer func() { _ = h.setClocks(0, h.cluster.members()...) }()
	// The delay of this task is longer than each jump, so the task must never start.
	waiting, err := h.client().Submit(ctx, h.load.withEngine(tasks.Task{Source: "1", Delay: 72 * time.Hour}))
	if err != nil {
		return "", err
	}
	if len(h.cluster.running()) > 2 { // with fewer nodes, farm cannot know which clock is wrong
		if err := h.setClocks(jump, leader); err != nil {
			return "", err
		}
		if err := h.awaitClockReport(ctx, leader); err != nil {
			return "", err
		}
		if err := h.awaitCalendar(ctx, 0); err != nil {
			return "", err
		}
	}
	// The clocks of all nodes jump, and are then corrected.
	for _, offset := range []time.Duration{jump, 0} {
		if err := h.setClocks(offset, h.cluster.members()...); err != nil {
			return "", err
		}
		if err := h.awaitCalendar(ctx, offset); err != nil {
			return "", err
		}
	}
	info, err := waiting.Cancel(ctx)
	if err != nil {
		return "", err
	}
	if !info.Started.IsZero() {
		h.violate(promiseTimes, "a task with a delay of 72 h ran when clocks jumped by %v", jump)
	}
	return fmt.Sprintf("the clocks were wrong by %v for a while", jump.Round(time.Minute)), nil
}

// setClocks sets the wall clocks of nodes ahead by offset.
func (h *harness) setClocks(offset time.Duration, nodes ...*node) error {
	for _, n := range nodes {
		if err := os.WriteFile(h.cluster.clockPath(n), []byte(offset.String()), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// awaitClockReport waits until the farm's status names n as a node with a wrong clock.
func (h *harness) awaitClockReport(ctx context.Context, n *node) error {
	return h.requireSoon(ctx, "the status names the node with the wrong clock", func(ctx context.Context) (bool, error) {
		s, err := h.client().Status(ctx)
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
func (h *harness) awaitCalendar(ctx context.Context, ahead time.Duration) error {
	return h.requireSoon(ctx, fmt.Sprintf("the calendar time is %v ahead", ahead), func(ctx context.Context) (bool, error) {
		info, err := h.client().Run(ctx, h.load.withEngine(tasks.Task{Source: "1", Delay: 100 * time.Millisecond}))
		if err != nil {
			return false, err
		}
		return (time.Until(info.Submitted) - ahead).Abs() < clockSlack, nil
	})
}

// requireSoon waits until a condition is true. If that takes longer than healthTimeout, it reports
// a violation.
func (h *harness) requireSoon(ctx context.Context, what string, condition func(context.Context) (bool, error)) error {
	limited, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	for {
		ok, err := condition(limited)
		if ok {
			return nil
		}
		if limited.Err() != nil && ctx.Err() == nil {
			h.violate(promiseLive, "timed out after %v, waiting until %s", healthTimeout, what)
			return fmt.Errorf("timed out after %v, waiting until %s", healthTimeout, what)
		}
		if err != nil {
			return err
		}
		// If only the time limit ends this sleep, the next pass records the violation.
		if err := sleep(limited, 50*time.Millisecond); err != nil && ctx.Err() != nil {
			return err
		}
	}
}
