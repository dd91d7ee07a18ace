package program

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"farm/internal/agent"
	"farm/internal/agent/attempts"
	"farm/internal/base/memory/headroom"
	"farm/internal/base/wire/changes"
	"farm/internal/base/wire/frame"
	"farm/internal/chunk"
	"farm/internal/chunk/transfer"
	"farm/internal/namespace"
	"farm/internal/program/protocol"
	"farm/internal/work/warning"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/subprocess"
)

// This file moves the variables of a receiver between the items of its namespace and its process.
// The worker reads only the head of each item, which has its metadata, and never decodes a value.
// A unit is the encoded data of one field, or of several fields that share memory. The item of the
// first field, the owner, has that data.

// truncatedItemBytes is the size of the part of a variable's item that has its head and its types.
const truncatedItemBytes = 64 << 10

// itemMap has items by their keys.
type itemMap = map[string][]byte

// largeItems has the large variables, of which itemMap has only the beginning.
type largeItems = map[string]*attempts.LargeItem

// fields has the items of one call.
type fields struct {
	items        itemMap // all items of the namespace, at the start of the call
	large        largeItems
	smallBytes   int64    // CachedNamespace.SmallBytes at that time
	lacking      []string // fields whose items the process does not have yet
	changed      itemMap
	patched      largeItems // the large ones among the changed items
	changedBytes int64
}

// variablePrefix begins the key of each variable's item.
const variablePrefix = "v/"

func keyOf(field string) string { return variablePrefix + field }

// truncatedItems returns the items with shortened variables.
func (f *fields) truncatedItems() map[string][]byte {
	short := maps.Clone(f.items)
	for key, item := range short {
		if namespace.IsVariable(key) {
			short[key] = item[:min(len(item), truncatedItemBytes)]
		}
	}
	return short
}

