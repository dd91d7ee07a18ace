package tablefile

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"farm/internal/tables/records"
)

// This file writes a table as a Parquet file, in two passes. makePlan reads all rows to choose the
// type of each column, and the plan by which readers restore the records. WriteParquet then passes
// the rows through a shredder to the library parquet-go.

const (
	// rowGroupBytes is the amount of data after which the writer ends a row group, which it holds
	// in memory.
	rowGroupBytes = 32 << 20
	// maxChunks is the largest product of columns and row groups. It keeps the footer below
	// MaxFooterBytes.
	maxChunks = 100_000
	// batchBytes is the amount of data that the library gets in one call, which costs time for each
	// column.
	batchBytes = 256 << 10
)

const (
	// creator is the name of the program in the metadata of a Parquet file.
	creator = "farm"
	// planKey is the key of the plan there.
	planKey = "farm.records"
)

// plan says how the rows of a Parquet file become records again. It is part of the file format.
type plan struct {
	Shape   records.Shape `json:"shape"`             // of a row
	Nulls   bool          `json:"nulls,omitempty"`   // a row without values is the record null
	Omitted []string      `json:"omitted,omitempty"` // columns in which null means that the record lacks the key
	// Whole is the name of an extra last column that holds whole records. It has every record that
	// Shape, Nulls and Omitted cannot restore from the other columns, and may have other records
	// too.
	Whole string `json:"whole,omitempty"`
	// Spread names the columns of lists or maps whose parts have columns too, in a table with
	// further columns.
	Spread []string `json:"spread,omitempty"`
}

// columnKind is a set of types of a column.
type columnKind uint8

// The types, in the order of preference. A column that fits none of them holds JSON.
const (
	textColumn columnKind = 1 << iota
	boolColumn
	intColumn
	uintColumn
	floatColumn
	anyColumn = textColumn | boolColumn | intColumn | uintColumn | floatColumn
)

// kindsOf returns the types that hold a value exactly.
func kindsOf(c records.Cell) (kinds columnKind) {
	switch {
	case c.Kind == records.TextCell && isNotFinite(c.Text):
		return textColumn | floatColumn
	case c.Kind == records.TextCell:
		return textColumn
	case c.Kind == records.BoolCell:
		return boolColumn
	case c.Kind != records.NumberCell:
		return 0
	}
	if _, err := strconv.ParseInt(c.Text, 10, 64); err == nil && c.Text != "-0" {
		kinds |= intColumn
	}
	if _, err := strconv.ParseUint(c.Text, 10, 64); err == nil {
		kinds |= uintColumn
	}
	if _, exact := exactFloat(c.Text); exact {
		kinds |= floatColumn
	}
	return kinds
}

// schema returns the preferred one of the types.
func (kinds columnKind) schema() *records.Schema {
	switch kinds & -kinds { // the lowest bit
	case textColumn:
		return &records.Schema{Kind: records.String}
	case boolColumn:
		return &records.Schema{Kind: records.Bool}
	case intColumn:
		return &records.Schema{Kind: records.Integer, Bits: 64}
	case uintColumn:
		return &records.Schema{Kind: records.Integer, Bits: 64, Unsigned: true}
	case floatColumn:
		return &records.Schema{Kind: records.Float, Bits: 64}
	default:
		return &records.Schema{Kind: records.Other}
	}
}

// columnPlan is what the writer knows about a column after it has seen all rows.
type columnPlan struct {
	declared   *records.Schema // nil if there is none, or if a value does not fit it
	kinds      columnKind      // types that hold all values, if the column has no declared one
	hasNull    bool            // a record has null in this column
	hasMissing bool            // a record lacks this column

	printed *printedColumn // nil unless it holds the outputs of a command
	parts   *partColumns   // nil unless its elements or keys have columns too
}

func newColumnPlan(t *records.Table, column int) columnPlan {
	c := columnPlan{declared: t.Schema(column), kinds: anyColumn}
	if c.declared != nil && c.declared.Printed {
		c.printed = newPrintedColumn()
	}
	if spreading, ok := t.Spreading(column); ok {
		c.parts = &partColumns{Spreading: spreading, elem: c.declared.Elem, index: map[string]int{}}
	}
	return c
}

// schema returns the type of the column.
func (c *columnPlan) schema() *records.Schema {
	switch {
	case c.printed.holdsNumbers():
		return c.printed.kinds.schema()
	case c.declared != nil:
		return c.declared
	}
	return c.kinds.schema()
}

