package tablefile

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"farm/internal/tables/records"
)

// This file chooses the columns of a Parquet file that the reader decodes and returns. The choice
// follows a records.Need, which says what the work (the function or command that gets the rows)
// uses. p.plan is set only if farm wrote the file, and then says how rows become records again.

// chooseColumns decides which columns the table has, and which values the reader decodes. Besides
// the stored columns, these are the partitions in the path of the file and an index that pandas
// only describes.
func (p *parquetFile) chooseColumns(o records.SourceOptions, frame *pandasFrame) {
	p.chooseWholeColumn(o.Need)
	p.noteSpread(o.Need)
	partitions := partitionsOf(o.Path)
	// Records that are not uniform objects can only be restored from all columns, unchanged. The
	// zero Need asks for that.
	if p.plan != nil && (p.plan.Whole != "" || p.plan.Shape != records.ObjectShape) {
		if len(partitions) > 0 {
			p.addNote("has records that are not objects with the same keys, so its folder does not become the column %.40q", partitions[0].key)
		}
		for _, f := range p.fields {
			p.prepareField(f, records.Need{}, f.name)
		}
		return
	}
	frame.addRangeIndex(p, o.Need)
	p.addPartitions(partitions, o.Need, frame)
	// If farm has written null records, no column can be dropped: only all columns together tell
	// whether a record is null.
	hasNullRecords := p.plan != nil && p.plan.Nulls
	if !hasNullRecords {
		p.dropColumns(o.Need, frame)
	}
	for _, f := range p.fields {
		if f.computed != nil { // nothing to decode
			continue
		}
		if need, used := o.Need.Column(f.name); used || hasNullRecords {
			p.prepareField(f, need, f.name)
		} else {
			// The work does not use the column, so it is not decoded.
			f.computed = func(int) records.Cell { return null }
		}
	}
	p.names = namesOf(p.fields)
}

// chooseWholeColumn applies to a file in which farm wrote lists or maps both in a column for each
// part and, as a whole, in the last column. If the work asks for that last column by name, it
// becomes the only one.
func (p *parquetFile) chooseWholeColumn(row records.Need) {
	if p.plan == nil || p.plan.Whole == "" || !row.AsksFor(p.plan.Whole, namesOf(p.fields)) {
		return
	}
	if whole := p.fields[len(p.fields)-1]; !whole.isLeaf() { // a list or map, and not the JSON of irregular records
		p.fields, p.names = []*field{whole}, []string{whole.name}
		p.plan = &plan{Shape: records.ValueShape, Nulls: p.plan.Nulls}
	}
}

// noteSpread tells the user if a command takes whole rows, and so gets the parts of a list or map
// twice. plan.Spread names the lists and maps that have a column for each part besides their own.
func (p *parquetFile) noteSpread(row records.Need) {
	if p.plan == nil || !row.IsCommand() || row.ChoosesColumns(namesOf(p.fields)) {
		return
	}
	for _, name := range p.plan.Spread {
		p.addNote("the command gets each part of the column %.40q, and then the whole column; name the columns that it needs, as in {%.40s}", name, name)
	}
}

func namesOf(fields []*field) (names []string) {
	for _, f := range fields {
		names = append(names, f.name)
	}
	return names
}

// addPartitions adds a column with a constant value for each folder KEY=VALUE above the file.
func (p *parquetFile) addPartitions(partitions []partition, row records.Need, frame *pandasFrame) {
	for _, folder := range partitions {
		need, _ := row.Column(folder.key)
		cell := folder.cell(frame.column(folder.key).NumpyType, need)
		p.addComputed(folder.key, "the name of a folder", row, func(int) records.Cell { return cell })
	}
}

// addComputed adds a column that the file does not store, unless the table has a column with this
// name or the work has no place for it. Work that takes whole rows has not asked for the column, so
// the user gets a note about its origin.
func (p *parquetFile) addComputed(name, origin string, row records.Need, value func(row int) records.Cell) {
	if !row.AcceptsExtraColumn(name) || slices.ContainsFunc(p.fields, func(f *field) bool { return strings.EqualFold(f.name, name) }) {
		return
	}
	p.fields = append(p.fields, &field{name: name, computed: value})
	if !row.ChoosesColumns(namesOf(p.fields)) {
		p.addTableNote("each row gets the further column %.40q from %s", name, origin)
	}
}

