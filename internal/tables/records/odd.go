package records

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// This file deals with odd rows: rows that may be no records, such as totals, comments and rows of
// another width. tableReader.admit classifies each row, and Reader.applyRowRule applies the flag
// --rows to its kind.

// oddKind is a kind of rows that may be no records. A reader stops at such a row, unless the user
// has said with --rows whether to keep or to skip its kind.
type oddKind string

const (
	totalsRow  oddKind = "totals"  // sums up other rows
	unitsRow   oddKind = "units"   // has words such as "kg" between the header and numbers
	commentRow oddKind = "comment" // begins with #
	headerRow  oddKind = "header"  // repeats the name of the only column
	shortRow   oddKind = "short"   // has too few cells
	longRow    oddKind = "long"    // has too many cells
	joinedRow  oddKind = "joined"  // is several rows that stray quotation marks have joined
	hiddenRow  oddKind = "hidden"  // is hidden in its workbook
	staleRow   oddKind = "stale"   // has a formula that needs a new calculation
	emptyRow   oddKind = "empty"   // has no values, or is null
	unfitRow   oddKind = "unfit"   // cannot be read by the work
)

// keepEffects has, for each kind, the words with which messages describe --rows KIND=keep. They are
// empty for records that do not fit, which can only be skipped.
var keepEffects = map[oddKind]string{
	totalsRow:  "reads it as a record",
	unitsRow:   "reads it as a record",
	commentRow: "reads them as records",
	headerRow:  "reads them as records",
	shortRow:   "fills them with empty cells",
	longRow:    "drops their further cells",
	joinedRow:  "reads each as one record",
	hiddenRow:  "reads them as records",
	staleRow:   "takes the stored values",
	emptyRow:   "reads them as empty texts and zeros",
	unfitRow:   "",
}

// RowKinds lists the kinds that --rows accepts.
func RowKinds() (names []string) {
	for _, kind := range slices.Sorted(maps.Keys(keepEffects)) {
		names = append(names, string(kind))
	}
	return names
}

// RowRules holds the rules of --rows: true keeps the rows of a kind, and false skips them.
type RowRules map[oddKind]bool

// ParseRowRules returns the rules that the values of --rows state.
func ParseRowRules(values []string) (RowRules, error) {
	rules := RowRules{}
	for _, value := range values {
		for rule := range strings.SplitSeq(value, ",") {
			name, action, _ := strings.Cut(rule, "=")
			effect, isKnown := keepEffects[oddKind(name)]
			switch {
			case !isKnown, action != "skip" && action != "keep":
				return nil, fmt.Errorf("--rows %q is neither KIND=skip nor KIND=keep; the kinds are %s", rule, strings.Join(RowKinds(), ", "))
			case action == "keep" && effect == "":
				return nil, fmt.Errorf("--rows %s is not possible: such records can only be skipped", rule)
			}
			rules[oddKind(name)] = action == "keep"
		}
	}
	return rules, nil
}

// applyRowRule reports whether the user keeps a row of a kind. Without a rule it returns an error
// that begins with the cause.
func (r *Reader) applyRowRule(kind oddKind, line int, cause string) (keep bool, err error) {
	keep, hasRule := r.rowRules[kind]
	switch {
	case hasRule:
		if !keep {
			r.skipped++
		}
		return keep, nil
	case keepEffects[kind] == "":
		return false, errorAt(line, "%s; --rows %s=skip leaves out such records", cause, kind)
	case kind == totalsRow, kind == unitsRow:
		return false, errorAt(line, "%s: --rows %s=skip leaves it out, --rows %[2]s=keep %s", cause, kind, keepEffects[kind])
	}
	return false, errorAt(line, "%s: --rows %s=skip leaves out such rows, --rows %[2]s=keep %s", cause, kind, keepEffects[kind])
}

