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
// slices. Making and reading parts runs no code of the namespace. These parts have nothing to do
// with the parts of a step.

// noSource is the empty cell, with which loadWithoutRun loads only the named variables.
const noSource = ""

// Split divides a variable that is a slice or an array into partCount parts, of which the first
// ones are longer by one element if necessary. If partCount is 0, each element is a part.
func (l *Loaded) Split(name string, partCount int) ([][]byte, error) {
	t, u, err := l.loadWithoutRun(noSource, name)
	if err != nil {
		return nil, err
	}
	v, known := u.varsByName[name]
	if !known {
		return nil, fmt.Errorf("%w: %s", ns.ErrNoVariable, name)
	}
	list := t.inst.vars[name].value
	if list.Kind() != reflect.Slice && list.Kind() != reflect.Array {
		return nil, fmt.Errorf("%w: %s is not a list", ns.ErrBadValue, name)
	}
	if partCount == 0 {
		partCount = list.Len()
	}
	// start returns the index of the first element of part i.
	start := func(i int) int { return i*(list.Len()/partCount) + min(i, list.Len()%partCount) }
	elemType := v.Type.Underlying().(interface{ Elem() types.Type }).Elem()
	typ := types.NewSlice(elemType)
	coder := t.partCodec()
	part := reflect.New(list.Slice(0, 0).Type()).Elem() // a slice, also if the list is an array
	parts := make([][]byte, partCount)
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
	t, u, err := l.loadWithoutRun(noSource, name)
	if err != nil {
		return nil, err
	}
	v, known := u.varsByName[name]
	if !known {
		return nil, fmt.Errorf("%w: %s", ns.ErrNoVariable, name)
	}
	element := t.inst.vars[name].value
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
	// Compile a cell such as ([]T)(nil). The variable for its result has the static type and the
	// run-time type of the list.
	t, u, err := l.loadWithoutRun("("+listType+")(nil)", declared...)
	if err != nil {
		return codec.Codec{}, codec.Root{}, err
	}
	if len(u.Out) != 1 || t.inst.vars[u.Out[0].Name].value.Kind() != reflect.Slice {
		return codec.Codec{}, codec.Root{}, fmt.Errorf("%w: %s is not a list that a namespace can keep", ns.ErrBadValue, listType)
	}
	typ, rt := u.Out[0].Type, t.inst.vars[u.Out[0].Name].value.Type()
	coder := t.partCodec()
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
	u, err := l.unitFor(unitKey{env: l.env.Hash(), source: source}, l.env, names...)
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
	if len(units[0].Decls) > 0 { // only functions need declarations
		return nil, errors.New("the list cannot travel, because it contains a function")
	}
	return units[0].Data, nil
}

// decodePart is farm.InternalDecodePart, with which a running cell decodes a part of the namespace
// that it imports. list points to a slice.
func (s *hostPackages) decodePart(data []byte, list any) error {
	coder, root, err := s.listInImportedNamespace(list)
	if err != nil {
		return err
	}
	return plainError(coder.Decode(data, []codec.Root{root}))
}

// encodePart is farm.InternalEncodePart.
func (s *hostPackages) encodePart(list any) ([]byte, error) {
	coder, root, err := s.listInImportedNamespace(list)
	if err != nil {
		return nil, err
	}
	data, err := encodePart(coder, root)
	return data, plainError(err)
}

// listInImportedNamespace returns the codec of the one namespace that the running code uses, and
// the variable to which list points.
func (s *hostPackages) listInImportedNamespace(list any) (codec.Codec, codec.Root, error) {
	t := s.submissions.Load().currentScope().tx
	pointer := reflect.ValueOf(list)
	importsOne := t != nil && len(t.live.importedNamespaces.used) == 1
	pointsToSlice := pointer.Kind() == reflect.Pointer && pointer.Elem().Kind() == reflect.Slice
	if !importsOne || !pointsToSlice {
		return codec.Codec{}, codec.Root{}, errors.New("a part needs a pointer to a slice, in a task that uses one imported namespace")
	}
	typ := t.inst.eng.(*vmEngine).machine.StaticType(pointer.Type().Elem())
	return t.live.importedNamespaces.used[0].tx.partCodec(), codec.Root{Name: "part", Type: typ, Value: pointer.Elem()}, nil
}

// plainError returns an error with only the text of err, which a variable can store, or nil.
func plainError(err error) error {
	if err == nil {
		return nil
	}
	return errors.New(err.Error())
}