// dropColumns removes the columns that a command does not name. From a row that the work takes as a
// whole, it removes the row numbers of pandas.
func (p *parquetFile) dropColumns(row records.Need, frame *pandasFrame) {
	kept := map[string]bool{}
	for _, name := range row.Columns(namesOf(p.fields)) {
		kept[name] = true
	}
	p.hasDroppedColumns = slices.ContainsFunc(p.fields, func(f *field) bool { return !kept[f.name] })
	choosesByName := row.ChoosesColumns(namesOf(p.fields))
	isOnlyColumn := len(p.fields) == 1
	p.fields = slices.DeleteFunc(p.fields, func(f *field) bool {
		if choosesByName || isOnlyColumn || !frame.isRowNumber(f.name) {
			return !kept[f.name]
		}
		p.addNote("farm leaves out the column %s, which holds the row numbers of pandas; an index with a name is a column", f.name)
		return true
	})
}

// prepareField lets the reader decode those parts of a field that the work needs. column names it
// in notes.
func (p *parquetFile) prepareField(f *field, need records.Need, column string) {
	if f.column.Repeated() {
		need = need.Element()
	}
	switch {
	case f.isLeaf():
		f.cursors[0].used = true
		p.prepareLeaf(f, need, column)
		return
	case f.isWrapper:
		p.prepareField(f.children[0], need, column)
	case f.isMapEntry:
		f.children[0].isKey = true
		p.prepareField(f.children[0], records.Need{}, column)
		p.prepareField(f.children[1], need, column)
	default: // a struct
		needed := slices.DeleteFunc(slices.Clone(f.children), func(child *field) bool {
			_, used := need.Member(child.name)
			return !used
		})
		if len(needed) > 0 { // otherwise keep all: only a decoded member tells whether the struct is null
			f.children = needed
		}
		for _, child := range f.children {
			member, _ := need.Member(child.name)
			p.prepareField(child, member, column)
		}
	}
	f.cursors = slices.DeleteFunc(f.cursors, func(c *cursor) bool { return !c.used })
}

// prepareLeaf adapts the values of a field to the work. Old programs store text as bytes without
// marking it, so bytes are text for work that needs text.
func (p *parquetFile) prepareLeaf(f *field, need records.Need, column string) {
	if p.plan != nil { // the work gets what farm wrote
		return
	}
	if f.isDuration && !need.TakesDuration() {
		p.addNote("column %.40q holds durations, which farm reads as nanoseconds", column)
	}
	convert, noted := f.convert, false
	// A plain number for a time.Duration counts nanoseconds, unless the user has named a unit or
	// the file's unit is unreadable.
	countsNanoseconds := need.LacksUnit() && !p.hasLostUnits
	noteOnce := func(format string) {
		if !noted {
			noted = true
			p.addNote(format, column)
		}
	}
	f.convert = func(v parquet.Value) (records.Cell, error) {
		c, err := convert(v)
		c.Nanoseconds = c.Nanoseconds || (countsNanoseconds && c.Kind == records.NumberCell)
		if c.Kind != records.BytesCell || err != nil {
			return c, err
		}
		isText := utf8.ValidString(c.Text)
		switch {
		case isText && (f.isKey || need.TakesText()):
			c.Kind = records.TextCell
		case isText && need.IsCommand() && !strings.Contains(c.Text, "\x00"): // no argument can hold NUL
			c.Kind = records.TextCell
		case need.TakesText():
			return c, errNotText
		case need.IsCommand(), f.isKey:
			noteOnce("column %.40q holds bytes that are not text, and farm reads these values as base64")
		case isText && need.TakesAny():
			noteOnce("column %.40q holds bytes, which farm reads as base64; a field of the type string gets them as text")
		}
		return c, nil
	}
}

// addNote adds a remark for the user, unless the file has it already.
func (p *parquetFile) addNote(format string, args ...any) {
	p.notes = withNote(p.notes, fmt.Sprintf(format, args...))
}

// addTableNote is like addNote for a remark that the other files of the same table have too.
func (p *parquetFile) addTableNote(format string, args ...any) {
	p.tableNotes = withNote(p.tableNotes, fmt.Sprintf(format, args...))
}

func withNote(remarks []string, text string) []string {
	if len(remarks) == maxParquetNotes || slices.Contains(remarks, text) {
		return remarks
	}
	return append(remarks, text)
}

// maxParquetNotes is the largest number of notes about one file, which can have thousands of
// similar columns.
const maxParquetNotes = 20
