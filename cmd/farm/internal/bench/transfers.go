package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"farm/tasks"
)

// transfers changes two random accounts in each task. At the end it checks the totals.
func transfers(accounts int) func(context.Context, *tasks.Client) (asyncCall, func(context.Context) error, error) {
	return func(ctx context.Context, c *tasks.Client) (asyncCall, func(context.Context) error, error) {
		names := make([]string, accounts)
		for i := range names {
			names[i] = fmt.Sprintf("bank-%d-%d", accounts, i)
		}
		var moved, unknown atomic.Int64
		load := func(ctx context.Context, done func(error)) error {
			from := rand.N(accounts)
			to := (from + 1 + rand.N(accounts-1)) % accounts
			source := fmt.Sprintf(`import (a "ns/%s"; b "ns/%s"); a.Sent++; b.Received++`, names[from], names[to])
			return c.RunAsync(ctx, tasks.Task{Source: source}, func(_ *tasks.Info, err error) {
				if err == nil {
					moved.Add(1)
				} else {
					unknown.Add(1)
				}
				done(err)
			})
		}
		check := func(ctx context.Context) error {
			for _, key := range []string{"Sent", "Received"} {
				values, err := tasks.DeclareVar[int64](key).Pull(ctx, c.View(names...))
				if err != nil {
					return err
				}
				sum := int64(0)
				for _, v := range values {
					sum += v
				}
				if least := moved.Load(); sum < least || sum > least+unknown.Load() {
					return fmt.Errorf("%w: %d transfers were acknowledged and %d failed, %s adds up to %d", ErrWrong, least, unknown.Load(), key, sum)
				}
			}
			return nil
		}
		_, err := c.View(names...).Exec(ctx, "Sent, Received := 0, 0")
		return load, check, err
	}
}
