package records

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// oddKind is a kind of rows that may be no records. A reader stops at such a row, unless the user
// has said with --rows whether to keep or to skip its kind.
type oddKind string

const (
	totalsRow  oddKind = "totals"
	unitsRow   oddKind = "units"
	commentRow oddKind = "comment"
	headerRow  oddKind = "header"
	shortRow   oddKind = "short"
	longRow    oddKind = "long"
	joinedRow  oddKind = "joined"
	hiddenRow  oddKind = "hidden"
	staleRow   oddKind = "stale"
	emptyRow   oddKind = "empty"
	unfitRow   oddKind = "unfit"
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

// settle reports whether the user keeps a row of a kind. Without a rule it returns an error that
// begins with the cause.
func (r *Reader) settle(kind oddKind, line int, cause string) (keep bool, err error) {
	keep, hasRule := r.rowRules[kind]
	switch {
	case hasRule:
		r.skipped += boolInt(!keep)
		return keep, nil
	case keepEffects[kind] == "":
		return false, at(line, "%s; --rows %s=skip leaves out such records", cause, kind)
	case kind == totalsRow, kind == unitsRow:
		return false, at(line, "%s: --rows %s=skip leaves it out, --rows %[2]s=keep %s", cause, kind, keepEffects[kind])
	}
	return false, at(line, "%s: --rows %s=skip leaves out such rows, --rows %[2]s=keep %s", cause, kind, keepEffects[kind])
}

// settleUnfit is settle for a record that does not fit the work. With ReaderOptions.FailsUnfit, a
// missing rule is no error: keep and fails are true, and the caller turns the record into a failed
// input.
func (r *Reader) settleUnfit(kind oddKind, line int, cause string) (keep, fails bool, err error) {
	if keep, err = r.settle(kind, line, cause); err == nil || !r.failsUnfit {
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
	text := fmt.Sprintf("line %d %s", line, cause)
	if mayTakeText := t.isText() || t.Kind == Other || (t.Kind == Struct && t.isImported()); mayTakeText {
		return append(appendText(append(b, '['), text), ']')
	}
	return appendText(b, text)
}

// noValues is the cause for an emptyRow.
const noValues = "has no values, as for a failed input of an earlier job"

// classify returns the kind of a row that may be no record, and the cause. The kind is empty for an
// ordinary row.
func (b *tableReader) classify(r *row) (kind oddKind, cause string) {
	isFirst := !b.begun
	b.begun = true
	switch {
	case r.marks.IsHidden:
		return hiddenRow, "is hidden or filtered out"
	case r.marks.IsTotal && b.isLast():
		return totalsRow, "has a formula that sums up its column"
	case r.marks.IsStale:
		return staleRow, "has a formula whose stored value may be wrong, because the workbook asks for a new calculation (a spreadsheet does that when it saves the file)"
	// The row is certainly a record: the file is Parquet, or farm has written the row as one.
	case b.hasStoredNames, b.isOwnColumn(), b.isMarked(r):
	case b.repeatsHeader(r):
		return headerRow, "repeats the name of the column"
	case r.lines != "" && b.joinsRows(r):
		return joinedRow, "has quotation marks or a carriage return that join several full rows into one (--no-quotes reads the marks as text)"
	case isRemark(r.cells, len(b.columns)):
		return commentRow, "looks like a comment (" + r.text() + ")"
	case isTotal(r.cells) && (b.hasSums || b.isLast()):
		return totalsRow, "looks like a row of totals (" + r.text() + ")"
	case isFirst && b.hasUnits:
		return unitsRow, fmt.Sprintf("has words above numbers (%s), such as units, or names for --header %d", r.text(), r.line)
	}
	return "", ""
}

// classifyWidth is like classify for a row that does not have a cell for each column.
func (b *tableReader) classifyWidth(r *row) (kind oddKind, cause string) {
	width := len(b.columns)
	for len(r.cells) > width && r.cells[len(r.cells)-1].Text == "" {
		r.cells = r.cells[:len(r.cells)-1]
	}
	switch cells := len(r.cells); {
	// The extra cells are a remark beside a sheet's table, and are dropped.
	case cells > width && b.ragged && (b.choosesColumns || b.hasStoredNames):
	case cells > width:
		return longRow, fmt.Sprintf("has %d columns, but the table has %d (a cell with the separator needs quotation marks)", cells, width)
	case cells < width && !b.ragged && !b.columns[cells].sparse:
		return shortRow, fmt.Sprintf("has only %d of the %d columns (%s)", cells, width, r.text())
	case b.command != nil && !b.choosesColumns && b.fillsSparse(r):
		return longRow, "has a value to the right of the table, in a column without a name"
	}
	return "", ""
}

// fillsSparse reports whether a row has a value in a column whose empty cells are omitted.
func (b *tableReader) fillsSparse(r *row) bool {
	for i, c := range r.cells {
		if c.Text != "" && b.columns[i].sparse {
			return true
		}
	}
	return false
}

// admit reports whether a row is a record, and gives it a cell for each column. If the row must
// become a failed input, failure is its cause.
func (b *tableReader) admit(r *row) (keep bool, failure string, err error) {
	if b.isBlank(r) || (len(b.columns) > 1 && b.repeatsHeader(r)) {
		return false, "", nil
	}
	kind, cause := b.classify(r)
	if kind != "" {
		if keep, err := b.r.settle(kind, r.line, cause); !keep {
			return false, "", err
		}
		r.pad(len(b.columns))
	}
	kind, cause = b.classifyWidth(r)
	if kind != "" {
		keep, fails, err := b.r.settleUnfit(kind, r.line, cause)
		if !keep || fails {
			return keep, cause, err
		}
	}
	r.pad(len(b.columns))
	r.cells = r.cells[:len(b.columns)]
	// A long row also loses its values in the last columns without a name, which are sparse.
	for i := len(b.columns) - 1; kind == longRow && b.columns[i].sparse && i > 0; i-- {
		r.cells[i] = Cell{}
	}
	return !b.isBlank(r), "", nil
}

// isBlank reports whether r is an empty row, which is no record. A full row of empty cells with
// quotation marks is a record if the file quotes only where needed, or has only one column.
func (b *tableReader) isBlank(r *row) bool {
	if b.hasStoredNames || !r.empty() {
		return false
	}
	return !slices.ContainsFunc(r.cells, isQuoted) || len(r.cells) != len(b.columns) || (!b.hasMinimalQuotes && len(b.columns) > 1)
}

// isOwnColumn reports whether the table is the single column into which farm writes values.
func (b *tableReader) isOwnColumn() bool {
	return len(b.columns) == 1 && b.columns[0].name == valueColumn
}

// isMarked reports whether a row has quotation marks around all cells, in a file whose other cells
// do not. A Table marks real records in this way if they look like totals, comments or a header.
func (b *tableReader) isMarked(r *row) bool {
	return b.hasMinimalQuotes && b.hasBareCells && !slices.ContainsFunc(r.cells, isBare)
}

// looksOdd reports whether a reader may take the cells of a record for something else.
func looksOdd(cells []Cell, names []string) bool {
	mayJoinRows := func(c Cell) bool {
		return strings.Contains(c.Text, "\n") && (len(cells) == 1 || strings.ContainsAny(c.Text, ",\t"))
	}
	isHeader := slices.EqualFunc(cells, names, func(c Cell, name string) bool { return c.Text == name })
	isOwnColumn := len(names) == 1 && names[0] == valueColumn
	return !isOwnColumn && (isHeader || isRemark(cells, len(names)) || isTotal(cells) || slices.ContainsFunc(cells, mayJoinRows))
}

// repeatsHeader reports whether a row equals the header, as in files that cat has joined.
func (b *tableReader) repeatsHeader(r *row) bool {
	names := b.headerRow.cells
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
	return !b.isMarked(r) || names[0].quoted
}

func cellAt(cells []Cell, i int) Cell {
	if i < len(cells) {
		return cells[i]
	}
	return Cell{}
}

// isRemark reports whether the cells look like a comment in a table of some width. Values such as
// #fff do not.
func isRemark(cells []Cell, width int) bool {
	first := cells[0].Text
	return strings.HasPrefix(first, "# ") || (strings.HasPrefix(first, "#") && width > 1 && !slices.ContainsFunc(cells[1:], hasText))
}

// totalLabels are the usual labels of a spreadsheet's row of sums.
var totalLabels = []string{"total", "totals", "grand total", "sum"}

// isTotal reports whether the cells begin like a row of sums, and have a number.
func isTotal(cells []Cell) bool {
	i := slices.IndexFunc(cells, hasText)
	if i < 0 {
		return false
	}
	label := strings.TrimSuffix(cells[i].Text, ":")
	hasDigit := func(c Cell) bool { return strings.ContainsAny(c.Text, "0123456789") }
	return slices.ContainsFunc(totalLabels, func(s string) bool { return strings.EqualFold(s, label) }) && slices.ContainsFunc(cells[i+1:], hasDigit)
}

// findSums reports whether some row with a label such as "Total" really is a total: one of its
// cells is the sum of its column since the previous total, or up to the next total.
func findSums(rows []row) bool {
	start := 0
	for i := range rows {
		if !isTotal(rows[i].cells) {
			continue
		}
		below := rows[i+1:]
		if n := slices.IndexFunc(below, func(r row) bool { return isTotal(r.cells) }); n >= 0 {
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
			text, _ := (&notation{decimal: sign}).json(c.Text, &Type{Kind: Float}) // other cells count as 0
			x, _ := strconv.ParseFloat(text, 64)
			return x
		}
		want, sum, terms := value(total), 0.0, 0
		for i := 0; want != 0 && i < len(rows); i++ {
			x := value(cellAt(rows[i].cells, column))
			sum, terms = sum+x, terms+boolInt(x != 0)
		}
		return terms > 1 && math.Abs(sum-want) <= tolerance*math.Abs(want)
	})
}

// isLast reports whether only empty rows and notes of one cell follow the latest row, or else the
// header of another table.
func (b *tableReader) isLast() bool {
	for n := range searchedRows {
		if n == len(b.held) && !b.hold() {
			return true
		}
		next := &b.held[n]
		isNote := next.hasHash() || (next.filled() <= 1 && !next.hasNumber())
		if !isNote && !next.marks.IsTotal {
			return b.repeatsHeader(next)
		}
	}
	return true
}

// joinsRows reports whether a row that spans several lines is really several rows, because each
// line would be a full row. That happens if a program does not quote its cells, one text begins
// with a quotation mark, and a later text ends with one.
func (b *tableReader) joinsRows(r *row) bool {
	hasReturn := func(c Cell) bool { return !c.quoted && strings.Contains(c.Text, "\r") }
	if slices.ContainsFunc(r.cells, hasReturn) {
		return true
	}
	lines := strings.Split(r.lines, "\n")
	if len(lines) == 1 || strings.Count(r.lines, `"`) != len(`""`) || (len(b.columns) == 1 && b.separator != '\t') {
		return false
	}
	first := strings.Split(lines[0], string(b.separator))
	isAlike := func(a, b string) bool {
		a, b = strings.TrimSpace(a), strings.TrimSpace(b)
		return !digits(a) || b == "" || strings.ContainsAny(b, "0123456789")
	}
	return !slices.ContainsFunc(lines, func(line string) bool {
		cells := strings.Split(line, string(b.separator))
		isRow := len(cells) == len(b.columns) && isAlike(first[0], cells[0])
		return !isRow && strings.TrimSpace(line) != ""
	})
}

// learnQuoting finds out from the first rows what quotation marks mean in a CSV or TSV file.
func (b *tableReader) learnQuoting(rows []row) {
	b.hasBareCells = slices.ContainsFunc(b.headerRow.cells, isBare)
	// farm quotes all cells of a first row that looks like units. Leave out such a row, whose
	// quotation marks would seem needless.
	if filled := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.empty() }); b.hasBareCells && looksLikeUnits(filled) {
		isMarked := !slices.ContainsFunc(filled[0].cells, isBare)
		rows = filled[boolInt(isMarked):]
	}
	b.hasMinimalQuotes = !quotesNeedlessly(rows, b.headerRow.texts())
	for _, r := range rows {
		b.hasBareCells = b.hasBareCells || slices.ContainsFunc(r.cells, isBare)
	}
}

// unitsRows is the number of rows that farm needs to recognize a row of units: that row, with words
// such as "kg", and the rows of numbers below it.
const unitsRows = 3

// looksLikeUnits reports whether findUnits can be true for some work, judging by the first rows
// with values.
func looksLikeUnits(rows []row) bool {
	return len(rows) >= unitsRows && !slices.ContainsFunc(rows[0].cells, isValue) && rows[0].standsAboveValues(rows[1:unitsRows])
}

// findUnits reports whether the first of the rows has only words, and one of them stands above
// numbers. A column that the work takes as a string can hold any word.
func (b *tableReader) findUnits(rows []row) bool {
	if b.header == 0 || len(rows) < unitsRows || slices.ContainsFunc(rows[0].cells, isValue) {
		return false
	}
	for i := range min(len(rows[0].cells), len(b.columns)) {
		t := b.columns[i].typ
		takesWord := (t != nil && t.Kind == String) || b.conv.isMissing(rows[0].cells[i].Text) || notFinite(rows[0].cells[i].Text) != ""
		if !takesWord && rows[0].isWordAboveValues(i, rows[1:]) {
			return true
		}
	}
	return false
}
