package values

import (
	"bytes"
	"slices"

	"farm/internal/chunk"
	"farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/scheduler/record"
)

// LoadReplaced is LoadItem for an item that may be about to get a new value. For a large variable
// it returns only the first chunk, provided that this chunk describes all the types that the new
// value must fit. This chunk is never in a file, so a lost variable has it too.
func (n *Values) LoadReplaced(it record.Item) ([]byte, error) {
	if it.Manifest == nil || !namespace.IsVariable(it.Key) {
		return n.LoadItem(it)
	}
	var first []byte
	if err := n.ReadChunks(n.ctx, it.Manifest.Chunks[:1], func(_ chunk.Hash, b []byte) { first = b }); err != nil {
		return nil, err
	}
	// The first chunk does not hold the whole type.
	if _, err := codec.TypeString(first[len(namespace.VariableHead(first)):], 0); err != nil {
		return n.LoadItem(it)
	}
	return first, nil
}

// Unchanged reports whether a delta only gives a large variable of a list the value that it has,
// and that value is intact. Package namespace cannot notice this with the result of LoadReplaced.
// If the client has uploaded the value, prepared is its manifest, and the delta has only its
// beginning. Otherwise prepared is nil.
func (n *Values) Unchanged(list ItemList, d namespace.Delta, prepared *chunk.Manifest) bool {
	if len(d.Put) != 1 || len(d.Delete) > 0 {
		return false
	}
	return slices.ContainsFunc(list, func(it record.Item) bool {
		switch {
		case it.Manifest == nil || d.Put[it.Key] == nil:
			return false
		case prepared != nil:
			return n.areEqual(prepared, it.Manifest)
		}
		return n.hasContent(it.Manifest, d.Put[it.Key])
	})
}

// hasContent compares a large value with some bytes, one chunk at a time.
func (n *Values) hasContent(m *chunk.Manifest, rest []byte) bool {
	equal := m.Size == uint64(len(rest))
	for i := 0; equal && i < len(m.Chunks); i++ {
		err := n.ReadChunks(n.ctx, m.Chunks[i:i+1], func(_ chunk.Hash, b []byte) { rest, equal = bytes.CutPrefix(rest, b) })
		equal = equal && err == nil
	}
	return equal && len(rest) == 0
}
