package value

import (
	"bytes"
	"errors"
	"go/token"
	"slices"
	"strconv"
	"strings"

	"farm/internal/base/text/jsonfields"
)

// Display returns root index of a unit for people, if its JSON hides a part of it, and nil
// otherwise. plain is that JSON, from Marshal. The result has the same notation, with these
// additions:
//
//   - Structs also have their private fields, and the fields of embedded structs that hide each other. A name that
//     occurs again gets a number: "x#2".
//   - A matrix of gonum is a list of rows, and a vector is a list.
//   - An error of the standard library and a strings.Builder are their text.
//   - A reference to a value that contains it is {"$ref": path}.
//
// A result that would exceed maxBytes is cut and ends with "…", so it is not JSON.
func Display(data []byte, index int, plain []byte, maxBytes int) []byte {
	if bytes.IndexByte(plain, '{') < 0 || !mayHide(data) {
		return nil
	}
	w := &jsonWriter{opt: MarshalOptions{MaxBytes: maxBytes}.withDefaults(), display: true}
	_, err := w.write(data, index)
	if errors.Is(err, errMaybeCycle) || err != nil && w.followedRefs >= len(w.objs) {
		w = &jsonWriter{opt: w.opt, display: true, open: map[valueKey]int{}}
		_, err = w.write(data, index)
	}
	_, long := errors.AsType[*LimitError](err)
	_, deep := errors.AsType[*CycleError](err)
	shown := w.out[:min(len(w.out), w.opt.MaxBytes)]
	switch {
	case bytes.HasPrefix(plain, shown):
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
	defer recoverError(&err)
	r := reader{data: data}
	descs, _ := r.readHeader()
	return slices.ContainsFunc(descs, func(d typeDesc) bool {
		return d.kind == kInterface || d.kind == kRefused || isBuilder(&d) ||
			slices.ContainsFunc(d.fields, func(f fieldDesc) bool { return f.embedded || !token.IsExported(f.name) })
	})
}

func isBuilder(d *typeDesc) bool { return d.pkg == "strings" && d.name == "Builder" }

// withPrivateFields adds the private fields of struct type t to those that JSON has, in the order of
// the declaration. It includes the private fields of embedded structs, and the fields that JSON drops because of their name.
func (w *jsonWriter) withPrivateFields(t int, fields []jsonField[int]) []jsonField[int] {
	visited, taken := map[int]bool{}, map[string]int{}
	for _, f := range fields {
		taken[f.name]++
	}
	var add func(t int, path []int)
	add = func(t int, path []int) {
		visited[t] = true
		for i, f := range w.descs[t].fields {
			at := append(slices.Clone(path), i)
			declared := jsonfields.Declared[int]{Name: f.name, Tag: f.tag, Embedded: f.embedded, Type: f.typ}
			known, inner, promotes := jsonfields.Read(declared, forJSON(w.shape))
			inJSON := slices.ContainsFunc(fields, func(x jsonField[int]) bool { return slices.Equal(x.path, at) })
			leftOutByTag := known.Fate == jsonfields.Skipped && token.IsExported(f.name)
			switch d := &w.descs[inner]; {
			case promotes && !hasDisplay(d):
				if !visited[inner] {
					add(inner, at)
				}
			case f.name == "_" || inJSON || leftOutByTag:
			default:
				name := f.name
				taken[name]++
				if taken[name] > 1 {
					name += "#" + strconv.Itoa(taken[name])
				}
				fields = append(fields, jsonField[int]{name: name, path: at, typ: f.typ})
			}
		}
	}
	add(t, nil)
	slices.SortStableFunc(fields, func(a, b jsonField[int]) int { return slices.Compare(a.path, b.path) })
	return fields
}

// hasDisplay reports whether displayValue writes the values of a type.
func hasDisplay(d *typeDesc) bool {
	switch {
	case d.pkg == matrixPackage:
		return d.kind == kStruct && len(d.fields) > 0 && (matrixForms[d.name] != 0 || strings.HasPrefix(d.name, "Transpose"))
	case d.kind == kStruct:
		return len(d.fields) > 0 && errorStructs[d.pkg+"."+d.name]
	}
	return d.kind == kOpaque && isBuilder(d)
}

// displayValue writes a value for which its fields are a poor description. It reports false for other
// values.
func (w *jsonWriter) displayValue(t int) bool {
	d, begin := &w.descs[t], w.off
	switch {
	case !hasDisplay(d):
		return false
	case d.kind == kOpaque:
		w.opaque(d)
		return true
	case d.pkg != matrixPackage: // an error
		w.value(d.fields[0].typ, false)
	default:
		m, ok := w.readMatrix(t, 0)
		w.off = begin
		if !ok {
			return false
		}
		w.matrix(&m)
	}
	w.off = begin
	w.skip(t, 0)
	return true
}
