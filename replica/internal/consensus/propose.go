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
	case a := <-answer:
		return a.result, a.err
	case <-ctx.Done():
		return nil, waitInterrupted(ctx)
	}
}

// commandAnswer is the answer to one command.
type commandAnswer struct {
	result Result
	err    error
}

// ProposeAsync is like Propose, but does not wait for the result. If it returns nil, done will be
// called exactly once with the results of Propose, at the latest before Shutdown returns. If it
// returns an error, the command was not proposed and done will not be called.
//
// One goroutine calls the callbacks of all commands. So done must not block and must not call
// Shutdown.
func (r *Raft) ProposeAsync(cmd []byte, done func(Result, error)) error {
	const noWeight = 0
	return r.ProposeWeighted(cmd, noWeight, done)
}

// ProposeWeighted is ProposeAsync for a command that makes the state machine store more than the
// command's own bytes. The weight estimates these further bytes, and commands share an entry only
// up to logtypes.MaxEntryWeight.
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

// proposer collects commands into log entries. Commands that arrive while earlier entries are in
// flight wait and share the next entry.
//
// New commands go to one buffer ("filling") while entries are taken from another ("sending"). When
// the second buffer is empty, the two are swapped. At most Config.MaxInFlight entries are in
// flight, so a busier node has fuller entries. Under load it also waits a moment for further
// commands (see proposer.awaitMoreCommands).
//
// The proposer has two goroutines. proposeLoop creates entries and passes them to raft.
// completeLoop waits for raft's answers, in the order of the entries, and calls the callbacks of
// the commands.
type proposer struct {
	apply   func(entry []byte) raft.ApplyFuture // passes an entry to raft
	fatal   func(error)
	cpuBusy func() bool // reports whether the processors lack spare time

	// See Config for these fields.
	newEntry        func(now int64, n int, body []byte) []byte
	results         func(response any) []Result
	now             func() int64
	maxEntryBytes   int
	maxWaiting      int
	maxWaitingBytes int

	slots    chan struct{}       // contains one value for each entry in flight
	proposed chan *inFlightEntry // entries in flight, oldest first
	closing  chan struct{}
	loops    sync.WaitGroup // proposeLoop and completeLoop

	mu           sync.Mutex
	arrived      sync.Cond                   // signalled when filling gets its first command or has enough, or the proposer closes
	filling      *commandBuffer              // receives new commands
	waiting      int                         // commands in both buffers
	waitingBytes int                         // bytes of these commands
	inFlight     map[*inFlightEntry]struct{} // entries whose callbacks have not been called
	forecast     forecast                    // predicts how many commands the next entry is worth waiting for
	closed       bool
	entries      uint64 // proposed so far
	commands     uint64 // in these entries
}

// inFlightEntry is an entry that raft has received but not answered.
type inFlightEntry struct {
	future     raft.ApplyFuture
	proposedAt time.Time
	callbacks  []func(Result, error)
}

func newProposer(c Config, apply func([]byte) raft.ApplyFuture, fatal func(error)) *proposer {
	p := &proposer{
		apply:           apply,
		fatal:           fatal,
		newEntry:        c.NewEntry,
		results:         c.Results,
		now:             c.Now,
		maxEntryBytes:   c.MaxEntryBytes,
		maxWaiting:      c.MaxWaiting,
		maxWaitingBytes: c.MaxWaitingBytes,
		slots:           make(chan struct{}, c.MaxInFlight),
		proposed:        make(chan *inFlightEntry, c.MaxInFlight),
		closing:         make(chan struct{}),
		cpuBusy:         new(process.CPULoad).Busy,
		filling:         &commandBuffer{},
		inFlight:        map[*inFlightEntry]struct{}{},
	}
	p.arrived.L = &p.mu
	p.loops.Add(2)
	go p.proposeLoop()
	go p.completeLoop()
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
	if p.filling.len() == 1 || p.hasEnoughCommands() {
		p.arrived.Signal()
	}
	return nil
}

// proposeLoop passes entries to raft until the proposer is closed. Then it refuses the commands
// that still wait.
func (p *proposer) proposeLoop() {
	defer p.loops.Done()
	defer close(p.proposed)
	sending := &commandBuffer{}
	for p.acquireSlot() {
		if sending.len() == 0 {
			sending = p.swapBuffers(sending)
		}
		if sending.len() == 0 { // the proposer is closed
			break
		}
		body, callbacks := sending.take(p.maxEntryBytes)
		entry := &inFlightEntry{callbacks: callbacks, proposedAt: time.Now()}
		p.addInFlight(entry, len(callbacks), len(body))
		entry.future = p.apply(p.newEntry(p.now(), len(callbacks), body))
		p.proposed <- entry
	}
	p.refuse(sending)
	filling := p.swapBuffers(&commandBuffer{})
	p.refuse(filling)
}

