package fsm

import (
	"context"
	"errors"
	"fmt"
	"time"

	"farm/fsm/overlay"
	"farm/internal/base/process"
)

// A generation is the set of records that have changed since the last flush. To flush it, the
// flusher freezes it, so that further changes go to the next generation, and commits it to the
// state file. Generations are numbered from 1, and a caller waits for a flush by that number.

const (
	// commitLimit is the longest time that a commit may take, plus commitLimitPerRecord for each
	// record and an allowance for the bytes of records and pages. After that the machine assumes
	// that the disk hangs and ends the process, so that a healthy replica can take over.
	commitLimit          = 5 * time.Second
	commitLimitPerRecord = 50 * time.Microsecond
)

// flusher writes one generation of changed records after the other until the machine closes or
// fails.
func (m *Machine) flusher() {
	tick := time.NewTicker(m.opts.FlushEvery)
	defer tick.Stop()
	var delay flushDelay
	for stopping := false; !stopping; {
		skip := false
		select {
		case <-tick.C:
			// A busy machine skips some periodic flushes, and writes only the index of its last
			// applied entry. It never skips a requested flush, or the final one.
			skip = m.skipsFlush(&delay)
		case <-m.flushRequests:
		case <-m.stop:
			stopping = true
		}
		if m.failed() != nil {
			return
		}
		var err error
		if skip {
			err = m.writeLogged()
		} else {
			delay = flushDelay{}
			err = m.writeGeneration()
		}
		if err != nil {
			m.fail(err)
			return
		}
	}
}

// writeGeneration freezes the changed records, writes them to the store, and removes them from the
// overlay.
func (m *Machine) writeGeneration() error {
	m.writing.Lock()
	defer m.writing.Unlock()
	number, pos, pageBytes := m.freeze()
	if number == 0 { // nothing to write
		return nil
	}
	if err := m.commit(m.store, pos, m.overlay.Frozen, pageBytes); err != nil {
		return err
	}
	m.hook("flush: committed")
	// A Shrink that is copying the file must copy these records again.
	m.recordRewritten(m.overlay.Frozen)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.overlay.Frozen = nil
	m.store.closeReaders()
	m.flushes.reach(number)
	return nil
}

// freeze ends the current generation. It returns the number of that generation, the position that
// it reaches, and the size of the pages that it touches. The number is 0 if nothing changed or the
// machine has failed.
func (m *Machine) freeze() (number uint64, pos position, pageBytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.dirty || m.failed() != nil {
		return 0, position{}, 0
	}
	m.flushCost() // called only to bring m.cost.pages up to date
	pageBytes = m.cost.pages.bytes
	m.settle()
	if m.failed() != nil {
		return 0, position{}, 0
	}
	m.overlay.Freeze()
	m.cost = costMeter{}
	m.dirty = false
	m.generation++
	return m.generation - 1, m.pos, pageBytes
}

// commit writes a generation to a store, and ends the process if the disk hangs. The store must
// read each value that it removes, which can be many GiB for a few records. So the time limit
// begins again whenever the store reports progress.
func (m *Machine) commit(to *store, pos position, g *overlay.Generation, pageBytes int) error {
	stop := m.watchCommit(len(g.Records), g.Bytes+pageBytes)
	// The closure calls the newest stop, which each report of progress replaces.
	defer func() { stop() }()
	m.hook("flush: writing")
	return to.commit(pos, g, func() {
		stop()
		stop = m.watchCommit(len(g.Records), g.Bytes+pageBytes)
	})
}

// watchCommit ends the process if the caller does not call the returned function in time.
func (m *Machine) watchCommit(records, bytes int) (stop func()) {
	limit := m.commitLimit + time.Duration(records)*commitLimitPerRecord + process.WriteAllowance(bytes)
	return process.WatchCall(limit, func() {
		m.fail(fmt.Errorf("fsm: the disk is stuck: a write of %d records took longer than %v", records, limit))
	})
}

// flush waits until all changes that were applied before the call are on disk.
func (m *Machine) flush(ctx context.Context) error {
	return m.flushes.wait(ctx, m.requestFlush())
}

// requestFlush starts a flush of everything applied so far. It returns the generation that the
// caller must wait for.
func (m *Machine) requestFlush() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if !m.dirty {
		return m.generation - 1 // the previous generation may still be on its way to the disk
	}
	m.kickFlusher()
	return m.generation
}

func (m *Machine) kickFlusher() {
	select {
	case m.flushRequests <- struct{}{}:
	default: // a request is already pending
	}
}

// waitForDisk starts a flush if many changes are only in memory, and blocks while there are too
// many. It comes before each entry, so a generation exceeds its limits by at most one entry.
//
// After a failure of the machine no further entry may be applied. MachineOptions.Fatal then ends
// the process with its own message and exit code, so waitForDisk waits for it and panics only if
// Fatal returns.
func (m *Machine) waitForDisk() {
	for {
		if err := m.failed(); err != nil {
			<-m.reported
			panic(err)
		}
		m.mu.RLock()
		records := len(m.overlay.Current.Records) + m.state.Unsettled()
		bytes := m.overlay.Current.Bytes
		cost := m.flushCost()
		generation := m.generation
		m.mu.RUnlock()
		if records >= m.opts.FlushRecords || bytes >= flushBytes || cost >= m.costLimit/2 {
			m.kickFlusher()
		}
		if records < backlogFactor*m.opts.FlushRecords && bytes < backlogBytes && cost < m.costLimit {
			return
		}
		if err := m.flushes.wait(context.Background(), generation); errors.Is(err, ErrClosed) {
			panic(err)
		}
	}
}
