package records

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"
)

// rowReader reads the rows of a table. It returns a row without cells after the last one.
type rowReader interface {
	next() (row, error)
}

// tableReader reads the rows of a table as objects.
type tableReader struct {
	r        *Reader // for its notes
	rows     rowReader
	held     []row // rows that rows has returned, but that are not records yet
	heldErr  error // the error that follows them
	survey   *fileSurvey
	max      int  // largest size of a record
	ragged   bool // rows may lack empty cells at their end
	schema   bool // the names of the columns are not in a row, and every row is a record
	typ      *Type
	conv     converter
	command  Command // nil unless the records become its arguments
	goValues bool    // as in ReaderOptions

	header    int  // line number of the header; 0: none
	guessed   bool // the first row is the header only because that is usual
	mayOmit   bool // a text has a header, and rows with its separator, so short rows omit empty cells
	titled    bool // farm has skipped rows above the header
	numbered  bool // the columns are column1, column2 and so on
	marks     bool // only cells that need them have quotation marks, so "" differs from no value
	literal   bool // "" in the header is a name
	columns   []column
	noFields  error          // no column fits a field, so only null can be a record
	positions map[string]int // of the columns, by their stored names

	last    row             // the latest row that became a record
	noted   map[string]bool // the formats of the notes that noteOnce has added
	short   bool            // a row has omitted its last cells
	blank   int             // line of the first empty line in a table of one column
	skipped struct{ rows, first int }
}

// column is a column of a table.
type column struct {
	name    string
	stored  string // the name in the file
	key     []byte // the name in JSON and a colon
	typ     *Type  // nil: the function has no field for this column
	unnamed bool   // the header has no name for it
	sparse  bool   // its empty cells are omitted
	base64  bool   // its texts are bytes in base64
	style   style
}

func (r *Reader) newTable(rows rowReader, o *ReaderOptions) *tableReader {
	b := &tableReader{r: r, rows: rows, survey: r.survey, max: o.MaxRecord, typ: o.Type, conv: newConverter(o), command: o.Command, goValues: o.GoValues, noted: map[string]bool{}}
	b.conv.remark = b.noteOnce
	return b
}

// openTable detects the layout of a CSV or TSV file, and returns its scanner.
func (r *Reader) openTable(t *textBuffer, f Format, o *ReaderOptions) (scanner, error) {
	split := &textRows{splitter{o.Separator, o.NoQuotes}, t}
	b := r.newTable(split, o)
	if line, n, err := t.peekLine(); err == nil && o.Header != t.line {
		if sep, ok := separatorLine(line); ok && !isQuotedAboveNumber(t.sample()) {
			t.skip(n)
			split.separator = cmp.Or(split.separator, sep)
		}
	}
	t.skipTo(o.Header)
	sample := t.sample()
	if t.err != nil && !t.ended() { // the layout of an incomplete sample may be wrong
		return nil, t.err
	}
	var err error
	if split.separator == 0 {
		if split.separator, err = b.chooseSeparator(sample, t.line, f, o); err != nil {
			return nil, err
		}
	}
	rows := split.sampleRows(sample, t.line)
	plain := t.plain || bytes.HasPrefix(sample, []byte("\"\x00"))  // such a name needs a byte-order mark
	asWritten := plain && !bytes.HasSuffix(sample, []byte("\r\n")) // a TableWriter may have written it
	names, err := b.names(rows, o.Header)
	if err != nil {
		return nil, err
	}
	switch {
	case split.separator == ',' && len(names) > 1:
		b.conv.numbers.usual = allFloats
	case asWritten && (split.separator == '\t' || len(names) == 1):
		b.conv.numbers.usual = shortFloats
		b.conv.numbers.report = func(number string) {
			r.note("does not show its decimal sign, so farm reads %s as a fraction (--decimal , reads it as thousands)", number)
		}
	}
	b.mayOmit = b.header > 0 && slices.ContainsFunc(b.data(rows), func(r row) bool { return len(r.cells) > 1 })
	b.marks = !quotesNeedlessly(b.data(rows))
	b.literal = asWritten && b.marks
	if err := b.begin(names, rows, o); err != nil {
		return nil, err
	}
	if b.literal {
		b.findBase64(b.data(rows))
	}
	r.about = b.describe(split.separator)
	return b, nil
}

