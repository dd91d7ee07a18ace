package program

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"farm/internal/base/wire"
	"farm/internal/namespace"
	"farm/internal/value/schema"
)

// maxBindingBytes limits the JSON of all bindings that an executor remembers.
const maxBindingBytes = 4 << 20

// bindings caches results of Namespaces.Bind, which finds the declarations that a namespace needs
// for the fields of a receiver. The cache pays because the namespaces of one program mostly ask the
// same question. Nobody may change a binding.
type bindings struct {
	mu    sync.Mutex
	known map[question]schema.Binding
	bytes int
}

// question is the key of the cache: the hash of a receiver's description, and of a namespace
// without its values.
type question [sha256.Size]byte

// questionOf includes the token, so that a process for cells that one user has corrupted cannot
// mislead the calls of another.
func questionOf(token string, items heldItems, description []byte) question {
	b := wire.AppendBytes(wire.AppendString(nil, token), description)
	for _, key := range slices.Sorted(maps.Keys(items)) {
		item := items[key]
		if namespace.IsVariable(key) {
			item = namespace.VariableHead(item)
		}
		b = wire.AppendBytes(wire.AppendString(b, key), item)
	}
	return sha256.Sum256(b)
}

func (b *bindings) get(q question) (schema.Binding, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	binding, ok := b.known[q]
	return binding, ok
}

// put adds a binding whose JSON has so many bytes. A full cache starts again.
func (b *bindings) put(q question, binding schema.Binding, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.known == nil || b.bytes+bytes > maxBindingBytes {
		b.known, b.bytes = map[question]schema.Binding{}, 0
	}
	b.known[q] = binding
	b.bytes += bytes
}

// findBinding returns the result of Namespaces.Bind for the namespace of the call.
func (x *execution) findBinding(description []byte) (schema.Binding, error) {
	q := questionOf(x.identity.token, x.method.items, description)
	if binding, ok := x.bindings.get(q); ok {
		return binding, nil
	}
	var answer []byte
	var binding schema.Binding
	err := x.check(func(ctx context.Context) (err error) {
		if answer, err = x.cfg.Namespaces.Bind(ctx, x.method.beginnings(), description); err != nil {
			return err
		}
		return json.Unmarshal(answer, &binding)
	})
	if err != nil {
		return schema.Binding{}, err
	}
	if !dependsOnValues(binding, x.method.items) {
		x.bindings.put(q, binding, len(answer))
	}
	return binding, nil
}

// dependsOnValues reports whether the answer may depend on the values of the variables, so that it
// must not be cached. Before namespace.Bind changes a type, it looks for that type in the variables
// that are no fields. It also reads the variables of the fields that are gone.
func dependsOnValues(binding schema.Binding, items heldItems) bool {
	for key := range items {
		// keyOf("") is the prefix of all variables.
		name, isVariable := strings.CutPrefix(key, keyOf(""))
		if isVariable && binding.Types[name] == "" { // a variable that is no field
			return len(binding.Put)+len(binding.Gone) > 0
		}
	}
	return false
}
