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
// value must fit. The first chunk is in the state and never in a file, so even a variable with lost
// files can be replaced.
func (v *Values) LoadReplaced(it record.Item) ([]byte, error) {
	if it.Manifest == nil || !namespace.IsVariable(it.Key) {
		return v.LoadItem(it)
	}
	var first []byte
	if err := v.ReadChunks(v.ctx, it.Manifest.Chunks[:1], func(_ chunk.Hash, b []byte) { first = b }); err != nil {
		return nil, err
	}
	data := first[len(namespace.VariableHead(first)):]
	if _, err := codec.TypeString(data, 0); err != nil { // the first chunk does not hold the whole type
		return v.LoadItem(it)
	}
	return first, nil
}

// Unchanged reports whether a delta changes nothing: it sets only one large variable of the list,
// to the value that the variable has already, and that value is intact. Package namespace cannot
// notice this, because LoadReplaced gives it only the first chunk.
//
// If the client has uploaded the value, prepared is its manifest, and the delta has only its
// beginning. Otherwise prepared is nil.
func (v *Values) Unchanged(list ItemList, delta namespace.Delta, prepared *chunk.Manifest) bool {
	if len(delta.Put) != 1 || len(delta.Delete) > 0 {
		return false
	}
	return slices.ContainsFunc(list, func(it record.Item) bool {
		switch {
		case it.Manifest == nil || delta.Put[it.Key] == nil:
			return false
		case prepared != nil:
			return v.areEqual(prepared, it.Manifest)
		}
		return v.hasContent(it.Manifest, delta.Put[it.Key])
	})
}

// hasContent reports whether a large value consists of the given bytes. It reads one chunk at a
// time.
func (v *Values) hasContent(m *chunk.Manifest, content []byte) bool {
	if m.Size != uint64(len(content)) {
		return false
	}
	rest := content
	for i := range m.Chunks {
		equal := true
		err := v.ReadChunks(v.ctx, m.Chunks[i:i+1], func(_ chunk.Hash, b []byte) { rest, equal = bytes.CutPrefix(rest, b) })
		if err != nil || !equal {
			return false
		}
	}
	return len(rest) == 0
}