// data returns the rows below the header.
func (b *tableReader) data(rows []row) []row {
	for len(rows) > 0 && rows[0].line <= b.header {
		rows = rows[1:]
	}
	return rows
}

// begin prepares the reading of records from the names of the columns and the first rows.
func (b *tableReader) begin(names []Cell, rows []row, o *ReaderOptions) error {
	if err := b.match(names, rows); err != nil {
		return err
	}
	for _, c := range b.columns {
		if o.Strict && c.typ == nil && !c.unnamed {
			return at(max(b.header, 1), "has the column %s, but %s has no such field (--strict)", quote(c.name), b.typ.Name)
		}
	}
	if o.KeepAll && b.typ.Kind == Struct && b.noFields == nil {
		b.keepAll(o.Strict)
	}
	b.learn(b.data(rows))
	b.findSparse(b.data(rows))
	b.noteUnusedHeader(names, b.data(rows))
	b.noteUnits(b.data(rows))
	b.noteTrimmedNames(names)
	return nil
}

// findSparse finds the columns whose empty cells are omitted: those without a name. A command counts its
// arguments, so for it these are only the last columns, if they are empty in the first rows.
func (b *tableReader) findSparse(rows []row) {
	for i := len(b.columns) - 1; i >= 0; i-- {
		col := &b.columns[i]
		hasValue := func(r row) bool { return i < len(r.cells) && r.cells[i].Text != "" }
		isArgument := !col.unnamed || slices.ContainsFunc(rows, hasValue)
		if b.command != nil && isArgument {
			return
		}
		col.sparse = col.unnamed
	}
}

// keepAll makes the records look as in a JSON file: they have the names of the columns as keys, and
// also the columns without a field. A list of arguments has no place for those, and a name that
// differs from a field's only in case would replace the value of the field.
func (b *tableReader) keepAll(strict bool) {
	var lost []string
	for i := range b.columns {
		col := &b.columns[i]
		switch f := b.typ.field(col.name); {
		case col.typ != nil:
			if f != nil && f.Type == col.typ && f.Tag == "" && !b.typ.renames {
				col.key = append(appendText(nil, col.name), ':')
			}
		case f == nil && !b.typ.Tuple && !strict:
			col.typ = &Type{Kind: Any}
		case !col.unnamed:
			lost = append(lost, col.name)
		}
	}
	if len(lost) == 0 {
		return
	}
	why := "another column fills the field with that name"
	if b.typ.Tuple {
		why = "the function has no such parameter; add one, or let the function take a struct, which keeps all columns"
	}
	for i, name := range lost {
		lost[i] = quote(name)
	}
	b.r.note("--with-inputs leaves out %s: %s", strings.Join(lost, ", "), why)
}

// match assigns each column its name and the type that the function expects.
func (b *tableReader) match(names []Cell, sample []row) error {
	const mostNotes = 10
	used, renamed := map[string]int{}, 0
	for _, c := range names {
		used[c.Text] = 1
	}
	seen := map[string]bool{}
	b.numbered = true
	for i, c := range names {
		col := column{name: c.Text, stored: c.Text, typ: &Type{Kind: Any}}
		if c.Text == "" && (!c.quoted || !b.literal || seen[""] || b.typ.Kind == Struct) {
			col.unnamed = b.header > 0
			col.name = unusedName(fmt.Sprintf("column%d", i+1), used)
		} else if seen[c.Text] {
			col.name = unusedName(c.Text, used)
			renamed++
			if renamed <= mostNotes {
				b.r.note("two columns are called %s: column %d is %s here", quote(c.Text), i+1, quote(col.name))
			} else {
				b.noteOnce("further columns have the names of earlier ones, and get a number too")
			}
		}
		seen[col.name] = true
		b.numbered = b.numbered && col.name == fmt.Sprintf("column%d", i+1)
		col.key = append(appendText(nil, col.name), ':')
		b.columns = append(b.columns, col)
	}
	if b.typ.takesJSON() && len(b.columns) > 1 {
		b.typ = &Type{Kind: Any}
	}
	switch b.typ.Kind {
	case Any:
	case Map, List:
		for i := range b.columns {
			b.columns[i].typ = b.typ.Elem
		}
	case Struct:
		return b.matchFields(sample)
	default:
		if !b.typ.Kind.scalar() || len(b.columns) > 1 {
			return at(max(b.header, 1), "begins a %s, and the function takes %s: a row needs a struct, a map or any", tableOf(len(b.columns)), b.typ.Name)
		}
		for i := range b.columns {
			b.columns[i].typ = b.typ
		}
	}
	return nil
}

