package records

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"farm/internal/tables/scan"
)

// rowReader reads the rows of a table. It returns a row without cells after the last one.
type rowReader interface {
	next() (row, error)
}

// tableReader reads the rows of a table as objects.
type tableReader struct {
	r              *Reader // for its notes
	rows           rowReader
	held           []row // rows that have been read ahead, and are not records yet
	heldErr        error // the error that follows them
	survey         *fileSurvey
	max            int  // largest size of a record
	ragged         bool // rows may lack empty cells at their end
	hasStoredNames bool // the names of the columns are not in a row, and every row is a record
	typ            *Type
	conv           converter
	command        Command // nil unless the records become its arguments
	goValues       bool    // as in ReaderOptions
	need           Need

	header    int // line number of the header; 0: none
	headerRow row
	separator rune
	numbered  bool // the columns are column1, column2 and so on
	columns   []column
	keyBytes  int            // about the size of a record without its values
	twins     [][2]int       // pairs of columns with one name that the work needs; it gets the first
	positions map[string]int // of the columns, by their stored names

	namesArguments   bool // the arguments are the keys of an object, and not a JSON array
	choosesColumns   bool // the work takes columns by their names
	hasMinimalQuotes bool // only cells that need them have quotation marks, so "" differs from no value
	literal          bool // farm may have written the file, so "" in the header is a name
	hasBareCells     bool // some cell has no quotation marks
	hasUnits         bool // the first row has words above numbers
	hasSums          bool // every row with a label such as "Total" is a total, and not only the last

	misfit string          // the cause why the current row does not fit, or ""
	begun  bool            // a row has been classified
	noted  map[string]bool // the formats of the notes that noteOnce has added
}

// column is a column of a table.
type column struct {
	name    string
	stored  string // the name in the file
	key     []byte // the name in JSON and a colon
	field   string // the name of its field, if it has one
	typ     *Type  // nil: the function has no field for this column
	unnamed bool   // the header has no name for it
	sparse  bool   // its empty cells are omitted
	base64  bool   // its texts are bytes in base64
	style   style

	nanoseconds bool // its plain numbers are durations in nanoseconds, from farm 0.11 or earlier
}

func (r *Reader) newTable(rows rowReader, o *ReaderOptions) *tableReader {
	b := &tableReader{r: r, rows: rows, survey: r.survey, max: o.MaxRecord, typ: o.Type, conv: newConverter(o), command: o.Command, goValues: o.GoValues, need: o.need(), noted: map[string]bool{}}
	b.conv.remark = b.noteOnce
	return b
}

// openTable detects the layout of a CSV or TSV file, and returns its scanner.
func (r *Reader) openTable(t *scan.Text, f Format, o *ReaderOptions) (scanner, error) {
	t.SkipTo(o.Header)
	sample, err := t.Sample()
	if err != nil {
		return nil, err
	}
	b, start := r.newTable(nil, o), textSample{bytes.Clone(sample), t.Line(), o.NoQuotes}
	chosen, err := b.chooseReading(start, f, o)
	if err != nil {
		return nil, err
	}
	// Some rules hold only for a file that farm may have written: UTF-8 without a byte-order mark,
	// and with Unix line ends. farm writes a byte-order mark if the first name begins with NUL
	plain := t.IsPlain || bytes.HasPrefix(sample, []byte("\"\x00"))
	asWritten := plain && !bytes.HasSuffix(sample, []byte("\r\n")) // farm may have written it
	t.SkipTo(chosen.firstLine(o.Header))                           // the lines above a table need not be rows
	b.separator, b.rows = chosen.separator, textRows{t.Rows(chosen.separator, o.NoQuotes)}
	names, err := b.readHeader(&chosen, o.Header)
	if err == nil && o.Header == 0 {
		err = b.checkHeader(&chosen)
	}
	if err != nil {
		return nil, err
	}
	rows := b.data(start.split(b.separator, len(sample)))
	switch {
	// Decide for which ambiguous numbers, such as 1.234, the layout implies a decimal point.
	case b.separator == ',' && len(names) > 1:
		b.conv.numbers.usual = allFloats
	case asWritten && (b.separator == '\t' || len(names) == 1):
		b.conv.numbers.usual = shortFloats
	}
	b.learnQuoting(rows)
	b.literal = asWritten && b.hasMinimalQuotes
	if err := b.begin(names, rows, o); err != nil {
		return nil, err
	}
	r.about = b.describe()
	if b.literal {
		b.findNanoseconds(rows)
		return b, b.findBase64(rows)
	}
	return b, nil
}

// data returns the rows below the header.
func (b *tableReader) data(rows []row) []row {
	for len(rows) > 0 && rows[0].line <= b.header {
		rows = rows[1:]
	}
	return rows
}

