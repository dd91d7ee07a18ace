package agent

import (
	"fmt"
	"math"

	"farm/internal/agent/attempts"
	"farm/internal/base/memory/gcpace"
	"farm/internal/base/memory/headroom"
	"farm/internal/work/resources"
)

// An executor tells the budget what the process of an attempt does. It calls Claim, then Begin
// before each request to the process, Enter for each phase that the process announces (loading,
// running or storing), Receive before it takes changes from the process, and finally Release.
//
// While the code of a task runs, the limit of that task applies: it may ask for the whole offer.
// While farm loads or stores variables, all new memory belongs to the namespace. If the namespace
// alone then exceeds a stated --memory, the attempt is refused like any other whose values do not
// fit, so a larger worker can take it.
//
// The exported methods in this file take the agent's lock, except for Claim. The methods with a
// stop function can wait for a turn to load or store. They give up waiting when stop returns true.

const (
	// engineBytes is the heap of a process beside its namespace, with some garbage.
	engineBytes = 24 << 20
	// goalStep is the unit of heap goals. Each change of a goal stops the process for a moment.
	goalStep = 4 << 20
	// copiesInProcess is how often a process holds each variable: encoded and decoded.
	copiesInProcess = 2
	// noHeapGoal is the heap goal of a process that the budget does not limit.
	noHeapGoal = math.MaxInt64
	// While the code of a task runs, its heap may grow by at least 1/garbageDivisor of heldBytes.
	garbageDivisor = 8
)

// claim is the part of an Entry that belongs to its present attempt. Its sizes are in bytes.
type claim struct {
	attempt   *attempts.Attempt // nil without a claim
	phase     gcpace.Phase
	isStoring bool // it has begun to store, or waits to

	ticket              uint64 // place among the attempts that wait for a turn; 0 unless it waits
	awaitsWorkingCopies bool   // it waits until loops have stored their working copies

	heldBytes      int64 // memory that the process has measured for its namespace
	garbageBytes   int64 // memory that the code of tasks has left in the process
	loadedSize     int64 // size of the process after its load
	expectedSize   int64 // size to which it will probably grow in the present phase
	changingBytes  int64 // variables that a store may have to encode
	fetchingBytes  int64 // variables that the worker is downloading
	receivedBytes  int64 // changes that the worker has got from the process
	temporaryBytes int64 // memory that the worker needs for the next changes

	refusal error
}

// Claim gives the process to an attempt until Release. heldBytes is the memory that the process has
// measured for the attempt's namespace. An attempt with a private namespace gets no claim, nor does
// any attempt on a worker without a memory limit. The caller must hold the lock.
func (e *Entry) Claim(attempt *attempts.Attempt, heldBytes int64) {
	if e == nil || e.isClosed || attempt.Namespace == nil || e.agent.cfg.WorkingCopies.Offered == 0 {
		return
	}
	e.claim = claim{attempt: attempt, heldBytes: heldBytes}
	// A stateful process usually keeps its changes without encoding them.
	if attempt.StatefulProcess() == nil {
		e.changingBytes = max(min(heldBytes/copiesInProcess, attempt.Namespace.ItemBytes), attempt.Namespace.SmallBytes)
	}
	e.agent.budget.claimed = append(e.agent.budget.claimed, e)
}

// hasClaim is safe without the lock for the goroutine of the attempt.
func (e *Entry) hasClaim() bool { return e != nil && e.attempt != nil }

// Begin must be called before a request to the process. It lets the attempts that already wait for
// their turn go first. Like Enter, it returns the heap goal.
func (e *Entry) Begin(stop func() bool) (goal int64) {
	if !e.hasClaim() || !e.isLarge() {
		return noHeapGoal
	}
	agent := e.agent
	agent.mu.Lock()
	defer agent.mu.Unlock()
	if e.loadedSize == 0 && e.attempt.StatefulProcess() == nil {
		e.loadedSize = max(e.bytes, copiesInProcess*e.changingBytes)
		e.awaitTurn(stop)
	}
	return e.heapGoal()
}