// findLacking sets f.lacking to the fields whose items differ from those that the process has.
func (f *fields) findLacking(r *receiver) {
	f.lacking = nil
	for name := range r.binding.Types {
		key := keyOf(name)
		if bytes.Equal(r.held[key], f.items[key]) && r.heldLarge[key].Equal(f.large[key]) {
			// Hold the very same slice, so that the next comparison need not read it.
			r.hold(key, f.items[key], f.large[key])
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

// unitOf returns the variables that share memory with a variable, with the owner first. It is empty
// for a missing variable.
func (f *fields) unitOf(name string) []string {
	if owner := namespace.Owner(f.head(name)); owner != "" {
		name = owner
	}
	return namespace.UnitNames(name, f.head(name))
}

// checkSharing refuses a field that shares memory with another variable, because the program cannot
// load that variable.
func (f *fields) checkSharing(r *receiver) *outcome.Failure {
	for _, name := range slices.Sorted(maps.Keys(r.binding.Types)) {
		for _, other := range f.unitOf(name) {
			if r.binding.Types[other] == "" {
				const text = "the field %s shares memory with the variable %s, which is not a field: set %[2]s to a copy or to nil in a cell"
				return &outcome.Failure{Kind: outcome.Conflict, Message: fmt.Sprintf(text, name, other), Permanent: true}
			}
		}
	}
	return nil
}

// isConsistent reports whether each field has a variable, whether the variables of each unit name
// each other, and whether the process has loaded all the fields that it lacked.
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

// sendFields answers protocol.FrameLoad with one field, or with all lacking fields if all is set.
// It first sends the bytes in unsent. Small fields share one write.
func (c *exchange) sendFields(unsent []byte, all bool) error {
	for {
		announcement, parts, err := c.nextField()
		if err != nil {
			return err
		}
		if unsent, err = subprocess.AppendReply(unsent, protocol.FrameReply, announcement, nil); err != nil {
			return err
		}
		for _, part := range parts {
			if len(unsent)+len(part) <= frame.MaxKeptBuffer {
				unsent = append(unsent, part...)
				continue
			}
			if err := c.write(unsent, part); err != nil {
				return err
			}
			unsent = unsent[:0]
		}
		if !all || announcement == nil {
			return c.write(unsent)
		}
	}
}

func (c *exchange) write(parts ...[]byte) error {
	for _, part := range parts {
		if len(part) == 0 {
			continue
		}
		if _, err := c.link.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// nextField returns the encoded protocol.Field and the unit of a field that the process lacks, and
// assumes that it gets them. It returns nothing if the process has all fields.
func (c *exchange) nextField() (announcement []byte, unit [][]byte, err error) {
	call := c.method
	if len(call.lacking) == 0 {
		return nil, nil, nil
	}
	name := call.lacking[0]
	key := keyOf(name)
	item, large := call.items[key], call.large[key]
	parts, size := []chunk.Chunk{{Bytes: item}}, len(item)
	if large != nil {
		c.recordRunning(false) // a read that waits for its fields is not in the user's method
		if err := c.fetchLacking(); err != nil {
			return nil, nil, err
		}
		// Record why the process must load the variable, for a warning about slow loads.
		c.attempt.Unload(warning.SlowChanged, key)
		parts, size = large.Chunks(), large.Size()
		// The process cannot ask for memory while it receives, so it gets the greatest overhead
		// now. It announces the end of its loading.
		if c.measuresMemory {
			if err := c.setOverhead(c.maxOverhead()); err != nil {
				return nil, nil, err
			}
		}
	}
	call.lacking = call.lacking[1:]
	c.receiver.hold(key, item, large)
	for _, part := range parts {
		unit = append(unit, part.Bytes)
	}
	// The process gets the unit without the head of its item.
	head := len(namespace.VariableHead(item))
	unit[0] = unit[0][head:]
	return protocol.Field{Name: name, Unit: namespace.UnitNames(name, item), Size: size - head}.Append(nil), unit, nil
}

// hold records the item of a field that the process has. large is nil for a small one.
func (r *receiver) hold(key string, item []byte, large *attempts.LargeItem) {
	r.held[key] = item
	if large == nil {
		delete(r.heldLarge, key)
		return
	}
	r.heldLarge[key] = large
}

// fetchLacking fetches all large variables that the process lacks.
func (c *exchange) fetchLacking() error {
	items := largeItems{}
	for _, name := range c.method.lacking {
		if large := c.method.large[keyOf(name)]; large != nil {
			items[keyOf(name)] = large
		}
	}
	err := c.fetchFields(items)
	if headroom.IsRefusal(err) {
		c.attempt.Ran = false // the process loads its fields before it calls the method
	}
	return err
}

// fetchFields fetches large variables unless the worker has them. The time does not count towards
// the timeout.
func (c *exchange) fetchFields(items largeItems) error {
	began := time.Now()
	stop := func() bool { return c.ctx.Err() != nil }
	err := c.Agent.FetchItems(c.ctx, c.attempt.Attempt, items, stop)
	if transfer.IsLost(err) {
		return &abortError{failure: outcome.FailureOf(outcome.Internal, err, true)}
	}
	if headroom.IsRefusal(err) {
		return err
	}
	if errors.Is(err, agent.ErrReadAgain) {
		return &abortError{err: err}
	}
	if err != nil {
		return os.ErrDeadlineExceeded // as from a link that is interrupted
	}
	c.link.Extend(time.Since(began))
	return nil
}

// patchField applies a patch to an item, and returns the new item and its size. Of a large item it
// returns only the first chunk.
func (c *exchange) patchField(key string, edits changes.Patch) (item []byte, size int, err error) {
	call := c.method
	if call.large[key] == nil {
		if !edits.Fits(len(call.items[key])) {
			return nil, 0, frame.ErrInvalid
		}
		item = edits.Apply(call.items[key])
		return item, len(item), nil
	}
	if err := c.fetchFields(largeItems{key: call.large[key]}); err != nil { // the worker may have loaded the namespace again
		return nil, 0, err
	}
	newChunks, newBytes := call.large[key].PatchBytes(edits), int64(edits.NewBytes())
	if err := cmp.Or(c.budgetEntry.Receive(newChunks+newBytes, newBytes), headroom.Check(newChunks)); err != nil {
		return nil, 0, err
	}
	large := call.large[key].Patch(edits, chunk.Long)
	if large == nil {
		return nil, 0, frame.ErrInvalid
	}
	if call.patched == nil {
		call.patched = largeItems{}
	}
	call.patched[key] = large
	return large.Chunks()[0].Bytes, large.Size(), nil
}

// takeChange handles protocol.FrameStore, which has the new data of one unit, or a patch for its
// old data. It checks the change, and adds the resulting items to the changed ones.
func (c *exchange) takeChange(body []byte) error {
	call, r := c.method, c.receiver
	change, err := protocol.ReadChange(body)
	if err != nil || !call.mayChange(r, change.Unit) {
		return frame.ErrInvalid
	}
	heads := namespace.UnitHeads(change.Unit, r.binding.Types)
	key := keyOf(change.Unit[0])
	item, err := c.joinItem(heads[0], change, body)
	if err != nil {
		return err
	}
	size := len(item)
	if len(change.Patch) > 0 {
		if change.Patch[0].From < 0 || !slices.Equal(call.unitOf(change.Unit[0]), change.Unit) {
			return frame.ErrInvalid
		}
		// The offsets of a patch count from the end of the head.
		change.Patch.Shift(len(namespace.VariableHead(call.items[key])))
		if item, size, err = c.patchField(key, change.Patch); err != nil {
			return err
		}
		heads = heads[:1] // a patch leaves the other variables of the unit alone
	}
	if size <= len(heads[0]) || size > len(heads[0])+c.cfg.Limits.ValueBytes {
		return frame.ErrInvalid
	}
	if call.changed == nil {
		call.changed = itemMap{}
	}
	call.changed[key] = item
	for i := 1; i < len(heads); i++ { // the other variables of a unit have only a head
		call.changed[keyOf(change.Unit[i])] = heads[i]
	}
	call.changedBytes += int64(size)
	if limit := c.cfg.Limits.DeltaBytes; call.changedBytes > limit {
		return &abortError{failure: &outcome.Failure{Kind: outcome.Limit, Message: fmt.Sprintf("changes to the namespace: %d bytes is over the limit of %d", call.changedBytes, limit)}}
	}
	return nil
}

// joinItem puts a head before the data of a change. A large item takes over the memory of its
// frame.
func (c *exchange) joinItem(head []byte, change protocol.Change, body []byte) (item []byte, err error) {
	size := len(head) + len(change.Data)
	if size < outcome.LargeResponse {
		return append(head, change.Data...), nil
	}
	if len(change.Patch) == 0 && size <= cap(body) {
		item = body[:size]
		// Move the data to its place first, because the head can overlap it.
		copy(item[len(head):], change.Data)
		copy(item, head)
		return item, c.budgetEntry.Receive(int64(size), 0)
	}
	if err := c.budgetEntry.Receive(int64(size), int64(size)); err != nil {
		return nil, err
	}
	err = headroom.Use(int64(size), func() { item = append(head, change.Data...) })
	return item, err
}

// mayChange reports whether a unit consists of sorted fields that the call has not changed yet.
func (f *fields) mayChange(r *receiver, unit []string) bool {
	for i, name := range unit {
		_, isChanged := f.changed[keyOf(name)]
		if isChanged || r.binding.Types[name] == "" || (i > 0 && unit[i-1] >= name) {
			return false
		}
	}
	return len(unit) > 0
}

// changes returns the changed fields and their declarations.
func (f *fields) changes(r *receiver) attempts.ItemDelta {
	delta := attempts.ItemDelta{Put: itemMap{}, Delete: r.binding.Delete, Cutting: chunk.Long, Bases: f.large}
	maps.Copy(delta.Put, r.binding.Put)
	maps.Copy(delta.Put, f.changed)
	for key, large := range f.patched {
		delta.PutLarge(key, large)
	}
	return delta
}

// addChanges adds the changed fields and their declarations to a report.
func (f *fields) addChanges(report *attempts.Report, r *receiver) {
	report.SetChanges(f.changes(r), f.smallBytes)
	f.holdChanges(r, report.Changes)
}

// holdChanges records that the process has the changed fields. The delta must already have its
// large items in chunks, as after ItemDelta.SplitLarge.
func (f *fields) holdChanges(r *receiver, delta attempts.ItemDelta) {
	for key := range f.changed {
		r.hold(key, delta.Put[key], delta.Large[key])
	}
}
