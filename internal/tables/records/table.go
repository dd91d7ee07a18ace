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

// tableReader reads the rows of a table as records. openTable or openSource finds the header, and
// prepare matches the columns with the type of the work. Then next takes each row through admit,
// which refuses odd rows, and through convert, which builds its JSON.
type tableReader struct {
	reader         *Reader // for its notes
	rows           rowReader
	held           []row // rows that have been read ahead, and are not records yet
	heldErr        error // the error that follows them
	survey         *fileSurvey
	maxRecord      int  // largest size of a record
	ragged         bool // rows may lack empty cells at their end
	hasStoredNames bool // the names of the columns are not in a row, and every row is a record
	typ            *Type
	conv           converter
	command        Command // nil unless the records become its arguments
	goValues       bool    // as in ReaderOptions
	need           Need

	headerLine int // line number of the header; 0: none
	headerRow  row
	separator  rune
	numbered   bool // the columns are column1, column2 and so on
	columns    []column
	keyBytes   int            // about the size of a record without its values
	duplicates [][2]int       // pairs of columns with one name that the work needs; it gets the first
	positions  map[string]int // of the columns, by their stored names

	namesArguments   bool // the arguments are the keys of an object, and not a JSON array
	choosesColumns   bool // the work takes columns by their names
	hasMinimalQuotes bool // only cells that need them have quotation marks, so "" differs from no value
	mayBeFromFarm    bool // farm may have written the file, or it stores its names, so "" in the header is a name
	hasBareCells     bool // some cell has no quotation marks
	hasUnits         bool // the first row has words above numbers
	hasSums          bool // every row with a label such as "Total" is a total, and not only the last

	misfit        string          // the cause why the current row does not fit, or ""
	hasClassified bool            // a row has been classified
	noted         map[string]bool // the formats of the notes that noteOnce has added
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
	tr := &tableReader{
		reader: r, rows: rows, survey: r.survey, maxRecord: o.MaxRecord, typ: o.Type, conv: newConverter(o),
		command: o.Command, goValues: o.GoValues, need: o.need(), noted: map[string]bool{},
	}
	tr.conv.addNote = tr.noteOnce
	return tr
}

// openTable detects the layout of a CSV or TSV file, and returns its scanner.
func (r *Reader) openTable(text *scan.Text, format Format, o *ReaderOptions) (scanner, error) {
	text.SkipTo(o.Header)
	sample, err := text.Sample()
	if err != nil {
		return nil, err
	}
	tr := r.newTable(nil, o) // its rows follow once the separator is known
	start := textSample{text: bytes.Clone(sample), line: text.Line(), noQuotes: o.NoQuotes}
	guess, err := tr.chooseLayout(start, format, o)
	if err != nil {
		return nil, err
	}
	// Some rules hold only for a file that farm may have written: UTF-8 without a byte-order mark,
	// and with Unix line ends. But farm does write that mark if the first name begins with NUL.
	plain := text.IsPlain || bytes.HasPrefix(sample, []byte("\"\x00"))
	mayBeFromFarm := plain && !bytes.HasSuffix(sample, []byte("\r\n"))
	text.SkipTo(guess.firstLine(o.Header)) // the lines above a table need not be rows
	tr.separator = guess.separator
	tr.rows = textRows{text.Rows(guess.separator, o.NoQuotes)}
	names, err := tr.readHeader(&guess, o.Header)
	if err == nil && o.Header == 0 {
		err = tr.checkHeader(&guess)
	}
	if err != nil {
		return nil, err
	}
	rows := tr.dataRows(start.split(tr.separator, len(sample))) // all rows of the sample
	// Decide for which ambiguous numbers, such as 1.234, the layout implies a decimal point.
	switch {
	case tr.separator == ',' && len(names) > 1:
		tr.conv.numbers.assumesPointIn = allFloats
	case mayBeFromFarm && (tr.separator == '\t' || len(names) == 1):
		tr.conv.numbers.assumesPointIn = shortFloats
	}
	tr.learnQuoting(rows)
	tr.mayBeFromFarm = mayBeFromFarm && tr.hasMinimalQuotes
	if err := tr.prepare(names, rows, o); err != nil {
		return nil, err
	}
	r.layout = tr.describe()
	if tr.mayBeFromFarm {
		tr.findNanoseconds(rows)
		return tr, tr.findBase64(rows)
	}
	return tr, nil
}

// dataRows returns the rows below the header.
func (tr *tableReader) dataRows(rows []row) []row {
	for len(rows) > 0 && rows[0].line <= tr.headerLine {
		rows = rows[1:]
	}
	return rows
}