// Enter must be called when the process announces a phase. heldBytes is the memory that the
// process has measured. It returns the size below which the process should keep its heap. The error
// is a *headroom.Error.
func (e *Entry) Enter(phase gcpace.Phase, heldBytes int64, stop func() bool) (goal int64, err error) {
	if !e.hasClaim() {
		return noHeapGoal, nil
	}
	agent := e.agent
	defer agent.trimGarbage()
	agent.mu.Lock()
	defer agent.mu.Unlock()
	e.measure()
	switch {
	case phase == gcpace.Running:
		e.heldBytes, e.expectedSize = heldBytes, 0
	case phase == gcpace.Loading:
		e.garbageBytes = max(e.bytes-max(heldBytes, e.loadedSize), 0)
	case e.phase == gcpace.Storing: // the process announces Storing again, after collecting its garbage
		e.heldBytes, e.garbageBytes = heldBytes, 0
		e.planStore(heldBytes)
	default: // the process begins to store
		e.garbageBytes = max(e.bytes-e.heldBytes, 0)
		e.planStore(heldBytes)
		e.beginStore(stop)
	}
	e.phase = phase
	if !e.isLarge() { // the budget does not follow the phases of a small namespace
		e.phase = gcpace.Running
		return noHeapGoal, nil
	}
	agent.makeRoom()
	agent.scheduleEnforcement()
	return e.heapGoal(), e.refuseIfTooLarge()
}

// planStore estimates the variables that the store must encode, and assumes that all of them have
// changed. They take the memory in use, less the encoded copy of the old variables.
func (e *Entry) planStore(inUse int64) {
	e.changingBytes = inUse - min(e.attempt.Namespace.ItemBytes, e.heldBytes/copiesInProcess)
}

// beginStore waits for the turn to store. If the namespace then needs all memory, the worker drops
// its own copy of the old variables, and fetches them again only for a patch.
func (e *Entry) beginStore(stop func() bool) {
	if e.isStoring || !e.isLarge() {
		return
	}
	e.isStoring = true
	e.awaitTurn(stop)
	e.expectedSize = e.bytes + min(e.attempt.Namespace.ChangedBytes(), e.changingBytes)
	if tracker := e.agent.tracker; e.bytesInWorker() > 0 && e.peakBytes() > tracker.Limits.Plan() {
		tracker.ShedRunning(e.attempt)
	}
}

// Receive makes room for changes that the worker is about to take from the process. The argument
// kept is the bytes that the worker will keep, and passing the bytes that it needs only for a
// moment. The error is a *headroom.Error.
func (e *Entry) Receive(kept, passing int64) error {
	if !e.hasClaim() || !e.isStoring {
		return nil
	}
	agent := e.agent
	agent.mu.Lock()
	e.measure()
	e.temporaryBytes = kept + passing
	e.expectedSize = 0
	err := e.refuseIfTooLarge()
	agent.makeRoom()
	agent.mu.Unlock()
	agent.trimGarbage()
	agent.mu.Lock()
	defer agent.mu.Unlock()
	e.receivedBytes += kept
	e.temporaryBytes = passing
	return err
}

// beforeFetch makes room for large variables that the process will load, or that the worker needs
// for a patch.
func (a *Agent) beforeFetch(attempt *attempts.Attempt, items map[string]*attempts.LargeItem, stop func() bool) (*Entry, error) {
	defer a.trimGarbage()
	a.mu.Lock()
	defer a.mu.Unlock()
	entry := a.entryOf(attempt)
	if entry == nil {
		return nil, nil
	}
	var size int64
	for _, item := range items {
		size += int64(item.Size())
		if item.Chunks() == nil { // the item is not downloaded yet
			entry.fetchingBytes += int64(item.Size())
		}
	}
	entry.measure()
	if !entry.isStoring && size > 0 {
		inProcess := copiesInProcess * size
		if err := entry.refuseBeyond(inProcess + entry.bytesInWorker()); err != nil {
			return entry, err
		}
		entry.loadedSize = max(entry.loadedSize, entry.bytes+inProcess)
		variableBytes := min(entry.heldBytes/copiesInProcess+size, attempt.Namespace.ItemBytes)
		entry.changingBytes = max(entry.changingBytes, variableBytes)
		entry.awaitTurn(stop)
		entry.expectedSize = entry.loadedSize
	}
	a.makeRoom()
	return entry, entry.refuseIfTooLarge()
}

