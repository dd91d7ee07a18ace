package agent

import (
	"time"

	"farm/internal/agent/attempts"
)

// The calls of a deployment with slots of its own are in an attempts.Pool. They take no ordinary
// slot, and book nothing of the offer. Their executor decides how many of these slots the machine
// can fill. The caller of each function must hold the lock.

// startPooled fills the free slots of a pool, until the executor is not ready.
func (g *Agent) startPooled(p *attempts.Pool) {
	for !p.IsFull() {
		a := g.tracker.NextIn(p)
		if a == nil {
			return
		}
		if e := g.executorFor(a); e != nil && !g.start(e, a) {
			g.tracker.Requeue(a)
			return
		}
	}
}

// returnPooled returns the calls that have waited too long. If the pool has a free slot, the leader
// would just send a returned call back. Such a call therefore waits at least for ResourceWait.
func (g *Agent) returnPooled(now time.Time) {
	for _, p := range g.tracker.Pools() {
		wait := g.cfg.ReturnAfter
		if !p.IsFull() && !g.tracker.Draining {
			wait = max(wait, ResourceWait)
		}
		g.tracker.ReturnWaitingIn(p, now.Add(-wait))
	}
}

// PoolMemory returns the bytes of the worker's offer that are left for pools. It subtracts the
// attempts in ordinary slots, with their requirements or their measured use, whichever is more. The
// argument pooled is the part of the worker's measured use that belongs to pools.
func (g *Agent) PoolMemory(offered, pooled int64) int64 {
	return offered - max(g.bookings.sum.Asked().Memory, g.use.GetMemory()-pooled)
}
