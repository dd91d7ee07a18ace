package records

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
)

// rowReader reads the rows of a table. It returns a row without cells after the last one.
type rowReader interface {
	next() (row, error)
}

// tableReader reads the rows of a table as objects.
type tableReader struct {
	r       *Reader // for its notes
	rows    rowReader
	max     int  // largest size of a record
	ragged  bool // rows may lack empty cells at their end
	schema  bool // the names of the columns are not in a row, and every row is a record
	typ     *Type
	conv    converter
	header  int // line number of the header; 0: none
	columns []column
	last    row // the latest row that became a record
}

// column is a column of a table.
type column struct {
	name    string
	key     []byte // the name in JSON and a colon
	typ     *Type  // nil: the function has no field for this column
	unnamed bool   // the header has no name for it: empty cells are omitted
}

func (r *Reader) openTable(t *textBuffer, f Format, o *ReaderOptions) (scanner, error) {
	split := &textRows{splitter{o.Separator, o.NoQuotes}, t}
	b := &tableReader{r: r, rows: split, max: o.MaxRecord, typ: o.Type, conv: converter{notation{byte(o.Decimal)}, o.Missing}}
	if line, n, err := t.peekLine(); err == nil {
		if sep, ok := separatorLine(line); ok {
			t.skip(n)
			if split.separator == 0 {
				split.separator = sep
			}
		}
	}
	sample := t.sample()
	if t.err != nil && !t.ended() { // the layout of an incomplete sample may be wrong
		return nil, t.err
	}
	if f == TSV && split.separator == 0 && (o.Format == TSV || bytes.IndexByte(sample, '\t') >= 0) {
		split.separator = '\t'
	}
	if split.separator == 0 && isNumberColumn(sample, o) {
		split.separator = ';'
	}
	if split.separator == 0 {
		sep, err := findSeparator(sample, t.line, o.NoQuotes)
		if err != nil {
			return nil, err
		}
		split.separator = sep
	}
	rows, _ := split.sampleRows(sample, t.line)
	names, err := b.names(rows, o.Header)
	if err != nil {
		return nil, err
	}
	if err := b.begin(names, rows, o); err != nil {
		return nil, err
	}
	r.about = b.describe(split.separator)
	return b, nil
}

// begin prepares the reading of records from the names of the columns and the first rows.
func (b *tableReader) begin(names []Cell, rows []row, o *ReaderOptions) error {
	if err := b.match(names); err != nil {
		return err
	}
	for _, c := range b.columns {
		if o.Strict && c.typ == nil && !c.unnamed {
			return at(max(b.header, 1), "has the column %s, but %s has no such field (--strict)", quote(c.name), b.typ.Name)
		}
	}
	b.learn(rows)
	return nil
}

// names reads the header and returns the names of the columns.
func (b *tableReader) names(rows []row, line int) ([]Cell, error) {
	if line == NoHeader {
		cells, _ := width(rows)
		return make([]Cell, cells), nil
	}
	if line == 0 {
		h, err := findHeader(rows, func(name string) bool { return b.typ.Kind == Struct && b.typ.field(name) != nil })
		if err != nil {
			return nil, err
		}
		if line = h.line; line > h.first {
			b.r.notes = append(b.r.notes, fmt.Sprintf("the table begins on line %d, below a title (--header %d takes the first line as the header)", line, h.first))
		}
	}
	for {
		r, err := b.rows.next()
		switch {
		case err != nil:
			return nil, err
		case r.cells == nil && line > 0:
			return nil, fmt.Errorf("has no row that begins on line %d (--header)", line)
		case r.cells == nil:
			return nil, nil
		case r.line == line, line == 0 && !r.empty(): // the sample may end in the header
			b.header = r.line
			return r.cells, nil
		}
	}
}

