package memnode

import (
	"context"
	"sync"

	"farm/fsm/overlay"
	"farm/internal/chunk"
	"farm/replica/internal/store"
	"farm/scheduler"
	"farm/scheduler/record"
)

// machine is the store.Machine of a node in memory. A real node keeps its changed records in an
// overlay until they are on disk. Here, all records stay in the overlay.
type machine struct {
	onApply func(store.Applied) // runs with the state locked

	mu           sync.RWMutex
	records      *overlay.Overlay
	state        *scheduler.State
	index        uint64        // of the last entry
	entryApplied chan struct{} // is closed after the next entry
}

func newMachine(onApply func(store.Applied)) (*machine, error) {
	records := overlay.New(nil)
	state, err := scheduler.Load(records)
	if err != nil {
		return nil, err
	}
	return &machine{onApply: onApply, records: records, state: state, entryApplied: make(chan struct{})}, nil
}

// apply applies a log entry with one command.
func (m *machine) apply(now int64, cmd record.Command) *record.Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.index++
	if m.index%overlay.CompactEvery == 0 {
		m.state.Settle()    // writes the changes that the scheduler has only in its own memory
		m.records.Compact() // forgets the deleted records
	}
	m.state.Advance(now)
	results := []record.Result{m.state.Step(cmd)}
	m.onApply(store.Applied{Index: m.index, Term: term, State: m.state, Commands: []record.Command{cmd}, Results: results, Effects: m.state.Effects()})
	close(m.entryApplied)
	m.entryApplied = make(chan struct{})
	return &results[0]
}

// BeginView implements store.Machine.
func (m *machine) BeginView() (*scheduler.State, uint64) {
	m.mu.RLock()
	return m.state, m.index
}

// EndView implements store.Machine.
func (m *machine) EndView() { m.mu.RUnlock() }

// Applied implements store.Machine.
func (m *machine) Applied() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.index
}

// WaitApplied implements store.Machine.
func (m *machine) WaitApplied(ctx context.Context, index uint64) error {
	for {
		m.mu.RLock()
		reached, entryApplied := m.index >= index, m.entryApplied
		m.mu.RUnlock()
		if reached {
			return nil
		}
		select {
		case <-entryApplied:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Pin implements store.Machine.
func (m *machine) Pin() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.records.Pin(m.index, &m.mu, m.state.Settle)
	return m.index
}

// Hold implements store.Machine.
func (m *machine) Hold(scan uint64) uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.records.Hold(scan, m.index, m.state, &m.mu, m.state.Settle)
	return m.index
}

// Release implements store.Machine.
func (m *machine) Release(scan, index uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.records.Release(scan, index)
}

// Moment implements store.Machine.
func (m *machine) Moment(index uint64) *record.ScanMoment { return m.records.Moment(index) }

// Pinned implements store.Machine.
func (m *machine) Pinned(index uint64, names []string) *scheduler.State {
	s, err := m.records.Pinned(index, names)
	if err != nil {
		panic(err) // only the scheduler has written these records
	}
	return s
}

// Part implements store.Machine.
func (m *machine) Part(h chunk.Hash) []byte { return m.records.Part(m.state, h) }

// InChunkFile implements store.Machine.
func (*machine) InChunkFile(chunk.Hash) bool { return false }