// applyRowRuleOrFail is applyRowRule for a record that does not fit the work. With
// ReaderOptions.FailsUnfit, a missing rule is no error: keep and fails are true, and the caller
// turns the record into a failed input.
func (r *Reader) applyRowRuleOrFail(kind oddKind, line int, cause string) (keep, fails bool, err error) {
	if keep, err = r.applyRowRule(kind, line, cause); err == nil || !r.failsUnfit {
		return keep, false, err
	}
	if !r.hasFailed {
		r.hasFailed = true
		r.note("line %d %s; each record that does not fit is a failed input", line, cause)
	}
	return true, true, nil
}

// failedInput returns an input that fails, in the place of a whole record of a type.
func (r *Reader) failedInput(t *Type, line int, cause string) []byte {
	if r.command != nil {
		return r.command.FailingInput(fmt.Sprintf("line %d %s", line, cause))
	}
	return appendUnfit(nil, t, line, cause)
}

// appendUnfit appends JSON that cannot be decoded into the type: a string, or a list if the type
// may take a string. Workers of every release fail such an input. The JSON contains the cause, so
// the user sees it in the failed input.
func appendUnfit(b []byte, t *Type, line int, cause string) []byte {
	return appendUnreadable(b, t, fmt.Sprintf("line %d %s", line, cause))
}

// appendUnreadable appends JSON that contains a text, and that the type cannot read.
func appendUnreadable(b []byte, t *Type, text string) []byte {
	mayTakeText := t.isText() || t.Kind == Other || (t.Kind == Struct && t.isImported())
	if mayTakeText {
		return append(appendText(append(b, '['), text), ']')
	}
	return appendText(b, text)
}

// noValues is the cause for an emptyRow.
const noValues = "has no values, as for a failed input of an earlier job"

// admit reports whether a row is a record, and gives it a cell for each column. If the row must
// become a failed input, keep is true and failure is the cause. Without keep, failure has no
// meaning.
func (tr *tableReader) admit(r *row) (keep bool, failure string, err error) {
	// A row that repeats a header of several columns is certainly no record, so it needs no rule.
	if tr.isBlank(r) || (len(tr.columns) > 1 && tr.repeatsHeader(r)) {
		return false, "", nil
	}
	kind, cause := tr.classify(r)
	if kind != "" {
		if keep, err := tr.reader.applyRowRule(kind, r.line, cause); !keep {
			return false, "", err
		}
		r.pad(len(tr.columns))
	}
	kind, cause = tr.classifyWidth(r)
	if kind != "" {
		keep, fails, err := tr.reader.applyRowRuleOrFail(kind, r.line, cause)
		if !keep || fails {
			return keep, cause, err
		}
	}
	r.pad(len(tr.columns))
	r.cells = r.cells[:len(tr.columns)]
	// A long row also loses its values in the last columns without a name, which are sparse.
	for i := len(tr.columns) - 1; kind == longRow && tr.columns[i].sparse && i > 0; i-- {
		r.cells[i] = Cell{}
	}
	return !tr.isBlank(r), "", nil
}

// classify returns the kind of a row that may be no record, and the cause. The kind is empty for an
// ordinary row.
func (tr *tableReader) classify(r *row) (kind oddKind, cause string) {
	isFirst := !tr.hasClassified
	tr.hasClassified = true
	switch {
	case r.marks.IsHidden:
		return hiddenRow, "is hidden or filtered out"
	case r.marks.IsTotal && tr.isLast():
		return totalsRow, "has a formula that sums up its column"
	case r.marks.IsStale:
		return staleRow, "has a formula whose stored value may be wrong, because the workbook asks for a new calculation (a spreadsheet does that when it saves the file)"
	// The row is certainly a record: the file is Parquet, or farm has written the row as one.
	case tr.hasStoredNames, tr.isValueColumn(), tr.isQuotedAsRecord(r):
		return "", ""
	case tr.repeatsHeader(r):
		return headerRow, "repeats the name of the column"
	case r.multilineText != "" && tr.joinsRows(r):
		return joinedRow, "has quotation marks or a carriage return that join several full rows into one (--no-quotes reads the marks as text)"
	case looksLikeComment(r.cells, len(tr.columns)):
		return commentRow, "looks like a comment (" + r.describe() + ")"
	case looksLikeTotal(r.cells) && (tr.hasSums || tr.isLast()):
		return totalsRow, "looks like a row of totals (" + r.describe() + ")"
	case isFirst && tr.hasUnits:
		return unitsRow, fmt.Sprintf("has words above numbers (%s), such as units, or names for --header %d", r.describe(), r.line)
	}
	return "", ""
}