// match assigns each column its name and the type that the function expects.
func (b *tableReader) match(names []Cell) error {
	used := map[string]bool{}
	for _, c := range names {
		used[c.Text] = true
	}
	seen := map[string]bool{}
	for i, c := range names {
		col := column{name: c.Text, typ: &Type{Kind: Any}}
		if c.Text == "" {
			col.unnamed = b.header > 0
			col.name = unusedName(fmt.Sprintf("column%d", i+1), used)
		} else if seen[c.Text] {
			col.name = unusedName(c.Text, used)
			b.r.notes = append(b.r.notes, fmt.Sprintf("two columns are called %s: column %d is %s here", quote(c.Text), i+1, quote(col.name)))
		}
		seen[col.name] = true
		col.key = append(appendText(nil, col.name), ':')
		b.columns = append(b.columns, col)
	}
	switch b.typ.Kind {
	case Any:
	case Map, List:
		for i := range b.columns {
			b.columns[i].typ = b.typ.Elem
		}
	case Struct:
		return b.matchFields()
	default:
		if !b.typ.Kind.scalar() || len(b.columns) > 1 {
			return at(max(b.header, 1), "begins a table of %d columns, and the function takes %s: a row needs a struct, a map or any", len(b.columns), b.typ.Name)
		}
		for i := range b.columns {
			b.columns[i].typ = b.typ
		}
	}
	return nil
}

// unusedName returns an unused column name based on name, and marks it as used.
func unusedName(name string, used map[string]bool) string {
	out := name
	for n := 2; used[out]; n++ {
		out = fmt.Sprintf("%s_%d", name, n)
	}
	used[out] = true
	return out
}

