package describe

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"sync"
	"time"

	"farm/internal/base/text/plainjson"
	"farm/tasks/internal/conn"
)

// maxFed is the number of inputs that can wait in a feed. A feed is also full at MaxChunkBytes.
const maxFed = 1024

type mapInput struct {
	json json.RawMessage
	err  error
}

// Feed passes inputs from the goroutine that reads them to one consumer. Each input is available at
// once, but the consumer takes all that wait together.
type Feed struct {
	mu      sync.Mutex
	waiting []mapInput
	bytes   int // of waiting

	filled  chan struct{} // has a value if inputs wait; closed after the last one
	emptied chan struct{} // gets a value when the consumer takes the inputs of a full feed

	// Only the consumer uses these fields.
	taken []mapInput
	used  int // number of taken inputs that Next has returned
	ended bool
}

// NewFeed reads inputs on its own goroutine, because reading can block. stop waits for the end of
// that goroutine.
func NewFeed(ctx context.Context, inputs iter.Seq2[json.RawMessage, error]) (_ *Feed, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	f := &Feed{filled: make(chan struct{}, 1), emptied: make(chan struct{}, 1)}
	var feeder sync.WaitGroup
	feeder.Go(func() { f.read(ctx, inputs) })
	return f, func() {
		cancel()
		feeder.Wait()
	}
}

func (f *Feed) read(ctx context.Context, inputs iter.Seq2[json.RawMessage, error]) {
	defer close(f.filled)
	n := 0
	for j, err := range inputs {
		if err == nil {
			err = CheckJSON(n, j)
		}
		n++
		if full := f.add(mapInput{j, err}); full {
			select {
			case <-f.emptied:
			case <-ctx.Done():
			}
		}
		if err != nil || ctx.Err() != nil {
			return
		}
	}
}

// CheckJSON returns ErrInvalid unless an input is valid JSON.
func CheckJSON(position int, input json.RawMessage) error {
	if !plainjson.Valid(input) {
		return fmt.Errorf("%w: input %d is not JSON", conn.ErrInvalid, position)
	}
	return nil
}

func (f *Feed) add(in mapInput) (full bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.waiting = append(f.waiting, in)
	f.bytes += len(in.json)
	if len(f.waiting) == 1 {
		f.filled <- struct{}{}
	}
	return f.full()
}

func (f *Feed) full() bool { return len(f.waiting) >= maxFed || f.bytes >= MaxChunkBytes }

// Next returns the next input. It returns nil if the inputs have ended, or if the channel late,
// which can be nil, fires first.
func (f *Feed) Next(ctx context.Context, late <-chan time.Time) (json.RawMessage, error) {
	if f.used == len(f.taken) {
		if len(f.filled) > 0 {
			late = nil // waiting inputs win over a timer that has fired too
		}
		select {
		case _, more := <-f.filled:
			f.ended = !more
		case <-late:
			return nil, nil
		case <-ctx.Done():
		}
		if ctx.Err() != nil { // the reader may have stopped early
			return nil, conn.ContextError(ctx)
		}
		if f.ended {
			return nil, nil
		}
		f.takeAll()
	}
	in := f.taken[f.used]
	f.used++
	return in.json, in.err
}

func (f *Feed) takeAll() {
	clear(f.taken)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.full() {
		f.emptied <- struct{}{}
	}
	f.taken, f.waiting = f.waiting, f.taken[:0]
	f.used, f.bytes = 0, 0
}
