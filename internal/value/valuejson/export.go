package valuejson

import (
	"cmp"
	"encoding/json"
	"errors"
	"go/token"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"farm/internal/base/text/jsonfields"
	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// ExportOptions are the options of Export. The zero value is valid.
type ExportOptions struct {
	// Methods reports whether a type of the namespace has a JSON method or the method Error.
	Methods func(name, method string) bool
	// HasText reports whether a named type has the method String or Error. If HasText is nil, no
	// type has one.
	HasText func(pkg, name string) bool
	// Column returns the name of the column for a field with a tag, or "" if that is its name in
	// JSON. It can be nil.
	Column func(tag string) string
	// Table means that the fields of the rows become columns.
	Table bool
	// RowPerKey means that the entries of a map are rows, like the elements of a list.
	RowPerKey bool
}

// Exported is a value for a data file.
type Exported struct {
	JSON   json.RawMessage // nil if it needs a JSON method
	Losses []Loss          // the differences between the value and the field JSON
	// HasUnexported reports whether JSON includes the unexported fields, like the JSON of a
	// variable.
	HasUnexported bool

	// NeedsCell means that some part of the value needs a method of the user's types. Only a cell,
	// which is Go code that a namespace runs, can call that method.
	NeedsCell  bool
	CellLosses []Loss // the losses that remain if such a cell returns the value
}

// Loss is a difference between a value and its JSON.
type Loss struct {
	Kind LossKind
	// Place is the name of a column, followed by the names of fields inside it, as in
	// "Address.zip". It is "…" for all further places of the kind.
	Place string
}

// LossKind is the cause of a Loss.
type LossKind uint8

// The kinds of losses.
const (
	LostPrivate   LossKind = iota // the field is not exported
	LostSameName                  // another field has the same name
	LostEmbedded                  // the field is an embedded value without fields, or such a value replaces its struct
	LostBytes                     // a text is not valid UTF-8
	LostKey                       // several keys of a map have the same text
	LostContent                   // the value is {}
	LostText                      // the JSON has the value, and not the text of its method String or Error
	LostDuration                  // the JSON has a number of nanoseconds
	LostZero                      // a tag omits a zero in a column
	LostOmission                  // a column has a zero that its tag omits
	lossKindCount                 // the number of kinds
)

// maxLossPlaces limits the places for one kind of loss.
const maxLossPlaces = 100

// Export returns one root of a unit as JSON for a data file, and its losses. It writes the JSON
// like a result, with these differences:
//
//   - It has the unexported fields of the user's types, unless the value then has a cycle or needs
//     a cell.
//   - A matrix of gonum appears as in Display.
//   - Text that is not valid UTF-8 is a loss, and no error.
//   - Inside interfaces, fields have the names of their columns, and the rows of a table have the
//     zeros that tags omit. Elsewhere the caller can add both, because they follow from the type.
//
// The error is a *codec.CycleError, a *codec.LimitError or a *codec.CorruptError.
func Export(data []byte, index int, opt ExportOptions) (Exported, error) {
	if whole, err := export(data, index, opt, true); err == nil && !whole.NeedsCell {
		return whole, nil
	}
	return export(data, index, opt, false)
}

func export(data []byte, index int, opt ExportOptions, unexported bool) (Exported, error) {
	limits := MarshalOptions{Methods: opt.Methods, Result: true, Unexported: unexported}.withDefaults()
	w := &Writer{Options: limits, export: newExporter(opt)}
	j, err := w.write(data, index)
	if _, large := errors.AsType[*codec.LimitError](err); large || errors.Is(err, errMaybeCycle) {
		// Repeat with cycle detection, which the field open turns on, and which is slower.
		w = &Writer{Options: limits, export: newExporter(opt), open: map[valueKey]int{}}
		j, err = w.write(data, index)
	}
	if err != nil {
		return Exported{}, err
	}
	e := w.export
	if e.needsJSONMethod {
		j = nil
	}
	needsCell := e.needsJSONMethod || e.needsError
	return Exported{JSON: j, Losses: e.own.list, HasUnexported: unexported, NeedsCell: needsCell, CellLosses: e.ofCell.list}, nil
}

// exporter is the state that a Writer has for Export.
type exporter struct {
	ExportOptions
	steps       []exportStep // one for each level of the writer
	interfaces  int          // number of interfaces around the current value
	types       map[int]*exportedType
	own, ofCell lossList   // the losses of this JSON, and those that the JSON from a cell would have
	rows        *rowWriter // nil unless the output is for Rows

	needsJSONMethod, needsError bool
}

func newExporter(opt ExportOptions) *exporter {
	return &exporter{ExportOptions: opt, types: map[int]*exportedType{}}
}

// exportStep leads from a value to one of its parts.
type exportStep struct {
	kind  codec.Kind // codec.Struct, codec.Map or codec.Slice; codec.Invalid for the target of a pointer
	name  string
	index int
}

// lossList has different losses, in the order of their first occurrence.
type lossList struct {
	list   []Loss
	has    map[Loss]bool
	places [lossKindCount]int
}

func (l *lossList) add(loss Loss) {
	if l.has[loss] || l.places[loss.Kind] > maxLossPlaces {
		return
	}
	if l.has == nil {
		l.has = map[Loss]bool{}
	}
	l.has[loss] = true
	l.places[loss.Kind]++
	if l.places[loss.Kind] > maxLossPlaces {
		loss.Place = "…"
	}
	l.list = append(l.list, loss)
}

// at sets the step to the part that the writer writes next.
func (e *exporter) at(s exportStep) { e.steps[len(e.steps)-1] = s }

// inRow returns the steps from the row to the current value. It drops the steps through pointers,
// and a first step that selects the row.
func (e *exporter) inRow() []exportStep {
	steps := slices.DeleteFunc(slices.Clone(e.steps), func(s exportStep) bool { return s.kind == codec.Invalid })
	if len(steps) == 0 {
		return nil
	}
	if first := steps[0].kind; first == codec.Slice || (first == codec.Map && e.RowPerKey) {
		return steps[1:]
	}
	return steps
}

// place returns the Place of the current value, or of one of its fields.
func (e *exporter) place(field string) string {
	var names []string
	for i, s := range e.inRow() {
		switch {
		case s.kind == codec.Struct, s.kind == codec.Map && i == 0:
			names = append(names, s.name)
		case i == 0 && e.RowPerKey:
			names = append(names, "value")
		case i == 0:
			names = append(names, "column"+strconv.Itoa(s.index+1))
		}
	}
	if field != "" {
		names = append(names, field)
	}
	return cmp.Or(strings.Join(names, "."), "value")
}

// lose records a loss of the current value, or of one of its fields, that occurs whoever writes the
// JSON.
func (e *exporter) lose(k LossKind, field string) {
	loss := Loss{k, e.place(field)}
	e.own.add(loss)
	e.ofCell.add(loss)
}

// atKey sets the step to an entry of a map. isRepeated means that the entry before it has the same
// key.
func (e *exporter) atKey(key string, isRepeated bool) {
	isRepeated = isRepeated && key != leftToMethod // placeholders are equal, but their keys need not be
	e.at(exportStep{kind: codec.Map, name: strings.ToValidUTF8(key, "\ufffd")})
	isValid := utf8.ValidString(key)
	if isValid && !isRepeated {
		return
	}
	field, isRow := "", len(e.inRow()) == 0
	if isRow {
		field = "key"
	}
	if !isValid {
		e.lose(LostBytes, field)
	}
	if isRepeated && !isRow {
		e.lose(LostKey, "")
	}
}

// exportedType caches the properties of a type.
type exportedType struct {
	hasText bool
	lost    []lostField       // the fields that Display shows and JSON lacks
	columns map[string]string // for the fields whose columns have another name than they have in JSON
}

// lostField is a field that JSON lacks. That is a loss if it has data.
type lostField struct {
	Field[int]
	loss Loss
}

func (w *Writer) exportedType(t int) *exportedType {
	e, d := w.export, &w.Descs[t]
	if known := e.types[t]; known != nil {
		return known
	}
	name, _, _ := strings.Cut(d.Name, "[")
	x := &exportedType{hasText: e.HasText != nil && name != "" && d.Kind != codec.Interface && e.HasText(d.Pkg, name)}
	e.types[t] = x
	if d.Kind != codec.Struct {
		return x
	}
	var written []Field[int]
	for _, f := range w.typeInfo(t).fields {
		written = append(written, f.Field)
	}
	x.columns = w.columnNames(t, written)
	for _, f := range w.withPrivateFields(t, slices.Clone(written)) {
		if slices.ContainsFunc(written, func(other Field[int]) bool { return other.Name == f.Name }) {
			continue
		}
		field, kind := w.fieldAt(t, f.Path), LostSameName
		switch {
		case w.Descs[w.pointee(f.Type)].Pkg == "sync", jsonfields.IsSkipped(reflect.StructTag(field.Tag)):
			continue
		case !token.IsExported(field.Name):
			kind = LostPrivate
		case field.Embedded && hasDisplay(&w.Descs[w.pointee(field.Type)]):
			kind = LostEmbedded
		}
		x.lost = append(x.lost, lostField{f, Loss{kind, field.Name}})
	}
	return x
}

// columnNames returns the names of the columns that tags give the fields of a struct. It leaves out
// those that several fields claim.
func (w *Writer) columnNames(t int, fields []Field[int]) map[string]string {
	if w.export.Column == nil {
		return nil
	}
	columns, claims := map[string]string{}, map[string]int{}
	for _, f := range fields {
		claims[f.Name]++
		if column := w.export.Column(w.fieldAt(t, f.Path).Tag); column != "" && column != f.Name {
			columns[f.Name] = column
			claims[column]++
		}
	}
	for name, column := range columns {
		if claims[column] > 1 {
			delete(columns, name)
		}
	}
	return columns
}

// pointee returns the target of a pointer type, and any other type itself.
func (w *Writer) pointee(t int) int {
	if d := &w.Descs[t]; d.Kind == codec.Pointer {
		return d.Elem
	}
	return t
}

// fieldAt returns the field of a struct type at a path through embedded structs.
func (w *Writer) fieldAt(t int, path []int) (f codec.FieldDesc) {
	for _, i := range path {
		f = w.Descs[w.pointee(t)].Fields[i]
		t = f.Type
	}
	return f
}

// exportValue records the losses of the value at the current offset. It does not visit the parts.
// It writes the value and reports true if Export has a form of its own for it.
func (w *Writer) exportValue(t int, addressable bool) bool {
	e, d := w.export, &w.Descs[t]
	if e.rows != nil && w.rowValue(t) {
		return true
	}
	if d.Kind == codec.String || isBuilder(d) {
		begin := w.Offset
		if !utf8.Valid(w.Bytes(w.Count(1))) {
			e.lose(LostBytes, "")
		}
		w.Offset = begin
	}
	if d.Pkg == matrixPackage && w.displayValue(t) {
		e.ofCell.add(Loss{LostContent, e.place("")})
		return true
	}
	if w.hasOwnForm(t, addressable) {
		return false
	}
	x := w.exportedType(t)
	switch isComposite := d.Kind > codec.String && d.Kind != codec.Opaque; {
	case d.Pkg == "time" && d.Name == "Duration":
		e.lose(LostDuration, "")
	case !x.hasText: // it has neither String nor Error
	case isComposite && len(e.inRow()) == 0: // the columns show more than one text
	default:
		e.lose(LostText, "")
	}
	begin := w.Offset
	for _, f := range x.lost {
		isEmpty := !w.SeekField(t, begin, f.Path) || w.ReadsZero(f.Type, false)
		if f.loss.Kind != LostPrivate || !isEmpty {
			e.lose(f.loss.Kind, f.loss.Place)
		}
	}
	w.Offset = begin
	return false
}

// hasOwnForm reports whether the JSON of a result shows a value in a form of its own, such as the
// output of a method or the text of an error, instead of its fields or its basic value.
func (w *Writer) hasOwnForm(t int, addressable bool) bool {
	d, info := &w.Descs[t], w.typeInfo(t)
	isEmptied := (d.Kind == codec.Struct || d.Kind == codec.Opaque) && !info.hasExported
	addressable = addressable || isEmptied
	switch {
	case info.special:
		return d.Pkg == "encoding/json" || w.hasMethod(t, addressable, "MarshalJSON") || w.hasMethod(t, addressable, "MarshalText")
	case d.Kind == codec.Opaque && codec.StdTypes[d.Pkg+"."+d.Name] == nil:
		return true
	}
	return isEmptied && d.Pkg != matrixPackage && (hasDisplay(d) || w.isError(t))
}

// exportField is Writer.field for Export and Rows. t is the type of the struct.
func (w *Writer) exportField(t int, f jsonFieldInfo, addressable bool) bool {
	e := w.export
	column, isRenamed := w.exportedType(t).columns[f.Name]
	e.at(exportStep{kind: codec.Struct, name: cmp.Or(column, f.Name)})
	// Rows ignores the options of tags. Outside interfaces, Export leaves the columns to its
	// caller.
	if e.rows != nil {
		f.OmitEmpty, f.OmitZero, f.Quoted = false, false, false
	} else if e.interfaces == 0 {
		return w.field(&f, addressable)
	}
	if isRenamed {
		f.text = string(plainjson.AppendText(nil, column)) + ":"
	}
	isColumn := func() bool { return e.Table && len(e.inRow()) == 1 }
	if w.omits(&f) && w.zeroIsValue(f.Type) && isColumn() {
		f.OmitEmpty, f.OmitZero = false, false
		e.own.add(Loss{LostOmission, e.place("")})
		e.ofCell.add(Loss{LostZero, e.place("")})
	}
	return w.field(&f, addressable)
}

// zeroIsValue reports whether an empty cell would misrepresent the zero value of a type. An empty
// cell suits nil, an empty text, list or map, and a value that calls itself zero, such as the zero
// time.
func (w *Writer) zeroIsValue(t int) bool {
	k := w.Descs[t].Kind
	isComposite := k == codec.Struct || k == codec.Opaque || k == codec.Array
	return k < codec.String || (isComposite && !w.hasMethod(t, true, "IsZero"))
}

// loseBesideEmbedded records the fields that a struct loses to the JSON method of the embedded
// field at path.
func (w *Writer) loseBesideEmbedded(t int, path []int) {
	for _, embedded := range path {
		fields := w.Descs[w.pointee(t)].Fields
		for i, f := range fields {
			if i != embedded && f.Name != "_" && f.Tag != `json:"-"` {
				w.export.lose(LostEmbedded, f.Name)
			}
		}
		t = fields[embedded].Type
	}
}

// needMethod handles a value whose JSON only a method of its type can write. Export and Rows record
// that. For all other callers it panics with a *codec.MethodError.
func (w *Writer) needMethod(typeName, method string) {
	switch e := w.export; {
	case e == nil:
		panic(&codec.MethodError{Type: typeName, Method: method})
	case e.rows != nil: // no cell will write it
		e.lose(LostContent, "")
	case method == "Error":
		e.needsError = true
		e.own.add(Loss{LostContent, e.place("")})
	default:
		e.needsJSONMethod = true
	}
}

// leftToMethod stands for a value or key whose JSON only a method of a cell can give.
const leftToMethod = "{}"

// leaveToMethod calls needMethod, and writes leftToMethod in place of the value at the current
// offset.
func (w *Writer) leaveToMethod(t int, method string) {
	w.needMethod(w.typeName(t), method)
	w.Skip(t, 0)
	w.put(leftToMethod)
}
