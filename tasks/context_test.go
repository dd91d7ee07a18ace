package tasks

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"farm/internal/testutil/seeds"
)

type testKey int

// derive returns a context that is derived from parent in one of the ways of package context.
func derive(parent context.Context, t *testing.T, way int) context.Context {
	switch way {
	case 0:
		return context.WithValue(parent, testKey(1), "derived")
	case 1:
		return context.WithoutCancel(parent)
	case 2:
		ctx, cancel := context.WithTimeout(parent, time.Hour)
		t.Cleanup(cancel)
		return ctx
	}
	ctx, cancel := context.WithCancel(parent)
	t.Cleanup(cancel)
	return ctx
}

// The context of a handler and all that derive from it, before or after its end, behave like those
// of package context.
func TestContextIsLikeTheStandardOne(t *testing.T) {
	type facts struct {
		err, cause  error
		done        bool
		deadline    time.Time
		base, added any
	}
	factsOf := func(ctx context.Context) facts {
		f := facts{err: ctx.Err(), cause: context.Cause(ctx), base: ctx.Value(testKey(0)), added: ctx.Value(testKey(1))}
		f.deadline, _ = ctx.Deadline()
		select {
		case <-ctx.Done():
			f.done = true
		default:
		}
		return f
	}
	for seed := range seeds.Range(200, 2000) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			causes := []error{ErrTimeout, errExpired, ErrCancelled, ErrLost, ErrDraining, ErrStuck}
			chosen := r.IntN(len(causes))
			base, deadline := context.WithValue(context.Background(), testKey(0), "base"), time.Now().Add(time.Minute)
			own := &handlerContext{deadline: deadline, parent: expiringParent{values: base}}
			cancellable, cancel := context.WithCancelCause(base)
			defer cancel(nil)
			standard, stop := context.WithDeadlineCause(cancellable, deadline, causes[chosen])
			defer stop()

			pairs := [][2]context.Context{{own, standard}}
			grow := func() {
				for range r.IntN(5) {
					parents, way := pairs[r.IntN(len(pairs))], r.IntN(4)
					pairs = append(pairs, [2]context.Context{derive(parents[0], t, way), derive(parents[1], t, way)})
				}
			}
			compare := func() {
				for i, p := range pairs {
					if got, want := factsOf(p[0]), factsOf(p[1]); got != want {
						t.Fatalf("seed %d, context %d: %+v, want %+v", seed, i, got, want)
					}
				}
			}
			grow()
			if r.IntN(2) == 0 {
				compare()
			}
			if chosen < 2 {
				time.Sleep(time.Minute)
				synctest.Wait()
			} else {
				cancel(causes[chosen])
			}
			own.end(causes[chosen])
			own.end(context.Canceled)
			grow()
			compare()
		})
	}
}
