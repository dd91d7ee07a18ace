package live

import (
	"errors"
	"fmt"
	"go/types"
	"reflect"
	"slices"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/value/codec"
)

// Scatter and gather move lists between namespaces in parts. A part is a slice in the encoding of
// package codec, so it keeps all that a variable keeps, except functions and the capacity of
// slices. Making and reading parts runs no code of the namespace.

// Split divides a variable that is a slice or an array into n parts, of which the first ones are
// longer by one element if necessary. If n is 0, each element is a part.
func (l *Loaded) Split(name string, n int) ([][]byte, error) {
	t, u, err := l.loadWithoutRun("", name)
	if err != nil {
		return nil, err
	}
	v, known := u.types[name]
	if !known {
		return nil, fmt.Errorf("%w: %s", ns.ErrNoVariable, name)
	}
	list := t.inst.vars[name].v
	if list.Kind() != reflect.Slice && list.Kind() != reflect.Array {
		return nil, fmt.Errorf("%w: %s is not a list", ns.ErrBadValue, name)
	}
	if n == 0 {
		n = list.Len()
	}
	// start returns the index of the first element of part i.
	start := func(i int) int { return i*(list.Len()/n) + min(i, list.Len()%n) }
	typ, coder := types.NewSlice(v.Type.Underlying().(interface{ Elem() types.Type }).Elem()), t.partCodec()
	part, parts := reflect.New(list.Slice(0, 0).Type()).Elem(), make([][]byte, n)
	for i := range parts {
		part.Set(list.Slice(start(i), start(i+1)))
		if parts[i], err = encodePart(coder, codec.Root{Name: name, Type: typ, Value: part}); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// Join returns one part with the elements of all parts. listType is its slice type in the source of
// the namespace. The parts can come from other namespaces with the same types.
func (l *Loaded) Join(listType string, parts [][]byte) ([]byte, error) {
	coder, list, err := l.decodeParts(listType, parts)
	if err != nil {
		return nil, err
	}
	return encodePart(coder, list)
}

// Wrap returns a part whose only element is the value of a variable.
func (l *Loaded) Wrap(name string) ([]byte, error) {
	t, u, err := l.loadWithoutRun("", name)
	if err != nil {
		return nil, err
	}
	v, known := u.types[name]
	if !known {
		return nil, fmt.Errorf("%w: %s", ns.ErrNoVariable, name)
	}
	element := t.inst.vars[name].v
	part := reflect.New(reflect.SliceOf(element.Type())).Elem()
	part.Set(reflect.Append(part, element))
	return encodePart(t.partCodec(), codec.Root{Name: name, Type: types.NewSlice(v.Type), Value: part})
}

// Unwrap returns the encoded element of a part that Wrap has made. typ is its type in the source of
// the namespace.
func (l *Loaded) Unwrap(typ string, part []byte) ([]byte, error) {
	coder, list, err := l.decodeParts("[]"+typ, [][]byte{part})
	if err != nil {
		return nil, err
	}
	if list.Value.Len() != 1 {
		return nil, fmt.Errorf("%w: the part has %d elements instead of one", ns.ErrBadValue, list.Value.Len())
	}
	return encodePart(coder, codec.Root{Name: "value", Type: list.Type.(*types.Slice).Elem(), Value: list.Value.Index(0)})
}

// decodeParts returns a list with the elements of all parts, and the codec for it.
func (l *Loaded) decodeParts(listType string, parts [][]byte) (codec.Codec, codec.Root, error) {
	var declared []string
	for _, part := range parts {
		names, err := codec.DeclaredTypes(part)
		if err != nil {
			return codec.Codec{}, codec.Root{}, fmt.Errorf("%w: %w", ns.ErrBadValue, err)
		}
		for _, name := range names {
			if !slices.Contains(declared, name) {
				declared = append(declared, name)
			}
		}
	}
	// The result of this cell gives the static type and the Go type of the list.
	t, u, err := l.loadWithoutRun("("+listType+")(nil)", declared...)
	if err != nil {
		return codec.Codec{}, codec.Root{}, err
	}
	if len(u.Out) != 1 || t.inst.vars[u.Out[0].Name].v.Kind() != reflect.Slice {
		return codec.Codec{}, codec.Root{}, fmt.Errorf("%w: %s is not a list that a namespace can keep", ns.ErrBadValue, listType)
	}
	typ, rt, coder := u.Out[0].Type, t.inst.vars[u.Out[0].Name].v.Type(), t.partCodec()
	list := reflect.New(rt).Elem()
	for _, data := range parts {
		part := reflect.New(rt).Elem()
		if err := coder.Decode(data, []codec.Root{{Name: "part", Type: typ, Value: part}}); err != nil {
			return codec.Codec{}, codec.Root{}, fmt.Errorf("%w: %w", ns.ErrBadValue, err)
		}
		if list.IsNil() {
			list.Set(part)
		} else {
			list.Set(reflect.AppendSlice(list, part))
		}
	}
	return coder, codec.Root{Name: "list", Type: typ, Value: list}, nil
}

// loadWithoutRun loads a cell, and the variables and types with the given names.
func (l *Loaded) loadWithoutRun(source string, names ...string) (*tx, *unit, error) {
	if err := l.resolveEnv(); err != nil {
		return nil, nil, err
	}
	u, err := l.unit(unitKey{env: l.env.Hash(), source: source}, l.env, names...)
	if err != nil {
		return nil, nil, err
	}
	inst, err := l.instanceFor(u)
	if err != nil {
		return nil, nil, err
	}
	t := &tx{live: l, inst: inst, touched: map[string]cell.Var{}, env: u.Env}
	return t, u, t.loadVars(u)
}

// partCodec returns the codec for parts. Without ClipSlices, each row that is a slice of one large
// array would carry all later rows in its capacity.
func (t *tx) partCodec() codec.Codec {
	coder := t.codec(t.env, t.live.lim.Value)
	coder.ClipSlices = true
	return coder
}

func encodePart(coder codec.Codec, list codec.Root) ([]byte, error) {
	units, err := coder.Encode([]codec.Root{list})
	if e, ok := errors.AsType[*codec.UnserializableError](err); ok {
		return nil, fmt.Errorf("the list cannot travel, because it contains %s", e.Reason)
	}
	if err != nil {
		return nil, limitError("encoded list", err)
	}
	if len(units[0].Decls) > 0 {
		return nil, errors.New("the list cannot travel, because it contains a function")
	}
	return units[0].Data, nil
}

// decodePart is farm.InternalDecodePart.
func (s *hostPackages) decodePart(data []byte, list any) error {
	coder, root, err := s.importedList(list)
	if err != nil {
		return err
	}
	return plainError(coder.Decode(data, []codec.Root{root}))
}

// encodePart is farm.InternalEncodePart.
func (s *hostPackages) encodePart(list any) ([]byte, error) {
	coder, root, err := s.importedList(list)
	if err != nil {
		return nil, err
	}
	data, err := encodePart(coder, root)
	return data, plainError(err)
}

// importedList returns the codec of the one namespace that the running code uses, and the variable
// to which list points.
func (s *hostPackages) importedList(list any) (codec.Codec, codec.Root, error) {
	c := &s.submissions.Load().checkpointLink
	c.checkpointMu.Lock()
	t := c.scope.tx
	c.checkpointMu.Unlock()
	pointer := reflect.ValueOf(list)
	if t == nil || len(t.live.importedNamespaces.used) != 1 || pointer.Kind() != reflect.Pointer || pointer.Elem().Kind() != reflect.Slice {
		return codec.Codec{}, codec.Root{}, errors.New("a part needs a pointer to a slice, in a task that uses one imported namespace")
	}
	typ := t.inst.eng.(*vmEngine).parts.StaticType(pointer.Type().Elem())
	return t.live.importedNamespaces.used[0].tx.partCodec(), codec.Root{Name: "part", Type: typ, Value: pointer.Elem()}, nil
}

// plainError returns an error of a type that a namespace can keep, or nil.
func plainError(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(err.Error())
}