// observe adds what a row has in the column.
func (c *columnPlan) observe(raw json.RawMessage) {
	switch {
	case raw == nil:
		c.hasMissing = true
	case !hasValue(raw):
		c.hasNull = true
	case c.declared == nil:
		c.kinds &= kindsOf(records.CellOf(raw))
	case !fitsSchema(c.declared, raw):
		// The value does not fit the declared type. With no kinds left, the column holds JSON.
		c.kinds = 0
		c.declared, c.printed, c.parts = nil, nil, nil
	case c.printed != nil:
		c.printed.observe(records.CellOf(raw))
	case c.parts != nil:
		c.parts.observe(raw)
	}
}

// omitted reports whether null in the column is read as a missing key. If the records have both
// nulls and missing keys, a declared column reads both as null. Any other column reads both as
// missing, and plan.Whole keeps the records with a null.
func (c *columnPlan) omitted() bool { return c.hasMissing && (c.declared == nil || !c.hasNull) }

// hasValue reports whether valid JSON is neither absent nor null.
func hasValue(raw json.RawMessage) bool { return raw != nil && raw[0] != 'n' }

// parquetPlan is the plan of a file and of its columns.
type parquetPlan struct {
	plan
	columns      []columnPlan
	hasIrregular bool              // the file has a further column for the records that break the rules of the plan
	recordBytes  int               // size of all records
	row          []json.RawMessage // reused by rowValues
}

// makePlan chooses the types of the columns and the plan from all rows of a table. Declared columns
// never cause the further column plan.Whole, because the schema of the file would then depend on
// their values.
func makePlan(t *records.Table) (*parquetPlan, error) {
	names := t.Columns()
	p := &parquetPlan{columns: make([]columnPlan, len(names))}
	for i := range names {
		p.columns[i] = newColumnPlan(t, i)
	}
	// A blank record is not null, but has no values. Its row looks like that of a null record.
	var hasShape, hasMixedShapes, hasBlankRecord bool
	err := t.Each(func(r records.TableRow) error {
		p.recordBytes += len(r.Record)
		if r.Shape == records.NullShape {
			p.Nulls = true
			return nil
		}
		if !hasShape {
			hasShape, p.Shape = true, r.Shape
		}
		hasMixedShapes = hasMixedShapes || r.Shape != p.Shape
		hasBlankRecord = hasBlankRecord || !slices.ContainsFunc(r.Values, hasValue)
		for i, raw := range r.Values {
			p.columns[i].observe(raw)
		}
		return nil
	})
	p.hasIrregular = hasMixedShapes
	for i, c := range p.columns {
		if c.omitted() {
			p.Omitted = append(p.Omitted, names[i])
		}
		nullHasTwoMeanings := c.hasMissing && c.hasNull
		blankHasTwoMeanings := hasBlankRecord && p.Nulls
		if c.declared == nil && (nullHasTwoMeanings || blankHasTwoMeanings) {
			p.hasIrregular = true
		}
	}
	if p.hasIrregular {
		p.Whole = "farm_record"
		for slices.Contains(names, p.Whole) {
			p.Whole += "_"
		}
	}
	return p, err
}

// canRestore reports whether the rules of the plan give the record of a row back.
func (p *parquetPlan) canRestore(r records.TableRow) bool {
	if r.Shape == records.NullShape {
		return true
	}
	for i, raw := range r.Values {
		isNull := raw != nil && !hasValue(raw)
		if isNull && p.columns[i].omitted() { // it would be read as a missing key
			return false
		}
	}
	looksLikeNull := p.Nulls && !slices.ContainsFunc(r.Values, hasValue)
	return r.Shape == p.Shape && !looksLikeNull
}

// fileColumns returns the columns of the file, and records those that cannot have their declared
// type.
func (p *parquetPlan) fileColumns(t *records.Table, changes *Changes) (columns []records.SchemaField) {
	p.limitParts(t, changes)
	taken := lowerNames(t.Columns())
	for i, name := range t.Columns() {
		c := &p.columns[i]
		if t.Schema(i) != c.declared {
			changes.Misfits = append(changes.Misfits, name)
		}
		c.printed.report(name, changes)
		if c.parts != nil {
			columns = append(columns, c.parts.fields(taken, changes)...)
			if len(p.columns) > 1 {
				p.Spread = append(p.Spread, name)
			}
		}
		columns = append(columns, records.SchemaField{Name: name, Schema: c.schema()})
	}
	if len(p.columns) == 1 && len(columns) > 1 { // the table's only column has got columns for its parts
		p.planWholeColumn(columns, changes)
	}
	if p.hasIrregular {
		columns = append(columns, records.SchemaField{Name: p.Whole, Schema: &records.Schema{Kind: records.Other}})
	}
	return columns
}

