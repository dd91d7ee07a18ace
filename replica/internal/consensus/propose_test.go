package consensus

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"farm/internal/testutil/faketime"
)

// fakeRaft receives entries. The test decides when it answers them.
type fakeRaft struct {
	arrived chan *fakeFuture
}

type fakeFuture struct {
	entry    []byte
	done     chan struct{}
	err      error
	response any
}

func (f *fakeFuture) Error() error  { <-f.done; return f.err }
func (f *fakeFuture) Response() any { return f.response }
func (f *fakeFuture) Index() uint64 { return 0 }

func (r *fakeRaft) apply(entry []byte) raft.ApplyFuture {
	f := &fakeFuture{entry: entry, done: make(chan struct{})}
	r.arrived <- f
	return f
}

// ids returns the request IDs in the entry.
func (f *fakeFuture) ids() []uint64 {
	var out []uint64
	for b := f.entry[12:]; len(b) > 0; b = b[toyCommandSize:] {
		out = append(out, binary.BigEndian.Uint64(b))
	}
	return out
}

// answer completes the entry. The result of each command is its ID.
func (f *fakeFuture) answer() {
	results := []Result{}
	for _, id := range f.ids() {
		results = append(results, id)
	}
	f.response = results
	close(f.done)
}

func (f *fakeFuture) fail(err error) {
	f.err = err
	close(f.done)
}

type proposerTest struct {
	*proposer
	raft  *fakeRaft
	fatal chan error
	calls sync.Map // request ID → outcome
}

func newProposerTest(t *testing.T, change func(c *Config)) *proposerTest {
	c := testConfig(t, "n").withDefaults()
	c.Now = func() int64 { return 42 }
	if change != nil {
		change(&c)
	}
	p := &proposerTest{raft: &fakeRaft{arrived: make(chan *fakeFuture, 100)}, fatal: make(chan error, 10)}
	p.proposer = newProposer(c, p.raft.apply, func(err error) { p.fatal <- err })
	return p
}

// finish closes the proposer. The test must have answered all entries in flight.
func (p *proposerTest) finish() {
	p.close()
	p.loops.Wait()
}

func (p *proposerTest) send(t *testing.T, id uint64) error {
	return p.add(toyCommand(id, 1), 0, func(r Result, err error) {
		if _, twice := p.calls.LoadOrStore(id, commandAnswer{r, err}); twice {
			t.Errorf("request %d is called back twice", id)
		}
	})
}

func (p *proposerTest) outcome(t *testing.T, id uint64) commandAnswer {
	t.Helper()
	var o any
	eventually(t, fmt.Sprintf("request %d", id), func() bool {
		var ok bool
		o, ok = p.calls.Load(id)
		return ok
	})
	return o.(commandAnswer)
}

func TestProposerSharesEntries(t *testing.T) {
	p := newProposerTest(t, func(c *Config) {
		c.MaxInFlight = 2
		c.MaxEntryBytes = 10 * toyCommandSize
	})
	defer p.finish()
	var flights []*fakeFuture
	for id := range uint64(2) { // each gets its own entry, because no other command waits
		if err := p.send(t, id); err != nil {
			t.Fatal(err)
		}
		flights = append(flights, <-p.raft.arrived)
	}
	for id := uint64(2); id < 27; id++ { // these 25 commands wait for the two entries in flight
		if err := p.send(t, id); err != nil {
			t.Fatal(err)
		}
	}
	if len(p.raft.arrived) > 0 {
		t.Error("more entries in flight than MaxInFlight")
	}
	next := uint64(0)
	for _, n := range []int{1, 1, 10, 10, 5} {
		f := flights[0]
		flights = flights[1:]
		if int64(binary.BigEndian.Uint64(f.entry)) != 42 || int(binary.BigEndian.Uint32(f.entry[8:])) != n {
			t.Errorf("entry of time %d with %d commands, want 42 and %d", binary.BigEndian.Uint64(f.entry), binary.BigEndian.Uint32(f.entry[8:]), n)
		}
		for _, id := range f.ids() {
			if id != next {
				t.Errorf("found request %d, want %d", id, next)
			}
			next++
		}
		f.answer()
		if next < 22 {
			flights = append(flights, <-p.raft.arrived)
		}
	}
	for id := range uint64(27) {
		if o := p.outcome(t, id); o != (commandAnswer{id, nil}) {
			t.Errorf("request %d: %+v", id, o)
		}
	}
}

