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

// parquetFile is a records.Source of the rows of a Parquet file. It holds one page of each column
// that the work needs.
type parquetFile struct {
	file         *parquet.File
	checker      pageChecker
	maxRecord    int
	fields       []*field  // the columns of the table
	cursors      []*cursor // the columns of the file, which splits lists and structs
	names        []string
	rows         int64
	hasLostUnits bool // the metadata that would give durations their units cannot be read
	notes        []string
	rules        []string // remarks that the other files of the same table have too

	hasUnnamed bool // columns were dropped because the command does not name them

	plan    *plan // nil unless farm wrote the file
	header  *header
	omitted []bool // by column: null means that the record lacks the key

	group  int   // index of the next row group
	left   int64 // rows of the current group that Next has not returned
	number int   // of the latest row
	size   int   // bytes of the finished cells of that row
	record json.RawMessage
}

// OpenParquet opens a Parquet file.
func OpenParquet(file io.ReaderAt, size int64, o records.SourceOptions) (records.Source, error) {
	p, err := openParquet(file, size, o)
	if err != nil {
		return nil, err
	}
	if !p.hasUnnamed {
		return p, nil
	}
	// "farm job results --with-inputs" shows the whole rows of a command, so they stay whole if
	// that is possible.
	o.Need = o.Need.WholeRow()
	if err := readThrough(file, size, o); err != nil {
		p.note("the inputs have only the columns that the command names, because with the others the file %v", err)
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
		p.fields, p.names = append(p.fields, p.newField(c, &elements)), append(p.names, c.Name())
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
	if p.names != nil {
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
	note, _ := p.file.Lookup(planKey)
	var plan plan
	if json.Unmarshal([]byte(note), &plan) != nil || plan.Whole != "" && (len(p.names) < 2 || plan.Whole != p.names[len(p.names)-1]) {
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
func (p *parquetFile) Rules() []string { return p.rules }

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
	for p.left == 0 {
		if err := p.nextGroup(); err != nil {
			return nil, 0, err
		}
	}
	p.left, p.number, p.size = p.left-1, p.number+1, 0
	cells = make([]records.Cell, len(p.fields))
	for i, f := range p.fields {
		// An extra last column repeats the whole record, so it gets a size limit of its own.
		if i == len(p.names) {
			p.size = 0
		}
		if cells[i], err = p.cell(f); err != nil {
			return nil, 0, err
		}
		p.size += len(cells[i].Text)
		if p.size > p.maxRecord {
			return nil, 0, p.tooLong()
		}
	}
	for _, c := range p.cursors {
		if !c.used {
			continue
		}
		v, more, err := c.peek()
		if err != nil {
			return nil, 0, err
		}
		// Each column must now be at the beginning of a row, or at its end after the last row.
		if more != (p.left > 0) || v.RepetitionLevel() > 0 {
			return nil, 0, damaged(fmt.Errorf("the columns have different lengths at row %d", p.number))
		}
	}
	if p.plan != nil {
		p.record = p.recordOf(cells)
	}
	return cells[:len(p.names)], p.number, nil
}

func (p *parquetFile) tooLong() error {
	return fmt.Errorf("has more than %d bytes in row %d: %w", p.maxRecord, p.number, records.ErrLimit)
}

// recordOf applies the plan to a row.
func (p *parquetFile) recordOf(cells []records.Cell) json.RawMessage {
	if last := cells[len(cells)-1]; p.plan.Whole != "" && last != null {
		return appendJSON(nil, last)
	}
	cells = cells[:len(p.names)]
	hasValue := false
	for i, c := range cells {
		hasValue = hasValue || c != null && p.fields[i].computed == nil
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
	if p.group == len(p.file.RowGroups()) {
		return io.EOF
	}
	group, about := p.file.RowGroups()[p.group], &p.file.Metadata().RowGroups[p.group]
	p.group++
	if about.NumRows == 0 {
		return nil
	}
	p.checker.left = MaxPageBytes
	for i, chunk := range group.ColumnChunks() {
		if !p.cursors[i].used {
			continue
		}
		pages, err := p.checker.checkChunk(&about.Columns[i])
		if err != nil {
			return err
		}
		p.cursors[i].pages = chunk.(*parquet.FileColumnChunk).PagesFrom(pages)
	}
	p.left = about.NumRows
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

// take returns the next value and passes it.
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
	name     string
	column   *parquet.Column // nil if the file does not store the field
	key      []byte          // its name in JSON, with a colon
	children []*field
	cursors  []*cursor                                 // of the values below it
	convert  func(parquet.Value) (records.Cell, error) // nil if it has children
	wrapper  bool                                      // the group of a list or map, which stands for its only child
	entry    bool                                      // it is repeated, and its children are the key and value of a map

	logical    format.LogicalTypeValue    // nil if it has children, or only a stored type
	computed   func(row int) records.Cell // if set, it gives the values instead of the file
	isDuration bool
	isKey      bool // of a map
}

// newField describes a column. elements begins with its part of the schema, which newField removes.
func (p *parquetFile) newField(c *parquet.Column, elements *[]format.SchemaElement) *field {
	e := &(*elements)[0]
	*elements = (*elements)[1:]
	f := &field{name: c.Name(), column: c, key: append(appendString(nil, c.Name()), ':')}
	first := len(p.cursors)
	if c.Leaf() {
		f.logical = logicalType(c, e)
		f.convert, p.cursors = converter(f.logical), append(p.cursors, &cursor{})
	}
	if c.Leaf() && e.ConvertedType.Valid && e.ConvertedType.V == deprecated.Interval {
		f.convert, f.isDuration = intervalOf, true
	}
	for _, child := range c.Columns() {
		f.children = append(f.children, p.newField(child, elements))
	}
	f.cursors = slices.Clone(p.cursors[first:])
	if len(f.children) != 1 || !f.children[0].column.Repeated() {
		return f
	}
	_, isList := e.LogicalType.Value.(*format.ListType)
	_, isMap := e.LogicalType.Value.(*format.MapType)
	switch item, old := f.children[0], e.ConvertedType; {
	case isList || old.Valid && old.V == deprecated.List:
		// A list is usually a group around a repeated group around the element. In old files the
		// repeated field is the element itself, which the format recognizes by the signs below.
		name := item.column.Name()
		f.wrapper = true
		item.wrapper = item.wrapper || len(item.children) == 1 && !item.children[0].column.Repeated() && name != "array" && name != c.Name()+"_tuple"
	case isMap || old.Valid && (old.V == deprecated.Map || old.V == deprecated.MapKeyValue):
		f.wrapper, item.entry = true, len(item.children) == 2
	}
	return f
}

// cell reads the value of a field in the current row.
func (p *parquetFile) cell(f *field) (records.Cell, error) {
	if f.computed != nil {
		return f.computed(p.number), nil
	}
	if f.convert != nil && !f.column.Repeated() {
		return p.leaf(f)
	}
	b, err := p.appendField(nil, f)
	return records.CellOf(b), err
}

func (p *parquetFile) leaf(f *field) (records.Cell, error) {
	v, err := f.cursors[0].take()
	if err != nil || v.IsNull() {
		return null, err
	}
	if kind := v.Kind(); (kind == parquet.ByteArray || kind == parquet.FixedLenByteArray) && len(v.ByteArray()) > p.maxRecord {
		return null, p.tooLong()
	}
	c, err := f.convert(v)
	if err != nil {
		return null, fmt.Errorf("row %d, column %.40q: %w", p.number, f.column.Name(), err)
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
	if f.entry {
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
	for sign := brackets[0]; ; sign = ',' {
		if b, err = p.appendContent(append(b, sign), f); err != nil {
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
	case p.size+len(b) > p.maxRecord:
		return nil, p.tooLong()
	case f.convert != nil:
		c, err := p.leaf(f)
		return appendJSON(b, c), err
	case f.wrapper:
		return p.appendField(b, f.children[0])
	case f.entry:
		key, err := p.appendField(nil, f.children[0])
		if err != nil {
			return nil, err
		}
		if key[0] != '"' {
			key = appendString(nil, string(key))
		}
		return p.appendField(append(append(b, key...), ':'), f.children[1])
	}
	sign := byte('{')
	for _, child := range f.children {
		if b, err = p.appendField(append(append(b, sign), child.key...), child); err != nil {
			return nil, err
		}
		sign = ','
	}
	return append(b, '}'), nil
}
