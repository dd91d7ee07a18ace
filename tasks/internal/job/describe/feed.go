package describe

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"sync"
	"time"

	"farm/internal/base/text/plainjson"
	"farm/internal/work/mapjob"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/conn"
)

// A feed is full when so many inputs or bytes wait in it.
const maxWaitingInputs, maxWaitingBytes = 16_384, 1 << 20

// inputsPerAdd is the number of inputs that a feed takes together if its source never blocks.
const inputsPerAdd = 256

// Feed passes inputs from the goroutine that reads them to one consumer. Each input is available at
// once, but the consumer takes all that wait together.
type Feed struct {
	mu           sync.Mutex
	waiting      []json.RawMessage
	waitingBytes int    // of waiting
	count        uint64 // of all inputs so far

	filled  chan struct{} // has a value if inputs wait; closed after the last one
	emptied chan struct{} // gets a value when the consumer takes the inputs of a full feed
	err     error         // follows the last input; it is set before filled is closed

	// Only the consumer uses these fields.
	taken []json.RawMessage
	used  int // number of taken inputs that Next has returned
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
	together := 1
	if mapjob.ShortcutsIn(ctx).Inputs > 0 { // the command has counted its inputs, so all of them exist
		together = inputsPerAdd
	}
	var held []json.RawMessage
	position, heldBytes, isChecked := 0, 0, taskopts.IsChecked(ctx)
	for input, err := range inputs {
		if err == nil && !isChecked {
			err = CheckJSON(position, input)
		}
		if err != nil {
			f.err = err
			break
		}
		position++
		held, heldBytes = append(held, input), heldBytes+len(input)
		if len(held) < together && heldBytes < maxWaitingBytes {
			continue
		}
		if full := f.add(held, heldBytes); full {
			select {
			case <-f.emptied:
			case <-ctx.Done():
			}
		}
		if ctx.Err() != nil {
			return
		}
		held, heldBytes = held[:0], 0
	}
	f.add(held, heldBytes)
}

// CheckJSON returns ErrInvalid unless an input is valid JSON.
func CheckJSON(position int, input json.RawMessage) error {
	if !plainjson.Valid(input) {
		return fmt.Errorf("%w: input %d is not JSON", conn.ErrInvalid, position)
	}
	return nil
}

func (f *Feed) add(inputs []json.RawMessage, bytes int) (full bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.waiting) == 0 && len(inputs) > 0 {
		f.filled <- struct{}{}
	}
	f.waiting = append(f.waiting, inputs...)
	f.waitingBytes += bytes
	f.count += uint64(len(inputs))
	return f.full()
}

// Count returns the number of inputs that the feed has read so far.
func (f *Feed) Count() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count
}

func (f *Feed) full() bool {
	return len(f.waiting) >= maxWaitingInputs || f.waitingBytes >= maxWaitingBytes
}

// Next returns the next input. It returns nil if the inputs have ended, or if the channel timeout,
// which can be nil, fires first.
func (f *Feed) Next(ctx context.Context, timeout <-chan time.Time) (json.RawMessage, error) {
	if f.used == len(f.taken) {
		if more, err := f.takeAll(ctx, timeout); !more {
			return nil, err
		}
	}
	f.used++
	return f.taken[f.used-1], nil
}

// takeAll waits for inputs, and moves them to the consumer. The two lists swap their memory.
func (f *Feed) takeAll(ctx context.Context, timeout <-chan time.Time) (more bool, err error) {
	if len(f.filled) > 0 {
		timeout = nil // waiting inputs win over a timer that has fired too
	}
	select {
	case _, more = <-f.filled:
	case <-timeout:
		return false, nil
	case <-ctx.Done():
	}
	if ctx.Err() != nil { // the reader may have stopped early
		return false, conn.ContextError(ctx)
	}
	if !more {
		return false, f.err
	}
	clear(f.taken)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.full() {
		f.emptied <- struct{}{}
	}
	f.taken, f.waiting = f.waiting, f.taken[:0]
	f.used, f.waitingBytes = 0, 0
	return true, nil
}
