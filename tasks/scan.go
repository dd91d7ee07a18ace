package tasks

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/api"
)

// ScanOptions says what [View.Scan] reads.
type ScanOptions struct {
	Variables []string
	// Pages lets a scan go on at a new moment if the farm can no longer provide the old values.
	// Each row still belongs to one moment, but a sum over the rows can be wrong, and a namespace
	// that was removed meanwhile has no values.
	Pages bool
	// Repeatable promises that the function never calls NoRestart. A small scan then costs the farm
	// less.
	Repeatable bool
}

// Scan reads variables from the namespaces of a view, as they were at one moment. All its passes
// see that moment. It keeps the names in memory, some megabytes of small values, and the large
// values of about one namespace.
type Scan struct {
	view    *View
	options ScanOptions
	names   []string

	snapshot     *snapshot
	stopRenewal  func() // nil unless the node keeps the index of the snapshot
	hasDelivered bool   // see NoRestart
}

// Row has the variables of one namespace.
type Row struct {
	Namespace string
	Exists    bool          // false for a namespace that does not exist, or to which the token does not apply
	Values    []StoredValue // in the order of ScanOptions.Variables

	position int // in Scan.Names
	keys     []string
	snapshot *snapshot // has only the values of this row
}

// StoredValue is a variable in the form in which farm stores it.
type StoredValue struct {
	Err     error  // why there is no value, such as ErrNotFound or ErrDenied
	Type    string // Go type of the variable
	Version uint64 // version of the namespace that last changed it
	// These fields serve farm's own tools. Other programs have Row.Get and Row.Variable.
	Unit    []byte   // for package codec
	Root    int      // position of the variable in Unit
	Methods []string // methods with which the namespace's types write their JSON, such as "T.MarshalJSON"
}

// The moment of a scan is a log index, which its snapshot keeps. The node can hold that moment: it
// then keeps the old values for as long as the scan renews the hold. A pass is one reading of all
// rows.

const (
	// scanTries is the number of tries to read a view at one moment.
	scanTries = 5
	// renewHoldEvery is the time between the signs of life of a scan. Without one for 30 seconds, a
	// node stops keeping the scan's values.
	renewHoldEvery = 10 * time.Second
	// releaseTimeout limits the wait for the end of a hold, which the node would otherwise end
	// after 30 to 60 seconds without a sign of life.
	releaseTimeout = time.Second
)

var errMomentLost = fmt.Errorf("%w: the farm could not keep the moment of the read, because its leader has changed, or because the read "+
	"was too slow for the changes: try again, or accept values from different moments with --pages (ScanOptions.Pages)", ErrConflict)

// Scan calls the function read with a scan of the view. A view from [Client.Select] matches its
// patterns again at the moment of the scan. The namespaces of a running loop have their values
// after the same round. Calls and loops do not wait for a scan.
//
//	err := view.Scan(ctx, tasks.ScanOptions{Variables: []string{"Money"}}, func(s *tasks.Scan) error {
//		sum = 0
//		for row, err := range s.Rows(ctx) {
//			...
//		}
//		return nil
//	})
//
// The moment is lost if the leader changes, after an hour, or if the values that are replaced
// meanwhile exceed the leader's memory for them. The pass then ends with an error, which read must
// return. Scan then calls read again, a few times. After that, or after [Scan.NoRestart], the error
// is ErrConflict.
func (v *View) Scan(ctx context.Context, o ScanOptions, read func(*Scan) error) error {
	switch {
	case len(v.names) == 0:
		return errEmptyView
	case len(o.Variables) == 0 || len(o.Variables) > api.MaxReadVariables:
		return fmt.Errorf("%w: a scan reads 1 to %d variables, not %d", ErrInvalid, api.MaxReadVariables, len(o.Variables))
	}
	for try := 1; ; try++ {
		s := &Scan{view: v, options: o, names: v.names}
		err := s.run(ctx, try == 1, read)
		if hasLostMoment := errors.Is(err, ErrConflict) && s.snapshot.outdated.Load(); !hasLostMoment {
			return err
		}
		if !s.hasDelivered && try < scanTries {
			continue
		}
		if o.Pages {
			return errKeptChanging
		}
		return errMomentLost
	}
}

// run makes one try. The first try of a small, repeatable scan does without a hold.
func (s *Scan) run(ctx context.Context, isFirst bool, read func(*Scan) error) error {
	hasPatterns := isPattern(s.view.selection)
	isSmall := len(s.names)*len(s.options.Variables) <= keysPerPage && !hasPatterns
	needsHold := !(isFirst && isSmall && s.options.Repeatable)
	s.begin(s.view.stale && isFirst, needsHold)
	defer s.end(ctx)
	if hasPatterns {
		if err := s.matchPatterns(ctx); err != nil {
			return err
		}
	}
	return read(s)
}