// classifyWidth is like classify for a row that does not have a cell for each column. It first
// drops the empty cells beyond the last column.
func (tr *tableReader) classifyWidth(r *row) (kind oddKind, cause string) {
	width := len(tr.columns)
	for len(r.cells) > width && r.cells[len(r.cells)-1].Text == "" {
		r.cells = r.cells[:len(r.cells)-1]
	}
	switch cells := len(r.cells); {
	// The extra cells are a remark beside a sheet's table, and are dropped.
	case cells > width && tr.ragged && (tr.choosesColumns || tr.hasStoredNames):
		return "", ""
	case cells > width:
		return longRow, fmt.Sprintf("has %d columns, but the table has %d (a cell with the separator needs quotation marks)", cells, width)
	// A row may end early in a ragged table, or before a sparse column, which omits empty cells.
	case cells < width && !tr.ragged && !tr.columns[cells].sparse:
		return shortRow, fmt.Sprintf("has only %d of the %d columns (%s)", cells, width, r.describe())
	case tr.command != nil && !tr.choosesColumns && tr.fillsSparse(r):
		return longRow, "has a value to the right of the table, in a column without a name"
	}
	return "", ""
}

// fillsSparse reports whether a row has a value in a column whose empty cells are omitted.
func (tr *tableReader) fillsSparse(r *row) bool {
	for i, c := range r.cells {
		if c.Text != "" && tr.columns[i].sparse {
			return true
		}
	}
	return false
}

// isBlank reports whether r is an empty row, which is no record. A full row of empty cells with
// quotation marks is a record if the file quotes only where needed, or has only one column.
func (tr *tableReader) isBlank(r *row) bool {
	if tr.hasStoredNames || !r.isEmpty() {
		return false
	}
	isFullAndQuoted := len(r.cells) == len(tr.columns) && slices.ContainsFunc(r.cells, isQuoted)
	quotesHaveMeaning := tr.hasMinimalQuotes || len(tr.columns) <= 1
	return !isFullAndQuoted || !quotesHaveMeaning
}

// isValueColumn reports whether the table is the single column into which farm writes values.
func (tr *tableReader) isValueColumn() bool {
	return len(tr.columns) == 1 && tr.columns[0].name == valueColumn
}

// isQuotedAsRecord reports whether a row has quotation marks around all cells, in a file whose
// other cells do not. A Table marks real records in this way if they look like totals, comments or
// a header.
func (tr *tableReader) isQuotedAsRecord(r *row) bool {
	return tr.hasMinimalQuotes && tr.hasBareCells && !slices.ContainsFunc(r.cells, isBare)
}

// looksOdd reports whether a reader may take the cells of a record for something else.
func looksOdd(cells []Cell, names []string) bool {
	mayJoinRows := func(c Cell) bool {
		return strings.Contains(c.Text, "\n") && (len(cells) == 1 || strings.ContainsAny(c.Text, ",\t"))
	}
	isHeader := slices.EqualFunc(cells, names, func(c Cell, name string) bool { return c.Text == name })
	isOwnColumn := len(names) == 1 && names[0] == valueColumn
	return !isOwnColumn && (isHeader || looksLikeComment(cells, len(names)) || looksLikeTotal(cells) || slices.ContainsFunc(cells, mayJoinRows))
}

