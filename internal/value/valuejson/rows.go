package valuejson

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"farm/internal/base/text/plainjson"
	"farm/internal/value/codec"
)

// This file writes many variables as one table. Here a cell is one cell of that table. The Writer
// of marshal.go walks each value, and calls rowList for a list of rows and rowValue for each value
// inside. During the survey, these fill the tree of columns (see column.go).

// RowOptions are the options of NewRows.
type RowOptions struct {
	// Elements means that each element of a list is a row, and that any other value is one row. The
	// fields or keys of a row are its cells. Without Elements, each value is one cell.
	Elements bool
	// Column is like ExportOptions.Column.
	Column func(tag string) string
}

// Rows turns the values of many units into the rows or cells of one table, in two passes. Survey
// finds the type that holds all values. Write then gives their JSON, which loses nothing for a
// reader who knows that type. A file without types needs only Write.
//
// The JSON is that of Export, but follows the stored form: it ignores the JSON methods of the
// user's types, and the tag options omitempty, omitzero and string.
type Rows struct {
	RowOptions
	root     *Column
	parts    int    // number of the columns inside root
	surveyed int    // number of the values that Survey has got
	origin   string // the name of the last of these values, for error messages
}

// NewRows returns Rows without values.
func NewRows(opt RowOptions) *Rows {
	r := &Rows{RowOptions: opt}
	r.root = &Column{rows: r, role: wholeCell}
	if opt.Elements {
		r.root.role = rowOrRowList
	}
	return r
}

// Type returns the type of the rows or cells.
func (r *Rows) Type() *Column {
	if r.Elements && r.root.Kind == ListColumn {
		return r.root.element()
	}
	return r.root
}

// Survey adds a root of a unit to Type. origin names the value in the errors about later ones. The
// error is a *codec.MismatchError if the value shares no column with earlier ones, or an error of
// Export.
func (r *Rows) Survey(data []byte, index int, origin string) error {
	r.surveyed++
	r.origin = origin
	_, err := r.walk(data, index, &rowWriter{Rows: r})
	return err
}

// Write calls the given function with the JSON of every row or cell in a root of a unit. The JSON
// is valid until that function returns. If Write returns losses, the JSON lacks data. The error is
// one from the function, or one of the errors of Export.
func (r *Rows) Write(data []byte, index int, each func(row []byte) error) (losses []Loss, err error) {
	return r.walk(data, index, &rowWriter{Rows: r, emit: each})
}

// rowWriter is the state that a Writer has for one value of Rows.
type rowWriter struct {
	*Rows
	emit    func(row []byte) error // nil during the survey
	err     error                  // from emit
	isList  bool                   // the value is a list whose elements are rows
	written int                    // number of these rows that are done
}

func (r *rowWriter) isSurvey() bool { return r.emit == nil }

// walk runs one pass, that of Survey or that of Write, over a root of a unit.
func (r *Rows) walk(data []byte, index int, rows *rowWriter) (losses []Loss, err error) {
	newWriter := func() *Writer {
		exp := newExporter(ExportOptions{Column: r.Column})
		exp.rows = rows
		return &Writer{Options: MarshalOptions{Result: true, Unexported: true}.withDefaults(), export: exp}
	}
	w := newWriter()
	text, err := w.write(data, index)
	if mayBeCycle(err) { // repeat with cycle detection, which is slower
		w = newWriter()
		w.ancestors = map[valueKey]int{}
		text, err = w.write(data, index)
	}
	if err != nil || rows.isSurvey() {
		return nil, err
	}
	if !rows.isList {
		err = codec.Caught(func() { rows.writeWhole(text) })
	}
	return w.export.losses.list, cmp.Or(err, rows.err)
}

// writeWhole passes on the JSON of a value that is no slice or array. It can still be a list, as a
// matrix is. With Elements, each element of such a list is a row.
func (r *rowWriter) writeWhole(text []byte) {
	if r.Elements && text[0] == 'n' && r.root.Kind == ListColumn { // a nil pointer or interface among lists
		return
	}
	if !r.Elements || text[0] != '[' {
		r.err = r.emit(text)
		return
	}
	list := Parse(text)
	for _, element := range list.each(list.Root) {
		if r.err == nil {
			r.err = r.emit(list.raw(element))
		}
	}
}

// takesRows reports whether the elements of a list at the current place are rows. That is so if
// only pointers lead from the root to the list.
func (w *Writer) takesRows() bool {
	exp := w.export
	if exp == nil || exp.rows == nil || !exp.rows.Elements {
		return false
	}
	return !slices.ContainsFunc(exp.steps, func(s exportStep) bool { return s.kind != codec.Invalid })
}

