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

// maxWaitingInputs is the number of inputs that can wait in a feed. A feed is also full at
// MaxChunkBytes.
const maxWaitingInputs = 1024

// mapInput is one element of the inputs: its JSON, or the error that ends them.
type mapInput struct {
	json json.RawMessage
	err  error
}

// Feed passes inputs from the goroutine that reads them to one consumer. Each input is available at
// once, but the consumer takes all that wait together.
type Feed struct {
	mu           sync.Mutex
	waiting      []mapInput
	waitingBytes int // of waiting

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

// read adds the inputs to the feed, up to the first error. It pauses while the feed is full.
func (f *Feed) read(ctx context.Context, inputs iter.Seq2[json.RawMessage, error]) {
	defer close(f.filled)
	position := 0
	for input, err := range inputs {
		if err == nil {
			err = CheckJSON(position, input)
		}
		position++
		if full := f.add(mapInput{json: input, err: err}); full {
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
	f.waitingBytes += len(in.json)
	if len(f.waiting) == 1 {
		f.filled <- struct{}{}
	}
	return f.full()
}

func (f *Feed) full() bool {
	return len(f.waiting) >= maxWaitingInputs || f.waitingBytes >= MaxChunkBytes
}

// Next returns the next input. It returns nil if the inputs have ended, or if the channel timeout,
// which can be nil, fires first.
func (f *Feed) Next(ctx context.Context, timeout <-chan time.Time) (json.RawMessage, error) {
	if f.used == len(f.taken) {
		if len(f.filled) > 0 {
			timeout = nil // waiting inputs win over a timer that has fired too
		}
		select {
		case _, more := <-f.filled:
			f.ended = !more
		case <-timeout:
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

// takeAll moves the waiting inputs to the consumer. The two lists swap their memory.
func (f *Feed) takeAll() {
	clear(f.taken)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.full() {
		f.emptied <- struct{}{}
	}
	f.taken, f.waiting = f.waiting, f.taken[:0]
	f.used, f.waitingBytes = 0, 0
}
