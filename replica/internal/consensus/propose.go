package consensus

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"farm/internal/base/process"
	"farm/replica/internal/logtypes"
)

// proposer collects commands into log entries. Commands that arrive while earlier entries are in
// flight wait and share the next entry.
//
// New commands go to one buffer while entries are taken from another. When the second buffer is
// empty, the two are swapped. At most Config.MaxInFlight entries are in flight, so a busier node
// has fuller entries. Under load it also waits a moment for further commands (see proposer.fill).
//
// The proposer has two goroutines. propose creates entries and passes them to raft. complete waits
// for raft's answers, in the order of the entries, and calls the callbacks of the commands.
type proposer struct {
	apply    func(entry []byte) raft.ApplyFuture
	newEntry func(now int64, n int, body []byte) []byte
	results  func(response any) []Result
	now      func() int64
	fatal    func(error)
	busy     func() bool // reports whether the processors lack spare time

	maxEntryBytes   int
	maxWaiting      int
	maxWaitingBytes int

	slots   chan struct{} // contains one value for each entry in flight
	flights chan *flight  // entries in flight, oldest first
	closing chan struct{}
	stopped sync.WaitGroup // the goroutines propose and complete

	mu           sync.Mutex
	arrived      sync.Cond            // signalled when filling gets its first command or is full, or the proposer closes
	filling      *buffer              // receives new commands
	waiting      int                  // commands in both buffers
	waitingBytes int                  // bytes of these commands
	inFlight     map[*flight]struct{} // entries whose callbacks have not been called
	forecast     forecast             // predicts how many commands the next entry is worth waiting for
	closed       bool
	entries      uint64 // proposed so far
	commands     uint64 // in these entries
}

// buffer contains encoded commands, one after the other, and their callbacks.
type buffer struct {
	body    []byte
	ends    []int // end of each command in body
	weights []int
	done    []func(Result, error)
	taken   int // number of commands that have been taken
}

// flight is an entry that raft has received but not answered.
type flight struct {
	future   raft.ApplyFuture
	proposed time.Time
	done     []func(Result, error)
}

func newProposer(c Config, apply func([]byte) raft.ApplyFuture, fatal func(error)) *proposer {
	p := &proposer{
		apply: apply, newEntry: c.NewEntry, results: c.Results, now: c.Now, fatal: fatal,
		maxEntryBytes: c.MaxEntryBytes, maxWaiting: c.MaxWaiting, maxWaitingBytes: c.MaxWaitingBytes,
		slots:    make(chan struct{}, c.MaxInFlight),
		flights:  make(chan *flight, c.MaxInFlight),
		closing:  make(chan struct{}),
		busy:     new(process.CPULoad).Busy,
		filling:  &buffer{},
		inFlight: map[*flight]struct{}{},
	}
	p.arrived.L = &p.mu
	p.stopped.Add(2)
	go p.propose()
	go p.complete()
	return p
}

// add adds a command to the buffer. If it returns nil, done will be called exactly once.
func (p *proposer) add(cmd []byte, weight int, done func(Result, error)) error {
	if len(cmd) > p.maxEntryBytes {
		return fmt.Errorf("%w: it has %d bytes, but the limit is %d", ErrTooLarge, len(cmd), p.maxEntryBytes)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.closed:
		return ErrStopped
	case p.waiting >= p.maxWaiting:
		return fmt.Errorf("%w: %d", ErrOverloaded, p.waiting)
	case p.waitingBytes+len(cmd) > p.maxWaitingBytes:
		return fmt.Errorf("%w: %d bytes", ErrOverloaded, p.waitingBytes)
	}
	p.filling.add(cmd, weight, done)
	p.waiting++
	p.waitingBytes += len(cmd)
	if p.filling.len() == 1 || p.full() {
		p.arrived.Signal()
	}
	return nil
}

// propose passes entries to raft until the proposer is closed. Then it refuses the commands that
// still wait.
func (p *proposer) propose() {
	defer p.stopped.Done()
	defer close(p.flights)
	sending := &buffer{}
	for p.acquireSlot() {
		if sending.len() == 0 {
			sending = p.swapBuffers(sending)
		}
		if sending.len() == 0 { // the proposer is closed
			break
		}
		body, done := sending.take(p.maxEntryBytes)
		f := &flight{done: done, proposed: time.Now()}
		p.addFlight(f, len(done), len(body))
		f.future = p.apply(p.newEntry(p.now(), len(done), body))
		p.flights <- f
	}
	p.refuse(sending)
	p.refuse(p.swapBuffers(&buffer{}))
}

// acquireSlot waits until another entry may be in flight. It returns false if the proposer is
// closed.
func (p *proposer) acquireSlot() bool {
	select {
	case <-p.closing:
		return false
	default:
	}
	select {
	case p.slots <- struct{}{}:
		return true
	case <-p.closing:
		return false
	}
}

// swapBuffers waits until the filling buffer contains commands, replaces it by the given buffer,
// and returns it. The result is empty only if the proposer is closed.
func (p *proposer) swapBuffers(empty *buffer) *buffer {
	empty.reset()
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.filling.len() == 0 && !p.closed {
		p.arrived.Wait()
	}
	p.fill()
	full := p.filling
	p.filling = empty
	return full
}

func (p *proposer) addFlight(f *flight, commands, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting -= commands
	p.waitingBytes -= bytes
	p.entries++
	p.commands += uint64(commands)
	p.inFlight[f] = struct{}{}
}

func (p *proposer) refuse(b *buffer) {
	for b.len() > 0 {
		body, done := b.take(len(b.body))
		p.mu.Lock()
		p.waiting -= len(done)
		p.waitingBytes -= len(body)
		p.mu.Unlock()
		for _, d := range done {
			d(nil, ErrStopped)
		}
	}
}

