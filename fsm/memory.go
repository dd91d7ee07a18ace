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
	return inMemory(ov, state, onApply), nil
}

// Rehearsal returns a second machine that begins with the state on disk, and keeps its own changes in
// memory. So a tool can try the rest of a log, which may never be committed, without a change of the
// folder. The second machine has the limits of InMemory, and m must apply nothing while it is in use.
func (m *Machine) Rehearsal() (*Machine, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ov, state, err := loadState(m.store)
	if err != nil {
		return nil, err
	}
	r := inMemory(ov, state, nil)
	r.pos = m.store.durable.Load().position
	r.publishReached()
	return r, nil
}

// inMemory returns a machine that never flushes. It panics where a node's machine ends the process.
func inMemory(ov *overlay.Overlay, state *scheduler.State, onApply func(Applied)) *Machine {
	o := MachineOptions{OnApply: onApply, Fatal: func(error) {}}
	return &Machine{opts: o, inMemory: true, reported: make(chan struct{}), overlay: ov, state: state}
}

// settleInMemory takes the place of the flushes in a machine in memory, after the entry at index. A
// rehearsal settles after each entry, because a node can flush there, and that can panic too.
func (m *Machine) settleInMemory(index uint64) {
	isRehearsal := m.overlay.Base != nil
	if !isRehearsal && index%overlay.CompactEvery != 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settle()
	if err := m.failed(); err != nil {
		panic(err)
	}
	if !isRehearsal { // its deleted records hide those on disk
		m.overlay.Compact()
	}
}
