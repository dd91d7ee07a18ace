package tablefile

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"

	"farm/internal/tables/records"
)

// chooseColumns decides which columns the table has, and which values the reader decodes. Besides
// the stored columns, these are the partitions in the path of the file and an index that pandas
// only describes.
func (p *parquetFile) chooseColumns(o records.SourceOptions, frame *pandasFrame) {
	p.chooseWhole(o.Need)
	p.noteSpread(o.Need)
	partitions := partitionsOf(o.Path)
	// farm wrote the file (p.plan), and needs all columns to restore its records. The zero Need
	// takes everything.
	if p.plan != nil && (p.plan.Whole != "" || p.plan.Shape != records.ObjectShape) {
		if len(partitions) > 0 {
			p.note("has records that are not objects with the same keys, so its folder does not become the column %.40q", partitions[0].key)
		}
		for _, f := range p.fields {
			p.prepare(f, records.Need{}, f.name)
		}
		return
	}
	frame.addRangeIndex(p, o.Need)
	p.addPartitions(partitions, o.Need, frame)
	// If farm has written null records, no column can be dropped: only all columns together tell
	// whether a record is null.
	if p.plan == nil || !p.plan.Nulls {
		p.dropColumns(o.Need, frame)
	}
	for _, f := range p.fields {
		switch need, used := o.Need.Column(f.name); {
		case f.computed != nil: // nothing to decode
		case used || p.plan != nil && p.plan.Nulls:
			p.prepare(f, need, f.name)
		default:
			// The work does not use the column, so it is not decoded.
			f.computed = func(int) records.Cell { return null }
		}
	}
	p.names = namesOf(p.fields)
}

// chooseWhole applies to a file in which farm wrote lists or maps both in a column for each part
// and, as a whole, in the last column. If the work asks for that last column by name, it becomes
// the only one.
func (p *parquetFile) chooseWhole(row records.Need) {
	if p.plan == nil || p.plan.Whole == "" || !row.AsksFor(p.plan.Whole, namesOf(p.fields)) {
		return
	}
	if whole := p.fields[len(p.fields)-1]; whole.convert == nil { // a list or map, and not the JSON of irregular records
		p.fields, p.names = []*field{whole}, []string{whole.name}
		p.plan = &plan{Shape: records.ValueShape, Nulls: p.plan.Nulls}
	}
}

// noteSpread tells the user if a command takes whole rows, and so gets the parts of a list or map
// twice.
func (p *parquetFile) noteSpread(row records.Need) {
	if p.plan == nil || !row.IsCommand() || row.ChoosesColumns(namesOf(p.fields)) {
		return
	}
	for _, name := range p.plan.Spread {
		p.note("the command gets each part of the column %.40q, and then the whole column; name the columns that it needs, as in {%.40s}", name, name)
	}
}

func namesOf(fields []*field) (names []string) {
	for _, f := range fields {
		names = append(names, f.name)
	}
	return names
}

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
	if !row.Welcomes(name) || slices.ContainsFunc(p.fields, func(f *field) bool { return strings.EqualFold(f.name, name) }) {
		return
	}
	p.fields = append(p.fields, &field{name: name, computed: value})
	if !row.ChoosesColumns(namesOf(p.fields)) {
		p.rule("each row gets the further column %.40q from %s", name, origin)
	}
}

// dropColumns removes the columns that a command does not name. From a row that the work takes as a
// whole, it removes the row numbers of pandas.
func (p *parquetFile) dropColumns(row records.Need, frame *pandasFrame) {
	kept := map[string]bool{}
	for _, name := range row.Columns(namesOf(p.fields)) {
		kept[name] = true
	}
	p.hasUnnamed = slices.ContainsFunc(p.fields, func(f *field) bool { return !kept[f.name] })
	isChosen := row.ChoosesColumns(namesOf(p.fields)) || len(p.fields) == 1
	p.fields = slices.DeleteFunc(p.fields, func(f *field) bool {
		if isChosen || !frame.isRowNumber(f.name) {
			return !kept[f.name]
		}
		p.note("farm leaves out the column %s, which holds the row numbers of pandas; an index with a name is a column", f.name)
		return true
	})
}

// prepare lets the reader decode those parts of a field that the work needs. column names it in
// notes.
func (p *parquetFile) prepare(f *field, need records.Need, column string) {
	if f.column.Repeated() {
		need = need.Element()
	}
	switch {
	// The field is a leaf.
	case f.convert != nil:
		f.cursors[0].used = true
		p.prepareLeaf(f, need, column)
		return
	case f.wrapper:
		p.prepare(f.children[0], need, column)
	case f.entry:
		f.children[0].isKey = true
		p.prepare(f.children[0], records.Need{}, column)
		p.prepare(f.children[1], need, column)
	default:
		used := slices.DeleteFunc(slices.Clone(f.children), func(child *field) bool {
			_, used := need.Member(child.name)
			return !used
		})
		if len(used) > 0 { // otherwise keep all: only a decoded member tells whether the struct is null
			f.children = used
		}
		for _, child := range f.children {
			member, _ := need.Member(child.name)
			p.prepare(child, member, column)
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
		p.note("column %.40q holds durations, which farm reads as nanoseconds", column)
	}
	convert, noted := f.convert, false
	// A plain number for a time.Duration counts nanoseconds, unless the user has named a unit or
	// the file's unit is unreadable.
	countsNanoseconds := need.LacksUnit() && !p.hasLostUnits
	note := func(format string) {
		if !noted {
			noted = true
			p.note(format, column)
		}
	}
	f.convert = func(v parquet.Value) (records.Cell, error) {
		c, err := convert(v)
		c.Nanoseconds = c.Nanoseconds || (countsNanoseconds && c.Kind == records.NumberCell)
		if c.Kind != records.BytesCell || err != nil {
			return c, err
		}
		switch isText := utf8.ValidString(c.Text); {
		case isText && (f.isKey || need.TakesText() || need.IsCommand() && !strings.Contains(c.Text, "\x00")):
			c.Kind = records.TextCell
		case need.TakesText():
			return c, errNotText
		case need.IsCommand(), f.isKey:
			note("column %.40q holds bytes that are not text, and farm reads these values as base64")
		case isText && need.TakesAny():
			note("column %.40q holds bytes, which farm reads as base64; a field of the type string gets them as text")
		}
		return c, nil
	}
}

// note adds a remark for the user, unless the file has it already.
func (p *parquetFile) note(format string, args ...any) {
	p.notes = withRemark(p.notes, fmt.Sprintf(format, args...))
}

// rule is like note for a remark that the other files of the same table have too.
func (p *parquetFile) rule(format string, args ...any) {
	p.rules = withRemark(p.rules, fmt.Sprintf(format, args...))
}

func withRemark(remarks []string, text string) []string {
	if len(remarks) == maxParquetNotes || slices.Contains(remarks, text) {
		return remarks
	}
	return append(remarks, text)
}

// maxParquetNotes is the largest number of notes about one file, which can have thousands of
// similar columns.
const maxParquetNotes = 20
