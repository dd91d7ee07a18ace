package agent

import (
	"slices"

	"farm/internal/agent/attempts"
	"farm/internal/api"
	"farm/internal/base/memory"
	"farm/internal/work/kinds"
)

// The worker reports its use of processors and memory when the use has changed by more than a tenth
// of the last reported value, and also by more than these amounts.
const (
	noticeableMillicpus = 50
	noticeableMemory    = 16 << 20
)

// kindUse is what the running attempts of one kind use.
type kindUse struct {
	millicpus uint32
	memory    int64
}

// SetUseOf records what the running attempts of a kind use at present. If the sum of all kinds has
// changed noticeably, the next heartbeat tells the leader. The caller must hold the lock.
func (a *Agent) SetUseOf(kind kinds.Name, millicpus uint32, memory int64) {
	a.useByKind[kind] = kindUse{millicpus: millicpus, memory: memory}
	var total kindUse
	for _, use := range a.useByKind {
		total.millicpus += use.millicpus
		total.memory += use.memory
	}
	cpuChanged := isNoticeable(int64(a.reportedUse.GetMillicpus()), int64(total.millicpus), noticeableMillicpus)
	memoryChanged := isNoticeable(a.reportedUse.GetMemory(), total.memory, noticeableMemory)
	if cpuChanged || memoryChanged {
		a.reportedUse = &api.Use{Millicpus: total.millicpus, Memory: total.memory, Shortages: a.reportedUse.GetShortages()}
		a.outbox.Use(a.reportedUse)
	}
}

// SetBookedUse records how much of their requested memory the running attempts of a kind really
// use. The caller must hold the lock.
func (a *Agent) SetBookedUse(kind kinds.Name, use attempts.BookedUse) {
	old, sum := a.bookedByKind[kind], &a.tracker.Booked
	a.bookedByKind[kind] = use
	sum.Foreign += use.Foreign - old.Foreign
	sum.Rounds += use.Rounds - old.Rounds
	// Tasks outside store intervals use more, so working copies may have to make room.
	if use.Foreign > old.Foreign {
		a.Dispatch()
	}
}

// SetShortages records the deployments whose slots the worker cannot fill, and tells the
// leader of a change. The caller must hold the lock.
func (a *Agent) SetShortages(list []*api.SlotShortage) {
	isSame := func(reported, current *api.SlotShortage) bool {
		return reported.Deployment == current.Deployment && reported.Method == current.Method && !isNoticeable(reported.CallBytes, current.CallBytes, 0)
	}
	if !slices.EqualFunc(a.reportedUse.GetShortages(), list, isSame) {
		a.reportedUse = &api.Use{Millicpus: a.reportedUse.GetMillicpus(), Memory: a.reportedUse.GetMemory(), Shortages: list}
		a.outbox.Add(func(m *api.FromWorker) { m.Use = a.reportedUse })
	}
}

// isNoticeable reports whether a value differs enough from the last reported one. A drop to zero
// always does.
func isNoticeable(reported, current, minChange int64) bool {
	change := max(current-reported, reported-current)
	dropsToZero := current == 0 && reported != 0
	return change > max(reported/10, minChange) || dropsToZero
}

// MustCollect reports whether the process of an attempt must collect its garbage after the task,
// and measure itself. The caller must hold the lock.
func (a *Agent) MustCollect(attempt *attempts.Attempt) bool { return a.tracker.MustCollect(attempt) }

// HasRoomForStatefulProcess reports whether a further small working copy can have a process of its
// own. The caller must hold the lock.
func (a *Agent) HasRoomForStatefulProcess() bool { return a.tracker.HasRoomForStatefulProcess() }

// applyLoan adjusts the memory limit of the worker's own process to its loan. The loan is the
// memory that this process borrows for working copies from the memory offered to tasks. The caller
// must hold the lock.
func (a *Agent) applyLoan() {
	if loan := a.tracker.Loan(); loan != a.loan {
		memory.Borrow(loan - a.loan)
		a.loan = loan
	}
}