// unusedName returns an unused column name based on name. used has the highest number that each
// name has had.
func unusedName(name string, used map[string]int) string {
	out := name
	for used[out] > 0 {
		used[name]++
		out = fmt.Sprintf("%s_%d", name, used[name])
	}
	used[out] = 1
	return out
}

// findBase64 finds the columns for []byte that hold base64, as a TableWriter writes bytes. Without
// padding, base64 cannot be told from words.
func (b *tableReader) findBase64(rows []row) {
	for i := range b.columns {
		col := &b.columns[i]
		if col.typ == nil || col.typ.Kind != Bytes || col.typ.array {
			continue
		}
		all, some, padded := true, false, false
		for _, r := range rows {
			if i < len(r.cells) && r.cells[i].Text != "" {
				text := r.cells[i].Text
				_, err := base64.StdEncoding.Strict().DecodeString(text)
				all, some, padded = all && err == nil, true, padded || text[len(text)-1] == '='
			}
		}
		col.base64 = all && padded
		if col.base64 {
			b.r.note("column %s holds base64, so %s gets the decoded bytes; a string gets the text", quote(col.name), col.typ.Name)
		} else if all && some {
			b.r.note("column %s may hold base64, but %s gets the text; JSON Lines keeps bytes exactly", quote(col.name), col.typ.Name)
		}
	}
}

// describe describes the layout of the table.
func (b *tableReader) describe(separator rune) string {
	name := map[rune]string{',': "comma", ';': "semicolon", '\t': "tab", '|': "vertical bar"}[separator]
	if name == "" {
		name = quote(string(separator))
	}
	out := tableOf(len(b.columns))
	if len(b.columns) != 1 {
		out += ", separated by " + name
	}
	if sign := cmp.Or(b.conv.numbers.flag, b.conv.numbers.shown.only()); sign != 0 {
		out += fmt.Sprintf(", decimal sign %c", sign)
	}
	if b.header > 0 {
		return out + fmt.Sprintf(", header on line %d", b.header)
	}
	return out + ", without header"
}

// tableOf returns words such as "table of 3 columns".
func tableOf(columns int) string {
	if columns == 1 {
		return "table of one column"
	}
	return fmt.Sprintf("table of %d columns", columns)
}

func (b *tableReader) next() (Record, error) {
	for {
		r, err := b.nextRow()
		switch {
		case err != nil:
			return Record{}, err
		case r.cells == nil:
			b.noteEnd()
			return Record{}, io.EOF
		case b.skips(&r):
			b.recordEmpty(&r)
			continue
		}
		if err := b.checkWidth(&r); err != nil {
			return Record{}, err
		}
		if b.ragged && r.exact == nil && b.skips(&r) { // it had only a remark
			continue
		}
		b.noteRow(&r)
		for i := 0; b.survey.collects() && i < len(r.cells); i++ {
			b.survey.add(b.columns[i].name, r.cells[i], &b.conv)
		}
		out, err := b.recordOrNull(r)
		if err == nil && len(out) > b.max {
			err = tooLong(r.line, b.max)
		}
		return Record{out, r.line}, err
	}
}

