package sim

import (
	"bytes"
	"maps"
	"slices"

	"farm/scheduler"
	"farm/scheduler/record"
)

// This file checks that a restart changes no decision. The scheduler keeps many counts of a step
// only in memory, and computes them from the records when it loads the state. Most phases of a step
// last for one entry, so simulated crashes are too rare to meet them all. In plans with steps or
// pipelines, the checker therefore loads a copy of its state before some entries, applies the entry
// to both states, and compares them.

const reloadEvery = 5 // entries

// reloadedState is a copy of the checker's state, as a node has it after a restart.
type reloadedState struct {
	state   *scheduler.State
	records record.MapRecords
}

// reloaded loads a new state from a copy of the checker's records.
func (c *checker) reloaded() *reloadedState {
	records := maps.Clone(c.records)
	state, err := scheduler.Load(records)
	if err != nil {
		c.world.fail("disk", "the state cannot be loaded: %v", err)
	}
	return &reloadedState{state: state, records: records}
}

// compareReloaded applies the present entry to a state that was loaded before it. The result must
// equal the checker's own state.
func (c *checker) compareReloaded(r *reloadedState, cmds []record.Command) {
	r.state.Advance(c.clock)
	for _, cmd := range cmds {
		r.state.Step(cmd)
	}
	r.state.Settle()
	if got, want := r.state.Memory().Used, c.state.Memory().Used; got != want {
		c.world.fail("replicas", "after a restart the account of memory has %d bytes, want %d", got, want)
	}
	if maps.EqualFunc(r.records, c.records, bytes.Equal) {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(c.records)) {
		if !bytes.Equal(r.records[key], c.records[key]) {
			c.world.fail("replicas", "after a restart the record %q is %q, want %q", key, r.records[key], c.records[key])
		}
	}
	c.world.fail("replicas", "after a restart the state has %d records, want %d", len(r.records), len(c.records))
}
