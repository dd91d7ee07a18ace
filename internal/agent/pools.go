package agent

import (
	"time"

	"farm/internal/agent/attempts"
)

// The calls of a deployment with slots of its own are in an attempts.Pool. They take no ordinary
// slot, and book nothing of the offer. Their executor decides how many of these slots the machine
// can fill. The caller of each function must hold the lock.

// startPooled fills the free slots of a pool, until the executor is not ready.
func (a *Agent) startPooled(pool *attempts.Pool) {
	for !pool.IsFull() {
		attempt := a.tracker.NextIn(pool)
		if attempt == nil {
			return
		}
		executor := a.executorFor(attempt)
		if executor == nil { // executorFor has returned or failed the attempt
			continue
		}
		if !a.start(executor, attempt) {
			a.tracker.Requeue(attempt)
			return
		}
	}
}

// returnLatePooled returns the calls that have waited too long. If the pool has a free slot, the
// leader would just send a returned call back. Such a call therefore waits at least for
// ResourceWait.
func (a *Agent) returnLatePooled(now time.Time) {
	for _, pool := range a.tracker.Pools() {
		wait := a.cfg.ReturnAfter
		if !pool.IsFull() && !a.tracker.Draining {
			wait = max(wait, ResourceWait)
		}
		a.tracker.ReturnWaitingIn(pool, now.Add(-wait))
	}
}

// PoolMemory returns the bytes of the worker's offer that are left for pools. It subtracts the
// attempts in ordinary slots, with their requirements or their measured use, whichever is more. The
// argument pooled is the part of the worker's measured use that belongs to pools.
func (a *Agent) PoolMemory(offered, pooled int64) int64 {
	return offered - max(a.bookings.sum.Asked().Memory, a.reportedUse.GetMemory()-pooled)
}