// begin gives the scan a new snapshot, whose first request chooses the moment. With holds, that
// request asks the node to hold the moment.
func (s *Scan) begin(stale, holds bool) {
	s.snapshot = newSnapshot(s.view.c, stale)
	if holds {
		s.snapshot.wantsPin = true
		s.snapshot.scanID = rand.Uint64() | 1 // never 0
	}
}

// matchPatterns chooses the moment, and lists the group there.
func (s *Scan) matchPatterns(ctx context.Context) (err error) {
	// A request without keys only chooses the moment.
	if _, err = s.fetch(ctx, nil, false /* typesOnly */); err == nil {
		s.names, err = s.view.c.selectNames(ctx, s.view.selection, s.snapshot)
	}
	return err
}

// fetch is snapshot.fetch. Once the node holds the moment, the scan renews that hold, also while
// its reader is blocked.
func (s *Scan) fetch(ctx context.Context, keys []*api.GetKey, typesOnly bool) (*api.Reply, error) {
	r, err := s.snapshot.fetch(ctx, keys, typesOnly)
	if s.snapshot.held && s.stopRenewal == nil {
		s.stopRenewal = s.snapshot.startRenewal(ctx)
	}
	return r, err
}

// startRenewal renews the hold of the moment in the background, until the caller stops it.
func (s *snapshot) startRenewal(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	renewer := s.emptyCopy()
	// A loss during a renewal must not fail the reader, which may already have all that it needs.
	renewer.outdated = new(atomic.Bool)
	var renewal sync.WaitGroup
	renewal.Go(func() {
		for tick := time.Tick(renewHoldEvery); ; {
			select {
			case <-tick:
				_, _ = renewer.request(ctx, &api.ReadVariables{}) // the next page reports a loss
			case <-ctx.Done():
				return
			}
		}
	})
	return func() {
		cancel()
		renewal.Wait()
	}
}

// end lets the node forget the moment.
func (s *Scan) end(ctx context.Context) {
	if s.stopRenewal == nil {
		return
	}
	s.stopRenewal()
	s.stopRenewal = nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	release := &api.ReadVariables{Scan: s.snapshot.scanID, At: s.snapshot.index, Release: true}
	// The hold also ends without this request.
	_, _ = s.view.c.do(ctx, &api.Call{Stale: s.snapshot.stale, Op: &api.Call_ReadVariables{ReadVariables: release}})
}

// Names returns the namespaces of the scan in their order. The caller must not change the list.
func (s *Scan) Names() []string { return s.names }

// NoRestart declares that results were passed on and cannot be taken back, so that the function of
// the scan must not run again.
func (s *Scan) NoRestart() { s.hasDelivered = true }

// Rows returns a pass over the namespaces in their order. An error is its last element.
func (s *Scan) Rows(ctx context.Context) iter.Seq2[*Row, error] {
	return s.rows(ctx, passOptions{maxRowBytes: viewReadBytes, downloads: true})
}

// Types is like Rows, but fetches no values: each StoredValue has only Err, Type and Version.
func (s *Scan) Types(ctx context.Context) iter.Seq2[*Row, error] {
	return s.rows(ctx, passOptions{typesOnly: true})
}

// errLeftLoop ends a pass whose caller has left its range loop.
var errLeftLoop = errors.New("the caller has left its loop")

func (s *Scan) rows(ctx context.Context, o passOptions) iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		err := s.pass(ctx, o, func(r *Row) func() error {
			return func() error {
				if !yield(r, nil) {
					return errLeftLoop
				}
				return nil
			}
		})
		if err != nil && !errors.Is(err, errLeftLoop) {
			yield(nil, err)
		}
	}
}

// Each makes a pass like Rows for work that can run in parallel. It calls prepare for several rows
// at once, and the returned functions one after the other, in the order of the rows. Their first
// error ends the pass. With ScanOptions.Pages, it can prepare a row again whose function it has not
// called.
func (s *Scan) Each(ctx context.Context, prepare func(*Row) (emit func() error)) error {
	return s.pass(ctx, passOptions{maxRowBytes: viewReadBytes / 2, downloads: true}, prepare)
}

// Variable returns the JSON of Values[i]. See [Namespace.Variable].
func (r *Row) Variable(ctx context.Context, i int) (*Variable, error) {
	if err := r.Values[i].Err; err != nil {
		return nil, err
	}
	return r.reader().Variable(ctx, r.keys[i])
}

// Get reads Values[i] into v. See [Namespace.Get].
func (r *Row) Get(ctx context.Context, i int, v any) error {
	if err := r.Values[i].Err; err != nil {
		return err
	}
	return r.reader().Get(ctx, r.keys[i], v)
}

// reader returns a Namespace whose reads get the values of the row.
func (r *Row) reader() *Namespace {
	return &Namespace{c: r.snapshot.c, name: r.Namespace, stale: r.snapshot.stale, snapshot: r.snapshot}
}
