package tasks

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"golang.org/x/sync/semaphore"

	"farm/internal/api"
	"farm/tasks/internal/conn"
)

// A pass of a scan has three stages, which work at the same time. One goroutine fetches the next
// page. Others prepare the rows of the page before, which includes the download of large values.
// The caller's goroutine emits the rows in order.
//
// All rows belong to one moment, which is a log index. The moment is lost if the farm no longer has
// the values of that index.

const (
	// keysPerPage is the greatest number of variables in a page, unless one row has more.
	keysPerPage = 2000
	// viewReadBytes limits the bytes of the rows that are prepared, and not yet emitted.
	viewReadBytes = 12 << 20
)

type passOptions struct {
	typesOnly   bool
	downloads   bool  // fetch large values before the callback gets the row, and not at each read
	maxRowBytes int64 // the most bytes that one row counts towards viewReadBytes
}

// preparedRow is a row on its way through a pass.
type preparedRow struct {
	row   *Row
	ready chan struct{}
	emit  func() error // read it after ready is closed
	bytes int64        // its part of viewReadBytes
}

// pass prepares and emits all rows. With ScanOptions.Pages, it goes on at a new moment after each
// loss.
func (s *Scan) pass(ctx context.Context, o passOptions, prepare func(*Row) func() error) error {
	for next, tries := 0, 1; ; tries++ {
		emitted, err := s.passFrom(ctx, next, o, prepare)
		if !errors.Is(err, errMomentLost) || !s.options.Pages {
			return err
		}
		if emitted > 0 { // only the tries without progress count
			next += emitted
			tries = 0
		}
		if tries == scanTries {
			s.snapshot.outdated.Store(false) // another start of the whole scan would not help
			return errKeptChanging
		}
		s.end(ctx)
		s.begin(false /* stale */, true /* holds */)
	}
}

// passFrom prepares and emits the rows from a position on, while the moment lasts.
func (s *Scan) passFrom(ctx context.Context, from int, o passOptions, prepare func(*Row) func() error) (emitted int, err error) {
	workCtx, stop := context.WithCancel(ctx)
	var stages sync.WaitGroup
	defer stages.Wait()
	defer stop()

	var fetchErr error // read it after queue is closed
	pages := make(chan []*Row)
	unprepared := make(chan *preparedRow)          // rows for the goroutines that prepare them
	queue := make(chan *preparedRow, viewParallel) // the same rows, in order, for this goroutine
	credit := semaphore.NewWeighted(viewReadBytes)

	// Fetch the pages.
	stages.Go(func() {
		defer close(pages)
		fetchErr = s.fetchPages(workCtx, from, o.typesOnly, pages)
	})
	// Prepare the rows.
	for range min(viewParallel, len(s.names)-from) { // a goroutine for each row would grow its stack each time
		stages.Go(func() {
			for pending := range unprepared {
				pending.emit = pending.row.prepare(workCtx, o, prepare)
				pending.row = nil
				close(pending.ready)
			}
		})
	}
	// Hand out the rows of each page, as far as the credit allows.
	stages.Go(func() {
		defer close(queue)
		defer close(unprepared)
		for page := range pages {
			for i := 0; i < len(page) && workCtx.Err() == nil; i++ {
				pending := &preparedRow{row: page[i], ready: make(chan struct{}), bytes: min(page[i].size(), o.maxRowBytes)}
				page[i] = nil // its values must not last as long as the page
				if credit.Acquire(workCtx, pending.bytes) != nil {
					break
				}
				unprepared <- pending
				select {
				case queue <- pending:
				case <-workCtx.Done():
				}
			}
		}
	})

	// Emit the rows in order.
	for pending := range queue {
		<-pending.ready
		if ctx.Err() != nil {
			break
		}
		if err := pending.emit(); err != nil {
			return emitted, err
		}
		emitted++
		pending.emit = nil
		credit.Release(pending.bytes)
	}
	switch {
	case from+emitted == len(s.names):
		return emitted, nil
	case ctx.Err() != nil:
		stages.Wait()
		// If fetchErr has the context's error, it is better: it also says what the client waited
		// for.
		if !errors.Is(fetchErr, ctx.Err()) {
			return emitted, conn.ContextError(ctx)
		}
	case errors.Is(fetchErr, errOutdated):
		return emitted, errMomentLost
	}
	return emitted, fetchErr
}