func TestProposerLimits(t *testing.T) {
	p := newProposerTest(t, func(c *Config) {
		c.MaxInFlight, c.MaxWaiting = 1, 3
		c.MaxEntryBytes, c.MaxWaitingBytes = 100, 100
	})
	defer p.finish()
	nobody := func(Result, error) {}
	if err := p.add(make([]byte, 101), 0, nobody); !errors.Is(err, ErrTooLarge) {
		t.Errorf("too large: %v", err)
	}
	if err := p.send(t, 0); err != nil {
		t.Fatal(err)
	}
	first := <-p.raft.arrived // MaxInFlight is 1, so the other commands wait
	for id := uint64(1); id < 4; id++ {
		if err := p.send(t, id); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.send(t, 4); !errors.Is(err, ErrOverloaded) {
		t.Errorf("too many: %v", err)
	}
	first.answer()
	(<-p.raft.arrived).answer()
	p.outcome(t, 3)
	if err := p.send(t, 5); err != nil { // the waiting commands have been proposed
		t.Fatal(err)
	}
	second := <-p.raft.arrived
	if err := p.add(make([]byte, 60), 0, nobody); err != nil {
		t.Fatal(err)
	}
	if err := p.add(make([]byte, 41), 0, nobody); !errors.Is(err, ErrOverloaded) {
		t.Errorf("too many waiting bytes: %v", err)
	}
	p.close()
	second.answer()
	p.loops.Wait()
	if p.waiting != 0 || p.waitingBytes != 0 {
		t.Errorf("%d commands of %d bytes are counted as waiting at the end", p.waiting, p.waitingBytes)
	}
}

// The error from raft determines whether a command was certainly not proposed or its outcome is
// unknown.
func TestProposerErrors(t *testing.T) {
	for err, want := range map[error]error{
		raft.ErrNotLeader:                    ErrNotLeader,
		raft.ErrLeadershipTransferInProgress: ErrNotLeader,
		raft.ErrEnqueueTimeout:               ErrNotLeader,
		raft.ErrLeadershipLost:               ErrUnknown,
		raft.ErrRaftShutdown:                 ErrUnknown,
		raft.ErrAbortedByRestore:             ErrUnknown,
		errors.New("the disk is gone"):       ErrUnknown,
	} {
		p := newProposerTest(t, nil)
		if err := p.send(t, 1); err != nil {
			t.Fatal(err)
		}
		(<-p.raft.arrived).fail(err)
		o := p.outcome(t, 1)
		if other := map[error]error{ErrNotLeader: ErrUnknown, ErrUnknown: ErrNotLeader}[want]; !errors.Is(o.err, want) || errors.Is(o.err, other) {
			t.Errorf("%v becomes %v, want %v", err, o.err, want)
		}
		p.finish()
	}
}

func TestProposerWrongNumberOfResults(t *testing.T) {
	p := newProposerTest(t, nil)
	if err := p.send(t, 1); err != nil {
		t.Fatal(err)
	}
	f := <-p.raft.arrived
	f.response = []Result{1, 2}
	close(f.done)
	if o := p.outcome(t, 1); !errors.Is(o.err, ErrUnknown) {
		t.Errorf("%+v, want ErrUnknown", o)
	}
	if err := <-p.fatal; !errors.Is(err, ErrStateMachine) {
		t.Errorf("fatal: %v", err)
	}
	p.finish()
}

// close refuses the commands that raft has not received. Entries in flight can still be answered.
// After abandon, the outcome of the others is unknown.
func TestProposerClose(t *testing.T) {
	p := newProposerTest(t, func(c *Config) { c.MaxInFlight = 2 })
	var flights []*fakeFuture
	for id := range uint64(2) {
		if err := p.send(t, id); err != nil {
			t.Fatal(err)
		}
		flights = append(flights, <-p.raft.arrived)
	}
	for id := uint64(2); id < 10; id++ {
		if err := p.send(t, id); err != nil {
			t.Fatal(err)
		}
	}
	p.close()
	p.close() // a second call does nothing
	for id := uint64(2); id < 10; id++ {
		if o := p.outcome(t, id); !errors.Is(o.err, ErrStopped) {
			t.Errorf("request %d, which raft did not receive: %+v", id, o)
		}
	}
	if err := p.send(t, 10); !errors.Is(err, ErrStopped) {
		t.Errorf("after close: %v", err)
	}
	flights[0].answer()
	if o := p.outcome(t, 0); o != (commandAnswer{uint64(0), nil}) {
		t.Errorf("request 0, answered after close: %+v", o)
	}
	p.abandon()
	if o := p.outcome(t, 1); !errors.Is(o.err, ErrUnknown) {
		t.Errorf("request 1, never answered: %+v", o)
	}
	flights[1].answer() // too late: its callbacks must not be called again
	p.loops.Wait()
}

func TestProposeContext(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		c := newFakeCluster(t, 1, nil)
		l := c.leader()
		ended, cancel := context.WithCancel(context.Background())
		cancel()
		if _, err := l.Propose(ended, toyCommand(1, 1)); !errors.Is(err, context.Canceled) || errors.Is(err, ErrUnknown) {
			t.Errorf("context ended before the proposal: %v", err)
		}
		release := l.toy.hold()
		defer release()
		ctx, cut := context.WithCancelCause(context.Background())
		reason := errors.New("enough")
		done := make(chan error, 1)
		go func() {
			_, err := l.Propose(ctx, toyCommand(2, 1))
			done <- err
		}()
		eventually(t, "the proposal", func() bool { return l.Stats().Entries == 1 })
		cut(reason)
		if err := <-done; !errors.Is(err, ErrUnknown) || !errors.Is(err, reason) {
			t.Errorf("context ended during the proposal: %v", err)
		}
	})
}

func TestEntryHasBoundedNumberOfCommands(t *testing.T) {
	var b commandBuffer
	refused := 0
	for range 3 * maxEntryCommands {
		b.add([]byte{1}, 0, func(Result, error) { refused++ })
	}
	if _, done := b.take(1 << 20); len(done) != maxEntryCommands {
		t.Errorf("the entry has %d commands, want %d", len(done), maxEntryCommands)
	}
	new(proposer).refuse(&b)
	if refused != 2*maxEntryCommands {
		t.Errorf("%d commands were refused at the end, want %d", refused, 2*maxEntryCommands)
	}
}

func TestEntryHasBoundedWeight(t *testing.T) {
	var b commandBuffer
	for i, mebibytes := range []int{0, 2, 2, 0, 1, 9, 0, 3} {
		b.add([]byte{'a' + byte(i)}, mebibytes<<20, nil)
	}
	for _, want := range []string{"abcd", "e", "f", "gh", ""} {
		if body, _ := b.take(1 << 20); string(body) != want {
			t.Errorf("the entry has the commands %q, want %q", body, want)
		}
	}
}
