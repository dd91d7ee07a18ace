package datafile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"farm/cmd/farm/internal/view/console"
	"farm/cmd/farm/internal/view/usage"
	"farm/internal/tables/records"
	"farm/tasks"
)

// Value reads the value for a variable from data files, as "farm set" does. The files can hold one
// JSON value, records that become a list, or a table that becomes a map. Call ReadAs with the type
// of the variable, and then ReadFiles, which decides between these.
type Value struct {
	Reader
	JSON     json.RawMessage // nil until the value is read
	MaxBytes int             // of the JSON of all records
	// HasRecords reports whether ReadFiles has joined rows or lines to a list, instead of reading
	// one JSON value.
	HasRecords bool

	mapType *records.Type // of a variable that is a map

	isList bool // the format or the number of files makes the value a list
	isText bool // the name of the only file ends in .txt
	isJSON bool // the variable can be a list, and the name ends in .json, which may hold JSON Lines
}

// NewValue returns a value that comes from the files at paths.
func NewValue(streams *console.Streams, paths []string) *Value {
	v := &Value{Reader: Reader{Streams: streams, Paths: paths}, MaxBytes: tasks.MaxSetBytes}
	v.MaxRecord = tasks.MaxSetBytes
	v.Arrays = records.ArraysWhole // a JSON array stays one record
	// The records become Go values, and can fill unexported fields.
	v.GoValues, v.SetsPrivate = true, true
	return v
}

// UseArgument makes a JSON value from the command line the input. The flags for formats and
// encodings do not apply to it.
func (v *Value) UseArgument(text string) {
	v.Streams.In = strings.NewReader(text)
	v.Paths = []string{records.Stdin}
	v.Format, v.Encoding = records.Lines, ""
	v.isArgument = true
	v.Partial = true // null and missing keys leave zeros
}

// ReadAs prepares the reading of the files for a variable of a type, which may be nil.
func (v *Value) ReadAs(variable *records.Type) {
	// Type is the type of a record that becomes an element, and nil unless the variable is a list.
	// JSONType is the type of a JSON value that fills the whole variable.
	v.Type = ElementType(variable)
	if v.isArgument {
		v.JSONType = variable
		return
	}
	v.isList = v.HoldsList()
	if variable != nil && variable.Kind == records.Map {
		v.mapType = variable
	}
	if v.isList {
		v.Arrays = records.ArraysWholeIfFitting // an array is one element if its type fits
		return
	}
	v.JSONType = variable
	canBeList := variable == nil || v.Type != nil
	v.isJSON = canBeList && records.FormatOf(v.Paths[0]) == records.JSON
	v.isText = records.IsTextName(v.Paths[0])
	// Without a sign that the user means a list, a text that is not JSON is a mistake. So demand
	// JSON instead of detecting the format.
	if v.Format == records.Auto && v.Type == nil && !v.isText && !v.DescribesTable() {
		v.Format = records.Lines
	}
}

// ReadFiles fills v.JSON from the files.
func (v *Value) ReadFiles(ctx context.Context) error {
	if v.mapType != nil && v.isOneTable() {
		rows, err := v.untypedRows(ctx)
		if err != nil {
			return err
		}
		hasPairs := len(rows) > 0 && isJSONArray(rows[0]) // a map also takes a list of [key, value]
		if !hasPairs {
			return v.readMap(ctx, rows)
		}
	}
	list, err := v.Sequence(ctx, v.MaxBytes)
	if err != nil {
		return err
	}
	// The file can hold one JSON value or a sequence of them, such as a number on each line.
	// Several values become a list. A single value is the whole value, unless the variable is a
	// list and the value is no array: then it is the only element.
	wantsList := v.Type != nil
	isElement := len(list) == 1 && wantsList && !isJSONArray(list[0]) && string(list[0]) != "null"
	textIsList := len(list) != 1 || isElement // an empty text file is an empty list
	jsonIsList := len(list) > 1 || isElement
	switch {
	case v.isList, v.SawTable, v.isText && textIsList, v.isJSON && jsonIsList:
		v.JSON, v.HasRecords = Array(list), true
	case len(list) != 1:
		return usage.Errorf("the input has %d JSON values, not one; --format jsonl makes a list of them", len(list))
	default:
		v.JSON = list[0]
	}
	return nil
}

func isJSONArray(record json.RawMessage) bool { return record[0] == '[' }

// isOneTable reports whether the value comes from one table that can be read twice.
func (v *Value) isOneTable() bool {
	regular, _ := v.CheckInputs() // the reading reports the error
	if !regular || len(v.Paths) != 1 {
		return false
	}
	tables := []records.Format{records.CSV, records.TSV, records.XLSX, records.Parquet}
	return slices.Contains(tables, cmp.Or(v.Format, records.FormatOf(v.Paths[0])))
}

// untypedRows returns the records of the files without a type. It leaves the notes to a later
// reading.
func (v *Value) untypedRows(ctx context.Context) ([]json.RawMessage, error) {
	quiet := v.Reader
	quiet.Streams = &console.Streams{Out: io.Discard, Err: io.Discard}
	quiet.printedRules = nil
	return quiet.Sequence(ctx, v.MaxBytes)
}

// readMap fills v.JSON with the map that a table holds. The rows come from untypedRows.
func (v *Value) readMap(ctx context.Context, rows []json.RawMessage) error {
	layout, err := records.LayoutOfMap(v.mapType, rows)
	if err != nil {
		return usage.Errorf("%s: %v", v.Paths[0], err)
	}
	if layout.Note != "" {
		v.Streams.Message("%s: %s", v.Paths[0], layout.Note)
	}
	// Read the table again, now with the type of its rows.
	v.Type = layout.Row
	if rows, err = v.Sequence(ctx, v.MaxBytes); err != nil {
		return err
	}
	if v.JSON, err = layout.Join(rows); err != nil {
		return usage.Errorf("%s: %v", v.Paths[0], err)
	}
	return nil
}

// Array returns the JSON array of the elements.
func Array(elements []json.RawMessage) json.RawMessage {
	var b bytes.Buffer
	b.WriteByte('[')
	for i, element := range elements {
		if i > 0 {
			b.WriteByte(',')
		}
		b.Write(element)
	}
	b.WriteByte(']')
	return b.Bytes()
}

// ElementType returns the type of the elements of a list, and nil for other types.
func ElementType(t *records.Type) *records.Type {
	if t == nil || t.Kind != records.List {
		return nil
	}
	return t.Elem
}
