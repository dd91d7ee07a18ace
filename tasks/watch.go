package tasks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"farm/internal/api"
	"farm/internal/work/names"
	"farm/internal/work/taskopts"
	"farm/tasks/internal/conn"
)

// Event is an event of a task. Exactly one field is set.
type Event struct {
	State    State // the new state
	Output   *Output
	Progress *Progress
	Task     *Info // the finished task; this is the last event
}

// Output is a piece of the output of an attempt.
type Output struct {
	Attempt int
	Stderr  bool
	Data    []byte
}

// Progress is the progress of an attempt, as the handler or cell has reported it.
type Progress struct {
	Attempt     int
	Done, Total int64
	Message     string
}

func newProgress(p *api.Progress) *Progress {
	return &Progress{Attempt: int(p.Attempt), Done: p.Done, Total: p.Total, Message: p.Message}
}

// Watch yields the events of a task from now until its end. The last event has the finished task,
// whether it succeeded or not. An error is the last element as well.
//
// If a connection breaks, Watch continues at another node and repeats nothing. It can miss output
// meanwhile, but the finished task has all of it.
func (c *Client) Watch(ctx context.Context, id string) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		if err := checkID(id); err != nil {
			yield(Event{}, fmt.Errorf("watch: %w", err))
			return
		}
		w := watch{client: c, id: id, nextPosition: map[outputKey]uint64{}}
		for try := 0; ; try++ {
			err := w.stream(ctx, func(e Event) bool { return yield(e, nil) })
			if err == nil {
				return
			}
			if w.brokenSince.IsZero() {
				w.brokenSince, try = time.Now(), 0
			}
			if final := w.finalError(ctx, err); final != nil {
				yield(Event{}, fmt.Errorf("watch %s: %w", id, final))
				return
			}
			c.conn.BackOff(ctx, try)
		}
	}
}

// maxID is greater than the length of any task's ID, in bytes.
const maxID = 1 << 10

// checkID returns an error if id cannot be sent. A request with it would fail as if the node were
// not available.
func checkID(id string) error {
	if len(id) > maxID || !utf8.ValidString(id) {
		return fmt.Errorf("%w: %w", ErrInvalid, names.ID.Check("task ID", id))
	}
	return nil
}

// watch is the state of one Watch across several streams.
type watch struct {
	client *Client
	id     string
	state  State // last state that was yielded
	// brokenSince is the time of the first failure since the last message, or zero.
	brokenSince  time.Time
	nextPosition map[outputKey]uint64 // position after the yielded output; positions begin at 1
}

// outputKey names one output of one attempt.
type outputKey struct {
	attempt uint32
	stderr  bool
}

// MaxOutput is the number of bytes of standard output, and of standard error, that a client
// receives at least when it waits for a task.
const MaxOutput = 16 << 20

// stream watches the task on one stream. It returns nil after the last event, or if the consumer
// wants no more.
func (w *watch) stream(ctx context.Context, yield func(Event) bool) error {
	node, err := w.client.conn.Current(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events, err := api.NewFarmClient(node.Channel).Watch(w.client.conn.WithCluster(ctx), &api.WatchRequest{Id: w.id, LargeResults: true})
	if err != nil {
		return err
	}
	for {
		m, err := events.Recv()
		if errors.Is(err, io.EOF) {
			return io.ErrUnexpectedEOF // the stream ended before the last event
		}
		if err != nil {
			return err
		}
		w.brokenSince = time.Time{}
		e, ok := w.event(ctx, m)
		if !ok {
			continue
		}
		if !yield(e) || e.Task != nil {
			return nil
		}
	}
}

// event converts a message of the stream. It reports false for one that has nothing new.
func (w *watch) event(ctx context.Context, m *api.Event) (e Event, ok bool) {
	switch m := m.Event.(type) {
	case *api.Event_State:
		// Each stream begins with the current state.
		if State(m.State) == w.state {
			return e, false
		}
		w.state = State(m.State)
		e.State = w.state
	case *api.Event_Output:
		data := w.outputAfter(outputKey{m.Output.Attempt, m.Output.Stderr}, m.Output.At, m.Output.Data)
		if len(data) == 0 {
			return e, false
		}
		e.Output = &Output{Attempt: int(m.Output.Attempt), Stderr: m.Output.Stderr, Data: data}
	case *api.Event_Progress:
		e.Progress = newProgress(m.Progress)
	case *api.Event_Task:
		err := w.client.farm.Complete(ctx, m.Task)
		if taskopts.IsAwaited(ctx) {
			w.client.reportHeard(ctx, m.Task) // the farm then knows that a client has seen a failure
		}
		e.Task = newInfo(m.Task)
		if err != nil {
			e.Task.Missing = err.Error()
		}
	default:
		return e, false // an event of a newer version of farm
	}
	return e, true
}

// outputAfter returns the part of data after the yielded output. A new stream repeats the output
// that the node still has: all, some or none of it, if the leader has changed.
//
// The yielded output has no gaps: if a piece is missing, outputAfter drops the later pieces, and
// the finished task has the rest. But beyond MaxOutput the finished task has no more, and then the
// output continues at the next line. at is the position of the first byte of data.
func (w *watch) outputAfter(key outputKey, at uint64, data []byte) []byte {
	next := max(w.nextPosition[key], 1)
	end := at + uint64(len(data))
	switch {
	case end <= next: // all of it was yielded
		return nil
	case at < next:
		data = data[next-at:]
	case at > next: // a piece is missing before data
		nextLine := bytes.IndexByte(data, '\n') + 1
		if next <= MaxOutput || nextLine == 0 {
			return nil
		}
		data = data[nextLine:]
	}
	w.nextPosition[key] = end
	return data
}

// finalError returns the error with which Watch ends, or nil if another stream may work.
func (w *watch) finalError(ctx context.Context, err error) error {
	switch {
	case ctx.Err() != nil:
		return conn.ContextError(ctx)
	case errors.Is(err, ErrClosed), errors.Is(err, ErrUnavailable):
		return err
	case conn.Denial(err) != nil:
		return conn.Denial(err)
	case status.Code(err) == codes.NotFound:
		return fmt.Errorf("%w: %s", ErrNotFound, status.Convert(err).Message())
	case status.Code(err) == codes.ResourceExhausted:
		return fmt.Errorf("%w: %s", ErrLimit, status.Convert(err).Message())
	case status.Code(err) == codes.InvalidArgument:
		return fmt.Errorf("%w: %s", ErrInvalid, status.Convert(err).Message())
	case time.Since(w.brokenSince) > w.client.conn.Timeout():
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}
