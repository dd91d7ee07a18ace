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
func (g *Agent) SetUseOf(kind kinds.Name, millicpus uint32, memory int64) {
	g.uses[kind] = kindUse{millicpus, memory}
	millicpus, memory = 0, 0
	for _, u := range g.uses {
		millicpus, memory = millicpus+u.millicpus, memory+u.memory
	}
	if noticeable(int64(g.use.GetMillicpus()), int64(millicpus), noticeableMillicpus) || noticeable(g.use.GetMemory(), memory, noticeableMemory) {
		g.use = &api.Use{Millicpus: millicpus, Memory: memory, Shortages: g.use.GetShortages()}
		g.outbox.Use(g.use)
	}
}

// SetBookedUse records how much of their requested memory the running attempts of a kind really
// use. The caller must hold the lock.
func (g *Agent) SetBookedUse(kind kinds.Name, use attempts.BookedUse) {
	old, sum := g.booked[kind], &g.tracker.Booked
	g.booked[kind] = use
	sum.Foreign += use.Foreign - old.Foreign
	sum.Rounds += use.Rounds - old.Rounds
	// Tasks outside store intervals use more, so working copies may have to make room.
	if use.Foreign > old.Foreign {
		g.Dispatch()
	}
}

// SetShortages records the deployments whose slots the worker cannot fill, and tells the
// leader of a change. The caller must hold the lock.
func (g *Agent) SetShortages(list []*api.SlotShortage) {
	isSame := func(told, is *api.SlotShortage) bool {
		return told.Deployment == is.Deployment && told.Method == is.Method && !noticeable(told.CallBytes, is.CallBytes, 0)
	}
	if !slices.EqualFunc(g.use.GetShortages(), list, isSame) {
		g.use = &api.Use{Millicpus: g.use.GetMillicpus(), Memory: g.use.GetMemory(), Shortages: list}
		g.outbox.Add(func(m *api.FromWorker) { m.Use = g.use })
	}
}

// noticeable reports whether a value differs enough from the last reported one. A drop to zero
// always does.
func noticeable(told, is, least int64) bool {
	return max(is-told, told-is) > max(told/10, least) || is == 0 && told != 0
}

// MustCollect reports whether the process of an attempt must collect its garbage after the task,
// and measure itself. The caller must hold the lock.
func (g *Agent) MustCollect(a *attempts.Attempt) bool { return g.tracker.MustCollect(a) }

// HasRoomForStatefulProcess reports whether a further small working copy can have a process of its
// own. The caller must hold the lock.
func (g *Agent) HasRoomForStatefulProcess() bool { return g.tracker.HasRoomForStatefulProcess() }

// followLoan adjusts the memory limit of the worker's own process to its loan. The loan is the
// memory that this process borrows for working copies from the memory offered to tasks. The caller
// must hold the lock.
func (g *Agent) followLoan() {
	if loan := g.tracker.Loan(); loan != g.loan {
		memory.Borrow(loan - g.loan)
		g.loan = loan
	}
}
