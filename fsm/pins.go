package fsm

import (
	"farm/internal/chunk"
	"farm/scheduler"
	"farm/scheduler/record"
)

// A reader that needs several calls to read namespaces can pin a log index. The machine then keeps
// the earlier values of the namespaces in memory while it applies further entries. A pin ends by
// itself when nobody has used it for a while, or when memory is short. A scan, which reads any
// number of namespaces at one index, holds its pin and releases it when it is done.

// Pin keeps the namespaces of the current log index readable with Pinned, and returns that index.
// It returns 0 after Close, or after an error has stopped the machine.
func (m *Machine) Pin() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.failed() != nil {
		return 0
	}
	m.overlay.Pin(m.pos.Applied, &m.mu, m.settleIfDirty)
	return m.pos.Applied
}

// Hold is Pin for a scan, which identifies itself by a random number and ends with Release.
func (m *Machine) Hold(scan uint64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed || m.failed() != nil {
		return 0
	}
	m.overlay.Hold(scan, m.pos.Applied, m.state, &m.mu, m.settleIfDirty)
	return m.pos.Applied
}

// settleIfDirty makes the scheduler write the changes that it has only in its own memory, so that a
// new pin finds them in the records.
func (m *Machine) settleIfDirty() {
	if m.dirty {
		m.settle()
	}
}

// Release ends the hold of a scan, unless it has ended.
func (m *Machine) Release(scan, index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.overlay.Release(scan, index)
}

// Moment returns what a scan must know about its log index besides the namespaces, such as the
// names that were removed since. It returns nil unless a scan holds that index. Call it, and use
// its result, only inside View.
func (m *Machine) Moment(index uint64) *record.ScanMoment { return m.overlay.Moment(index) }

// Pinned returns the named namespaces at a pinned index (see scheduler.LoadNamespaces), or nil if
// the pin has ended. Call it, and use its result, only inside View or MachineOptions.OnApply.
func (m *Machine) Pinned(index uint64, names []string) *scheduler.State {
	s, err := m.overlay.Pinned(index, names)
	if err != nil {
		m.store.reportAndPanic(err)
	}
	return s
}

// Part returns the bytes of a chunk that the state has or that a pin keeps. It returns nil for
// other chunks, and for those in files: see InChunkFile. Call it only inside View.
func (m *Machine) Part(h chunk.Hash) []byte { return m.overlay.Part(m.state, h) }
