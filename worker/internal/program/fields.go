package program

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"farm/api"
	"farm/internal/agent/attempts"
	"farm/internal/chunk"
	"farm/internal/program/protocol"
	"farm/internal/wire/changes"
	"farm/internal/wire/frame"
	"farm/namespace"
	"farm/worker/internal/outcome"
)

// This file moves the variables of a receiver between the items of its namespace and its process. It reads only their heads.

// Chunker cuts large items into chunks, and remembers the chunks that a patch does not touch.
type Chunker interface {
	// Patch returns a patched item, or nil if the patch does not fit.
	Patch(key string, base []byte, edits changes.Patch) []byte
	// Chunk replaces the large items with manifests. smallBytes is as in attempts.CachedNamespace.
	Chunk(items []*api.Item, smallBytes int64) []chunk.Chunk
}

// beginningBytes is the size of the part of a variable's item that has its head and its types.
const beginningBytes = 64 << 10

// heldItems has items by their keys.
type heldItems = map[string][]byte

// fields has the items of one call.
type fields struct {
	items        heldItems // all of the namespace, at the start
	smallBytes   int64
	lacking      []string // fields whose items the process does not have yet
	changed      heldItems
	changedBytes int64
}

func keyOf(field string) string { return "v/" + field }

// beginnings returns the items with shortened variables.
func (f *fields) beginnings() map[string][]byte {
	short := maps.Clone(f.items)
	for key, item := range short {
		if namespace.IsVariable(key) {
			short[key] = item[:min(len(item), beginningBytes)]
		}
	}
	return short
}

// findLacking compares the items of the fields with those in the process. Items in the same memory need no reading.
func (f *fields) findLacking(r *receiver) {
	f.lacking = nil
	for name := range r.binding.Types {
		if key := keyOf(name); bytes.Equal(r.held[key], f.items[key]) {
			r.held[key] = f.items[key]
		} else {
			f.lacking = append(f.lacking, name)
		}
	}
}

// head returns the beginning of the newest item of a variable, or nil.
func (f *fields) head(name string) []byte {
	if item, ok := f.changed[keyOf(name)]; ok {
		return item
	}
	return f.items[keyOf(name)]
}

// unitOf returns the variables that share memory with a variable, with the owner first. It is empty for a missing variable.
func (f *fields) unitOf(name string) []string {
	if owner := namespace.Owner(f.head(name)); owner != "" {
		name = owner
	}
	return namespace.UnitNames(name, f.head(name))
}

// checkSharing refuses a field that shares memory with another variable, because the program cannot load that variable.
func (f *fields) checkSharing(r *receiver) *outcome.Failure {
	for _, name := range slices.Sorted(maps.Keys(r.binding.Types)) {
		for _, other := range f.unitOf(name) {
			if r.binding.Types[other] == "" {
				const text = "the field %s shares memory with the variable %s, which is no field: set %[2]s to a copy or to nil in a cell"
				return &outcome.Failure{Kind: outcome.Conflict, Message: fmt.Sprintf(text, name, other), Permanent: true}
			}
		}
	}
	return nil
}

// isConsistent reports whether each field has a variable, and whether the variables of each unit name each other.
func (f *fields) isConsistent(r *receiver) bool {
	for name := range r.binding.Types {
		unit := f.unitOf(name)
		if !slices.Contains(unit, name) {
			return false
		}
		hasLeft := func(other string) bool { return namespace.Owner(f.head(other)) != name }
		if unit[0] == name && slices.ContainsFunc(unit[1:], hasLeft) {
			return false
		}
	}
	return len(f.lacking) == 0
}

// sendField answers protocol.FrameLoad.
func (c *exchange) sendField() error {
	m := c.method
	if len(m.lacking) == 0 {
		return c.link.Reply(protocol.FrameReply, nil, nil)
	}
	name := m.lacking[0]
	item := m.items[keyOf(name)]
	m.lacking, c.receiver.held[keyOf(name)] = m.lacking[1:], item
	data := item[len(namespace.VariableHead(item)):]
	field := protocol.Field{Name: name, Unit: namespace.UnitNames(name, item), Size: len(data)}
	if err := c.link.Reply(protocol.FrameReply, field.Append(nil), nil); err != nil {
		return err
	}
	_, err := c.link.Write(data)
	return err
}

// takeChange handles protocol.FrameStore.
func (c *exchange) takeChange(body []byte) error {
	m, r := c.method, c.receiver
	change, err := protocol.ReadChange(body)
	if err != nil || !m.mayChange(r, change.Unit) {
		return frame.ErrInvalid
	}
	heads := namespace.UnitHeads(change.Unit, r.binding.Types)
	key := keyOf(change.Unit[0])
	item := append(heads[0], change.Data...)
	if len(change.Patch) > 0 {
		if change.Patch[0].From < 0 || !slices.Equal(m.unitOf(change.Unit[0]), change.Unit) {
			return frame.ErrInvalid
		}
		change.Patch.Shift(len(namespace.VariableHead(m.items[key])))
		item, heads = r.chunker.Patch(key, m.items[key], change.Patch), heads[:1]
	}
	if len(item) <= len(heads[0]) || len(item) > len(heads[0])+c.cfg.Limits.ValueBytes {
		return frame.ErrInvalid
	}
	if m.changed == nil {
		m.changed = heldItems{}
	}
	m.changed[key] = item
	for i := 1; i < len(heads); i++ {
		m.changed[keyOf(change.Unit[i])] = heads[i]
	}
	m.changedBytes += int64(len(item))
	if limit := c.cfg.Limits.DeltaBytes; m.changedBytes > limit {
		return &refusal{failure: &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("changes to the namespace: %d bytes is over the limit of %d", m.changedBytes, limit)}}
	}
	return nil
}

// mayChange reports whether a unit consists of sorted fields that the call has not changed yet.
func (f *fields) mayChange(r *receiver, unit []string) bool {
	for i, name := range unit {
		_, again := f.changed[keyOf(name)]
		if again || r.binding.Types[name] == "" || (i > 0 && unit[i-1] >= name) {
			return false
		}
	}
	return len(unit) > 0
}

// addChanges adds the changed fields and their declarations to a report.
func (f *fields) addChanges(report *attempts.Report, r *receiver) {
	maps.Copy(r.held, f.changed)
	put := heldItems{}
	maps.Copy(put, r.binding.Put)
	maps.Copy(put, f.changed)
	for _, key := range slices.Sorted(maps.Keys(put)) {
		report.Put = append(report.Put, &api.Item{Key: key, Value: put[key]})
	}
	report.Delete = r.binding.Delete
	report.Changes = attempts.ItemDelta{Put: put, Delete: r.binding.Delete}
	report.Chunks = append(report.Chunks, r.chunker.Chunk(report.Put, f.smallBytes)...)
}
