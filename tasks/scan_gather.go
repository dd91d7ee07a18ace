package tasks

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"farm/internal/value/gotypes"
)

// GatherJSON returns the elements of a slice that is distributed over the namespaces of a view, in
// the order of the view. If the variable is no slice or array, it returns the value of each
// namespace. It returns all elements or an error, such as ErrInvalid if only some namespaces have a
// list. The elements are like Variable.JSON, and it logs a Variable.Warning once with log/slog.
func (v *View) GatherJSON(ctx context.Context, key string) (list []json.RawMessage, err error) {
	var warning string
	err = v.scanVariable(ctx, key, func(s *Scan) (err error) {
		list = nil // an earlier try may have filled it
		warning, err = s.GatherJSON(ctx, func(elements []json.RawMessage) error {
			list = append(list, elements...)
			return nil
		})
		return err
	})
	if warning != "" {
		warnOnce(warning)
	}
	switch {
	case err == nil:
		return list, nil
	case errors.As(err, new(*ViewError)):
		return nil, err
	}
	return nil, v.failRead(key, err)
}

// GatherJSON makes a pass that gives add the elements of the first variable, as [View.GatherJSON]
// returns them. It returns the first Variable.Warning. If some namespaces fail, the error is a
// *ViewError.
//
// It serves farm's own tools, and other programs do not need it.
func (s *Scan) GatherJSON(ctx context.Context, add func([]json.RawMessage) error) (warning string, err error) {
	g := gathering{key: s.options.Variables[0], add: add}
	var failed []*NamespaceError
	err = s.Each(ctx, func(row *Row) func() error {
		part, err := partOf(ctx, row)
		return func() error {
			if warning == "" && part.warning != "" {
				warning = fmt.Sprintf("%s in %s: %s", g.key, row.Namespace, part.warning)
			}
			if err == nil {
				err = g.check(row.Namespace, part)
			}
			if err != nil {
				failed = append(failed, &NamespaceError{row.Namespace, err})
			}
			if len(failed) > 0 { // after a failure, only collect further errors
				return nil
			}
			return g.append(part)
		}
	})
	if err == nil && len(failed) > 0 {
		err = &ViewError{failed, len(s.names)}
	}
	return warning, err
}

// partKind says what a namespace adds to a gathered list.
type partKind int

const (
	// nullPart is the JSON null. Among single values it is a nil pointer, and counts as an element.
	// Among lists it is a nil slice of a named type, and adds nothing.
	nullPart   partKind = iota
	listPart            // a slice or array, which adds its elements
	singlePart          // any other value, which is one element
)

// gatheredPart is the variable of one namespace.
type gatheredPart struct {
	kind     partKind
	elements []json.RawMessage
	typ      string
	warning  string
}

// partOf returns what the first variable of a row adds to the gathered list.
func partOf(ctx context.Context, r *Row) (part gatheredPart, err error) {
	v, err := r.Variable(ctx, 0)
	if err != nil {
		return part, err
	}
	part = gatheredPart{kind: listPart, typ: v.Type, warning: v.Warning}
	switch list, isBytes := bytesOf(r.Values[0], v.JSON); {
	case isBytes:
		part.elements = make([]json.RawMessage, len(list))
		for i, b := range list {
			part.elements[i] = json.RawMessage(strconv.Itoa(int(b)))
		}
	case string(v.JSON) == "null" && !strings.HasPrefix(v.Type, "["):
		// A nil slice whose type begins with "[" is an empty list instead.
		part.kind = nullPart
	case json.Unmarshal(v.JSON, &part.elements) != nil: // the value is no list
		part.kind, part.elements = singlePart, []json.RawMessage{v.JSON}
	}
	return part, nil
}

// bytesOf returns the elements of a list of bytes whose JSON is a text in base64. Its types can
// have names, as in []Cell.
func bytesOf(value StoredValue, encoded json.RawMessage) (list []byte, ok bool) {
	if !bytes.HasPrefix(encoded, []byte(`"`)) || value.Type == "string" {
		return nil, false
	}
	stored, err := gotypes.Numbers(value.Unit, value.Root)
	for stored.Kind() == reflect.Pointer || stored.Kind() == reflect.Interface {
		stored = stored.Elem()
	}
	isBytes := err == nil && stored.Kind() == reflect.Slice && stored.Type().Elem().Kind() == reflect.Uint8
	ok = isBytes && json.Unmarshal(encoded, &list) == nil && bytes.Equal(list, stored.Bytes()) // a method can write another text
	return list, ok
}

// gathering joins the parts of a list.
type gathering struct {
	key string
	add func([]json.RawMessage) error

	kind      partKind // of the first part that is not null
	first     string   // the namespace of that part
	firstType string
	nulls     int // null parts so far; they become elements only among single values
}

// check returns an error if some parts are lists, and others are single values.
func (g *gathering) check(namespace string, part gatheredPart) error {
	if g.kind == nullPart {
		g.kind, g.first, g.firstType = part.kind, namespace, part.typ
	}
	switch part.kind {
	case nullPart, g.kind:
		return nil
	case singlePart:
		return fmt.Errorf("%w: %s has type %s, which is not a slice or array, but in %s it is one", ErrInvalid, g.key, part.typ, g.first)
	}
	return fmt.Errorf("%w: %s is a list, but in %s it has type %s, which is not a slice or array", ErrInvalid, g.key, g.first, g.firstType)
}

// append passes the elements of a part on. Null parts wait until a single value shows that they are
// elements.
func (g *gathering) append(part gatheredPart) error {
	if part.kind == nullPart {
		g.nulls++
	}
	for ; g.kind == singlePart && g.nulls > 0; g.nulls-- {
		if err := g.add([]json.RawMessage{json.RawMessage("null")}); err != nil {
			return err
		}
	}
	return g.add(part.elements)
}
