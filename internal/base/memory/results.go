package memory

import "context"

type resultsKey struct{}

// ForResults returns a context with which a client calls reserve before it reads the result of a
// task or a large variable. An error of reserve ends the read. So a server can wait for a task
// without holding memory for its result.
func ForResults(ctx context.Context, reserve func(size int64) error) context.Context {
	return context.WithValue(ctx, resultsKey{}, reserve)
}

// OfResults returns the function that ForResults has added to a context, or nil.
func OfResults(ctx context.Context) func(size int64) error {
	reserve, _ := ctx.Value(resultsKey{}).(func(int64) error)
	return reserve
}

// ReserveResult calls the function that ForResults has added to a context, if there is one.
func ReserveResult(ctx context.Context, size uint64) error {
	if reserve := OfResults(ctx); reserve != nil {
		return reserve(int64(size))
	}
	return nil
}
