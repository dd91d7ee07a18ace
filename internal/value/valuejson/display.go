package valuejson

import (
	"bytes"
	"errors"
	"go/token"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/text/jsonfields"
	"farm/internal/value/codec"
)

// Display returns a root of a unit in a form for people, if its JSON hides a part of it, and nil
// otherwise. plain is that JSON, from Marshal. The result has the same notation, with these
// additions:
//
//   - Structs also have their private fields, and the fields of embedded structs that hide each
//     other. A name that occurs again gets a number: "x#2".
//   - A matrix of gonum is a list of rows, and a vector is a list.
//   - An error of the standard library and a strings.Builder are their text.
//   - A reference to a value that contains it is {"$ref": path}.
//
// A result that would exceed maxBytes is cut and ends with "…", so it is not JSON.
func Display(data []byte, index int, plain []byte, maxBytes int) []byte {
	if bytes.IndexByte(plain, '{') < 0 || !mayHide(data) {
		return nil
	}
	w := &Writer{Options: MarshalOptions{MaxBytes: maxBytes}.withDefaults(), display: true}
	_, err := w.write(data, index)
	// Repeat with cycle detection, which is slower. If the writer has followed as many references
	// as there are objects, it has met some object twice.
	if errors.Is(err, errMaybeCycle) || (err != nil && w.followedRefs >= len(w.Objects)) {
		w = &Writer{Options: w.Options, display: true, open: map[valueKey]int{}}
		_, err = w.write(data, index)
	}
	_, long := errors.AsType[*codec.LimitError](err)
	_, deep := errors.AsType[*codec.CycleError](err)
	shown := w.out[:min(len(w.out), w.Options.MaxBytes)]
	switch {
	case bytes.HasPrefix(plain, shown): // the result would show nothing new
		return nil
	case long || deep:
		return append(bytes.ToValidUTF8(shown, nil), "…"...)
	case err != nil:
		return nil // plain remains, which is complete as JSON
	}
	return shown
}

// mayHide reports whether a unit has a type that Display and Marshal can write differently.
func mayHide(data []byte) (may bool) {
	var err error
	defer codec.RecoverError(&err)
	r := codec.Reader{Data: data}
	descs, _ := r.ReadHeader()
	return slices.ContainsFunc(descs, func(d codec.TypeDesc) bool {
		return d.Kind == codec.Interface || d.Kind == codec.Refused || isBuilder(&d) ||
			slices.ContainsFunc(d.Fields, func(f codec.FieldDesc) bool { return f.Embedded || !token.IsExported(f.Name) })
	})
}

func isBuilder(d *codec.TypeDesc) bool { return d.Pkg == "strings" && d.Name == "Builder" }

// withPrivateFields adds the private fields of struct type t to those that JSON has, in the order
// of the declaration. It includes the private fields of embedded structs, and the fields that JSON
// drops because of their name.
func (w *Writer) withPrivateFields(t int, fields []Field[int]) []Field[int] {
	visited, taken := map[int]bool{}, map[string]int{}
	for _, f := range fields {
		taken[f.Name]++
	}
	var add func(t int, path []int)
	add = func(t int, path []int) {
		visited[t] = true
		for i, f := range w.Descs[t].Fields {
			at := append(slices.Clone(path), i)
			declared := jsonfields.Declared[int]{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Type: f.Type}
			known, inner, promotes := jsonfields.Read(declared, forJSON(w.Shape))
			inJSON := slices.ContainsFunc(fields, func(x Field[int]) bool { return slices.Equal(x.Path, at) })
			leftOutByTag := known.Fate == jsonfields.Skipped && token.IsExported(f.Name)
			switch d := &w.Descs[inner]; {
			case promotes && !hasDisplay(d):
				if !visited[inner] {
					add(inner, at)
				}
			case f.Name == "_" || inJSON || leftOutByTag: // nothing to add
			default:
				name := f.Name
				taken[name]++
				if taken[name] > 1 {
					name += "#" + strconv.Itoa(taken[name])
				}
				fields = append(fields, Field[int]{Name: name, Path: at, Type: f.Type})
			}
		}
	}
	add(t, nil)
	slices.SortStableFunc(fields, func(a, b Field[int]) int { return slices.Compare(a.Path, b.Path) })
	return fields
}

// hasDisplay reports whether displayValue writes the values of a type. These are gonum's matrices,
// some errors of the standard library, and strings.Builder.
func hasDisplay(d *codec.TypeDesc) bool {
	switch {
	case d.Pkg == matrixPackage:
		return d.Kind == codec.Struct && len(d.Fields) > 0 && (matrixForms[d.Name] != 0 || strings.HasPrefix(d.Name, "Transpose"))
	case d.Kind == codec.Struct:
		return len(d.Fields) > 0 && errorStructs[d.Pkg+"."+d.Name]
	}
	return d.Kind == codec.Opaque && isBuilder(d)
}

// displayValue writes a value for which its fields are a poor description. It reports false for
// other values.
func (w *Writer) displayValue(t int) bool {
	d, begin := &w.Descs[t], w.Offset
	switch {
	case !hasDisplay(d):
		return false
	case d.Kind == codec.Opaque:
		w.opaque(d)
		return true
	case d.Pkg != matrixPackage: // an error, whose first field has its text
		w.value(d.Fields[0].Type, false)
	default:
		m, ok := w.readMatrix(t, 0)
		w.Offset = begin
		if !ok {
			return false
		}
		w.matrix(&m)
	}
	w.Offset = begin
	w.Skip(t, 0)
	return true
}