// recordOrNull returns the record of a row. farm writes null, the result of a failed input, as a row
// without values. So such a row is null if the function cannot take its cells.
func (b *tableReader) recordOrNull(r row) ([]byte, error) {
	out, err := b.record(r)
	wasNull := r.exact != nil && isNull(r.exact)
	mayBeNull := !b.typ.Tuple && (!b.schema || r.exact != nil || b.noFields != nil)
	switch {
	case err != nil && (wasNull || mayBeNull && r.isVoid()):
		b.noteOnce("line %d has no values, so its record is null, which a function gets as the zero value", r.line)
		return []byte("null"), nil
	case b.command != nil && r.isVoid():
		b.noteOnce("line %d has no values, and the command runs for it too", r.line)
	}
	if wasNull {
		return []byte("null"), nil
	}
	return out, err
}

func (b *tableReader) nextRow() (row, error) {
	if len(b.held) > 0 {
		r := b.held[0]
		b.held = b.held[1:]
		return r, nil
	}
	if b.heldErr != nil {
		return row{}, b.heldErr
	}
	return b.rows.next()
}

// skips reports whether r is an empty row. Quotation marks make such a row a record.
func (b *tableReader) skips(r *row) bool {
	if b.schema || !r.empty() {
		return false
	}
	quoted := slices.ContainsFunc(r.cells, func(c Cell) bool { return c.quoted })
	return !quoted || len(r.cells) != len(b.columns) || !b.marks && len(b.columns) > 1
}

// checkWidth returns an error if a row does not have a cell for each column.
func (b *tableReader) checkWidth(r *row) error {
	n := len(b.columns)
	if b.ragged {
		r.pad(n)
	}
	for len(r.cells) > n && r.cells[len(r.cells)-1].Text == "" {
		r.cells = r.cells[:len(r.cells)-1]
	}
	if len(r.cells) == n {
		return nil
	}
	if b.ragged {
		return b.cutRemark(r)
	}
	if len(r.cells) < n && b.mayOmit {
		return b.fillRow(r)
	}
	than := "the header"
	if b.header == 0 {
		than = "the table"
	}
	return at(r.line, "has %d columns, %s has %d: a field that holds the separator or a line end needs quotation marks", len(r.cells), than, n)
}

// fillRow adds the empty cells that a row of a text has omitted at its end. It returns an error if the file seems to
// be cut off in this row.
func (b *tableReader) fillRow(r *row) error {
	if r.unended && !b.short {
		return at(r.line, "has %d columns, the header has %d, and the file ends without a line end: it may be incomplete; if it is not, add the line end", len(r.cells), len(b.columns))
	}
	b.short = true
	if len(r.cells) == 1 {
		b.noteOnce("line %d has only the cell %s, and farm reads it as a record whose other cells are empty: remove the line if it is a remark", r.line, quote(r.cells[0].Text))
	} else {
		b.noteOnce("line %d has %d columns, the header has %d: farm fills such rows with empty cells; a field that holds a line end needs quotation marks",
			r.line, len(r.cells), len(b.columns))
	}
	r.pad(len(b.columns))
	return nil
}

// cutRemark removes the cells to the right of the table from a row of a sheet. It returns an error if
// they may be values, because the columns need no names.
func (b *tableReader) cutRemark(r *row) error {
	last := len(r.cells)
	if b.typ.Kind == List || b.header == 0 && !b.schema {
		return at(r.line, "has %s in column %d, but the table has %d columns in its first rows: remove the cell, or give its column a name in a header",
			quote(r.cells[last-1].Text), last, len(b.columns))
	}
	b.noteOnce("farm ignores cells to the right of the table, such as %s in row %d, column %d; a name in the header makes them a column",
		quote(r.cells[last-1].Text), r.line, last)
	r.cells = r.cells[:len(b.columns)]
	return nil
}

