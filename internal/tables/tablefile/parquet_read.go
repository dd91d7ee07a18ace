package tablefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"farm/internal/tables/records"
)

// This file reads the rows of a Parquet file. Parquet stores a column of values for each leaf of
// its schema. A tree of fields mirrors that schema, and a cursor reads the values of each leaf.
// parquetFile.Next takes one row from all cursors, and assembles lists, maps and structs as JSON.
//
// Two levels beside each value keep that structure. The definition level counts the optional and
// repeated fields on the path to the leaf that are present. The repetition level is the depth of
// the list that the value continues, and 0 at the beginning of a row.

// parquetFile is a records.Source of the rows of a Parquet file. It holds one page of each column
// that the work needs.
type parquetFile struct {
	file         *parquet.File
	checker      pageChecker
	maxRecord    int       // largest size of a row, in bytes
	fields       []*field  // the columns of the table
	cursors      []*cursor // one for each leaf of the schema; a list or struct can have several
	names        []string  // of fields, without the extra column plan.Whole
	rows         int64
	hasLostUnits bool // the metadata that would give durations their units cannot be read
	notes        []string
	tableNotes   []string // remarks that the other files of the same table have too

	hasDroppedColumns bool // columns were dropped because the command does not name them

	plan    *plan   // nil unless farm wrote the file
	header  *header // nil without a plan
	omitted []bool  // by column: null means that the record lacks the key

	nextGroupIndex int   // among the row groups
	rowsLeft       int64 // rows of the current group that Next has not returned
	rowNumber      int   // of the latest row, from 1
	rowBytes       int   // bytes of the finished cells of that row
	record         json.RawMessage
}

// OpenParquet opens a Parquet file.
func OpenParquet(file io.ReaderAt, size int64, o records.SourceOptions) (records.Source, error) {
	p, err := openParquet(file, size, o)
	if err != nil {
		return nil, err
	}
	if !p.hasDroppedColumns {
		return p, nil
	}
	// A command names only some columns, but "farm job results --with-inputs" shows whole rows. So
	// the rows keep all columns, unless a trial run fails to read them.
	o.Need = o.Need.WholeRow()
	if err := readThrough(file, size, o); err != nil {
		p.addNote("the inputs have only the columns that the command names, because with the others the file %v", err)
		return p, nil
	}
	whole, err := openParquet(file, size, o)
	if err != nil {
		return nil, err
	}
	return whole, nil
}