// rowList is like list, but passes on each element, so that the writer never holds more.
func (w *Writer) rowList(typ, n int) {
	rows := w.export.rows
	rows.isList = true
	w.enter()
	// The attempt with cycle detection skips the rows that the first attempt has passed on.
	w.SkipElements(typ, rows.written, 0)
	for ; rows.written < n && rows.err == nil; rows.written++ {
		if w.ancestors != nil {
			w.path[len(w.path)-1] = "[" + strconv.Itoa(rows.written) + "]"
		}
		w.export.setStep(exportStep{kind: codec.Slice, index: rows.written})
		w.value(typ, isAddressable)
		if !rows.isSurvey() {
			rows.err = rows.emit(w.out)
		}
		w.out = w.out[:0]
	}
	w.leave()
}

// column returns the column of the current value.
func (w *Writer) column() *Column { return w.export.rows.root.columnAt(w.export.steps) }

// columnName returns the name of the column for a field of struct type typ.
func (w *Writer) columnName(typ int, field string) string {
	return cmp.Or(w.exportedType(typ).columns[field], field)
}

// rowValue handles the value of type typ at the current offset for Rows. During the survey it adds
// the value to its column. It reports whether it has read the value; otherwise the caller writes it
// in the usual way.
func (w *Writer) rowValue(typ int) bool {
	exp, desc := w.export, &w.Descs[typ]
	begin := w.Offset
	isSurvey := exp.rows.isSurvey()
	// Declaring a type also declares its fields and elements. That leaves the root and the entries
	// of a map, because each key of a row is a column of its own.
	isUndeclared := len(exp.steps) == 0 || exp.steps[len(exp.steps)-1].kind == codec.Map
	if isSurvey && isUndeclared {
		w.declare(w.column(), typ, nil)
	}
	switch {
	case isRealKind(desc.Kind) && isSurvey:
		w.column().addNumber(w.readMisfits(desc.Kind))
		return true
	case desc.Kind == codec.Float32, desc.Kind == codec.Float64:
		w.rowFloat(desc.Kind)
		return true
	case isRealKind(desc.Kind):
		w.basic(desc)
		return true
	case desc.Kind == codec.Opaque && isTime(desc): // a shortcut: the search for its methods would take ten times as long
		w.rowTime()
		return true
	case desc.Kind == codec.Interface && isSurvey:
		if held, ok := w.InterfaceType(); ok {
			w.declare(w.column(), held, nil)
		}
	case desc.Kind == codec.Slice && w.takesRows() && !HoldsJSON(desc): // also if it is nil, and so has no rows
		exp.rows.isList = true
	case desc.Kind == codec.Opaque && !w.hasOwnForm(typ, isAddressable) && !w.ReadsZero(typ, keepSign): // such as a random generator
		exp.addLoss(LostContent, "")
	}
	w.Offset = begin
	return false
}

// readMisfits reads a number, and returns the types that cannot hold it.
func (w *Writer) readMisfits(kind codec.Kind) numberTypes {
	var n int64
	switch kind {
	case codec.Float32, codec.Float64:
		return floatMisfits(w.Float(kind))
	case codec.Int8:
		n = int64(int8(w.Byte()))
	case codec.Uint8:
		n = int64(w.Byte())
	case codec.Int, codec.Int16, codec.Int32, codec.Int64:
		n = w.Varint()
	default:
		return integerMisfits(w.Uint(), false)
	}
	return integerMisfits(uint64(max(n, -n)), n < 0)
}

// rowFloat writes a float with the digits that the type of its column needs. The float32 0.1 is
// 0.10000000149011612 in a column of float64.
func (w *Writer) rowFloat(kind codec.Kind) {
	f := w.Float(kind)
	size, isFloat := codec.BasicTypes[kind].Bits(), true
	if c := w.column(); c.Kind == NumberColumn {
		size, isFloat, _ = c.Number()
	}
	switch {
	case isNegativeZero(f):
		w.put("-0.0") // readers take -0 for an integer, which has no sign
	case isFloat:
		w.out = plainjson.AppendFloat(w.out, f, size)
	default:
		w.out = strconv.AppendFloat(w.out, f, 'f', 0, 64)
	}
}

// rowTime writes a time. RFC 3339 lacks the seconds of historic offsets, so such a time is in UTC.
func (w *Writer) rowTime() {
	t, err := codec.ParseClock(w.readBlob())
	if err != nil {
		w.Fail("time.Time: %v", err)
	}
	if w.export.rows.isSurvey() {
		w.column().addTime(t)
		return
	}
	if _, offset := t.Zone(); offset%60 != 0 {
		t = t.UTC()
	}
	w.out = append(t.AppendFormat(append(w.out, '"'), time.RFC3339Nano), '"')
}
