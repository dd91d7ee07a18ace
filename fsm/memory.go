package fsm

import "farm/scheduler"

// InMemory returns an empty machine without a file, for tests of programs. All its records stay in the overlay. It can
// apply entries and serve reads, but it has no flushes, hashes, snapshots or backups, and must not be closed.
// onApply is as in MachineOptions.
func InMemory(onApply func(Applied)) (*Machine, error) {
	ov := &overlay{current: newGeneration(nil)}
	state, err := scheduler.Load(ov)
	if err != nil {
		return nil, err
	}
	return &Machine{opts: MachineOptions{OnApply: onApply}, inMemory: true, reported: make(chan struct{}), overlay: ov, state: state}, nil
}

// compactEvery is the number of entries after which a machine in memory forgets its deleted records.
const compactEvery = 4096

// compact takes the place of the flushes in a machine in memory. index belongs to the next entry.
func (m *Machine) compact(index uint64) {
	if index%compactEvery != 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.Settle()
	old := m.overlay.current
	m.overlay.current = newGeneration(old)
	for _, r := range old.records {
		if value, _ := old.get(r.key); value != nil {
			m.overlay.current.put(r.key, value)
		}
	}
}