// prepare sets up the reading of records from the names of the columns and the first rows below
// them.
func (tr *tableReader) prepare(names []Cell, rows []row, o *ReaderOptions) error {
	if err := tr.makeColumns(names, o.Header > 0); err != nil {
		return err
	}
	for _, c := range tr.columns {
		if o.Strict && c.typ == nil && !c.unnamed {
			return errorAt(max(tr.headerLine, 1), "has the column %s, but %s has no such field (--strict)", quote(c.name), tr.typ.Name)
		}
	}
	if o.KeepAll && tr.typ.Kind == Struct {
		tr.keepAll(o.Strict)
	}
	for _, col := range tr.columns {
		tr.keyBytes += len(col.key) + len(`"",`)
	}
	tr.learnStyles(rows)
	tr.findSparse(rows)
	tr.hasSums = hasTrueTotal(rows)
	tr.hasUnits = tr.beginsWithUnits(withoutEmpty(rows))
	tr.noteTrimmedNames(names)
	return nil
}

// findSparse finds the columns whose empty cells are omitted: those without a name. A command
// counts its arguments, so for it these are only the last columns, if they are empty in the first
// rows.
func (tr *tableReader) findSparse(rows []row) {
	for i := len(tr.columns) - 1; i >= 0; i-- {
		col := &tr.columns[i]
		hasValue := func(r row) bool { return i < len(r.cells) && r.cells[i].Text != "" }
		isArgument := !col.unnamed || slices.ContainsFunc(rows, hasValue)
		if tr.command != nil && isArgument {
			return
		}
		col.sparse = col.unnamed
	}
}