// matchFields assigns columns to the fields of a struct, or to parameters.
func (b *tableReader) matchFields() error {
	if len(b.columns) == 0 {
		return nil
	}
	filled := map[*Field]bool{}
	for i := range b.columns {
		b.columns[i].typ = nil
	}
	for _, exact := range []bool{true, false} { // exact matches have priority
		for i := range b.columns {
			col := &b.columns[i]
			f := b.typ.field(col.name)
			if f == nil || filled[f] || col.typ != nil || exact && f.Name != col.name {
				continue
			}
			filled[f] = true
			col.typ, col.key = f.Type, append(appendText(nil, f.Name), ':')
		}
	}
	for _, c := range b.columns {
		if c.typ == nil && slices.ContainsFunc(b.typ.Private, func(name string) bool { return strings.EqualFold(name, c.name) }) {
			return at(max(b.header, 1), "has the column %s, but its field is not exported: begin the name of the field with a capital letter", quote(c.name))
		}
	}
	var missing []string
	for i := range b.typ.Fields {
		if f := &b.typ.Fields[i]; !filled[f] {
			missing = append(missing, f.Name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	names := make([]string, len(b.columns))
	for i, c := range b.columns {
		names[i] = c.name
	}
	what := fmt.Sprintf("no column is called %s; the columns are %s", strings.Join(missing, ", "), quote(strings.Join(names, ", ")))
	if !b.typ.Tuple {
		what += suggestTag(missing, names)
	}
	if b.typ.Tuple || len(filled) == 0 {
		return at(max(b.header, 1), "is the header of a table: %s", what)
	}
	b.r.notes = append(b.r.notes, what)
	return nil
}

// suggestTag returns advice for the first field whose name differs from the name of a column only
// in spaces, punctuation and case. It returns "" if there is no such field.
func suggestTag(fields, columns []string) string {
	for _, column := range columns {
		words := strings.FieldsFunc(column, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
		for _, field := range fields {
			if strings.EqualFold(field, strings.Join(words, "")) {
				return fmt.Sprintf("; give %s the tag `json:%q`", field, column)
			}
		}
	}
	return ""
}

// totalLabels are the usual first cells of a spreadsheet's row of sums.
var totalLabels = []string{"total", "totals", "grand total", "sum"}

// noteTotal warns if the last row seems to hold sums, which a job would count a second time.
func (b *tableReader) noteTotal() {
	if r := b.last; !b.schema && len(r.cells) > 1 && slices.Contains(totalLabels, strings.ToLower(strings.TrimSuffix(r.cells[0].Text, ":"))) {
		b.r.notes = append(b.r.notes, fmt.Sprintf("line %d begins with %s, and farm reads it as a record: remove the line if it holds sums", r.line, quote(r.cells[0].Text)))
	}
	b.last = row{}
}

// learn determines the decimal sign from the numbers in the first rows.
func (b *tableReader) learn(rows []row) {
	for _, r := range rows {
		if r.line <= b.header {
			continue
		}
		for i, c := range r.cells {
			if c.Kind == TextCell && i < len(b.columns) && b.columns[i].typ != nil && (b.columns[i].typ.Kind == Integer || b.columns[i].typ.Kind == Float) {
				b.conv.numbers.learn(c.Text)
			}
		}
	}
}

// describe describes the layout of the table.
func (b *tableReader) describe(separator rune) string {
	name := map[rune]string{',': "comma", ';': "semicolon", '\t': "tab", '|': "vertical bar"}[separator]
	if name == "" {
		name = quote(string(separator))
	}
	out := fmt.Sprintf("table of %d columns, separated by %s", len(b.columns), name)
	if len(b.columns) == 1 {
		out = "table of one column"
	}
	if b.conv.numbers.decimal != 0 {
		out += fmt.Sprintf(", decimal sign %c", b.conv.numbers.decimal)
	}
	if b.header > 0 {
		return out + fmt.Sprintf(", header on line %d", b.header)
	}
	return out + ", without header"
}

func (b *tableReader) next() (Record, error) {
	for {
		r, err := b.rows.next()
		switch {
		case err != nil:
			return Record{}, err
		case r.cells == nil:
			b.noteTotal()
			return Record{}, io.EOF
		case r.empty() && !b.schema && !(len(b.columns) == 1 && r.cells[0].quoted):
			continue
		}
		if err := b.checkWidth(&r); err != nil {
			return Record{}, err
		}
		b.last = r
		out, err := b.record(r)
		if err == nil && len(out) > b.max {
			err = tooLong(r.line, b.max)
		}
		return Record{out, r.line}, err
	}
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
	than := "the header"
	if b.header == 0 {
		than = "the table"
	}
	return at(r.line, "has %d columns, %s has %d: a field that holds the separator or a line end needs quotation marks", len(r.cells), than, n)
}

// record returns a row as the JSON that the function takes.
func (b *tableReader) record(r row) ([]byte, error) {
	var err error
	if b.typ.Kind.scalar() {
		out, err := b.conv.appendCell(nil, r.cells[0], b.typ)
		return out, b.columnError(r.line, 0, err)
	}
	if b.typ.Tuple {
		return b.arguments(r)
	}
	list := b.typ.Kind == List
	out := []byte{'{'}
	if list {
		out[0] = '['
	}
	for i, c := range r.cells {
		col := &b.columns[i]
		if col.typ == nil || b.conv.isMissing(c.Text) && !list && (col.unnamed || b.typ.Kind == Map && col.typ.Kind != Any && col.typ.Kind != String && !col.typ.Pointer) {
			continue
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		if !list {
			out = append(out, col.key...)
		}
		if out, err = b.conv.appendCell(out, c, col.typ); err != nil {
			return nil, b.columnError(r.line, i, err)
		}
	}
	if list {
		return append(out, ']'), nil
	}
	return append(out, '}'), nil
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
			if out, err = b.conv.appendCell(out, r.cells[j], f.Type); err != nil {
				return nil, b.columnError(r.line, j, err)
			}
		}
	}
	return append(out, ']'), nil
}

func (b *tableReader) columnError(line, column int, err error) error {
	if err == nil {
		return nil
	}
	return at(line, "cannot be read: column %s: %w", quote(b.columns[column].name), err)
}
