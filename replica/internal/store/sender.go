package store

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"farm/replica/internal/background"
	"farm/replica/internal/logtypes"
	"farm/scheduler/record"
)

// The log serves commands in their order, so one sender can delay all others. For example, a worker
// that sends a backlog of emails has thousands of tasks in advance, and reports them faster than
// the nodes can store them. Each other command would wait behind all these reports. A client's call
// suffers that wait repeatedly: it needs two commands, and one more for each task that gets the
// worker's slot first.
//
// So a sender has a window: it keeps only as many commands in the log as the log answers within
// targetDelay. Its further commands wait outside, where other senders can pass them. For example,
// a report that was the 2,000th in the log and took 400 ms sets the window to 1,000.
const (
	targetDelay = 200 * time.Millisecond
	minWindow   = 256 // fewer commands would not be worth the cost of their entries

	// maxSentBytes limits the unanswered commands of all senders. Such a command is in memory
	// several times, so large reports could fill a small leader before they fill the queue of the
	// log.
	maxSentBytes = 16 << 20
)

// Sender proposes the commands of one worker or bulk request, in their order. Only one goroutine
// may call Propose, always with the same context.
type Sender struct {
	store      *Store
	window     atomic.Int64  // number of commands that may be unanswered; see isFull
	unanswered atomic.Int64  // number of commands that are in the log without a result
	weight     atomic.Int64  // of the unanswered commands; see Store.weigh
	answered   chan struct{} // signalled after each answer
	queue      senderQueue
}

// NewSender returns a sender with the least window.
func (s *Store) NewSender() *Sender { return &Sender{store: s, answered: make(chan struct{}, 1)} }

// Propose works like Store.Propose, but queues a command beyond the window. It waits while the
// queues are full or the log is overloaded. If it returns an error, it does not call done.
func (s *Sender) Propose(ctx context.Context, cmd record.Command, done func(record.Result, error)) error {
	if r := s.store.checkCommand(cmd); r.Code != record.OK {
		done(r, nil)
		return nil
	}
	p := proposal{command: Encode(cmd), weight: s.store.weigh(cmd), done: done}
	if s.enqueue(ctx, p) {
		return nil
	}
	// Either the window has space, or the queues have none. In the second case, the command must
	// still follow the queued ones.
	if err := s.Flush(ctx); err != nil {
		return err
	}
	return s.sendWhenReady(ctx, p)
}

// sendWhenReady waits until the window and the log can take a command.
func (s *Sender) sendWhenReady(ctx context.Context, p proposal) error {
	for s.isFull() {
		select {
		case <-s.answered:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for {
		err := s.send(p.command, p.weight, p.done)
		if !errors.Is(err, logtypes.ErrOverloaded) {
			return err
		}
		if !background.Sleep(ctx, overloadPause) {
			return ctx.Err()
		}
	}
}

// isFull reports whether the sender must wait for an answer. Its window is never smaller than the
// number of unanswered commands from Store.Propose, which have no window. Otherwise a flood of
// submissions would leave the workers behind.
func (s *Sender) isFull() bool {
	window := max(s.window.Load(), minWindow, s.store.singleCommands.Load())
	return s.unanswered.Load() >= window || s.weight.Load() >= logtypes.MaxEntryWeight
}

// send puts an encoded command into the log, and adjusts the window when the answer arrives.
func (s *Sender) send(cmd []byte, weight int, done func(record.Result, error)) error {
	if s.store.sentBytes.Load() >= maxSentBytes {
		return logtypes.ErrOverloaded
	}
	size := len(cmd)
	sentAt := time.Now()
	position := s.addUnanswered(1, size, weight)
	err := s.store.Log.ProposeWeighted(cmd, weight, func(r logtypes.Result, err error) {
		// Since sentAt, the log has answered this command and those before it. Scale their number
		// to targetDelay.
		elapsed := max(time.Since(sentAt), time.Nanosecond)
		s.window.Store(position * int64(targetDelay) / int64(elapsed))
		s.addUnanswered(-1, -size, -weight)
		background.Signal(s.answered)
		done(schedulerResult(r), err)
	})
	if err != nil {
		s.addUnanswered(-1, -size, -weight)
	}
	return err
}

// addUnanswered changes the totals of the unanswered commands, and returns their number.
func (s *Sender) addUnanswered(commands int64, bytes, weight int) int64 {
	s.store.sentBytes.Add(int64(bytes))
	s.weight.Add(int64(weight))
	return s.unanswered.Add(commands)
}
