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
	// Repeat with cycle detection, which is slower, if a cycle may have caused the error. A writer
	// that has followed as many references as there are objects has met some object twice.
	if errors.Is(err, errMaybeCycle) || (err != nil && w.followedRefs >= len(w.Objects)) {
		w = &Writer{Options: w.Options, display: true, ancestors: map[valueKey]int{}}
		_, err = w.write(data, index)
	}
	_, tooLong := errors.AsType[*codec.LimitError](err)
	_, tooDeep := errors.AsType[*codec.CycleError](err)
	shown := w.out[:min(len(w.out), w.Options.MaxBytes)]
	switch {
	case bytes.HasPrefix(plain, shown): // the result would show nothing new
		return nil
	case tooLong || tooDeep:
		return append(bytes.ToValidUTF8(shown, nil), "…"...)
	case err != nil:
		return nil // plain remains, which is complete as JSON
	}
	return shown
}

// mayHide reports whether a unit has a type that Display and Marshal can write differently.
func mayHide(data []byte) (may bool) {
	var err error // for a malformed unit, the result is false
	defer codec.RecoverError(&err)
	r := codec.Reader{Data: data}
	descs, _ := r.ReadHeader()
	return slices.ContainsFunc(descs, func(desc codec.TypeDesc) bool {
		return desc.Kind == codec.Interface || desc.Kind == codec.Refused || isBuilder(&desc) ||
			slices.ContainsFunc(desc.Fields, func(f codec.FieldDesc) bool { return f.Embedded || !token.IsExported(f.Name) })
	})
}

func isBuilder(desc *codec.TypeDesc) bool { return desc.Pkg == "strings" && desc.Name == "Builder" }

// withPrivateFields adds the private fields of struct type typ to those that JSON has, in the order
// of the declaration. It includes the private fields of embedded structs, and the fields that JSON
// drops because of their name.
func (w *Writer) withPrivateFields(typ int, fields []Field[int]) []Field[int] {
	visited := map[int]bool{} // the embedded structs so far, by type
	taken := map[string]int{} // how often each name occurs
	for _, f := range fields {
		taken[f.Name]++
	}
	var add func(typ int, path []int)
	add = func(typ int, path []int) {
		visited[typ] = true
		for i, f := range w.Descs[typ].Fields {
			fieldPath := append(slices.Clone(path), i)
			declared := jsonfields.Declared[int]{Name: f.Name, Tag: f.Tag, Embedded: f.Embedded, Type: f.Type}
			jsonField, inner, promotes := jsonfields.Read(declared, forJSON(w.Shape))
			inJSON := slices.ContainsFunc(fields, func(other Field[int]) bool { return slices.Equal(other.Path, fieldPath) })
			leftOutByTag := jsonField.Fate == jsonfields.Skipped && token.IsExported(f.Name)
			switch desc := &w.Descs[inner]; {
			case promotes && !hasDisplay(desc):
				if !visited[inner] {
					add(inner, fieldPath)
				}
			case f.Name != "_" && !inJSON && !leftOutByTag:
				fields = append(fields, Field[int]{Name: claimName(taken, f.Name), Path: fieldPath, Type: f.Type})
			}
		}
	}
	add(typ, nil)
	slices.SortStableFunc(fields, func(a, b Field[int]) int { return slices.Compare(a.Path, b.Path) })
	return fields
}

// claimName counts a further use of a name. From the second use on, it returns the name with a
// number, as in "x#2".
func claimName(taken map[string]int, name string) string {
	taken[name]++
	if taken[name] > 1 {
		return name + "#" + strconv.Itoa(taken[name])
	}
	return name
}

// hasDisplay reports whether displayValue writes the values of a type. These are gonum's matrices,
// some errors of the standard library, and strings.Builder.
func hasDisplay(desc *codec.TypeDesc) bool {
	switch {
	case desc.Pkg == matrixPackage:
		return desc.Kind == codec.Struct && len(desc.Fields) > 0 && (matrixForms[desc.Name] != 0 || strings.HasPrefix(desc.Name, "Transpose"))
	case desc.Kind == codec.Struct:
		return len(desc.Fields) > 0 && errorStructs[desc.Pkg+"."+desc.Name]
	}
	return desc.Kind == codec.Opaque && isBuilder(desc)
}

// displayValue writes a value for which its fields are a poor description. It reports false for
// other values.
func (w *Writer) displayValue(typ int) bool {
	desc, begin := &w.Descs[typ], w.Offset
	switch {
	case !hasDisplay(desc):
		return false
	case desc.Kind == codec.Opaque:
		w.opaque(desc)
		return true
	case desc.Pkg != matrixPackage: // an error, whose first field has its text
		w.value(desc.Fields[0].Type, notAddressable)
	default:
		m, ok := w.readMatrix(typ, 0)
		w.Offset = begin
		if !ok {
			return false
		}
		w.matrix(&m)
	}
	// Only a part of the value has been read, so move to its end from its beginning.
	w.Offset = begin
	w.Skip(typ, 0)
	return true
}