// acquireSlot waits until another entry may be in flight. It returns false if the proposer is
// closed.
func (p *proposer) acquireSlot() bool {
	// Check closing first, because a select chooses at random if a slot is free too.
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

// swapBuffers waits until the filling buffer contains commands, and returns that buffer. The
// emptied buffer takes its place. The result is empty only if the proposer is closed.
func (p *proposer) swapBuffers(emptied *commandBuffer) *commandBuffer {
	emptied.reset()
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.filling.len() == 0 && !p.closed {
		p.arrived.Wait()
	}
	p.awaitMoreCommands()
	filled := p.filling
	p.filling = emptied
	return filled
}

// addInFlight records that waiting commands have become an entry in flight.
func (p *proposer) addInFlight(entry *inFlightEntry, commands, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting -= commands
	p.waitingBytes -= bytes
	p.entries++
	p.commands += uint64(commands)
	p.inFlight[entry] = struct{}{}
}

// refuse answers all commands in a buffer with ErrStopped.
func (p *proposer) refuse(b *commandBuffer) {
	for b.len() > 0 {
		body, callbacks := b.take(len(b.body))
		p.mu.Lock()
		p.waiting -= len(callbacks)
		p.waitingBytes -= len(body)
		p.mu.Unlock()
		for _, callback := range callbacks {
			callback(nil, ErrStopped)
		}
	}
}

// completeLoop waits for raft's answer to each entry and calls the callbacks of its commands. raft
// answers entries in order, so it is enough to wait for the oldest one.
func (p *proposer) completeLoop() {
	defer p.loops.Done()
	for entry := range p.proposed {
		err := entry.future.Error()
		<-p.slots                     // frees the slot of the entry
		if !p.removeInFlight(entry) { // abandon has already called the callbacks
			continue
		}
		if err != nil {
			entry.fail(proposalError(err))
			continue
		}
		p.deliverResults(entry)
	}
}

// removeInFlight records that raft has answered an entry, and reports whether the entry was still
// in flight. Only then must the caller call its callbacks.
func (p *proposer) removeInFlight(entry *inFlightEntry) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, wasInFlight := p.inFlight[entry]
	delete(p.inFlight, entry)
	p.forecast.recordCommit(entry.proposedAt)
	return wasInFlight
}

// deliverResults passes each command its own result.
func (p *proposer) deliverResults(entry *inFlightEntry) {
	results := p.results(entry.future.Response())
	if len(results) != len(entry.callbacks) {
		p.fatal(fmt.Errorf("%w: %d results for %d commands", ErrStateMachine, len(results), len(entry.callbacks)))
		entry.fail(fmt.Errorf("%w: %w", ErrUnknown, ErrStateMachine))
		return
	}
	for i, callback := range entry.callbacks {
		callback(results[i], nil)
	}
}

func (e *inFlightEntry) fail(err error) {
	for _, callback := range e.callbacks {
		callback(nil, err)
	}
}

// close refuses new commands and the commands that raft has not received. Entries in flight
// continue. The proposer's goroutines end when raft has answered them.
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
	unanswered := p.inFlight
	p.inFlight = map[*inFlightEntry]struct{}{}
	p.mu.Unlock()
	for entry := range unanswered {
		entry.fail(fmt.Errorf("%w: %w", ErrUnknown, ErrStopped))
	}
}

// commandBuffer contains encoded commands, one after the other, and their callbacks.
type commandBuffer struct {
	body      []byte
	ends      []int // end of each command in body
	weights   []int // see ProposeWeighted
	callbacks []func(Result, error)
	taken     int // number of commands that take has returned
}

// maxEntryCommands is the greatest number of commands in an entry. The state machine writes an
// entry to disk as a whole, and a command of a few bytes can change several pages of the state
// file.
const maxEntryCommands = 2048

// maxReusedBuffer is the size of the largest buffer, in bytes, that is reused. It is large enough
// for the small chunks that running uploads send through the log.
const maxReusedBuffer = 16 << 20

// len returns the number of commands that take has not returned yet.
func (b *commandBuffer) len() int { return len(b.callbacks) - b.taken }

func (b *commandBuffer) add(cmd []byte, weight int, done func(Result, error)) {
	b.body = append(b.body, cmd...)
	b.ends = append(b.ends, len(b.body))
	b.weights = append(b.weights, weight)
	b.callbacks = append(b.callbacks, done)
}

// take returns the commands of the next entry, within the limits for their bytes, number and
// weight. It takes at least one command unless the buffer is empty. body is valid until the next
// reset. The caller may keep callbacks.
func (b *commandBuffer) take(maxBytes int) (body []byte, callbacks []func(Result, error)) {
	first := b.taken
	start := b.offsetOf(first)
	stopAt := min(len(b.ends), first+maxEntryCommands)
	weight := 0
	for b.taken < stopAt {
		weight += b.weights[b.taken]
		fits := b.ends[b.taken]-start <= maxBytes && weight <= logtypes.MaxEntryWeight
		if !fits && b.taken > first {
			break
		}
		b.taken++
	}
	return b.body[start:b.offsetOf(b.taken)], slices.Clone(b.callbacks[first:b.taken])
}

// offsetOf returns the offset in body at which command i begins.
func (b *commandBuffer) offsetOf(i int) int {
	if i == 0 {
		return 0
	}
	return b.ends[i-1]
}

// reset empties the buffer, and keeps its memory unless that is too large.
func (b *commandBuffer) reset() {
	if cap(b.body) > maxReusedBuffer {
		*b = commandBuffer{}
		return
	}
	clear(b.callbacks) // so that the callbacks can be garbage-collected
	*b = commandBuffer{body: b.body[:0], ends: b.ends[:0], weights: b.weights[:0], callbacks: b.callbacks[:0]}
}
