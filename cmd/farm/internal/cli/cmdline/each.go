package cmdline

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// maxParallel is the largest number of namespaces, tasks or jobs on which one command works
// at the same time.
const maxParallel = 256

// ForEach calls work for all names in parallel. It then calls the returned show functions one
// after the other, in the order of names; only they may use streams. It continues
// after a failure, reports each one, and returns an error with their number.
func ForEach(ctx context.Context, streams *console.Streams, names []string, work func(ctx context.Context, name string) (show func() error, err error)) error {
	return forEach(ctx, streams, names, maxParallel, work)
}

// ForEachInOrder is like ForEach, but calls work for a name only when it has returned for the name
// before.
func ForEachInOrder(ctx context.Context, streams *console.Streams, names []string, work func(ctx context.Context, name string) (show func() error, err error)) error {
	return forEach(ctx, streams, names, 1, work)
}

func forEach(ctx context.Context, streams *console.Streams, names []string, parallel int, work func(ctx context.Context, name string) (show func() error, err error)) error {
	type outcome struct {
		show func() error
		err  error
	}
	outcomes := make([]chan outcome, len(names))
	for i := range outcomes {
		outcomes[i] = make(chan outcome, 1)
	}
	var group errgroup.Group
	group.SetLimit(parallel + 1) // one goroutine starts the others
	group.Go(func() error {
		for i, name := range names {
			group.Go(func() error {
				show, err := work(ctx, name)
				outcomes[i] <- outcome{show: show, err: err}
				return nil
			})
		}
		return nil
	})
	var failed []error
	for _, ch := range outcomes {
		result := <-ch
		if result.err == nil && result.show != nil {
			result.err = result.show()
		}
		if result.err == nil {
			continue
		}
		failed = append(failed, result.err)
		// The caller prints the error of a single name, and an interruption needs no line for each.
		if len(names) > 1 && ctx.Err() == nil && !errors.Is(result.err, ErrSilent) {
			streams.Message("%v", result.err)
		}
	}
	_ = group.Wait() // its functions return no errors
	return ReportedFailures(len(names), failed)
}

// ReportedFailures returns the error of a command that worked on several things and has reported
// the failures. total is the number of these things. If total is 1, or all failures are ErrSilent,
// the result is the first failure itself.
func ReportedFailures(total int, failed []error) error {
	firstNotSilent := slices.IndexFunc(failed, func(err error) bool { return !errors.Is(err, ErrSilent) })
	switch {
	case len(failed) == 0:
		return nil
	case total == 1 || firstNotSilent < 0:
		return failed[0]
	}
	// The first error decides the exit code. So an error that is not ErrSilent, such as an
	// unreachable farm, moves ahead of the failures of tasks.
	failed[0], failed[firstNotSilent] = failed[firstNotSilent], failed[0]
	return &reportedError{failed: failed, total: total}
}

// reportedError contains several failures that the command has already reported.
type reportedError struct {
	failed []error
	total  int
}

func (e *reportedError) Error() string { return fmt.Sprintf("%d of %d failed", len(e.failed), e.total) }

func (e *reportedError) Unwrap() []error { return e.failed }

// ReportViewError reports the failure of each namespace of a tasks.ViewError on a line of its own,
// and returns an error with their number. It returns other errors unchanged.
func ReportViewError(streams *console.Streams, err error) error {
	var failed *tasks.ViewError
	if !errors.As(err, &failed) {
		return err
	}
	var errs []error
	for _, f := range failed.Failed {
		streams.Message("%v", f)
		errs = append(errs, f)
	}
	return &reportedError{failed: errs, total: failed.Of}
}