// readThrough returns the first error in the rows of a file.
func readThrough(file io.ReaderAt, size int64, o records.SourceOptions) error {
	p, err := openParquet(file, size, o)
	if err != nil {
		return err
	}
	defer p.Close()
	for {
		_, _, err := p.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// openParquet reads the footer and the metadata, and chooses the columns. It reads no row.
func openParquet(file io.ReaderAt, size int64, o records.SourceOptions) (_ *parquetFile, err error) {
	defer recoverDamage(&err)
	checked, err := checkFooter(io.NewSectionReader(file, 0, size))
	if err != nil {
		return nil, err
	}
	f, err := parquet.OpenFile(checked, checked.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, damaged(err)
	}
	p := &parquetFile{file: f, checker: pageChecker{file: file, size: size}, maxRecord: o.MaxRecord}
	elements := []format.SchemaElement(f.Metadata().Schema[1:]) // without the root
	for _, c := range f.Root().Columns() {
		p.fields = append(p.fields, p.newField(c, &elements))
		p.names = append(p.names, c.Name())
	}
	if len(p.fields) == 0 {
		return nil, errors.New("has no columns")
	}
	for _, group := range f.Metadata().RowGroups {
		p.rows += group.NumRows
	}
	frame := p.readPandas()
	if !p.applyArrow() {
		frame.applyTypes(p)
	}
	p.readPlan()
	if p.names != nil { // nil for an empty table that farm wrote
		p.chooseColumns(o, frame)
	}
	if p.plan != nil {
		p.preparePlan()
	}
	return p, nil
}

// recoverDamage turns a panic into an error. The library panics on some damaged files.
func recoverDamage(err *error) {
	if cause := recover(); cause != nil {
		*err = damaged(fmt.Errorf("%v", cause))
	}
}

// readPlan reads the plan of a file that farm wrote. It ignores the plan that another program has
// copied, because that program may have changed the rows.
func (p *parquetFile) readPlan() {
	if !strings.HasPrefix(p.file.Metadata().CreatedBy, creator+" ") {
		return
	}
	text, _ := p.file.Lookup(planKey)
	var plan plan
	if json.Unmarshal([]byte(text), &plan) != nil {
		return
	}
	// The column with whole records must be the last one, and not the only one.
	if plan.Whole != "" && (len(p.names) < 2 || plan.Whole != p.names[len(p.names)-1]) {
		return
	}
	// An empty table has no real columns: farm wrote one only because the format needs it.
	if p.rows == 0 {
		p.names = nil
		return
	}
	if plan.Whole != "" {
		p.names = p.names[:len(p.names)-1]
	}
	p.plan = &plan
}

// preparePlan applies the plan to the columns that the table has.
func (p *parquetFile) preparePlan() {
	p.header, p.omitted = newHeader(p.names), make([]bool, len(p.names))
	for _, name := range p.plan.Omitted {
		if i, ok := p.header.index[name]; ok {
			p.omitted[i] = true
		}
	}
}

// Columns returns the names of the columns.
func (p *parquetFile) Columns() []string { return p.names }

// Layout names the format.
func (p *parquetFile) Layout() string { return "Parquet" }

// Notes returns the remarks for the user.
func (p *parquetFile) Notes() []string { return p.notes }

// Rules returns the remarks that other files of the same table have too.
func (p *parquetFile) Rules() []string { return p.tableNotes }

// Record returns the record that farm wrote into the latest row, or nil.
func (p *parquetFile) Record() json.RawMessage { return p.record }

// Close releases the pages.
func (p *parquetFile) Close() (err error) {
	for _, c := range p.cursors {
		err = errors.Join(err, c.close())
	}
	return err
}

// Next returns the next row.
func (p *parquetFile) Next() (cells []records.Cell, number int, err error) {
	defer recoverDamage(&err)
	for p.rowsLeft == 0 {
		if err := p.nextGroup(); err != nil {
			return nil, 0, err
		}
	}
	p.rowsLeft--
	p.rowNumber++
	p.rowBytes = 0
	cells = make([]records.Cell, len(p.fields))
	for i, f := range p.fields {
		// An extra last column repeats the whole record, so it gets a size limit of its own.
		if i == len(p.names) {
			p.rowBytes = 0
		}
		if cells[i], err = p.readCell(f); err != nil {
			return nil, 0, err
		}
		p.rowBytes += len(cells[i].Text)
		if p.rowBytes > p.maxRecord {
			return nil, 0, p.tooLong()
		}
	}
	if err := p.checkRowEnd(); err != nil {
		return nil, 0, err
	}
	if p.plan != nil {
		p.record = p.recordOf(cells)
	}
	return cells[:len(p.names)], p.rowNumber, nil
}

// checkRowEnd returns an error unless each cursor is at the beginning of a row, or at its end after
// the last row of the group.
func (p *parquetFile) checkRowEnd() error {
	for _, c := range p.cursors {
		if !c.used {
			continue
		}
		v, more, err := c.peek()
		if err != nil {
			return err
		}
		if more != (p.rowsLeft > 0) || v.RepetitionLevel() > 0 {
			return damaged(fmt.Errorf("the columns have different lengths at row %d", p.rowNumber))
		}
	}
	return nil
}

func (p *parquetFile) tooLong() error {
	return fmt.Errorf("has more than %d bytes in row %d: %w", p.maxRecord, p.rowNumber, records.ErrLimit)
}

// recordOf restores the record that farm wrote into a row, as the plan describes.
func (p *parquetFile) recordOf(cells []records.Cell) json.RawMessage {
	if last := cells[len(cells)-1]; p.plan.Whole != "" && last != null {
		return appendJSON(nil, last)
	}
	cells = cells[:len(p.names)]
	hasValue := false
	for i, c := range cells {
		hasValue = hasValue || (c != null && p.fields[i].computed == nil)
	}
	if p.plan.Nulls && !hasValue {
		return json.RawMessage("null")
	}
	return p.header.record(p.plan.Shape, cells, func(i int) bool { return p.omitted[i] && cells[i] == null })
}

// nextGroup begins the next row group, or returns io.EOF.
func (p *parquetFile) nextGroup() error {
	if err := p.Close(); err != nil {
		return err
	}
	if p.nextGroupIndex == len(p.file.RowGroups()) {
		return io.EOF
	}
	group, metadata := p.file.RowGroups()[p.nextGroupIndex], &p.file.Metadata().RowGroups[p.nextGroupIndex]
	p.nextGroupIndex++
	if metadata.NumRows == 0 {
		return nil
	}
	p.checker.memoryLeft = MaxPageBytes
	for i, chunk := range group.ColumnChunks() {
		if !p.cursors[i].used {
			continue
		}
		pages, err := p.checker.checkChunk(&metadata.Columns[i])
		if err != nil {
			return err
		}
		p.cursors[i].pages = chunk.(*parquet.FileColumnChunk).PagesFrom(pages)
	}
	p.rowsLeft = metadata.NumRows
	return nil
}

// cursor reads the values of one column of a row group.
type cursor struct {
	used   bool // the work needs the column
	pages  parquet.Pages
	page   parquet.Page
	values parquet.ValueReader // of page
	buffer [32]parquet.Value
	unread []parquet.Value
}

// peek returns the next value, which is valid until the next call after take. more is false at the
// end.
func (c *cursor) peek() (v parquet.Value, more bool, err error) {
	for len(c.unread) == 0 {
		if c.page == nil {
			page, err := c.pages.ReadPage()
			if errors.Is(err, io.EOF) {
				return v, false, nil
			}
			if err != nil {
				return v, false, damaged(err)
			}
			c.page, c.values = page, page.Values()
		}
		n, err := c.values.ReadValues(c.buffer[:])
		if err != nil && !errors.Is(err, io.EOF) {
			return v, false, damaged(err)
		}
		c.unread = c.buffer[:n]
		if n == 0 {
			parquet.Release(c.page)
			c.page = nil
		}
	}
	return c.unread[0], true, nil
}

// take returns the next value and advances the cursor.
func (c *cursor) take() (parquet.Value, error) {
	v, more, err := c.peek()
	if err != nil {
		return v, err
	}
	if !more {
		return v, damaged(io.ErrUnexpectedEOF)
	}
	c.unread = c.unread[1:]
	return v, nil
}

func (c *cursor) close() error {
	page, pages := c.page, c.pages
	*c = cursor{used: c.used}
	parquet.Release(page)
	if pages == nil {
		return nil
	}
	return pages.Close()
}

// field is a column, or a part of a nested one.
type field struct {
	name       string
	column     *parquet.Column // nil if the file does not store the field
	jsonKey    []byte          // its name in JSON, with a colon
	children   []*field
	cursors    []*cursor                                 // of the values below it
	convert    func(parquet.Value) (records.Cell, error) // nil if it has children
	isWrapper  bool                                      // the group of a list or map, which stands for its only child
	isMapEntry bool                                      // it is repeated, and its children are the key and value of a map

	logical    format.LogicalTypeValue    // nil if it has children, or only a stored type
	computed   func(row int) records.Cell // if set, it gives the values instead of the file
	isDuration bool
	isKey      bool // of a map
}

func (f *field) isLeaf() bool { return f.convert != nil }

// newField returns the tree of fields for a column, and adds a cursor for each leaf. elements lists
// the rest of the schema depth first, and newField removes the elements of the column from it.
func (p *parquetFile) newField(column *parquet.Column, elements *[]format.SchemaElement) *field {
	element := &(*elements)[0]
	*elements = (*elements)[1:]
	f := &field{name: column.Name(), column: column, jsonKey: append(appendString(nil, column.Name()), ':')}
	first := len(p.cursors)
	if column.Leaf() {
		f.logical = logicalType(column, element)
		f.convert = converter(f.logical)
		if element.ConvertedType.Valid && element.ConvertedType.V == deprecated.Interval {
			f.convert, f.isDuration = intervalOf, true
		}
		p.cursors = append(p.cursors, &cursor{})
	}
	for _, child := range column.Columns() {
		f.children = append(f.children, p.newField(child, elements))
	}
	f.cursors = slices.Clone(p.cursors[first:])
	if len(f.children) == 1 && f.children[0].column.Repeated() {
		f.markListOrMap(element)
	}
	return f
}

// markListOrMap sets isWrapper and isMapEntry in a group and its only child, which is repeated, if
// the schema calls the group a list or map.
func (f *field) markListOrMap(element *format.SchemaElement) {
	item := f.children[0]
	_, isList := element.LogicalType.Value.(*format.ListType)
	_, isMap := element.LogicalType.Value.(*format.MapType)
	old := element.ConvertedType // old files have it instead of a logical type
	switch {
	case isList, old.Valid && old.V == deprecated.List:
		f.isWrapper = true
		// A list is usually a group around a repeated group around the element. In old files the
		// repeated field is the element itself, which the format recognizes by its shape or name.
		hasOnePlainChild := len(item.children) == 1 && !item.children[0].column.Repeated()
		hasOldName := item.name == "array" || item.name == f.name+"_tuple"
		if hasOnePlainChild && !hasOldName {
			item.isWrapper = true
		}
	case isMap, old.Valid && (old.V == deprecated.Map || old.V == deprecated.MapKeyValue):
		f.isWrapper = true
		item.isMapEntry = len(item.children) == 2
	}
}

// readCell reads the value of a field in the current row.
func (p *parquetFile) readCell(f *field) (records.Cell, error) {
	if f.computed != nil {
		return f.computed(p.rowNumber), nil
	}
	if f.isLeaf() && !f.column.Repeated() {
		return p.readLeaf(f)
	}
	b, err := p.appendField(nil, f)
	return records.CellOf(b), err
}

func (p *parquetFile) readLeaf(f *field) (records.Cell, error) {
	v, err := f.cursors[0].take()
	if err != nil || v.IsNull() {
		return null, err
	}
	if kind := v.Kind(); (kind == parquet.ByteArray || kind == parquet.FixedLenByteArray) && len(v.ByteArray()) > p.maxRecord {
		return null, p.tooLong()
	}
	c, err := f.convert(v)
	if err != nil {
		return null, fmt.Errorf("row %d, column %.40q: %w", p.rowNumber, f.column.Name(), err)
	}
	return c, nil
}

// appendField appends the JSON of a field. The levels of its first value tell whether it is null,
// and where a list ends.
func (p *parquetFile) appendField(b []byte, f *field) ([]byte, error) {
	v, _, err := f.cursors[0].peek()
	if err != nil {
		return nil, err
	}
	brackets := "[]"
	if f.isMapEntry {
		brackets = "{}"
	}
	// The field is null, or an empty list. Each leaf below it has one value to skip.
	if v.DefinitionLevel() < f.column.MaxDefinitionLevel() {
		for _, c := range f.cursors {
			if _, err := c.take(); err != nil {
				return nil, err
			}
		}
		if f.column.Repeated() {
			return append(b, brackets...), nil
		}
		return append(b, "null"...), nil
	}
	if !f.column.Repeated() {
		return p.appendContent(b, f)
	}
	for separator := brackets[0]; ; separator = ',' {
		if b, err = p.appendContent(append(b, separator), f); err != nil {
			return nil, err
		}
		if v, _, err = f.cursors[0].peek(); err != nil || v.RepetitionLevel() < f.column.MaxRepetitionLevel() {
			return append(b, brackets[1]), err
		}
	}
}

// appendContent appends a field that is not null, or one element of a repeated field.
func (p *parquetFile) appendContent(b []byte, f *field) (_ []byte, err error) {
	switch {
	case p.rowBytes+len(b) > p.maxRecord:
		return nil, p.tooLong()
	case f.isLeaf():
		c, err := p.readLeaf(f)
		return appendJSON(b, c), err
	case f.isWrapper:
		return p.appendField(b, f.children[0])
	case f.isMapEntry:
		key, err := p.appendField(nil, f.children[0])
		if err != nil {
			return nil, err
		}
		if key[0] != '"' { // JSON allows only strings as keys
			key = appendString(nil, string(key))
		}
		return p.appendField(append(append(b, key...), ':'), f.children[1])
	}
	// The field is a struct.
	separator := byte('{')
	for _, child := range f.children {
		if b, err = p.appendField(append(append(b, separator), child.jsonKey...), child); err != nil {
			return nil, err
		}
		separator = ','
	}
	return append(b, '}'), nil
}