// WriteParquet writes a table as a Parquet file. A column has its declared type, or holds JSON if a
// value does not fit this. Any other column gets a plain type that holds all its values exactly, or
// else holds JSON.
func WriteParquet(to io.Writer, t *records.Table) (changes Changes, err error) {
	p, err := makePlan(t)
	if err != nil {
		return changes, err
	}
	columns := p.fileColumns(t, &changes)
	shredder := newShredder(columns, &changes)
	width := len(shredder.leaves)
	if width > records.MaxColumns+1 { // one more for the column with whole records
		return changes, fmt.Errorf("%w: the table has more than %d columns and fields in them; a .jsonl file has no such limit", records.ErrLimit, records.MaxColumns)
	}
	options, err := p.options(columns, width)
	if err != nil {
		return changes, err
	}
	w := parquet.NewGenericWriter[any](to, options...)
	// groupBytes counts the current row group, and writtenBytes the part that the library has got.
	groupBytes, writtenBytes, groups := 0, 0, 1
	err = t.Each(func(r records.TableRow) error {
		if groupBytes >= rowGroupBytes {
			groupBytes, writtenBytes = 0, 0
			groups++
			if groups*width > maxChunks {
				return fmt.Errorf("%w: a Parquet file of %d columns holds about %d MiB of results; .csv and .jsonl have no such limit", records.ErrLimit, width, maxChunks/width*rowGroupBytes>>20)
			}
			if err := w.Flush(); err != nil {
				return err
			}
		}
		valueCount := shredder.addRow(p.rowValues(r))
		groupBytes += len(r.Record) + valueCount // an estimate, with a byte for the levels of each value
		if groupBytes < min(writtenBytes+batchBytes, rowGroupBytes) {
			return nil
		}
		writtenBytes = groupBytes
		_, err := w.WriteRows(shredder.takeRows())
		return err
	})
	if err == nil {
		_, err = w.WriteRows(shredder.takeRows())
	}
	if err == nil {
		err = w.Close()
	}
	return changes, err
}

// options returns the options of the writer. width is the number of leaves in the columns.
func (p *parquetPlan) options(columns []records.SchemaField, width int) ([]parquet.WriterOption, error) {
	plan, err := json.Marshal(p.plan)
	if err != nil {
		return nil, err
	}
	schema := parquet.NewSchema("results", groupNode(columns))
	options := []parquet.WriterOption{schema, parquet.KeyValueMetadata(planKey, string(plan)),
		parquet.CreatedBy(creator, "1.0.0", "parquet-go"), parquet.Compression(&parquet.Snappy),
		parquet.DefaultEncoding(&parquet.Plain), parquet.DataPageVersion(1), parquet.DataPageStatistics(false), // for old readers
		parquet.PageBufferSize(min(parquet.DefaultPageBufferSize, rowGroupBytes/16/width))}
	for _, path := range schema.Columns() {
		// The smallest and the largest text would be in the footer in full length.
		if leaf, _ := schema.Lookup(path...); leaf.Node.Type().Kind() == parquet.ByteArray {
			options = append(options, parquet.SkipPageBounds(path...))
		}
	}
	if slices.ContainsFunc(columns, containsDuration) {
		options = append(options, arrowMetadata(columns))
	}
	return options, nil
}

// rowValues returns the value of each column of the file in a row.
func (p *parquetPlan) rowValues(r records.TableRow) []json.RawMessage {
	p.row = p.row[:0]
	for i, raw := range r.Values {
		switch c := &p.columns[i]; {
		case c.parts != nil:
			p.row = c.parts.appendValues(p.row, raw)
		case c.printed.holdsNumbers():
			raw = unquoted(raw)
		}
		p.row = append(p.row, raw)
	}
	if !p.hasIrregular { // the file has no column for irregular records
		return p.row
	}
	if p.canRestore(r) {
		p.row = append(p.row, nil)
	} else {
		p.row = append(p.row, r.Record)
	}
	return p.row
}
