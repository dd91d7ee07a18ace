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

// bindingCache caches results of Namespaces.Bind, which finds the declarations that a namespace
// needs for the fields of a receiver. The cache pays because the namespaces of one program mostly
// have the same declarations. Callers share the cached bindings, and must not change them.
type bindingCache struct {
	mu    sync.Mutex
	known map[bindingKey]schema.Binding
	bytes int
}

// bindingKey is the key of the cache: the hash of a receiver's description, and of a namespace
// without its values.
type bindingKey [sha256.Size]byte

// bindingKeyOf returns the key for a namespace and the description of a receiver. The key includes
// the token: Bind runs in a process for cells, which one user could corrupt to mislead the calls of
// another.
func bindingKeyOf(token string, items itemMap, description []byte) bindingKey {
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

func (b *bindingCache) get(key bindingKey) (schema.Binding, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	binding, ok := b.known[key]
	return binding, ok
}

// put adds a binding whose JSON has the given size. It empties a full cache first.
func (b *bindingCache) put(key bindingKey, binding schema.Binding, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.known == nil || b.bytes+bytes > maxBindingBytes {
		b.known, b.bytes = map[bindingKey]schema.Binding{}, 0
	}
	b.known[key] = binding
	b.bytes += bytes
}

// findBinding returns the result of Namespaces.Bind for the namespace of the call.
func (x *execution) findBinding(description []byte) (schema.Binding, error) {
	key := bindingKeyOf(x.key.token, x.method.items, description)
	if binding, ok := x.bindings.get(key); ok {
		return binding, nil
	}
	var encoded []byte
	var binding schema.Binding
	err := x.runCompileStep(func(ctx context.Context) (err error) {
		if encoded, err = x.cfg.Namespaces.Bind(ctx, x.method.truncatedItems(), description); err != nil {
			return err
		}
		return json.Unmarshal(encoded, &binding)
	})
	if err != nil {
		return schema.Binding{}, err
	}
	if !dependsOnValues(binding, x.method.items) {
		x.bindings.put(key, binding, len(encoded))
	}
	return binding, nil
}

// dependsOnValues reports whether a binding may depend on the values of the variables, so that it
// must not be cached. Before namespace.Bind changes a type, it looks for that type in the variables
// that are no fields. It also reads the variables of the fields that are gone.
func dependsOnValues(binding schema.Binding, items itemMap) bool {
	for key := range items {
		name, isVariable := strings.CutPrefix(key, variablePrefix)
		if isVariable && binding.Types[name] == "" { // a variable that is no field
			return len(binding.Put)+len(binding.Gone) > 0
		}
	}
	return false
}
