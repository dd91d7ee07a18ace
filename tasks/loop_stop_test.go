package tasks

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/testutil/faketime"
	"farm/internal/work/taskopts"
	"farm/internal/work/warning"
	"farm/tasks/internal/fake"
)

func TestStopWaitsForAsLongAsTheRoundShouldTake(t *testing.T) {
	for name, row := range map[string]struct {
		earlier, round, store time.Duration
		want                  State
		namesCut              bool
	}{
		"long store":    {0, time.Second, time.Minute, Cancelled, false},
		"long rounds":   {time.Minute, time.Minute, 0, Cancelled, true},
		"endless round": {time.Second, time.Minute, 0, Running, true},
		"endless store": {0, 0, 2 * maxStopWait, Running, false},
	} {
		check := func(t *testing.T, stop func(context.Context, *Client) *Loop) {
			node := &storingNode{roundTime: row.earlier, round: row.round, store: row.store}
			node.opened.Store(&api.OpenStep{StoreEvery: int64(time.Minute)})
			c := dialFake(t, Options{}, fake.Start(t, node.answer))
			remarks := ""
			l := stop(warning.To(t.Context(), func(text string) { remarks += text }), c)
			if l.State != row.want || strings.Contains(remarks, "farm task cancel heat") != row.namesCut {
				t.Errorf("%s: got %+v after the remarks %q, want a loop that is %s", name, l, remarks, row.want)
			}
		}
		faketime.Test(t, func(t *testing.T) {
			check(t, func(ctx context.Context, c *Client) *Loop {
				l, err := c.StopLoop(taskopts.UntilStopped(ctx), "heat")
				if err != nil {
					t.Fatal(err)
				}
				return l
			})
		})
		faketime.Test(t, func(t *testing.T) {
			check(t, func(ctx context.Context, c *Client) *Loop { return interruptHeat(ctx, t, c) })
		})
	}
}

// interruptHeat runs the loop of a storingNode until its first progress, like a command that gets
// Ctrl-C.
func interruptHeat(ctx context.Context, t *testing.T, c *Client) *Loop {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o := StepOptions{Rounds: 99, StoreEvery: time.Minute, Cancel: true, Watch: func(*Loop) { cancel() }}
	report, err := c.View("a").Step(ctx, Task{ID: "heat", Source: "1"}, o)
	if report == nil || !errors.Is(err, context.Canceled) {
		t.Fatalf("got %+v and %v", report, err)
	}
	return report.Loop
}

func TestOnlyASecondStopCutsTheRound(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		node := &storingNode{round: time.Hour}
		c := dialFake(t, Options{}, fake.Start(t, node.answer))
		ctx := t.Context()
		for _, want := range []uint64{0, 17} {
			if _, err := c.StopLoop(ctx, "heat"); err != nil || node.cutRound.Load() != want {
				t.Errorf("the stop cuts round %d with the error %v, want round %d", node.cutRound.Load(), err, want)
			}
		}
		interruptHeat(ctx, t, c)
		if node.cutRound.Load() != 0 {
			t.Error("an interruption has cut the round")
		}
	})
}