// repeatsHeader reports whether a row equals the header, as in files that cat has joined.
func (tr *tableReader) repeatsHeader(r *row) bool {
	names := tr.headerRow.cells
	first, hasMark := strings.CutPrefix(r.cells[0].Text, "\ufeff")
	if hasMark { // the byte-order mark of a joined file has hidden the quotation marks from the parser
		first = strings.Trim(first, `"`)
	}
	if len(names) == 0 || first != names[0].Text {
		return false
	}
	for i := 1; i < max(len(names), len(r.cells)); i++ {
		if cellAt(r.cells, i).Text != cellAt(names, i).Text {
			return false
		}
	}
	// farm quotes a record that equals a header without quotation marks.
	return !tr.isQuotedAsRecord(r) || names[0].quoted
}

// cellAt returns cell i, or an empty cell if there are too few.
func cellAt(cells []Cell, i int) Cell {
	if i < len(cells) {
		return cells[i]
	}
	return Cell{}
}

// looksLikeComment reports whether the cells look like a comment in a table of some width. Values
// such as #fff do not.
func looksLikeComment(cells []Cell, width int) bool {
	first := cells[0].Text
	return strings.HasPrefix(first, "# ") || (strings.HasPrefix(first, "#") && width > 1 && !slices.ContainsFunc(cells[1:], hasText))
}

// totalLabels are the usual labels of a spreadsheet's row of sums.
var totalLabels = []string{"total", "totals", "grand total", "sum"}

// looksLikeTotal reports whether the cells begin like a row of sums, and have a number.
func looksLikeTotal(cells []Cell) bool {
	i := slices.IndexFunc(cells, hasText)
	if i < 0 {
		return false
	}
	label := strings.TrimSuffix(cells[i].Text, ":")
	hasDigit := func(c Cell) bool { return strings.ContainsAny(c.Text, "0123456789") }
	return slices.ContainsFunc(totalLabels, func(s string) bool { return strings.EqualFold(s, label) }) && slices.ContainsFunc(cells[i+1:], hasDigit)
}

// hasTrueTotal reports whether some row with a label such as "Total" really is a total: one of its
// cells is the sum of its column since the previous total, or up to the next total.
func hasTrueTotal(rows []row) bool {
	start := 0
	for i := range rows {
		if !looksLikeTotal(rows[i].cells) {
			continue
		}
		below := rows[i+1:]
		if n := slices.IndexFunc(below, func(r row) bool { return looksLikeTotal(r.cells) }); n >= 0 {
			below = below[:n]
		}
		for column, c := range rows[i].cells {
			if isSumOf(c, rows[start:i], column) || isSumOf(c, below, column) {
				return true
			}
		}
		start = i + 1
	}
	return false
}

// isSumOf reports whether a cell is the sum of several numbers in a column of rows, with one of the
// decimal signs.
func isSumOf(total Cell, rows []row, column int) bool {
	const tolerance = 1e-9 // for the rounding of floats
	return slices.ContainsFunc([]byte{'.', ','}, func(sign byte) bool {
		value := func(c Cell) float64 {
			text, _ := (&decimalTracker{decimal: sign}).toJSON(c.Text, &Type{Kind: Float}) // other cells count as 0
			x, _ := strconv.ParseFloat(text, 64)
			return x
		}
		want, sum, terms := value(total), 0.0, 0
		for i := 0; want != 0 && i < len(rows); i++ {
			x := value(cellAt(rows[i].cells, column))
			sum += x
			terms += boolInt(x != 0)
		}
		return terms > 1 && math.Abs(sum-want) <= tolerance*math.Abs(want)
	})
}