// record returns a row as the JSON that the function takes.
func (b *tableReader) record(r row) ([]byte, error) {
	b.conv.floats = b.goValues && r.exact == nil
	if b.takesWhole(r.exact) {
		b.conv.use(style{})
		out, err := b.conv.appendJSON(nil, r.exact, b.typ)
		if err != nil {
			return nil, at(r.line, "cannot be read: %w", err)
		}
		return out, nil
	}
	if shapeOf(r.exact) == ObjectShape {
		b.spreadObject(&r)
	}
	switch {
	case b.noFields != nil:
		return nil, b.noFields
	case b.typ.Kind.scalar():
		return b.appendCell(nil, &r, 0)
	case b.typ.Tuple:
		return b.arguments(r)
	case b.typ.Kind == List:
		return b.list(r)
	}
	var err error
	out := []byte{'{'}
	for i := range r.cells {
		col := &b.columns[i]
		if b.omits(&r, i) {
			continue
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		if out, err = b.appendCell(append(out, col.key...), &r, i); err != nil {
			return nil, err
		}
	}
	return append(out, '}'), nil
}

// omits reports whether the object of a row has no key for cell i.
func (b *tableReader) omits(r *row, i int) bool {
	switch col := &b.columns[i]; {
	case col.typ == nil:
		return true
	case r.values != nil && r.values[i] != nil:
		return false
	case col.sparse, b.typ.Kind == Map && col.typ.isOmittedFromMaps(), r.values != nil && col.typ.Optional:
		b.conv.use(col.style)
		return b.conv.lacks(r.cells[i], col.typ)
	}
	return false
}

// list returns a row as a JSON array. Lists of different lengths have numbered columns, and the
// shorter ones end in empty cells.
func (b *tableReader) list(r row) ([]byte, error) {
	n := len(r.cells)
	for b.numbered && (b.header > 0 || b.schema) && n > 0 && (r.cells[n-1] == Cell{} || n == 1 && r.empty() && !b.typ.Elem.isText()) {
		n--
	}
	var err error
	out := []byte{'['}
	for i := range n {
		if i > 0 {
			out = append(out, ',')
		}
		if out, err = b.appendCell(out, &r, i); err != nil {
			return nil, err
		}
	}
	return append(out, ']'), nil
}

// arguments returns a row as a JSON array of arguments, in the order of the parameters.
func (b *tableReader) arguments(r row) ([]byte, error) {
	out := []byte{'['}
	for i := range b.typ.Fields {
		f := &b.typ.Fields[i]
		for j := range b.columns {
			if b.columns[j].typ != f.Type {
				continue
			}
			if i > 0 {
				out = append(out, ',')
			}
			var err error
			if out, err = b.appendCell(out, &r, j); err != nil {
				return nil, err
			}
		}
	}
	return append(out, ']'), nil
}

// appendCell adds the JSON of cell i of a row to out.
func (b *tableReader) appendCell(out []byte, r *row, i int) (_ []byte, err error) {
	c, col := r.cells[i], &b.columns[i]
	b.noteCell(r.line, c, col)
	if col.typ.Kind == Time && col.style.dates == 0 && b.conv.needsOrder(c.Text) {
		b.lookAhead(i)
	}
	b.conv.use(col.style)
	b.noteBorrowedSign(c, col)
	switch {
	case r.values != nil && r.values[i] != nil:
		out, err = b.conv.appendJSON(out, r.values[i], col.typ)
	case c == Cell{} && col.typ.Kind == Bytes && !col.typ.array:
		return append(out, "null"...), nil
	case c.quoted && c.Text == "" && b.marks && col.typ.Kind == String && !col.typ.Quoted && (i > 0 || !r.empty()):
		return append(out, `""`...), nil
	case col.base64 && !b.conv.isMissing(c.Text):
		_, err = base64.StdEncoding.DecodeString(c.Text)
		out = appendText(out, c.Text)
	default:
		out, err = b.conv.appendCell(out, c, col.typ)
	}
	col.style = b.conv.style()
	if err != nil && r.isTotal() && !b.schema {
		return nil, at(r.line, "begins with %s, and column %s cannot be read: remove the line if it holds sums", quote(r.cells[0].Text), quote(col.name))
	}
	if err != nil {
		return nil, at(r.line, "cannot be read: column %s: %w", quote(col.name), err)
	}
	return out, nil
}
