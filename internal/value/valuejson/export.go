package valuejson

import (
	"cmp"
	"encoding/json"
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

// This file writes a variable for a data file, and finds its losses: whatever the file lacks, or
// shows in another form. The Writer of marshal.go walks the value. If it has an exporter, it calls
// exportValue for each value and exportField for each field, and keeps the exporter's steps up to
// date, which tell the row and the column of a loss.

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
	const withUnexported, onlyExported = true, false
	if whole, err := export(data, index, opt, withUnexported); err == nil && !whole.NeedsCell {
		return whole, nil
	}
	return export(data, index, opt, onlyExported)
}

func export(data []byte, index int, opt ExportOptions, unexported bool) (Exported, error) {
	options := MarshalOptions{Methods: opt.Methods, Result: true, Unexported: unexported}.withDefaults()
	w := &Writer{Options: options, export: newExporter(opt)}
	out, err := w.write(data, index)
	if mayBeCycle(err) { // repeat with cycle detection, which is slower
		w = &Writer{Options: options, export: newExporter(opt), ancestors: map[valueKey]int{}}
		out, err = w.write(data, index)
	}
	if err != nil {
		return Exported{}, err
	}
	exp := w.export
	if exp.needsJSONMethod {
		out = nil
	}
	needsCell := exp.needsJSONMethod || exp.needsErrorMethod
	return Exported{JSON: out, Losses: exp.losses.list, HasUnexported: unexported, NeedsCell: needsCell, CellLosses: exp.cellLosses.list}, nil
}

// exporter is the state that a Writer has for Export.
type exporter struct {
	ExportOptions
	steps              []exportStep // one for each level of the writer
	interfaceDepth     int          // number of interfaces around the current value
	types              map[int]*exportedType
	losses, cellLosses lossList   // the losses of this JSON, and those that the JSON from a cell would have
	rows               *rowWriter // nil unless the output is for Rows

	needsJSONMethod, needsErrorMethod bool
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
	seen   map[Loss]bool
	places [lossKindCount]int // the number of losses of each kind
}

func (l *lossList) add(loss Loss) {
	if l.seen[loss] || l.places[loss.Kind] > maxLossPlaces {
		return
	}
	if l.seen == nil {
		l.seen = map[Loss]bool{}
	}
	l.seen[loss] = true
	l.places[loss.Kind]++
	if l.places[loss.Kind] > maxLossPlaces {
		loss.Place = "…"
	}
	l.list = append(l.list, loss)
}

// setStep sets the step to the part that the writer writes next.
func (e *exporter) setStep(s exportStep) { e.steps[len(e.steps)-1] = s }

// stepsInRow returns the steps from the row to the current value. It drops the steps through
// pointers, and a first step that selects the row.
func (e *exporter) stepsInRow() []exportStep {
	steps := slices.DeleteFunc(slices.Clone(e.steps), func(s exportStep) bool { return s.kind == codec.Invalid })
	if len(steps) == 0 {
		return nil
	}
	if first := steps[0].kind; first == codec.Slice || (first == codec.Map && e.RowPerKey) {
		return steps[1:]
	}
	return steps
}