// isLast reports whether the latest row ends its table. Only empty rows, comments, notes of one
// cell and further totals may follow it, up to the end of the file or a repeated header.
func (tr *tableReader) isLast() bool {
	for n := range searchedRows {
		if n == len(tr.held) && !tr.readAhead() {
			return true
		}
		next := &tr.held[n]
		isNote := next.hasHash() || (next.countFilled() <= 1 && !next.hasNumber())
		if !isNote && !next.marks.IsTotal {
			return tr.repeatsHeader(next)
		}
	}
	return true
}

// joinsRows reports whether a row that spans several lines is really several rows, because each
// line would be a full row. That happens if a program does not quote its cells, one text begins
// with a quotation mark, and a later text ends with one.
func (tr *tableReader) joinsRows(r *row) bool {
	hasReturn := func(c Cell) bool { return !c.quoted && strings.Contains(c.Text, "\r") }
	if slices.ContainsFunc(r.cells, hasReturn) {
		return true
	}
	lines := strings.Split(r.multilineText, "\n")
	hasOnePairOfQuotes := strings.Count(r.multilineText, `"`) == 2
	// In a CSV file of one column, each line of any text would be a full row.
	if len(lines) == 1 || !hasOnePairOfQuotes || (len(tr.columns) == 1 && tr.separator != '\t') {
		return false
	}
	first := strings.Split(lines[0], string(tr.separator))
	// If the first line begins with a number, such as an ID, the others must not begin with a word.
	isAlike := func(a, b string) bool {
		a, b = strings.TrimSpace(a), strings.TrimSpace(b)
		return !isAllDigits(a) || b == "" || strings.ContainsAny(b, "0123456789")
	}
	return !slices.ContainsFunc(lines, func(line string) bool {
		cells := strings.Split(line, string(tr.separator))
		isRow := len(cells) == len(tr.columns) && isAlike(first[0], cells[0])
		return !isRow && strings.TrimSpace(line) != ""
	})
}

// learnQuoting finds out from the first rows what quotation marks mean in a CSV or TSV file.
func (tr *tableReader) learnQuoting(rows []row) {
	tr.hasBareCells = slices.ContainsFunc(tr.headerRow.cells, isBare)
	// farm quotes all cells of a first row that looks like units. Leave out such a row, whose
	// quotation marks would seem needless.
	filled := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.isEmpty() })
	if tr.hasBareCells && looksLikeUnits(filled) {
		rows = filled
		if allQuoted := !slices.ContainsFunc(filled[0].cells, isBare); allQuoted {
			rows = filled[1:]
		}
	}
	tr.hasMinimalQuotes = !quotesNeedlessly(rows, tr.headerRow.texts())
	for _, r := range rows {
		tr.hasBareCells = tr.hasBareCells || slices.ContainsFunc(r.cells, isBare)
	}
}

// unitsRows is the number of rows that farm needs to recognize a row of units: that row, with words
// such as "kg", and the rows of numbers below it.
const unitsRows = 3

// looksLikeUnits reports whether beginsWithUnits can be true for some work, judging by the first
// rows with values.
func looksLikeUnits(rows []row) bool {
	return len(rows) >= unitsRows && !slices.ContainsFunc(rows[0].cells, isValue) && rows[0].standsAboveValues(rows[1:unitsRows])
}

// beginsWithUnits reports whether the first of the rows has only words, and one of them stands
// above numbers. A column that the work takes as a string can hold any word.
func (tr *tableReader) beginsWithUnits(rows []row) bool {
	if tr.headerLine == 0 || len(rows) < unitsRows || slices.ContainsFunc(rows[0].cells, isValue) {
		return false
	}
	for i := range min(len(rows[0].cells), len(tr.columns)) {
		t := tr.columns[i].typ
		takesWord := (t != nil && t.Kind == String) || tr.conv.isMissing(rows[0].cells[i].Text) || notFinite(rows[0].cells[i].Text) != ""
		if !takesWord && rows[0].isWordAboveValues(i, rows[1:]) {
			return true
		}
	}
	return false
}
