package agent

import (
	"fmt"
	"math"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/gcpace"
	"farm/internal/base/memory/headroom"
	"farm/internal/work/resources"
)

// An executor tells the budget what the process of an attempt does. While the code of a task runs,
// the limit of that task applies: it may ask for the whole offer. While farm loads or stores
// variables, all new memory belongs to the namespace. If the namespace alone then exceeds a stated
// --memory, the attempt is refused like any other whose values do not fit, so a larger worker can
// take it.
//
// The methods in this file take the agent's lock, except for Claim. The methods with a stop
// function can wait for a turn to load or store. They give up waiting when stop returns true.

const (
	// engineBytes is the heap of a process beside its namespace, with some garbage.
	engineBytes = 24 << 20
	// goalStep is the unit of heap goals. Each change of a goal stops the process for a moment.
	goalStep = 4 << 20
)

// claim is the part of an Entry that belongs to its present attempt. Its sizes are in bytes.
type claim struct {
	attempt *attempts.Attempt // nil without a claim
	phase   gcpace.Phase
	stores  bool // it has begun to store, or waits to

	ticket              uint64 // place among the attempts that wait for a turn; 0 unless it waits
	awaitsWorkingCopies bool   // it waits until loops have stored their working copies

	held     int64 // memory that the process has measured for its namespace
	garbage  int64 // memory that the code of tasks has left in the process
	planned  int64 // size of the process after its load
	expected int64 // size to which it will probably grow in the present phase
	changing int64 // variables that a store may have to encode
	fetching int64 // variables that the worker is downloading
	received int64 // changes that the worker has got from the process
	passing  int64 // memory that the worker needs for the next changes

	refusal error
}

// Claim gives the process to an attempt until Release. held is the memory that the process has
// measured for the attempt's namespace. The caller must hold the lock.
func (e *Entry) Claim(a *attempts.Attempt, held int64) {
	if e == nil || e.isClosed || a.Namespace == nil || e.agent.cfg.WorkingCopies.Offered == 0 {
		return
	}
	e.claim = claim{attempt: a, held: held}
	// A process holds each variable twice, encoded and decoded, so the variables take half of held.
	// A stateful process usually keeps its changes without encoding them.
	if a.StatefulProcess() == nil {
		e.changing = max(min(held/2, a.Namespace.ItemBytes), a.Namespace.SmallBytes)
	}
	e.agent.budget.busy = append(e.agent.budget.busy, e)
}

// hasClaim is safe without the lock for the goroutine of the attempt.
func (e *Entry) hasClaim() bool { return e != nil && e.attempt != nil }

// Begin must be called before a request to the process. It lets the attempts that already wait for
// their turn go first. Like Enter, it returns the heap goal.
func (e *Entry) Begin(stop func() bool) (goal int64) {
	if !e.hasClaim() || !e.isLarge() {
		return math.MaxInt64
	}
	g := e.agent
	g.mu.Lock()
	defer g.mu.Unlock()
	if e.planned == 0 && e.attempt.StatefulProcess() == nil {
		e.planned = max(e.bytes, 2*e.changing)
		e.awaitTurn(stop)
	}
	return e.heapGoal()
}

// Enter must be called when the process announces a phase. The argument held is the memory that the
// process has measured. It returns the size below which the process should keep its heap. The error
// is a *headroom.Error.
func (e *Entry) Enter(phase gcpace.Phase, held int64, stop func() bool) (goal int64, err error) {
	if !e.hasClaim() {
		return math.MaxInt64, nil
	}
	g := e.agent
	defer g.trim()
	g.mu.Lock()
	defer g.mu.Unlock()
	e.measure()
	switch {
	case phase == gcpace.Running:
		e.held, e.expected = held, 0
	case phase == gcpace.Loading:
		e.garbage = max(e.bytes-max(held, e.planned), 0)
	case e.phase == gcpace.Storing: // the process has collected its garbage
		e.held, e.garbage = held, 0
		e.planStore(held)
	default: // the process begins to store
		e.garbage = max(e.bytes-e.held, 0)
		e.planStore(held)
		e.beginStore(stop)
	}
	e.phase = phase
	if !e.isLarge() { // the budget does not follow the phases of a small namespace
		e.phase = gcpace.Running
		return math.MaxInt64, nil
	}
	g.makeRoom()
	g.watchSoon()
	return e.heapGoal(), e.refuseIfTooLarge()
}

// planStore estimates the variables that the store must encode, and assumes that all of them have
// changed. They take the memory in use, less the encoded copy of the old variables.
func (e *Entry) planStore(inUse int64) {
	e.changing = inUse - min(e.attempt.Namespace.ItemBytes, e.held/2)
}

