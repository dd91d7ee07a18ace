package bench

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"farm/tasks"
)

// prepareTransfers changes two random accounts in each task. At the end it checks the totals.
func prepareTransfers(accounts int) prepareFunc {
	return func(ctx context.Context, client *tasks.Client) (asyncCall, checkFunc, error) {
		names := make([]string, accounts)
		for i := range names {
			names[i] = fmt.Sprintf("bank-%d-%d", accounts, i)
		}
		var moved, failed atomic.Int64
		load := func(ctx context.Context, done func(error)) error {
			from := rand.N(accounts)
			to := (from + 1 + rand.N(accounts-1)) % accounts // any other account
			source := fmt.Sprintf(`import (a "ns/%s"; b "ns/%s"); a.Sent++; b.Received++`, names[from], names[to])
			return client.RunAsync(ctx, tasks.Task{Source: source}, func(_ *tasks.Info, err error) {
				if err == nil {
					moved.Add(1)
				} else {
					failed.Add(1)
				}
				done(err)
			})
		}
		check := func(ctx context.Context) error {
			for _, key := range []string{"Sent", "Received"} {
				values, err := tasks.DeclareVar[int64](key).Pull(ctx, client.View(names...))
				if err != nil {
					return err
				}
				sum := int64(0)
				for _, v := range values {
					sum += v
				}
				// A call that has failed may still have taken effect.
				if acknowledged := moved.Load(); sum < acknowledged || sum > acknowledged+failed.Load() {
					return fmt.Errorf("%w: %d transfers were acknowledged and %d failed, %s adds up to %d", ErrWrong, acknowledged, failed.Load(), key, sum)
				}
			}
			return nil
		}
		_, err := client.View(names...).Exec(ctx, "Sent, Received := 0, 0")
		return load, check, err
	}
}
