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

// Reads run on copies of namespaces, which get a further 1/readCacheDivisor of Config.CacheBytes.
const readCacheDivisor = 4

// ErrReadAgain reports that the leader must send a read again, with the present version of its
// object. Calls go on beside a read, and the farm keeps only the chunks of the last versions. So a
// read that has had to wait can ask for chunks that will never come.
var ErrReadAgain = errors.New("the worker cannot get this version of the object")

// readSlots returns the number of reads that the worker announces in its Hello. It is 0 if the
// worker cannot run reads: it runs no programs, cannot fetch chunks, or is meant to end after one
// particular attempt (Config.IsLast). The caller must hold the lock.
func (a *Agent) readSlots() uint32 {
	if a.executors[kinds.Program] == nil || a.cfg.Chunks == nil || a.cfg.IsLast != nil {
		return 0
	}
	return uint32(a.tracker.ReadSlots())
}

// startReads starts the reads that can run. The caller must hold the lock.
func (a *Agent) startReads() {
	if !a.tracker.HasReads() {
		return
	}
	if a.awaitsResources { // an attempt waits for resources, which abandoned reads may hold
		a.tracker.ReleaseUnitsOfReads()
	}
	now := time.Now()
	a.tracker.EvictCopies(a.cfg.CacheBytes/readCacheDivisor, now)
	needsTimer := a.tracker.StartReads(now, a.startRead)
	if needsTimer && !a.awaitsSlowRead {
		a.awaitsSlowRead = true
		time.AfterFunc(attempts.SlowRead, a.dispatchAfterSlowRead)
	}
}

// dispatchAfterSlowRead starts further reads beside the reads and calls that have turned out to be
// slow.
func (a *Agent) dispatchAfterSlowRead() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.awaitsSlowRead = false
	a.Dispatch()
}

// startRead returns the started execution of a read, or nil if the read must wait.
func (a *Agent) startRead(attempt *attempts.Attempt) attempts.Execution {
	requirement := requirementOf(attempt)
	needsUnits := len(requirement.Counted) > 0
	if needsUnits && (a.awaitsResources || !a.bookings.fits(attempt)) {
		return nil
	}
	execution := a.executors[kinds.Program].Prepare(attempt)
	if execution == nil {
		return nil
	}
	if needsUnits {
		attempt.HoldsUnits = true
		a.bookings.book(attempt)
	} else if !requirement.None() {
		// Granted returns this grant, but the sum of the bookings does not count it.
		a.bookings.grants[attempt] = Grant{Amounts: requirement}
	}
	execution.Start(attempt)
	return execution
}

// finishRead is Finish for a read.
func (a *Agent) finishRead(attempt *attempts.Attempt, r attempts.Report) {
	if attempt.HoldsUnits {
		a.bookings.release(attempt)
	} else {
		delete(a.bookings.grants, attempt)
	}
	a.tracker.FinishRead(attempt, r)
}

// fetchForReads is fetchLargeItems for the copy of a namespace on which reads run. After an error
// the leader sends the reads again, with the present version of the namespace.
func (a *Agent) fetchForReads(ctx context.Context, ns *attempts.CachedNamespace) {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer a.Dispatch()
	for {
		key, manifest := a.tracker.NextMissingInCopy(ns)
		if manifest == nil {
			return
		}
		a.mu.Unlock()
		b, err := a.fetchForStart(ctx, key, manifest)
		a.mu.Lock()
		if err != nil {
			a.tracker.DropCopy(ns, fmt.Sprintf("cannot fetch %s: %v", key, err))
			return
		}
		a.tracker.SetFetched(ns, key, manifest, b)
	}
}