// keepAll applies ReaderOptions.KeepAll: the records get the names of the columns as keys, and also
// the columns without a field. It leaves out an extra column whose name differs from a field's only
// in case, because encoding/json would let that column overwrite the field.
func (tr *tableReader) keepAll(strict bool) {
	if tr.typ.Tuple {
		tr.nameArguments()
		return
	}
	var lost []string
	for i := range tr.columns {
		col := &tr.columns[i]
		switch f := tr.typ.field(col.name); {
		case col.typ != nil:
			// The key can keep the spelling of the column if encoding/json finds the field by it.
			if f != nil && f.Type == col.typ && f.Tag == "" && !tr.typ.hasTags {
				col.key = keyWithColon(col.name)
			}
		case f == nil && !strict: // an extra column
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
	tr.reader.note("--with-inputs leaves out %s: another column fills the field with that name", strings.Join(lost, ", "))
}

// makeColumns assigns each column its name and the type that the function expects. isStated means
// that the user has named the line of the header, and so accepts that a later column with the same
// name gets a number.
func (tr *tableReader) makeColumns(names []Cell, isStated bool) error {
	used := map[string]int{}
	for _, c := range names {
		used[c.Text] = 1
	}
	seen := map[string]bool{}
	tr.numbered = true
	for i, c := range names {
		col := column{name: c.Text, stored: c.Text, typ: &Type{Kind: Any}}
		// An empty cell in the header is no name. The exception is the first "" in a file that farm
		// may have written, unless the work takes a struct.
		isEmptyName := c.quoted && tr.mayBeFromFarm && !seen[""] && tr.typ.Kind != Struct
		if c.Text == "" && !isEmptyName {
			col.unnamed = tr.headerLine > 0
			col.name = unusedName(ListColumn(i), used)
		} else if seen[c.Text] {
			col.name = unusedName(c.Text, used)
		}
		seen[col.name] = true
		tr.numbered = tr.numbered && col.name == ListColumn(i)
		col.key = keyWithColon(col.name)
		tr.columns = append(tr.columns, col)
	}
	// A type that reads its own JSON gets a row of several columns as an object.
	if tr.typ.readsOwnJSON() && len(tr.columns) > 1 {
		tr.typ = &Type{Kind: Any}
	}
	tr.choosesColumns = tr.typ.Kind == Struct || (tr.command != nil && tr.need.ChoosesColumns(tr.names()))
	if err := tr.matchTypes(); err != nil {
		return err
	}
	if !isStated {
		tr.findDuplicates()
	}
	return nil
}

// names returns the names of the columns.
func (tr *tableReader) names() []string {
	names := make([]string, len(tr.columns))
	for i, col := range tr.columns {
		names[i] = col.name
	}
	return names
}

// findDuplicates finds the columns that have the name of another one. If the work asks for that
// name, the two must be equal in each row. A work that takes all columns gets both.
func (tr *tableReader) findDuplicates() {
	first := map[string]int{}
	for i, col := range tr.columns {
		name := col.stored
		if f := tr.typ.field(name); f != nil && !slices.ContainsFunc(tr.columns, func(c column) bool { return c.stored == cmp.Or(f.Tag, f.Name) }) {
			name = f.Name // no column has the exact name, so "id" and "Id" both mean the field ID
		}
		earlier, isDuplicate := first[name]
		switch {
		case !isDuplicate:
			first[name] = i
		case name == "", tr.typ.Kind == Struct && col.typ != nil: // it has no name, or a field of its own
			continue
		case tr.typ.Kind == Struct && tr.columns[earlier].typ != nil, tr.command != nil && tr.command.Mentions(name):
			tr.duplicates = append(tr.duplicates, [2]int{earlier, i})
		case tr.command == nil && (tr.typ.Kind == Any || tr.typ.Kind == Map):
			tr.noteOnce("a later column with the name of an earlier one gets a number: column %d is %s", i+1, quote(col.name))
		}
	}
}

// checkDuplicates returns an error if two columns with one name differ in a row.
func (tr *tableReader) checkDuplicates(r *row) error {
	for _, pair := range tr.duplicates {
		first, second := pair[0], pair[1]
		if r.cells[first].Text != r.cells[second].Text {
			return errorAt(r.line, "has different values in the columns %d and %d, which are both called %s: with --header %d that name means the first, and %s the second",
				first+1, second+1, quote(tr.columns[first].name), max(tr.headerLine, 1), quote(tr.columns[second].name))
		}
	}
	return nil
}

// matchTypes assigns each column the type that the function expects.
func (tr *tableReader) matchTypes() error {
	switch tr.typ.Kind {
	case Any: // makeColumns has given each column the type any
	case Map, List:
		for i := range tr.columns {
			tr.columns[i].typ = tr.typ.Elem
		}
	case Struct:
		return tr.matchFields()
	default:
		if !tr.typ.Kind.isScalar() || len(tr.columns) > 1 {
			return errorAt(max(tr.headerLine, 1), "begins a %s, and the function takes %s: a row needs a struct, a map or any", tableOf(len(tr.columns)), tr.typ.Name)
		}
		for i := range tr.columns {
			tr.columns[i].typ = tr.typ
		}
	}
	return nil
}

// unusedName returns name if it is free, and otherwise name_2, name_3 and so on. It adds the result
// to used, which has 1 for a name that is taken, or else the highest number that was tried for it.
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
func (tr *tableReader) findBase64(rows []row) error {
	for i := range tr.columns {
		col := &tr.columns[i]
		if col.typ == nil || col.typ.Kind != Bytes || col.typ.isArray {
			continue
		}
		allValid, hasValue, hasPadding := true, false, false
		for _, r := range rows {
			if text := cellAt(r.cells, i).Text; text != "" {
				_, err := base64.StdEncoding.Strict().DecodeString(text)
				allValid = allValid && err == nil
				hasValue = true
				hasPadding = hasPadding || strings.HasSuffix(text, "=")
			}
		}
		col.base64 = allValid && hasPadding
		if col.base64 {
			tr.reader.note("column %s holds base64, so %s gets the decoded bytes; a string gets the text", quote(col.name), col.typ.Name)
		} else if allValid && hasValue {
			return errorAt(max(tr.headerLine, 1), "has the column %s, which can hold base64 or plain text: use a string instead of %s, and convert it", quote(col.name), col.typ.Name)
		}
	}
	return nil
}

// describe describes the layout of the table.
func (tr *tableReader) describe() string {
	name := map[rune]string{',': "comma", ';': "semicolon", '\t': "tab", '|': "vertical bar"}[tr.separator]
	if name == "" {
		name = quote(string(tr.separator))
	}
	out := tableOf(len(tr.columns))
	if len(tr.columns) != 1 {
		out += ", separated by " + name
	}
	if sign := cmp.Or(tr.conv.numbers.flag, tr.conv.numbers.shown.only()); sign != 0 {
		out += fmt.Sprintf(", decimal sign %c", sign)
	}
	if tr.headerLine > 0 {
		return out + fmt.Sprintf(", header on line %d", tr.headerLine)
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

func (tr *tableReader) next() (Record, error) {
	for {
		r, err := tr.nextRow()
		if err != nil {
			return Record{}, err
		}
		if r.cells == nil {
			return Record{}, io.EOF
		}
		var out []byte
		keep, failure, err := tr.admit(&r)
		switch {
		case keep && failure != "":
			out = tr.reader.failedInput(tr.typ, r.line, failure)
		case keep:
			out, err = tr.convert(&r)
		}
		if err == nil && len(out) > tr.maxRecord {
			err = scan.TooLong(r.line, tr.maxRecord)
		}
		if out != nil || err != nil {
			return Record{JSON: out, Line: r.line}, err
		}
	}
}

// convert returns the record of a row, or nil if the user skips it.
func (tr *tableReader) convert(r *row) ([]byte, error) {
	if err := tr.checkDuplicates(r); err != nil {
		return nil, err
	}
	tr.misfit = ""
	out := tr.buildRecord(r)
	if r.isVoid() || (r.original != nil && isNull(r.original)) {
		out, err := tr.convertVoid(r, out)
		tr.surveyRow(r, out)
		return out, err
	}
	if tr.misfit != "" {
		if keep, _, err := tr.reader.applyRowRuleOrFail(unfitRow, r.line, tr.misfit); !keep {
			return nil, err
		}
	}
	tr.surveyRow(r, out)
	return out, nil
}

// surveyRow adds the cells of a row to the survey, if the row has become a record.
func (tr *tableReader) surveyRow(r *row, record []byte) {
	if record == nil || !tr.survey.collects() {
		return
	}
	for i := range r.cells {
		tr.survey.add(tr.columns[i].name, r.cells[i], &tr.conv)
	}
}

// convertVoid finishes convert for a row without values. out is the record that its empty cells
// have given. farm writes the result of a failed input, null, as such a row, so the row must not
// pass for real zeros. It becomes a record if the work can see that values are missing, and
// otherwise --rows empty= decides.
func (tr *tableReader) convertVoid(r *row, out []byte) ([]byte, error) {
	wasNull := r.original != nil && isNull(r.original)
	// A row of only "" is a record of empty texts, and not null.
	hasOnlyTexts := len(r.cells) > 1 && !slices.ContainsFunc(r.cells, func(c Cell) bool { return !c.quoted })
	mayBeNull := wasNull || (r.original == nil && !tr.hasStoredNames && !hasOnlyTexts)
	if !mayBeNull && tr.misfit == "" {
		return out, nil
	}
	showsGap := func(c column) bool { return c.typ != nil && c.typ.mayBeNull() }
	// A struct hides the gap if none of its columns can be null: the work would see only zeros.
	hidesGap := tr.typ.Kind == Struct && len(tr.columns) > 1 && !slices.ContainsFunc(tr.columns, showsGap)
	if wasNull || tr.misfit != "" || (hidesGap && tr.typ.Pointer) {
		out = []byte("null")
	}
	// In a single column, an empty text looks like null.
	isEmptyText := len(tr.columns) == 1 && !wasNull && tr.misfit == ""
	workSeesGap := !hidesGap
	if isNull(out) {
		workSeesGap = tr.typ.mayBeNull() || tr.typ.readsOwnJSON()
	}
	workSeesGap = workSeesGap && tr.command == nil
	if _, hasRule := tr.reader.rowRules[emptyRow]; !hasRule && (workSeesGap || isEmptyText) {
		return out, nil
	}
	keep, fails, err := tr.reader.applyRowRuleOrFail(emptyRow, r.line, noValues)
	switch {
	case fails:
		return tr.reader.failedInput(tr.typ, r.line, noValues), nil
	case keep:
		return out, nil
	}
	return nil, err
}

// readAhead reads a further row into held, and reports whether there is one.
func (tr *tableReader) readAhead() bool {
	if tr.heldErr != nil {
		return false
	}
	r, err := tr.rows.next()
	if r.cells == nil {
		tr.heldErr = err
		return false
	}
	tr.held = append(tr.held, r)
	return true
}

func (tr *tableReader) nextRow() (row, error) {
	if len(tr.held) > 0 {
		r := tr.held[0]
		tr.held = tr.held[1:]
		return r, nil
	}
	if tr.heldErr != nil {
		return row{}, tr.heldErr
	}
	return tr.rows.next()
}

// buildRecord returns a row as the JSON that the function takes. It sets tr.misfit if a value does
// not fit.
func (tr *tableReader) buildRecord(r *row) []byte {
	tr.conv.anyGetsFloats = tr.goValues && r.original == nil
	if tr.takesWhole(r.original) {
		tr.conv.setStyle(style{})
		out, err := tr.conv.appendJSON(nil, r.original, tr.typ)
		if err != nil {
			tr.misfit = "cannot be read: " + err.Error()
			return appendUnfit(nil, tr.typ, r.line, tr.misfit)
		}
		return out
	}
	if shapeOf(r.original) == ObjectShape {
		tr.spreadObject(r)
	}
	out := make([]byte, 0, r.size+tr.keyBytes)
	switch {
	case tr.typ.Kind.isScalar():
		return tr.appendCell(out, r, 0)
	case tr.typ.Tuple && !tr.namesArguments:
		return tr.appendArguments(out, r)
	case tr.typ.Kind == List:
		return tr.appendList(out, r)
	}
	out = append(out, '{')
	for i := range r.cells {
		if !tr.omits(r, i) {
			out = tr.appendCell(append(appendKey(out, nil), tr.columns[i].key...), r, i)
		}
	}
	return append(out, '}')
}

// omits reports whether the object of a row has no key for cell i.
func (tr *tableReader) omits(r *row, i int) bool {
	switch col := &tr.columns[i]; {
	case col.typ == nil:
		return true
	case r.values != nil && r.values[i] != nil: // the original record has the key
		return false
	// An empty cell has no key in a column without a name, in a map that has no value for it,
	// and for an optional field that the original record lacks.
	case col.sparse, tr.typ.Kind == Map && col.typ.isOmittedFromMaps(), r.values != nil && col.typ.Optional:
		tr.conv.setStyle(col.style)
		return tr.conv.isMissingCell(r.cells[i], col.typ)
	}
	return false
}

// appendList appends a row as a JSON array. Lists of different lengths have numbered columns, and
// the shorter ones end in empty cells.
func (tr *tableReader) appendList(out []byte, r *row) []byte {
	n := len(r.cells)
	if tr.numbered && (tr.headerLine > 0 || tr.hasStoredNames) {
		for n > 0 && r.cells[n-1] == (Cell{}) {
			n--
		}
		// farm writes an empty list as one "", which is an element only in a list of texts.
		if n == 1 && r.isEmpty() && !tr.typ.Elem.isText() {
			n = 0
		}
	}
	out = append(out, '[')
	for i := range n {
		out = tr.appendCell(appendKey(out, nil), r, i)
	}
	return append(out, ']')
}

// appendArguments appends a row as a JSON array of arguments, in the order of the parameters.
func (tr *tableReader) appendArguments(out []byte, r *row) []byte {
	out = append(out, '[')
	for _, f := range tr.typ.Fields {
		out = appendKey(out, nil)
		// Each parameter has its own *Type, so the pointer identifies its column.
		if i := slices.IndexFunc(tr.columns, func(c column) bool { return c.typ == f.Type }); i >= 0 {
			out = tr.appendCell(out, r, i)
		} else {
			out = append(out, "null"...) // --zero has allowed the table to lack this parameter
		}
	}
	return append(out, ']')
}

// appendCell adds the JSON of cell i of a row to out. If the cell does not fit, it sets tr.misfit,
// and adds JSON that makes the input fail.
func (tr *tableReader) appendCell(out []byte, r *row, i int) []byte {
	var err error
	before := out
	cell, col := r.cells[i], &tr.columns[i]
	tr.noteCell(r.line, cell, col)
	if col.nanoseconds && isWholeNumber(cell.Text) {
		cell.Kind, cell.Nanoseconds = NumberCell, true
	}
	if col.typ.Kind == Time && col.style.dates == 0 && tr.conv.needsOrder(cell.Text) {
		tr.findDateOrder(i)
	}
	tr.conv.setStyle(col.style)
	switch {
	case r.values != nil && r.values[i] != nil:
		out, err = tr.conv.appendJSON(out, r.values[i], col.typ)
	case cell == Cell{} && col.typ.Kind == Bytes && !col.typ.isArray:
		return append(out, "null"...)
	// In a file that quotes only where needed, "" is an empty text, and not a missing value. A row
	// of only empty cells is different: farm quotes its first cell just to keep the row.
	case cell.quoted && cell.Text == "" && tr.hasMinimalQuotes && col.typ.Kind == String && !col.typ.Quoted && (i > 0 || !r.isEmpty()):
		return append(out, `""`...)
	case col.base64 && !tr.conv.isMissing(cell.Text):
		_, err = base64.StdEncoding.DecodeString(cell.Text)
		out = appendText(out, cell.Text)
	default:
		out, err = tr.conv.appendCell(out, cell, col.typ)
	}
	col.style = tr.conv.style()
	if err == nil {
		return out
	}
	cause := fmt.Sprintf("cannot be read: column %s: %v", quote(col.name), err)
	if lack, ok := errors.AsType[*noValueError](err); ok && lack.of == col.typ && tr.typ.Kind == Struct {
		cause += ", or " + zeroAdvice(col.field)
	}
	tr.misfit = cmp.Or(tr.misfit, cause)
	return appendUnfit(before, col.typ, r.line, cause)
}