// place returns the Loss.Place of the current value, or of one of its fields. The first step in a
// row selects the column. Of the further steps, only the fields of structs count.
func (e *exporter) place(field string) string {
	var names []string
	for i, s := range e.stepsInRow() {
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

// addLoss records a loss of the current value, or of one of its fields, both for this JSON and for
// the JSON that a cell would write.
func (e *exporter) addLoss(kind LossKind, field string) {
	loss := Loss{kind, e.place(field)}
	e.losses.add(loss)
	e.cellLosses.add(loss)
}

// setKeyStep sets the step to an entry of a map. isRepeated means that the entry before it has the
// same key.
func (e *exporter) setKeyStep(key string, isRepeated bool) {
	isRepeated = isRepeated && key != methodPlaceholder // placeholders are equal, but their keys need not be
	e.setStep(exportStep{kind: codec.Map, name: strings.ToValidUTF8(key, "\ufffd")})
	isValid := utf8.ValidString(key)
	if isValid && !isRepeated {
		return
	}
	// If each entry is a row, its key is in the column "key", where it may repeat.
	isRow := len(e.stepsInRow()) == 0
	field := ""
	if isRow {
		field = "key"
	}
	if !isValid {
		e.addLoss(LostBytes, field)
	}
	if isRepeated && !isRow {
		e.addLoss(LostKey, "")
	}
}

// exportedType caches the properties of a type.
type exportedType struct {
	hasText bool              // the type has the method String or Error
	lost    []lostField       // the fields that Display shows and JSON lacks
	columns map[string]string // for the fields whose columns have another name than they have in JSON
}

// lostField is a field that JSON lacks. That is a loss, unless the field is unexported and empty.
type lostField struct {
	Field[int]
	loss Loss
}

// exportedType returns the cached properties of a type.
func (w *Writer) exportedType(typ int) *exportedType {
	exp, desc := w.export, &w.Descs[typ]
	if known := exp.types[typ]; known != nil {
		return known
	}
	name := withoutTypeArguments(desc.Name)
	info := &exportedType{hasText: exp.HasText != nil && name != "" && desc.Kind != codec.Interface && exp.HasText(desc.Pkg, name)}
	exp.types[typ] = info
	if desc.Kind != codec.Struct {
		return info
	}
	var written []Field[int]
	for _, f := range w.typeInfo(typ).fields {
		written = append(written, f.Field)
	}
	info.columns = w.columnNames(typ, written)
	for _, f := range w.withPrivateFields(typ, slices.Clone(written)) {
		if slices.ContainsFunc(written, func(other Field[int]) bool { return other.Name == f.Name }) {
			continue
		}
		field, kind := w.fieldAt(typ, f.Path), LostSameName
		switch {
		case w.Descs[w.pointee(f.Type)].Pkg == "sync", jsonfields.IsSkipped(reflect.StructTag(field.Tag)):
			continue // nobody misses a lock, or a field that its tag leaves out
		case !token.IsExported(field.Name):
			kind = LostPrivate
		case field.Embedded && hasDisplay(&w.Descs[w.pointee(field.Type)]):
			kind = LostEmbedded
		}
		info.lost = append(info.lost, lostField{f, Loss{kind, field.Name}})
	}
	return info
}

// columnNames returns the names of the columns that tags give the fields of a struct. It leaves out
// those that several fields claim.
func (w *Writer) columnNames(typ int, fields []Field[int]) map[string]string {
	if w.export.Column == nil {
		return nil
	}
	columns, claims := map[string]string{}, map[string]int{}
	for _, f := range fields {
		claims[f.Name]++
		if column := w.export.Column(w.fieldAt(typ, f.Path).Tag); column != "" && column != f.Name {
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
func (w *Writer) pointee(typ int) int {
	if desc := &w.Descs[typ]; desc.Kind == codec.Pointer {
		return desc.Elem
	}
	return typ
}

// fieldAt returns the field of a struct type at a path through embedded structs.
func (w *Writer) fieldAt(typ int, path []int) (f codec.FieldDesc) {
	for _, i := range path {
		f = w.Descs[w.pointee(typ)].Fields[i]
		typ = f.Type
	}
	return f
}

// exportValue records the losses of the value at the current offset. It does not visit the parts.
// It writes the value and reports true if Export has a form of its own for it.
func (w *Writer) exportValue(typ int, addressable bool) bool {
	exp, desc := w.export, &w.Descs[typ]
	if exp.rows != nil && w.rowValue(typ) {
		return true
	}
	if desc.Kind == codec.String || isBuilder(desc) {
		begin := w.Offset
		if !utf8.Valid(w.readBlob()) {
			exp.addLoss(LostBytes, "")
		}
		w.Offset = begin
	}
	if desc.Pkg == matrixPackage && w.displayValue(typ) {
		exp.cellLosses.add(Loss{LostContent, exp.place("")}) // a cell would write the matrix as {}
		return true
	}
	if w.hasOwnForm(typ, addressable) {
		return false
	}
	info := w.exportedType(typ)
	if desc.Pkg == "time" && desc.Name == "Duration" {
		exp.addLoss(LostDuration, "")
	} else if info.hasText {
		// A composite row loses nothing, because its columns show more than one text would. The
		// kinds up to codec.String are the basic ones.
		isComposite := desc.Kind > codec.String && desc.Kind != codec.Opaque
		if !isComposite || len(exp.stepsInRow()) > 0 {
			exp.addLoss(LostText, "")
		}
	}
	begin := w.Offset
	for _, f := range info.lost {
		isEmpty := !w.SeekField(typ, begin, f.Path) || w.ReadsZero(f.Type, keepSign)
		if f.loss.Kind != LostPrivate || !isEmpty {
			exp.addLoss(f.loss.Kind, f.loss.Place)
		}
	}
	w.Offset = begin
	return false
}

// hasOwnForm reports whether the JSON of a result shows a value in a form of its own, such as the
// output of a method or the text of an error, instead of its fields or its basic value.
func (w *Writer) hasOwnForm(typ int, addressable bool) bool {
	desc, info := &w.Descs[typ], w.typeInfo(typ)
	isFieldless := (desc.Kind == codec.Struct || desc.Kind == codec.Opaque) && !info.hasExported
	addressable = addressable || isFieldless
	switch {
	case info.special:
		return desc.Pkg == "encoding/json" || w.hasMarshalMethod(typ, addressable)
	case desc.Kind == codec.Opaque && codec.StdTypes[desc.Pkg+"."+desc.Name] == nil:
		return true
	}
	return isFieldless && desc.Pkg != matrixPackage && (hasDisplay(desc) || w.isError(typ))
}

// exportField is Writer.field for Export and Rows. typ is the type of the struct.
func (w *Writer) exportField(typ int, f jsonFieldInfo, addressable bool) bool {
	exp := w.export
	column, isRenamed := w.exportedType(typ).columns[f.Name]
	exp.setStep(exportStep{kind: codec.Struct, name: cmp.Or(column, f.Name)})
	// Rows ignores the options of tags. Outside interfaces, Export leaves the columns to its
	// caller.
	if exp.rows != nil {
		f.OmitEmpty, f.OmitZero, f.Quoted = false, false, false
	} else if exp.interfaceDepth == 0 {
		return w.field(&f, addressable)
	}
	if isRenamed {
		f.keyText = string(plainjson.AppendText(nil, column)) + ":"
	}
	// Write a zero that the tag omits in a column, because an empty table cell would misrepresent
	// it.
	isColumn := func() bool { return exp.Table && len(exp.stepsInRow()) == 1 }
	if w.omits(&f) && w.zeroIsValue(f.Type) && isColumn() {
		f.OmitEmpty, f.OmitZero = false, false
		exp.losses.add(Loss{LostOmission, exp.place("")})
		exp.cellLosses.add(Loss{LostZero, exp.place("")})
	}
	return w.field(&f, addressable)
}

// zeroIsValue reports whether an empty table cell would misrepresent the zero value of a type. An
// empty table cell suits nil, an empty text, list or map, and a value that calls itself zero, such
// as the zero time.
func (w *Writer) zeroIsValue(typ int) bool {
	k := w.Descs[typ].Kind
	isComposite := k == codec.Struct || k == codec.Opaque || k == codec.Array
	// The kinds below codec.String are bool and the numbers.
	return k < codec.String || (isComposite && !w.hasMethod(typ, isAddressable, "IsZero"))
}

// addLossesBesideEmbedded records the fields that a struct loses to the JSON method of the embedded
// field at path.
func (w *Writer) addLossesBesideEmbedded(typ int, path []int) {
	for _, embedded := range path {
		fields := w.Descs[w.pointee(typ)].Fields
		for i, f := range fields {
			if i != embedded && f.Name != "_" && f.Tag != `json:"-"` {
				w.export.addLoss(LostEmbedded, f.Name)
			}
		}
		typ = fields[embedded].Type
	}
}

// needMethod handles a value whose JSON only a method of its type can write. Export and Rows record
// that. For all other callers it panics with a *codec.MethodError.
func (w *Writer) needMethod(typeName, method string) {
	switch exp := w.export; {
	case exp == nil:
		panic(&codec.MethodError{Type: typeName, Method: method})
	case exp.rows != nil: // no cell will write it
		exp.addLoss(LostContent, "")
	case method == "Error":
		exp.needsErrorMethod = true
		exp.losses.add(Loss{LostContent, exp.place("")})
	default:
		exp.needsJSONMethod = true
	}
}

// methodPlaceholder stands for a value or key whose JSON only a method of a cell can give.
const methodPlaceholder = "{}"

// leaveToMethod calls needMethod, and writes methodPlaceholder in place of the value at the current
// offset.
func (w *Writer) leaveToMethod(typ int, method string) {
	w.needMethod(w.typeName(typ), method)
	w.Skip(typ, 0)
	w.put(methodPlaceholder)
}