// begin prepares the reading of records from the names of the columns and the first rows below
// them.
func (b *tableReader) begin(names []Cell, rows []row, o *ReaderOptions) error {
	if err := b.match(names, o.Header > 0); err != nil {
		return err
	}
	for _, c := range b.columns {
		if o.Strict && c.typ == nil && !c.unnamed {
			return at(max(b.header, 1), "has the column %s, but %s has no such field (--strict)", quote(c.name), b.typ.Name)
		}
	}
	if o.KeepAll && b.typ.Kind == Struct {
		b.keepAll(o.Strict)
	}
	for _, col := range b.columns {
		b.keyBytes += len(col.key) + len(`"",`)
	}
	b.learn(rows)
	b.findSparse(rows)
	b.hasSums = findSums(rows)
	b.hasUnits = b.findUnits(withoutEmpty(rows))
	b.noteTrimmedNames(names)
	return nil
}

// findSparse finds the columns whose empty cells are omitted: those without a name. A command
// counts its arguments, so for it these are only the last columns, if they are empty in the first
// rows.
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

// keepAll applies ReaderOptions.KeepAll: the records get the names of the columns as keys, and also
// the columns without a field. It leaves out an extra column whose name differs from a field's only
// in case, because encoding/json would let that column overwrite the field.
func (b *tableReader) keepAll(strict bool) {
	if b.typ.Tuple {
		b.nameArguments()
		return
	}
	var lost []string
	for i := range b.columns {
		col := &b.columns[i]
		switch f := b.typ.field(col.name); {
		case col.typ != nil:
			if f != nil && f.Type == col.typ && f.Tag == "" && !b.typ.renames {
				col.key = append(appendText(nil, col.name), ':')
			}
		case f == nil && !strict:
			col.typ = &Type{Kind: Any}
		case !col.unnamed:
			lost = append(lost, col.name)
		}
	}
	if len(lost) == 0 {
		return
	}
	for i, name := range lost {
		lost[i] = quote(name)
	}
	b.r.note("--with-inputs leaves out %s: another column fills the field with that name", strings.Join(lost, ", "))
}

// match assigns each column its name and the type that the function expects. isStated means that
// the user has named the line of the header, and so accepts that a later column with the same name
// gets a number.
func (b *tableReader) match(names []Cell, isStated bool) error {
	used := map[string]int{}
	for _, c := range names {
		used[c.Text] = 1
	}
	seen := map[string]bool{}
	b.numbered = true
	for i, c := range names {
		col := column{name: c.Text, stored: c.Text, typ: &Type{Kind: Any}}
		// An empty cell in the header is no name. The exception is the first "" in a file that farm
		// may have written, unless the work takes a struct.
		if c.Text == "" && (!c.quoted || !b.literal || seen[""] || b.typ.Kind == Struct) {
			col.unnamed = b.header > 0
			col.name = unusedName(fmt.Sprintf("column%d", i+1), used)
		} else if seen[c.Text] {
			col.name = unusedName(c.Text, used)
		}
		seen[col.name] = true
		b.numbered = b.numbered && col.name == fmt.Sprintf("column%d", i+1)
		col.key = append(appendText(nil, col.name), ':')
		b.columns = append(b.columns, col)
	}
	if b.typ.takesJSON() && len(b.columns) > 1 {
		b.typ = &Type{Kind: Any}
	}
	b.choosesColumns = b.typ.Kind == Struct || (b.command != nil && b.need.ChoosesColumns(b.names()))
	if err := b.matchTypes(); err != nil {
		return err
	}
	if !isStated {
		b.findTwins()
	}
	return nil
}

// names returns the names of the columns.
func (b *tableReader) names() []string {
	names := make([]string, len(b.columns))
	for i, col := range b.columns {
		names[i] = col.name
	}
	return names
}

// findTwins finds the columns that have the name of another one. If the work asks for that name,
// the two must be equal in each row. A work that takes all columns gets both.
func (b *tableReader) findTwins() {
	first := map[string]int{}
	for i, col := range b.columns {
		name := col.stored
		if f := b.typ.field(name); f != nil && !slices.ContainsFunc(b.columns, func(c column) bool { return c.stored == cmp.Or(f.Tag, f.Name) }) {
			name = f.Name // neither "id" nor "Id" is closer to the field ID
		}
		earlier, isTwin := first[name]
		switch {
		case !isTwin:
			first[name] = i
		// The column has no name, or fills a field of its own.
		case name == "", b.typ.Kind == Struct && col.typ != nil:
		case b.typ.Kind == Struct && b.columns[earlier].typ != nil, b.command != nil && b.command.Mentions(name):
			b.twins = append(b.twins, [2]int{earlier, i})
		case b.command == nil && (b.typ.Kind == Any || b.typ.Kind == Map):
			b.noteOnce("a later column with the name of an earlier one gets a number: column %d is %s", i+1, quote(col.name))
		}
	}
}

