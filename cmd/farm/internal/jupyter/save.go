package jupyter

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/types"
	"io"
	"slices"
	"strings"

	"farm/cmd/farm/internal/view/usage"
	"farm/internal/namespace"
	"farm/internal/tables/records"
	"farm/internal/tables/tablefile"
	"farm/internal/value/valuejson"
)

// rowPerKeyAdvice continues a message about the table of a map.
const rowPerKeyAdvice = "%save --row-per-key writes a row for each key, as the notebook shows the map"

// save runs "%save NAME... FILE". It exports one variable of the notebook as JSON, cuts that into
// rows, and writes them in the format of the file. saveLikeGet handles arrays and other namespaces.
func (r *run) save(s step) error {
	name, path := s.args[0], s.args[len(s.args)-1]
	if err := checkName(name); err != nil {
		return err
	}
	output, err := records.VariableOutputOf(path)
	switch {
	case err != nil:
		return usage.Errorf("%s: %v", path, err)
	case s.options.from != "", output.Format == records.NPY:
		return r.saveLikeGet(s, path)
	case len(s.args) > 2:
		return s.usageError("several variables need --from")
	}
	declared, err := r.scope(r.currentNamespace)
	if err != nil {
		return err
	}
	typ := declared.typeOf(name)
	if typ == nil {
		return fmt.Errorf("%w: %s", namespace.ErrNoVariable, name)
	}
	rowPerKey := s.options.rowPerKey
	isTableOfMap := output.IsTable() && mapOf(typ) != nil
	if rowPerKey && !isTableOfMap {
		return usage.Errorf("--row-per-key needs a map and the name of a table, such as %s.csv", name)
	}
	exported, err := r.export(declared, name, valuejson.ExportOptions{Table: output.IsTable(), RowPerKey: rowPerKey})
	if err != nil {
		return err
	}
	if lacking := valuejson.DataLosses(exported.Losses); len(lacking) > 0 && !s.options.lossy {
		return fmt.Errorf("%s is not written, because it would lose data of %s. To write it anyway, use %%save --lossy. Then:\n%s",
			path, name, strings.Join(lacking, "\n"))
	}
	zeros := records.NewZeros(output.Format) // restores the zeros that omitempty has dropped
	rows, schema := fileRows(exported, typ, output, rowPerKey, zeros)
	notes, err := writeRows(path, output, rows, schema, s.options.rawCSV)
	isOneRow := isTableOfMap && !rowPerKey && schema != nil && schema.Kind == records.Map
	switch {
	case isOneRow && errors.Is(err, records.ErrLimit):
		return fmt.Errorf("write %s: %w; %s", path, err, rowPerKeyAdvice)
	case err != nil:
		return fmt.Errorf("write %s: %w", path, err)
	case isOneRow:
		notes = append(notes, "the table has one row, with a column for each key; "+rowPerKeyAdvice)
	}
	// The JSON has durations as nanoseconds. A table other than Parquet turns its columns of
	// durations into texts, so these need no note.
	losses := slices.DeleteFunc(exported.Losses, func(l valuejson.Loss) bool {
		return l.Kind == valuejson.LostDuration && output.IsTable() && output.Format != records.Parquet && schema.HasDurations(l.Place)
	})
	for _, note := range append(notes, lossNotes(losses, zeros)...) {
		r.out.note("%s: %s", path, note)
	}
	return nil
}

// mapOf returns the map that a type is or points to. It returns nil for other types, and if a
// method writes the JSON.
func mapOf(t types.Type) *types.Map {
	if pointer, ok := t.Underlying().(*types.Pointer); ok {
		t = pointer.Elem()
	}
	m, _ := t.Underlying().(*types.Map)
	if m == nil || records.WritesItself(t) {
		return nil
	}
	return m
}

// fileRows returns the rows of the file for an exported value of the type t, and the schema of a
// row.
func fileRows(exported valuejson.Exported, t types.Type, output records.Output, rowPerKey bool, zeros *records.Zeros) (rows []json.RawMessage, row *records.Schema) {
	described, schema := describeSaved(t, exported)
	whole := described.NameColumns(exported.JSON)
	switch {
	// A map whose keys have no text form is exported as a list of pairs.
	case rowPerKey && (whole[0] == '[' || schema.Kind != records.Map):
		return pairRows(exported, records.Pairs(whole), mapOf(t), zeros)
	case rowPerKey:
		return records.MapRows(zeros.FillEntries(whole, schema), schema)
	case output.Format == records.JSON:
		return []json.RawMessage{whole}, schema
	}
	rows, row = savedRows(whole, schema)
	if output.IsTable() {
		for i := range rows {
			rows[i] = zeros.Fill(rows[i], row)
		}
	}
	return rows, row
}

// describeSaved returns the description of t, which is the type of an exported value or of a part
// of that value, and the schema of t with the names of the columns.
func describeSaved(t types.Type, exported valuejson.Exported) (*records.Type, *records.Schema) {
	described, schema := records.TypeOf(t), records.SchemaOf(t)
	if exported.HasUnexported {
		schema = records.VariableSchemaOf(t)
	}
	described.NameSchema(schema)
	return described, schema
}

// pairRows returns a row for each entry of a map whose keys have no text, and the schema of these
// rows.
func pairRows(exported valuejson.Exported, pairs []records.Pair, m *types.Map, zeros *records.Zeros) (rows []json.RawMessage, row *records.Schema) {
	var schemas [2]*records.Schema
	for side, t := range []types.Type{m.Key(), m.Elem()} { // a pair is a key and its value
		described, schema := describeSaved(t, exported)
		for i := range pairs {
			pairs[i][side] = zeros.Fill(described.NameColumns(pairs[i][side]), schema)
		}
		schemas[side] = schema
	}
	return records.PairRows(pairs, schemas)
}

// savedRows returns the records of a value, and their schema: the elements of a list, or else the
// value itself.
func savedRows(whole json.RawMessage, schema *records.Schema) (rows []json.RawMessage, row *records.Schema) {
	if schema.Kind != records.List && whole[0] != '[' {
		return []json.RawMessage{whole}, schema
	}
	for _, element := range records.Parts(whole) {
		rows = append(rows, element)
	}
	return rows, schema.Elem
}

// writeRows replaces a file with records. The notes are about the values that a table changed.
func writeRows(path string, output records.Output, rows []json.RawMessage, schema *records.Schema, rawCSV bool) (notes []string, err error) {
	file, err := tablefile.CreateOutput(path, output)
	if err != nil {
		return nil, err
	}
	defer file.Discard()
	if output.IsTable() {
		notes, err = writeAsTable(file, output.Format, rows, schema, rawCSV)
	} else {
		err = writeLines(file, rows)
	}
	if err == nil {
		err = file.Finish()
	}
	if err != nil {
		return nil, err
	}
	return notes, file.Commit()
}

func writeAsTable(file *tablefile.Output, format records.Format, rows []json.RawMessage, schema *records.Schema, rawCSV bool) (notes []string, err error) {
	table, err := records.NewTable()
	if err != nil {
		return nil, err
	}
	defer table.Close()
	if err := table.Declare(schema, format); err != nil {
		return nil, err
	}
	if err := writeLines(table, rows); err != nil {
		return nil, err
	}
	return file.WriteTable(table, rawCSV)
}

// writeLines writes each record and its line end in one call.
func writeLines(to io.Writer, rows []json.RawMessage) error {
	var line []byte
	for _, row := range rows {
		line = append(append(line[:0], row...), '\n')
		if _, err := to.Write(line); err != nil {
			return err
		}
	}
	return nil
}