// beginStore waits for the turn to store. If the namespace then needs all memory, the worker drops
// its own copy of the old variables, and fetches them again only for a patch.
func (e *Entry) beginStore(stop func() bool) {
	if e.stores || !e.isLarge() {
		return
	}
	e.stores = true
	e.awaitTurn(stop)
	e.expected = e.bytes + min(e.attempt.Namespace.ChangedBytes(), e.changing)
	if t := e.agent.tracker; e.ownBytes() > 0 && e.peakBytes() > t.Limits.Plan() {
		t.ShedRunning(e.attempt)
	}
}

// Receive makes room for changes that the worker is about to take from the process. The argument
// kept is the bytes that the worker will keep, and passing the bytes that it needs only for a
// moment. The error is a *headroom.Error.
func (e *Entry) Receive(kept, passing int64) error {
	if !e.hasClaim() || !e.stores {
		return nil
	}
	g := e.agent
	g.mu.Lock()
	e.measure()
	e.passing, e.expected = kept+passing, 0
	err := e.refuseIfTooLarge()
	g.makeRoom()
	g.mu.Unlock()
	g.trim()
	g.mu.Lock()
	defer g.mu.Unlock()
	e.received, e.passing = e.received+kept, passing
	return err
}

// beforeFetch makes room for large variables that the process will load, or that the worker needs
// for a patch.
func (g *Agent) beforeFetch(a *attempts.Attempt, items map[string]*attempts.LargeItem, stop func() bool) (*Entry, error) {
	defer g.trim()
	g.mu.Lock()
	defer g.mu.Unlock()
	e := g.entryOf(a)
	if e == nil {
		return nil, nil
	}
	var size int64
	for _, x := range items {
		size += int64(x.Size())
		if x.Chunks() == nil { // the item is not downloaded yet
			e.fetching += int64(x.Size())
		}
	}
	e.measure()
	if !e.stores && size > 0 {
		// The process holds the variables twice, encoded and decoded.
		if err := e.refuseBeyond(2*size + e.ownBytes()); err != nil {
			return e, err
		}
		e.planned, e.changing = max(e.planned, e.bytes+2*size), max(e.changing, min(e.held/2+size, a.Namespace.ItemBytes))
		e.awaitTurn(stop)
		e.expected = e.planned
	}
	g.makeRoom()
	return e, e.refuseIfTooLarge()
}

// afterFetch lets the cache count the fetched variables.
func (e *Entry) afterFetch() {
	if e == nil {
		return
	}
	g := e.agent
	g.mu.Lock()
	defer g.mu.Unlock()
	e.fetching = 0
	g.tracker.Recount(e.attempt.Namespace)
}

func (g *Agent) entryOf(a *attempts.Attempt) *Entry {
	for _, e := range g.budget.busy {
		if e.attempt == a {
			return e
		}
	}
	return nil
}

// heapGoal returns the size below which the process should keep its heap: the memory that its work
// needs, plus half of the memory that no attempt has planned to use.
func (e *Entry) heapGoal() int64 {
	g := e.agent
	if !g.cfg.WorkingCopies.IsStated {
		return math.MaxInt64
	}
	goal := max(e.held, e.planned)
	if e.phase == gcpace.Running {
		goal += max(g.Granted(e.attempt).Memory, e.held/8)
	}
	goal += engineBytes + max(g.tracker.Limits.Plan()-g.plannedBytes(e), 0)/2
	return goal / goalStep * goalStep
}

// refuseIfTooLarge refuses the attempt if its namespace alone exceeds the limit. It returns this
// refusal or an earlier one, or nil.
func (e *Entry) refuseIfTooLarge() error {
	if e.phase == gcpace.Running && !e.stores {
		return e.refusal
	}
	inProcess := e.held
	if e.phase != gcpace.Running {
		inProcess = e.bytes - e.garbage
	}
	return e.refuseBeyond(inProcess + e.ownBytes() + e.agent.ownShare(e.received+e.passing))
}

// refuseBeyond refuses the attempt if the operator has set --memory and the needed bytes exceed its
// ceiling. It returns the attempt's first refusal, or nil.
func (e *Entry) refuseBeyond(needed int64) error {
	l := &e.agent.tracker.Limits
	if e.refusal == nil && l.IsStated && needed > l.Ceiling() {
		reason := fmt.Sprintf("namespace %s needs at least %d MiB for its process and the store of its variables, but the worker's --memory is %s",
			e.attempt.Namespace.Name, needed>>20, resources.FormatSize(l.Offered))
		e.refusal = oversized{&headroom.Error{Reason: reason, Missing: math.MaxInt64}}
	}
	return e.refusal
}

// oversized is the refusal of a namespace. No other attempt can free the missing memory.
type oversized struct{ cause *headroom.Error }

func (o oversized) Error() string { return o.cause.Reason }

func (o oversized) Unwrap() error { return o.cause }

// Refusal returns the *headroom.Error with which the budget has refused the present attempt, or
// nil.
func (e *Entry) Refusal() error {
	if !e.hasClaim() {
		return nil
	}
	e.agent.mu.Lock()
	defer e.agent.mu.Unlock()
	e.phase = gcpace.Running // the process has answered, or is dead
	return e.refusal
}