// checkTwins returns an error if two columns with one name differ in a row.
func (b *tableReader) checkTwins(r *row) error {
	for _, pair := range b.twins {
		if first, second := &b.columns[pair[0]], &b.columns[pair[1]]; r.cells[pair[0]].Text != r.cells[pair[1]].Text {
			return at(r.line, "has different values in the columns %d and %d, which are both called %s: with --header %d that name means the first, and %s the second",
				pair[0]+1, pair[1]+1, quote(first.name), max(b.header, 1), quote(second.name))
		}
	}
	return nil
}

// matchTypes assigns each column the type that the function expects.
func (b *tableReader) matchTypes() error {
	switch b.typ.Kind {
	case Any: // match has given each column the type any
	case Map, List:
		for i := range b.columns {
			b.columns[i].typ = b.typ.Elem
		}
	case Struct:
		return b.matchFields()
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

// findBase64 finds the columns for []byte that hold base64, as farm writes bytes. Without padding,
// base64 cannot be told from words.
func (b *tableReader) findBase64(rows []row) error {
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
			return at(max(b.header, 1), "has the column %s, which can hold base64 or plain text: use a string instead of %s, and convert it", quote(col.name), col.typ.Name)
		}
	}
	return nil
}

// describe describes the layout of the table.
func (b *tableReader) describe() string {
	name := map[rune]string{',': "comma", ';': "semicolon", '\t': "tab", '|': "vertical bar"}[b.separator]
	if name == "" {
		name = quote(string(b.separator))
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
		if err != nil {
			return Record{}, err
		}
		if r.cells == nil {
			return Record{}, io.EOF
		}
		var out []byte
		keep, failure, err := b.admit(&r)
		switch {
		case keep && failure != "":
			out = b.r.failedInput(b.typ, r.line, failure)
		case keep:
			out, err = b.convert(&r)
		}
		if err == nil && len(out) > b.max {
			err = scan.TooLong(r.line, b.max)
		}
		if out != nil || err != nil {
			return Record{out, r.line}, err
		}
	}
}

// convert returns the record of a row, or nil if the user skips it.
func (b *tableReader) convert(r *row) ([]byte, error) {
	if err := b.checkTwins(r); err != nil {
		return nil, err
	}
	b.misfit = ""
	out := b.record(r)
	if r.isVoid() || (r.exact != nil && isNull(r.exact)) {
		out, err := b.convertVoid(r, out)
		b.surveyRow(r, out)
		return out, err
	}
	if b.misfit != "" {
		if keep, _, err := b.r.settleUnfit(unfitRow, r.line, b.misfit); !keep {
			return nil, err
		}
	}
	b.surveyRow(r, out)
	return out, nil
}

// surveyRow adds the cells of a row to the survey, if the row has become a record.
func (b *tableReader) surveyRow(r *row, record []byte) {
	for i := 0; record != nil && b.survey.collects() && i < len(r.cells); i++ {
		b.survey.add(b.columns[i].name, r.cells[i], &b.conv)
	}
}

// convertVoid finishes convert for a row without values. out is the record that its empty cells
// have given. farm writes the result of a failed input, null, as such a row, so the row must not
// pass for real zeros. It becomes a record if the work can see that values are missing, and
// otherwise --rows empty= decides.
func (b *tableReader) convertVoid(r *row, out []byte) ([]byte, error) {
	wasNull := r.exact != nil && isNull(r.exact)
	// A row of only "" is a record of empty texts, and not null.
	hasOnlyTexts := len(r.cells) > 1 && !slices.ContainsFunc(r.cells, func(c Cell) bool { return !c.quoted })
	mayBeNull := wasNull || (r.exact == nil && !b.hasStoredNames && !hasOnlyTexts)
	if !mayBeNull && b.misfit == "" {
		return out, nil
	}
	showsGap := func(c column) bool { return c.typ != nil && c.typ.mayBeNull() }
	hidesGap := b.typ.Kind == Struct && len(b.columns) > 1 && !slices.ContainsFunc(b.columns, showsGap)
	if wasNull || b.misfit != "" || (hidesGap && b.typ.Pointer) {
		out = []byte("null")
	}
	// In a single column, an empty text looks like null.
	isEmptyText := len(b.columns) == 1 && !wasNull && b.misfit == ""
	takesIt := !hidesGap
	if isNull(out) {
		takesIt = b.typ.mayBeNull() || b.typ.takesJSON()
	}
	takesIt = takesIt && b.command == nil
	if _, hasRule := b.r.rowRules[emptyRow]; !hasRule && (takesIt || isEmptyText) {
		return out, nil
	}
	keep, fails, err := b.r.settleUnfit(emptyRow, r.line, noValues)
	switch {
	case fails:
		return b.r.failedInput(b.typ, r.line, noValues), nil
	case keep:
		return out, nil
	}
	return nil, err
}