// complete waits for raft's answer to each entry and calls the callbacks of its commands. raft
// answers entries in order, so it is enough to wait for the oldest one.
func (p *proposer) complete() {
	defer p.stopped.Done()
	for f := range p.flights {
		err := f.future.Error()
		<-p.slots
		if !p.removeFlight(f) { // abandon has already called the callbacks
			continue
		}
		if err != nil {
			f.fail(proposalError(err))
			continue
		}
		p.answer(f)
	}
}

// removeFlight removes the flight and reports whether the caller must call its callbacks. It
// returns true only once for each flight.
func (p *proposer) removeFlight(f *flight) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, mine := p.inFlight[f]
	delete(p.inFlight, f)
	p.forecast.committed(f.proposed)
	return mine
}

// answer passes each command its own result.
func (p *proposer) answer(f *flight) {
	results := p.results(f.future.Response())
	if len(results) != len(f.done) {
		p.fatal(fmt.Errorf("%w: %d results for %d commands", ErrStateMachine, len(results), len(f.done)))
		f.fail(fmt.Errorf("%w: %w", ErrUnknown, ErrStateMachine))
		return
	}
	for i, d := range f.done {
		d(results[i], nil)
	}
}

func (f *flight) fail(err error) {
	for _, d := range f.done {
		d(nil, err)
	}
}

// close refuses new commands and the commands that raft has not received. Entries in flight
// continue. The WaitGroup stopped is done when raft has answered them.
func (p *proposer) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.closed = true
		close(p.closing)
		p.arrived.Broadcast()
	}
}

// abandon calls the remaining callbacks with ErrUnknown. Call it only when raft will not answer
// any more.
func (p *proposer) abandon() {
	p.mu.Lock()
	left := p.inFlight
	p.inFlight = map[*flight]struct{}{}
	p.mu.Unlock()
	for f := range left {
		f.fail(fmt.Errorf("%w: %w", ErrUnknown, ErrStopped))
	}
}

// maxEntryCommands is the greatest number of commands in an entry. The state machine writes an
// entry to disk as a whole, and a command of a few bytes can change several pages of the state
// file.
const maxEntryCommands = 2048

// keptBuffer is the size of the largest buffer, in bytes, that is reused. It has space for all
// chunks of running uploads.
const keptBuffer = 16 << 20

func (b *buffer) len() int { return len(b.done) - b.taken }

func (b *buffer) add(cmd []byte, weight int, done func(Result, error)) {
	b.body = append(b.body, cmd...)
	b.ends = append(b.ends, len(b.body))
	b.weights = append(b.weights, weight)
	b.done = append(b.done, done)
}

// take returns the commands of the next entry, which has limits for their bytes, number and weight.
// It takes at least one command unless the buffer is empty. body is valid until the next reset. The
// caller may keep done.
func (b *buffer) take(limit int) (body []byte, done []func(Result, error)) {
	start := 0
	if b.taken > 0 {
		start = b.ends[b.taken-1]
	}
	firstCommand, end := b.taken, start
	available := min(len(b.ends), firstCommand+maxEntryCommands)
	for weight := 0; b.taken < available; b.taken++ {
		weight += b.weights[b.taken]
		fits := b.ends[b.taken]-start <= limit && weight <= logtypes.MaxEntryWeight
		if !fits && b.taken > firstCommand {
			break
		}
		end = b.ends[b.taken]
	}
	return b.body[start:end], slices.Clone(b.done[firstCommand:b.taken])
}

func (b *buffer) reset() {
	if cap(b.body) > keptBuffer {
		*b = buffer{}
		return
	}
	clear(b.done) // so that the callbacks can be garbage-collected
	*b = buffer{body: b.body[:0], ends: b.ends[:0], weights: b.weights[:0], done: b.done[:0]}
}

// commandAnswer is the answer to one command.
type commandAnswer struct {
	result Result
	err    error
}

// Propose adds one encoded command to the log. It returns the state machine's result when a
// majority has stored the command durably and this node has applied it. Propose copies cmd and is
// safe for concurrent use.
//
// After ErrNotLeader, ErrOverloaded and ErrTooLarge the command was not proposed. After ErrUnknown
// it may have been. If the context ended the wait, ErrUnknown wraps the context's error.
func (r *Raft) Propose(ctx context.Context, cmd []byte) (Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("consensus: not proposed: %w", context.Cause(ctx))
	}
	answer := make(chan commandAnswer, 1)
	if err := r.ProposeAsync(cmd, func(res Result, err error) { answer <- commandAnswer{res, err} }); err != nil {
		return nil, err
	}
	select {
	case o := <-answer:
		return o.result, o.err
	case <-ctx.Done():
		return nil, waitInterrupted(ctx)
	}
}

// ProposeAsync is like Propose, but does not wait for the result. If it returns nil, done will be
// called exactly once with the results of Propose, at the latest before Shutdown returns. If it
// returns an error, the command was not proposed and done will not be called.
//
// One goroutine calls the callbacks of all commands. So done must not block and must not call
// Shutdown.
func (r *Raft) ProposeAsync(cmd []byte, done func(Result, error)) error {
	return r.ProposeWeighted(cmd, 0, done)
}

// ProposeWeighted is ProposeAsync for a command that makes the state machine store more than the
// command's own bytes. The weight estimates these further bytes, and heavy commands share no entry.
func (r *Raft) ProposeWeighted(cmd []byte, weight int, done func(Result, error)) error {
	if r.raft.State() != raft.Leader { // a shortcut: raft itself checks this again
		select {
		case <-r.stopping:
			return ErrStopped
		default:
			return ErrNotLeader
		}
	}
	return r.proposals.add(cmd, weight, done)
}
