package tasks

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// Pull and Gather read one variable from all namespaces of a view. They do so with a Scan, so that
// all values belong to one moment.

var errKeptChanging = fmt.Errorf("%w: the namespaces kept changing, and the farm could not keep one version of them: read fewer or smaller values", ErrConflict)

// scanVariable is View.Scan for the functions that return a variable of all namespaces. Their
// results must fit View.Names, so it does not match patterns again.
func (v *View) scanVariable(ctx context.Context, key string, read func(*Scan) error) error {
	var loopCheck sync.WaitGroup // the check for loops runs beside the read, and so adds no round trip
	loopCheck.Go(func() { v.warnOfUnfinishedLoop(ctx) })
	defer loopCheck.Wait()
	fixed := *v
	fixed.selection = "" // without a selection, Scan keeps the names
	err := fixed.Scan(ctx, ScanOptions{Variables: []string{key}, Repeatable: true}, read)
	if errors.Is(err, errMomentLost) { // these functions have no option for pages
		return errKeptChanging
	}
	return err
}

// eachValue is View.each for a function that reads the variable key. All values belong to one
// moment. If that is impossible, the error is errKeptChanging.
func (v *View) eachValue(ctx context.Context, key string, fn func(i int, n *Namespace) error) error {
	errs := make([]error, len(v.names))
	err := v.scanVariable(ctx, key, func(s *Scan) error {
		// A row counts as at most half of the limit, so two large rows can be read at once.
		return s.pass(ctx, passOptions{maxRowBytes: viewReadBytes / 2}, func(r *Row) func() error {
			errs[r.position] = fn(r.position, r.reader())
			return func() error { return nil } // nothing is left to emit in the order of the rows
		})
	})
	if err != nil {
		return v.failRead(key, err)
	}
	return v.errorOf(errs)
}

// wholeReadError marks the error of a read that has no results in any namespace.
type wholeReadError struct{ error }

func (e wholeReadError) Unwrap() error { return e.error }

// failRead returns the error of a read that has failed in all namespaces.
func (v *View) failRead(key string, err error) error {
	return v.each(func(_ int, n *Namespace) error {
		return fmt.Errorf("get %s in %s: %w", key, n.name, wholeReadError{err})
	})
}
