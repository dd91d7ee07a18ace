package vm

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"farm/internal/engine/vm/rtype"
)

// Nothing can stop a goroutine that waits in a blocking method of package sync, so the VM polls
// locks. Polling alone could starve a goroutine forever, if others take the lock again at once, or
// if readers overlap. So a goroutine that has waited long reserves the lock, much as in the
// starvation mode of sync.Mutex.

// lockReservations has the locks of a run that a goroutine has reserved.
type lockReservations struct {
	count  atomic.Int32 // spares the lookup while there is no reservation
	byLock sync.Map     // address of a lock → *reservation
}

// reservation keeps other writers from a lock, and the readers that arrive later.
type reservation struct{ owner *thread }

// reserve reserves a lock for t, and reports whether that was possible.
func (r *lockReservations) reserve(lock rtype.Pointer, t *thread) bool {
	if r.of(lock) != nil { // spares the allocation
		return false
	}
	if _, isTaken := r.byLock.LoadOrStore(lock, &reservation{owner: t}); isTaken {
		return false
	}
	r.count.Add(1)
	return true
}

func (r *lockReservations) release(lock rtype.Pointer) {
	r.byLock.Delete(lock)
	r.count.Add(-1)
}

// of returns the reservation of a lock, or nil.
func (r *lockReservations) of(lock rtype.Pointer) *reservation {
	if r.count.Load() == 0 {
		return nil
	}
	value, _ := r.byLock.Load(lock)
	found, _ := value.(*reservation)
	return found
}

// permits reports whether t may try a lock as a writer.
func (r *lockReservations) permits(lock rtype.Pointer, t *thread) bool {
	found := r.of(lock)
	return found == nil || found.owner == t
}

// lockIntrinsic returns the intrinsic for the method Lock of a mutex.
func lockIntrinsic[L any](tryLock func(*L) bool) intrinsicFactory {
	return fixedIntrinsic(func(t *thread, ptrRegs, _ rtype.Pointer) {
		lock := nonNilReceiver(ptrRegs)
		try := func() bool { return t.run.reservations.permits(lock, t) && tryLock(rtype.As[L](lock)) }
		if !try() {
			t.pollLock(lock, try)
		}
	})
}

// readLock implements RWMutex.RLock. Go admits all readers that have waited for a writer before it
// lets the next writer exclude any. So a reader yields only to the reservation that it finds on its
// arrival, and to none if a writer has the lock then.
func readLock(t *thread, ptrRegs, _ rtype.Pointer) {
	lock := nonNilReceiver(ptrRegs)
	mutex := rtype.As[sync.RWMutex](lock)
	if !mutex.TryRLock() {
		t.pollLock(lock, mutex.TryRLock)
	} else if earlier := t.run.reservations.of(lock); earlier != nil {
		mutex.RUnlock()
		t.pollLock(lock, func() bool { return t.run.reservations.of(lock) != earlier && mutex.TryRLock() })
	}
}

// pollLock calls try until it gets the lock, or the run is stopped.
func (t *thread) pollLock(lock rtype.Pointer, try func() bool) {
	const spinAttempts, patience = 20, 10 * time.Millisecond
	for range spinAttempts {
		t.checkStop()
		runtime.Gosched()
		if try() {
			return
		}
	}

	// From here on, the goroutine counts as waiting for the deadlock detector.
	w := waiter{thread: t}
	t.run.lockWaiters.Store(t, nil)
	defer t.run.lockWaiters.Delete(t)
	w.begin()
	defer w.end()

	began := time.Now()
	if t.pollUntil(&w, try, func() bool { return time.Since(began) > patience && t.run.reservations.reserve(lock, t) }) {
		return
	}
	// The release precedes w.end, after which the detector expects a new attempt of each waiter.
	defer t.run.reservations.release(lock)
	t.pollUntil(&w, try, func() bool { return false })
}

// pollUntil calls try after pauses that double up to a millisecond. It returns true when try
// succeeds, and false when giveUp does.
func (t *thread) pollUntil(w *waiter, try, giveUp func() bool) bool {
	for pause := time.Microsecond; !giveUp(); pause = min(2*pause, time.Millisecond) {
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-w.alarm():
			timer.Stop()
			w.answerAlarm()
		}
		// lockTriedAt shows the detector whether anything has happened since the last attempt.
		transitions := t.run.transitions.Load()
		if try() {
			return true
		}
		t.lockTriedAt.Store(transitions)
	}
	return false
}