// hold reads a further row into held, and reports whether there is one.
func (b *tableReader) hold() bool {
	if b.heldErr != nil {
		return false
	}
	r, err := b.rows.next()
	if r.cells == nil {
		b.heldErr = err
		return false
	}
	b.held = append(b.held, r)
	return true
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

// record returns a row as the JSON that the function takes. It sets b.misfit if a value does not
// fit.
func (b *tableReader) record(r *row) []byte {
	b.conv.floats = b.goValues && r.exact == nil
	if b.takesWhole(r.exact) {
		b.conv.use(style{})
		out, err := b.conv.appendJSON(nil, r.exact, b.typ)
		if err != nil {
			b.misfit = "cannot be read: " + err.Error()
			return appendUnfit(nil, b.typ, r.line, b.misfit)
		}
		return out
	}
	if shapeOf(r.exact) == ObjectShape {
		b.spreadObject(r)
	}
	out := make([]byte, 0, r.size+b.keyBytes)
	switch {
	case b.typ.Kind.scalar():
		return b.appendCell(out, r, 0)
	case b.typ.Tuple && !b.namesArguments:
		return b.appendArguments(out, r)
	case b.typ.Kind == List:
		return b.appendList(out, r)
	}
	out = append(out, '{')
	for i := range r.cells {
		if !b.omits(r, i) {
			out = b.appendCell(append(appendKey(out, nil), b.columns[i].key...), r, i)
		}
	}
	return append(out, '}')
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

// appendList appends a row as a JSON array. Lists of different lengths have numbered columns, and
// the shorter ones end in empty cells.
func (b *tableReader) appendList(out []byte, r *row) []byte {
	n := len(r.cells)
	for b.numbered && (b.header > 0 || b.hasStoredNames) && n > 0 && (r.cells[n-1] == Cell{} || (n == 1 && r.empty() && !b.typ.Elem.isText())) {
		n--
	}
	out = append(out, '[')
	for i := range n {
		out = b.appendCell(appendKey(out, nil), r, i)
	}
	return append(out, ']')
}

// appendArguments appends a row as a JSON array of arguments, in the order of the parameters.
func (b *tableReader) appendArguments(out []byte, r *row) []byte {
	out = append(out, '[')
	for _, f := range b.typ.Fields {
		out = appendKey(out, nil)
		if i := slices.IndexFunc(b.columns, func(c column) bool { return c.typ == f.Type }); i >= 0 {
			out = b.appendCell(out, r, i)
		} else {
			out = append(out, "null"...) // --zero has allowed the table to lack this parameter
		}
	}
	return append(out, ']')
}

// appendCell adds the JSON of cell i of a row to out.
func (b *tableReader) appendCell(out []byte, r *row, i int) []byte {
	var err error
	before := out
	c, col := r.cells[i], &b.columns[i]
	b.noteCell(r.line, c, col)
	if col.nanoseconds && isWholeNumber(c.Text) {
		c.Kind, c.Nanoseconds = NumberCell, true
	}
	if col.typ.Kind == Time && col.style.dates == 0 && b.conv.needsOrder(c.Text) {
		b.lookAhead(i)
	}
	b.conv.use(col.style)
	switch {
	case r.values != nil && r.values[i] != nil:
		out, err = b.conv.appendJSON(out, r.values[i], col.typ)
	case c == Cell{} && col.typ.Kind == Bytes && !col.typ.array:
		return append(out, "null"...)
	// In a file that quotes only where needed, "" is an empty text, and not a missing value. A row
	// of only empty cells is different: farm quotes its first cell just to keep the row.
	case c.quoted && c.Text == "" && b.hasMinimalQuotes && col.typ.Kind == String && !col.typ.Quoted && (i > 0 || !r.empty()):
		return append(out, `""`...)
	case col.base64 && !b.conv.isMissing(c.Text):
		_, err = base64.StdEncoding.DecodeString(c.Text)
		out = appendText(out, c.Text)
	default:
		out, err = b.conv.appendCell(out, c, col.typ)
	}
	col.style = b.conv.style()
	if err == nil {
		return out
	}
	cause := fmt.Sprintf("cannot be read: column %s: %v", quote(col.name), err)
	if lack, ok := errors.AsType[*noValueError](err); ok && lack.of == col.typ && b.typ.Kind == Struct {
		cause += ", or " + zeroAdvice(col.field)
	}
	b.misfit = cmp.Or(b.misfit, cause)
	return appendUnfit(before, col.typ, r.line, cause)
}
