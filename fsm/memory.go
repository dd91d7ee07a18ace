package fsm

import (
	"farm/internal/run/overlay"
	"farm/scheduler"
)

// InMemory returns an empty machine without a file, for tests of programs. All its records stay in the overlay. It can
// apply entries and serve reads, but it has no flushes, hashes, snapshots or backups, and must not be closed.
// onApply is as in MachineOptions.
//
// Deprecated: Use package farm/tasks/taskstest, which needs neither raft nor bbolt.
func InMemory(onApply func(Applied)) (*Machine, error) {
	ov := overlay.New(nil)
	state, err := scheduler.Load(ov)
	if err != nil {
		return nil, err
	}
	return &Machine{opts: MachineOptions{OnApply: onApply}, inMemory: true, reported: make(chan struct{}), overlay: ov, state: state}, nil
}

// compact takes the place of the flushes in a machine in memory. index belongs to the next entry.
func (m *Machine) compact(index uint64) {
	if index%overlay.CompactEvery != 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settle()
	m.overlay.Compact()
}
