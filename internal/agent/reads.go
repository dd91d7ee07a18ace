package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/internal/agent/attempts"
	"farm/internal/work/kinds"
)

// A read calls a method of a deployed object without changing the object, and has no task. Reads
// take no ordinary slot, so a busy worker still answers them. For the same reason, the processors
// and the memory of their deployment limit them, but are not booked. A unit such as a GPU cannot be
// shared, so a read that needs one waits, and lets attempts go first.

// Reads run on copies of namespaces, which get a further 1/copiesPart of Config.CacheBytes.
const copiesPart = 4

// ErrReadAgain reports that the leader must send a read again, with the present version of its
// object. Calls go on beside a read, and the farm keeps only the chunks of the last versions. So a
// read that has had to wait can ask for chunks that will never come.
var ErrReadAgain = errors.New("the worker cannot get this version of the object")

// readSlots returns the number of reads that the worker announces in its Hello. It is 0 if the
// worker cannot run reads. The caller must hold the lock.
func (g *Agent) readSlots() uint32 {
	if g.executors[kinds.Program] == nil || g.cfg.Chunks == nil || g.cfg.IsLast != nil {
		return 0
	}
	return uint32(g.tracker.ReadSlots())
}

// startReads starts the reads that can run. The caller must hold the lock.
func (g *Agent) startReads() {
	if !g.tracker.HasReads() {
		return
	}
	if g.blocked { // an attempt waits for resources, which abandoned reads may hold
		g.tracker.ReleaseUnitsOfReads()
	}
	now := time.Now()
	g.tracker.EvictCopies(g.cfg.CacheBytes/copiesPart, now)
	if again := g.tracker.StartReads(now, g.startRead); again && !g.awaitsSlowRead {
		g.awaitsSlowRead = true
		time.AfterFunc(attempts.SlowRead, g.passSlowReads)
	}
}

// passSlowReads starts further reads beside the reads and calls that have turned out to be slow.
func (g *Agent) passSlowReads() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.awaitsSlowRead = false
	g.Dispatch()
}

// startRead returns the started execution of a read, or nil if the read must wait.
func (g *Agent) startRead(a *attempts.Attempt) attempts.Execution {
	requirement := requirementOf(a)
	needsUnits := len(requirement.Counted) > 0
	if needsUnits && (g.blocked || !g.bookings.fits(a)) {
		return nil
	}
	x := g.executors[kinds.Program].Prepare(a)
	if x == nil {
		return nil
	}
	if needsUnits {
		a.HoldsUnits = true
		g.bookings.book(a)
	} else if !requirement.None() {
		// Granted returns this grant, but the sum of the bookings does not count it.
		g.bookings.grants[a] = Grant{Amounts: requirement}
	}
	x.Start(a)
	return x
}

// finishRead is Finish for a read.
func (g *Agent) finishRead(a *attempts.Attempt, r attempts.Report) {
	if a.HoldsUnits {
		g.bookings.release(a)
	} else {
		delete(g.bookings.grants, a)
	}
	g.tracker.FinishRead(a, r)
}

// fetchForReads is fetchLargeItems for the copy of a namespace on which reads run. After an error
// the leader sends the reads again, with the present version of the namespace.
func (g *Agent) fetchForReads(ctx context.Context, ns *attempts.CachedNamespace) {
	g.mu.Lock()
	defer g.mu.Unlock()
	defer g.Dispatch()
	for {
		key, m := g.tracker.NextMissingInCopy(ns)
		if m == nil {
			return
		}
		g.mu.Unlock()
		b, err := g.fetchForStart(ctx, key, m)
		g.mu.Lock()
		if err != nil {
			g.tracker.DropCopy(ns, fmt.Sprintf("cannot fetch %s: %v", key, err))
			return
		}
		g.tracker.SetFetched(ns, key, m, b)
	}
}