// fetchPages sends the rows from a position on.
func (s *Scan) fetchPages(ctx context.Context, from int, typesOnly bool, pages chan<- []*Row) error {
	for from < len(s.names) {
		page, err := s.fetchPage(ctx, from, typesOnly)
		if err != nil {
			return err
		}
		from += len(page)
		select {
		case pages <- page:
		case <-ctx.Done():
			return conn.ContextError(ctx)
		}
	}
	return nil
}

// fetchPage returns the rows that begin in one answer, from a position on.
func (s *Scan) fetchPage(ctx context.Context, from int, typesOnly bool) (page []*Row, err error) {
	variables := s.options.Variables
	var keys []*api.GetKey
	rowsPerPage := max(keysPerPage/len(variables), 1)
	for _, name := range s.names[from:min(from+rowsPerPage, len(s.names))] {
		for _, key := range variables {
			keys = append(keys, &api.GetKey{Namespace: name, Key: key})
		}
	}
	for received := 0; received < len(keys); {
		r, err := s.fetch(ctx, keys[received:], typesOnly)
		if err != nil {
			return nil, err
		}
		list := r.GetVariables()
		for i, v := range list.GetValues() {
			if received%len(variables) == 0 { // the first variable of a row
				page = append(page, &Row{Namespace: keys[received].Namespace, position: from + len(page), keys: variables, snapshot: s.snapshot.emptyCopy()})
			}
			row := page[len(page)-1]
			row.snapshot.values[variableName{row.Namespace, keys[received].Key}] = replyOf(r, v)
			// A stamp is protobuf's name for the content version of a namespace.
			if i < len(list.Stamps) && list.Stamps[i].Namespace != "" {
				row.Exists = list.Stamps[i].Version > 0
				row.snapshot.contentVersions[row.Namespace] = list.Stamps[i]
			}
			received++
		}
		keys = keys[:len(page)*len(variables)] // finish only the last row; the next page has the others
	}
	return page, nil
}

// emptyCopy returns a snapshot of the same moment without values, which another goroutine can use.
func (s *snapshot) emptyCopy() *snapshot {
	part := *s
	part.contentVersions, part.values = map[string]*api.Stamp{}, map[variableName]*api.Reply{}
	return &part
}

// size returns the stored bytes of the row.
func (r *Row) size() (bytes int64) {
	for _, reply := range r.snapshot.values {
		bytes += int64(reply.GetVariable().GetParts().GetSize()) + int64(len(reply.GetVariable().GetUnit()))
	}
	return bytes
}

// prepare fills Values, and returns the function that emits the row or reports the loss of the
// moment.
func (r *Row) prepare(ctx context.Context, o passOptions, prepare func(*Row) func() error) (emit func() error) {
	r.Values = make([]StoredValue, len(r.keys))
	for i, key := range r.keys {
		err := r.snapshot.use(variableName{r.Namespace, key}, func(reply *api.Reply) (err error) {
			stored := reply.GetVariable()
			r.Values[i] = StoredValue{Type: stored.GetType(), Version: stored.GetVersion()}
			if o.downloads {
				if stored.Unit, err = r.reader().encodedValue(ctx, stored); err == nil {
					stored.Parts = nil // Row.Variable and Row.Get use the same bytes
				}
				r.Values[i].Unit, r.Values[i].Root, r.Values[i].Methods = stored.Unit, int(stored.Root), stored.Methods
			}
			return err
		})
		if err != nil {
			r.Values[i].Err = fmt.Errorf("get %s in %s: %w", key, r.Namespace, err)
		}
	}
	emit = prepare(r)
	if r.snapshot.outdated.Load() {
		return func() error { return errMomentLost }
	}
	return emit
}