// afterFetch lets the cache count the fetched variables.
func (e *Entry) afterFetch() {
	if e == nil {
		return
	}
	agent := e.agent
	agent.mu.Lock()
	defer agent.mu.Unlock()
	e.fetchingBytes = 0
	agent.tracker.Recount(e.attempt.Namespace)
}

func (a *Agent) entryOf(attempt *attempts.Attempt) *Entry {
	for _, entry := range a.budget.claimed {
		if entry.attempt == attempt {
			return entry
		}
	}
	return nil
}

// heapGoal returns the size below which the process should keep its heap: the memory that its work
// needs, plus half of the memory that no attempt has planned to use. There is no goal unless the
// operator has set --memory.
func (e *Entry) heapGoal() int64 {
	agent := e.agent
	if !agent.cfg.WorkingCopies.IsStated {
		return noHeapGoal
	}
	goal := max(e.heldBytes, e.loadedSize)
	if e.phase == gcpace.Running {
		goal += max(agent.Granted(e.attempt).Memory, e.heldBytes/garbageDivisor)
	}
	unplanned := max(agent.tracker.Limits.Plan()-agent.plannedBytes(e), 0)
	goal += engineBytes + unplanned/2
	return goal / goalStep * goalStep
}

// refuseIfTooLarge refuses the attempt if its namespace alone exceeds the limit. It returns this
// refusal or an earlier one, or nil. While the code of the task runs before a store, the limit of
// that task applies instead, so there is no new refusal.
func (e *Entry) refuseIfTooLarge() error {
	if e.phase == gcpace.Running && !e.isStoring {
		return e.refusal
	}
	inProcess := e.heldBytes
	if e.phase != gcpace.Running {
		inProcess = e.bytes - e.garbageBytes
	}
	return e.refuseBeyond(inProcess + e.bytesInWorker() + e.agent.countedInWorker(e.receivedBytes+e.temporaryBytes))
}

// refuseBeyond refuses the attempt if the operator has set --memory and the needed bytes exceed its
// ceiling. It returns the attempt's first refusal, or nil.
func (e *Entry) refuseBeyond(needed int64) error {
	limits := &e.agent.tracker.Limits
	if e.refusal == nil && limits.IsStated && needed > limits.Ceiling() {
		reason := fmt.Sprintf("namespace %s needs at least %d MiB for its process and the store of its variables, but the worker's --memory is %s",
			e.attempt.Namespace.Name, needed>>20, resources.FormatSize(limits.Offered))
		e.refusal = oversized{&headroom.Error{Reason: reason, Missing: math.MaxInt64}}
	}
	return e.refusal
}

// oversized is the refusal of a namespace. No other attempt can free the missing memory.
type oversized struct{ cause *headroom.Error }

func (o oversized) Error() string { return o.cause.Reason }

func (o oversized) Unwrap() error { return o.cause }

// Refusal returns the *headroom.Error with which the budget has refused the present attempt, or
// nil. It also ends the phase, so call it only after the process has answered or died.
func (e *Entry) Refusal() error {
	if !e.hasClaim() {
		return nil
	}
	e.agent.mu.Lock()
	defer e.agent.mu.Unlock()
	e.phase = gcpace.Running // the process has answered, or is dead
	return e.refusal
}
