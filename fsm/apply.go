package fsm

import (
	"fmt"

	"github.com/hashicorp/raft"

	"farm/scheduler"
	"farm/scheduler/record"
)

// Response is raft's response to a command entry.
type Response struct {
	Results []record.Result // one for each command
}

// Applied describes an applied command entry to MachineOptions.OnApply.
type Applied struct {
	Index, Term uint64
	State       *scheduler.State
	Commands    []record.Command
	Results     []record.Result
	Effects     []record.Effect // valid until OnApply returns
}

// EntryError is the panic value if a committed entry cannot be applied, and MachineOptions.Fatal
// has returned. All replicas have the same entry, so the machine can neither fetch a better copy
// nor skip it.
type EntryError struct {
	Index uint64
	// Command is the position of the command in the entry. It is also 0 if the scheduler has
	// panicked while it advanced the clock, and -1 if the entry cannot be decoded.
	Command int
	Cause   any    // an error
	Stack   []byte // stack of the scheduler's panic
}

// Error names the entry and the cause.
func (e *EntryError) Error() string {
	if e.Command < 0 { // the entry cannot be decoded
		return fmt.Sprintf("fsm: cannot decode log entry %d: %v", e.Index, e.Cause)
	}
	return fmt.Sprintf("fsm: cannot apply log entry %d: %v\n%s", e.Index, e.Cause, e.Stack)
}

// Unwrap returns the cause if it is an error.
func (e *EntryError) Unwrap() error {
	err, _ := e.Cause.(error)
	return err
}

// Apply implements raft.FSM.
func (m *Machine) Apply(l *raft.Log) any { return m.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. The response to a command entry is a *Response. It is
// nil for other types of entries, and for entries that the state already contains. The effects are
// in memory when ApplyBatch returns, and on disk after the next flush. ApplyBatch blocks while too
// many changes wait for the disk.
func (m *Machine) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	for i, l := range logs {
		if l.Index <= m.reached.Load() {
			continue // raft replays the entry after a restart
		}
		if !m.inMemory { // only a Rehearsal is in memory
			m.waitForDisk()
		}
		switch l.Type {
		case raft.LogCommand:
			responses[i] = m.applyCommands(l)
		case raft.LogConfiguration:
			m.applyConfiguration(l)
		}
		if m.inMemory {
			m.settleInMemory()
		}
	}
	return responses
}

// applyCommands applies a command entry, and adds it to the rolling hashes with which replicas
// notice that they diverge.
func (m *Machine) applyCommands(l *raft.Log) *Response {
	now, cmds, err := DecodeEntry(l.Data)
	if err != nil {
		m.stopInDecoding(l.Index, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	chained := chainedBytes(l.Data, cmds, m.state.Level) // at the level before the entry
	results := m.step(l.Index, now, cmds)
	effects := m.state.Effects()
	previousIndex := m.pos.ChainIndex
	m.decisionBuffer = appendDecisions(m.decisionBuffer[:0], results, effects)
	m.pos.addEntry(l.Index, chained, m.decisionBuffer)
	m.marks.add(&m.pos, previousIndex)
	m.markApplied(l)
	if m.opts.OnApply != nil {
		m.opts.OnApply(Applied{Index: l.Index, Term: l.Term, State: m.state, Commands: cmds, Results: results, Effects: effects})
	}
	return &Response{results}
}

// step gives the commands of one entry to the scheduler. The caller must hold mu.
//
// If the scheduler panics, step stops the machine. Every replica has the same bug at the same
// entry. To answer the command with an error and continue would keep a half-finished change on all
// replicas, so the process ends before any part of the entry reaches the disk or a client.
func (m *Machine) step(index uint64, now int64, cmds []record.Command) []record.Result {
	// at is the position of the current command, for the report of a panic.
	at := atClock
	defer func() {
		if p := recover(); p != nil {
			m.stopInStep(p, index, cmds, at)
		}
	}()
	m.state.Advance(now)
	m.runPanicHook(nil) // does nothing outside tests
	results := make([]record.Result, len(cmds))
	for at = range cmds {
		results[at] = m.state.Step(cmds[at])
		m.runPanicHook(cmds[at])
	}
	return results
}

func (m *Machine) applyConfiguration(l *raft.Log) {
	c := raft.DecodeConfiguration(l.Data)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pos.Configuration, m.pos.ConfigurationIndex = c, l.Index
	m.markApplied(l)
}

// StoreConfiguration implements raft.ConfigurationStore. Raft calls it only for state machines
// without ApplyBatch. Tools that replay a log themselves can use it.
func (m *Machine) StoreConfiguration(index uint64, c raft.Configuration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if index > m.pos.ConfigurationIndex {
		m.pos.Configuration, m.pos.ConfigurationIndex = c.Clone(), index
		m.dirty = true
	}
}

// markApplied records that the entry is applied. The caller must hold mu.
func (m *Machine) markApplied(l *raft.Log) {
	m.pos.Applied, m.pos.Term, m.pos.Level = l.Index, l.Term, m.state.Level
	m.dirty = true
	m.cost.logBytes += len(l.Data)
	m.publishReached()
}
