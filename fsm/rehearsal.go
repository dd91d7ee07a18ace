package fsm

// Rehearsal returns a second machine that begins with the state on disk, and keeps its own changes
// in memory. So a tool can try the rest of a log, which may never be committed, without a change of
// the folder. m must apply nothing while the second machine is in use.
//
// The second machine can apply entries and serve reads, and panics where a node's machine ends the
// process. It has no flushes, hashes, snapshots or backups, and must not be closed.
func (m *Machine) Rehearsal() (*Machine, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	ov, state, err := loadState(m.store)
	if err != nil {
		return nil, err
	}
	opts := MachineOptions{Fatal: func(error) {}} // the machine panics if Fatal returns
	r := &Machine{opts: opts, inMemory: true, reported: make(chan struct{}), overlay: ov, state: state}
	r.pos = m.store.durable.Load().position
	r.publishReached()
	return r, nil
}

// settleInMemory takes the place of the flushes in a rehearsal: it makes the scheduler encode its
// changed records. It runs after each entry, because a node could flush at that point, and a bug
// can make the encoding panic too.
func (m *Machine) settleInMemory() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settle()
	if err := m.failed(); err != nil {
		panic(err)
	}
}
