package tasks

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"farm/internal/api"
	"farm/internal/value/gotypes"
)

// viewParallel is how many namespaces of a view are read or written at the same time. It does not
// limit a step.
const viewParallel = 64

// View is an ordered list of namespaces to use together. A method of a view acts on each of its
// namespaces, on several at the same time. A change is not one transaction: if some fail, the
// others have still changed, and the error is a *ViewError that lists the failures. A running loop
// gets the change in all its namespaces between the same two rounds.
type View struct {
	c         *Client
	names     []string
	selection string // from which Select has made the view, or empty
	stale     bool
	messages  messageChoice
	id        string // see WithID
}

// View returns a view of the named namespaces, in the given order without duplicates. See also
// Select, which accepts patterns.
func (c *Client) View(names ...string) *View {
	v := &View{c: c}
	seen := map[string]bool{}
	for _, n := range names {
		if !seen[n] {
			seen[n] = true
			v.names = append(v.names, n)
		}
	}
	return v
}

// Names returns the names of the namespaces in their order.
func (v *View) Names() []string { return slices.Clone(v.names) }

// Stale returns a view whose reads may return an older state. See Namespace.Stale.
func (v *View) Stale() *View {
	s := *v
	s.stale = true
	return &s
}

// NamespaceError is the error of one namespace of a view.
type NamespaceError struct {
	Namespace string
	Err       error
}

// Error returns the name of the namespace and the error.
func (e *NamespaceError) Error() string { return e.Namespace + ": " + e.Err.Error() }

// Unwrap returns the error without the name.
func (e *NamespaceError) Unwrap() error { return e.Err }

// ViewError lists the namespaces of a view in which a call failed. errors.Is and errors.As see each
// of their errors.
type ViewError struct {
	Failed []*NamespaceError // in the order of the view; never empty
	Of     int               // number of namespaces of the view
}

// maxListedErrors is the greatest number of errors in the text of a ViewError.
const maxListedErrors = 5

// Error returns the first few failures with their reasons.
func (e *ViewError) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "failed in %d of %d namespaces", len(e.Failed), e.Of)
	for i, f := range e.Failed {
		if i == maxListedErrors {
			fmt.Fprintf(&b, "; and %d more", len(e.Failed)-i)
			break
		}
		separator := ";"
		if i == 0 {
			separator = ":"
		}
		fmt.Fprintf(&b, "%s %v", separator, f)
	}
	return b.String()
}

// Unwrap returns all failures, each as a *NamespaceError.
func (e *ViewError) Unwrap() []error {
	out := make([]error, len(e.Failed))
	for i, f := range e.Failed {
		out[i] = f
	}
	return out
}

// Each calls fn for each namespace of the view, for several at the same time, and waits for all
// calls. A failure does not stop the others.
func (v *View) Each(ctx context.Context, fn func(ctx context.Context, n *Namespace) error) error {
	return v.each(func(_ int, n *Namespace) error { return fn(ctx, n) })
}

var errEmptyView = fmt.Errorf("%w: the view has no namespaces", ErrInvalid)

// each is Each, but also passes the position of the namespace in the view.
func (v *View) each(fn func(i int, n *Namespace) error) error {
	if len(v.names) == 0 {
		return errEmptyView
	}
	errs := make([]error, len(v.names))
	inFlight := make(chan struct{}, viewParallel)
	var all sync.WaitGroup
	for i, name := range v.names {
		inFlight <- struct{}{}
		all.Go(func() {
			errs[i] = fn(i, &Namespace{c: v.c, name: name, stale: v.stale, id: v.id})
			<-inFlight
		})
	}
	all.Wait()
	return v.errorOf(errs)
}

// errorOf returns the *ViewError for the errors of all namespaces, or nil if none has failed.
func (v *View) errorOf(errs []error) error {
	var failed []*NamespaceError
	for i, err := range errs {
		if err != nil {
			failed = append(failed, &NamespaceError{v.names[i], err})
		}
	}
	if len(failed) > 0 {
		return &ViewError{failed, len(v.names)}
	}
	return nil
}

// push is Var.Push.
func (v *View) push(ctx context.Context, key string, from reflect.Value) error {
	sent, err := encode(from, gotypes.Exact)
	if errors.Is(err, ErrInvalid) {
		return err
	}
	if err != nil {
		return v.each(func(_ int, n *Namespace) error { return n.setError(key, err) })
	}
	sent.isShared = len(v.names) > 1
	return v.setEach(ctx, key, func(int) *sentValue { return sent })
}

// setEach sets a variable in each namespace to its value.
func (v *View) setEach(ctx context.Context, key string, valueOf func(i int) *sentValue) error {
	ctx, tell := collectNamedSets(ctx, v.id, key)
	defer tell() // one notice for all namespaces that have already had the set with this ID
	return v.together(ctx, func(i int, n *Namespace) error { return n.setValue(ctx, key, valueOf(i), &api.SetKey{}) })
}

// Delete removes a variable or declaration from each namespace.
func (v *View) Delete(ctx context.Context, key string) error {
	return v.together(ctx, func(_ int, n *Namespace) error { return n.Delete(ctx, key) })
}

// Pull reads a variable from each namespace. The values are in the order of the view; an element is
// nil if its read failed. [Var.Pull] returns Go values.
//
// All values belong to one moment, here and in Gather. If the namespaces keep changing and the farm
// cannot keep one version of them, the error is ErrConflict and there are no values. The namespaces
// of a running loop have their values after the same round. Both log a warning if a loop has failed
// there.
func (v *View) Pull(ctx context.Context, key string) ([]*Variable, error) {
	out := make([]*Variable, len(v.names))
	err := v.eachValue(ctx, key, func(i int, n *Namespace) (err error) {
		out[i], err = n.Variable(ctx, key)
		return err
	})
	if errors.As(err, new(wholeReadError)) { // earlier tries can have left values of other moments
		clear(out)
	}
	return out, err
}

// pull is Var.Pull.
func pull[T any](ctx context.Context, v *View, key string) ([]T, error) {
	out := make([]T, len(v.names))
	err := v.eachValue(ctx, key, func(i int, n *Namespace) error {
		clear(out[i : i+1]) // an earlier try may have filled it
		return n.get(ctx, key, &out[i], gotypes.Exact)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}
