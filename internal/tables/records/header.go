package records

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"farm/internal/tables/scan"
)

// This file finds the separator and the header of a table, which can have titles and comments above
// it. The work is the function or command that gets the records. If it names columns, by the fields
// of a struct or by placeholders, the header is the first line with these names, and that line also
// gives the separator. Otherwise the header is the first row with several cells. If the work takes
// the cells by their position, farm must prove that this row is not a record, or else ask for
// --header.
//
// A reader goes through three stages. chooseLayout makes a layoutGuess for each separator from a
// sample, and takes the best. readHeader then reads the file up to that header, and checkHeader
// refuses a header that is in doubt.

// separators are the characters that may separate the columns of a table.
var separators = []rune{',', ';', '\t', '|'}

// searchedRows is the number of rows in which farm looks for the header. Comments do not count.
const searchedRows = 100

// layoutGuess is one interpretation of the beginning of a table: its rows for one separator, and
// the row that would then be the header.
type layoutGuess struct {
	separator rune
	rows      []row // without empty rows
	header    int   // position in rows
	score     headerScore
}

// headerScore tells how well a row suits as the header. Earlier fields weigh more.
type headerScore struct {
	isComplete   bool // the row has all names that the work needs
	matchedNames int  // number of its cells that the work names
	widthVotes   int  // if no names match: the rows below that have its width, minus those that do not
}

func (s headerScore) compare(other headerScore) int {
	weight := func(f headerScore) []int { return []int{boolInt(f.isComplete), f.matchedNames, f.widthVotes} }
	return slices.Compare(weight(s), weight(other))
}

func boolInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// textSample is the beginning of a CSV or TSV file.
type textSample struct {
	text     []byte
	line     int // number of the first line
	noQuotes bool
}

// split returns at most maxRows rows, and the comments among them, which begin with #. It leaves
// out the lines that it cannot parse, because a title need not follow the rules of a row.
func (s textSample) split(separator rune, maxRows int) (rows []row) {
	t := scan.TextOf(s.text, s.line)
	parser := textRows{t.Rows(separator, s.noQuotes)}
	for failures := 0; maxRows > 0 && failures < searchedRows; {
		r, err := parser.next()
		switch {
		case err != nil:
			t.SkipTo(t.Line() + 1)
			t = scan.TextOf(t.Rest(), t.Line())
			parser = textRows{t.Rows(separator, s.noQuotes)}
			failures++
		case r.cells == nil:
			return rows
		default:
			rows = append(rows, r)
			if !r.hasHash() {
				maxRows--
			}
		}
	}
	return rows
}

// withoutEmpty returns a copy of the rows that have a value or quotation marks.
func withoutEmpty(rows []row) []row {
	return slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.isEmpty() && !slices.ContainsFunc(r.cells, isQuoted) })
}

// chooseLayout returns the separator and the header of a CSV or TSV file.
func (tr *tableReader) chooseLayout(sample textSample, format Format, o *ReaderOptions) (layoutGuess, error) {
	candidates := separators
	switch {
	case o.Separator != 0:
		candidates = []rune{o.Separator}
	case format == TSV && (o.Format == TSV || bytes.IndexByte(sample.text, '\t') >= 0):
		candidates = []rune{'\t'}
	}
	var guesses []layoutGuess
	for _, separator := range candidates {
		guess := tr.guessLayout(sample.split(separator, searchedRows), o.Header)
		guess.separator = separator
		// No other separator can do better than a first row with all names.
		if guess.score.isComplete && guess.header == 0 && guess.width() > 1 {
			return guess, nil
		}
		guesses = append(guesses, guess)
	}
	best := slices.MaxFunc(guesses, compareGuesses)
	if len(guesses) > 1 && best.width() <= 1 {
		return tr.oneColumnLayout(guesses, best, format, o), nil
	}
	for _, other := range guesses {
		if other.separator != best.separator && compareGuesses(other, best) == 0 {
			return best, errorAt(best.line(), "begins a table whose separator can be %s or %s: choose one with --separator", quote(string(best.separator)), quote(string(other.separator)))
		}
	}
	return best, nil
}

// compareGuesses returns a positive number if a is better than b. It prefers the better score, then
// several columns, and then the earlier header. If no names match, several columns come first.
func compareGuesses(a, b layoutGuess) int {
	byColumns := cmp.Compare(boolInt(a.width() > 1), boolInt(b.width() > 1))
	if a.score.matchedNames == 0 && b.score.matchedNames == 0 && byColumns != 0 {
		return byColumns
	}
	return cmp.Or(a.score.compare(b.score), byColumns, cmp.Compare(b.line(), a.line()))
}

// width returns the number of cells of the header.
func (g *layoutGuess) width() int {
	if len(g.rows) == 0 {
		return 0
	}
	return len(g.rows[g.header].cells)
}

// line returns the line of the header, or 0 if the sample has no rows.
func (g *layoutGuess) line() int {
	if len(g.rows) == 0 {
		return 0
	}
	return g.rows[g.header].line
}

// oneColumnLayout returns the layout of a table of one column, given a guess for each separator.
// The separator of its format applies, so that a row with further cells is an error. The exception
// is a CSV column of numbers, whose commas are decimal signs: it gets the separator ";".
func (tr *tableReader) oneColumnLayout(guesses []layoutGuess, best layoutGuess, format Format, o *ReaderOptions) layoutGuess {
	guessFor := func(separator rune) layoutGuess { return guesses[slices.Index(separators, separator)] }
	hasOnlyNumbers := func(guess layoutGuess) bool {
		firstData := guess.header
		if o.Header != NoHeader {
			firstData++
		}
		data := guess.rows[min(firstData, len(guess.rows)):]
		return !slices.ContainsFunc(data, func(r row) bool {
			_, isNumber := parseNumber(r.cells[0].Text)
			return len(r.cells) > 1 || (!isNumber && !tr.conv.isMissing(r.cells[0].Text))
		})
	}
	takesNumbers := tr.typ.Kind.isScalar() || best.score.matchedNames > 0 || o.Decimal == ','
	switch {
	case format == TSV:
		best.separator = '\t'
	case takesNumbers && hasOnlyNumbers(guessFor(';')):
		best.separator = ';'
	default:
		best.separator = ','
	}
	return best
}

// guessLayout finds the header among the first rows of a table. headerLine is ReaderOptions.Header:
// the line that --header names, NoHeader for a table without a header, or 0 to search for one.
func (tr *tableReader) guessLayout(rows []row, headerLine int) layoutGuess {
	guess := layoutGuess{rows: withoutEmpty(rows)}
	if headerLine > 0 {
		guess.rows = slices.DeleteFunc(guess.rows, func(r row) bool { return r.line < headerLine })
	}
	if len(guess.rows) == 0 {
		return guess
	}
	if headerLine != NoHeader {
		tr.findNames(&guess, headerLine > 0)
	}
	if guess.score.matchedNames > 0 {
		return guess
	}
	if headerLine <= 0 && !guess.hasFarmHeader() {
		tr.findFirstRow(&guess)
	}
	for _, r := range guess.rows[guess.header+1:] {
		if r.hasHash() {
			continue
		}
		if len(r.cells) == guess.width() {
			guess.score.widthVotes++
		} else {
			guess.score.widthVotes--
		}
	}
	// Discard a guess that splits a number such as 1,5 into two cells.
	if tr.typ.Kind.isScalar() && headerLine == NoHeader && guess.separatesDigits() {
		return layoutGuess{}
	}
	return guess
}

// separatesDigits reports whether the first row may be one number with a decimal comma.
func (g *layoutGuess) separatesDigits() bool {
	r := g.rows[g.header]
	return len(r.cells) > 1 && isNonYearNumber(strings.Join(r.texts(), ","))
}

// findNames finds the row with the names that the work needs, or else the row with most of them. A
// weak row, which is a comment or has only one cell, yields to a later row that fits equally well.
// onlyFirst means that --header has fixed the row.
func (tr *tableReader) findNames(guess *layoutGuess, onlyFirst bool) {
	if tr.typ.Kind != Struct && tr.command == nil {
		return
	}
	isWeak := func(r *row) bool { return r.hasHash() || r.countFilled() == 1 }
	for i, searched := 0, 0; i < len(guess.rows) && searched < searchedRows; i++ {
		r := &guess.rows[i]
		score := tr.scoreHeader(r)
		order := score.compare(guess.score)
		replacesWeak := order == 0 && score.matchedNames > 0 && isWeak(&guess.rows[guess.header]) && !isWeak(r)
		if order > 0 || replacesWeak {
			guess.header, guess.score = i, score
		}
		if onlyFirst || (score.isComplete && !isWeak(r)) {
			return
		}
		searched += boolInt(!r.hasHash())
	}
}

// scoreHeader compares the cells of a row with the names that the work needs.
func (tr *tableReader) scoreHeader(r *row) (score headerScore) {
	names := r.texts()
	if tr.command != nil {
		for _, name := range names {
			// The placeholder {1} is a position, and not the name "1".
			score.matchedNames += boolInt(name != "" && tr.command.Mentions(name) && !isNonYearNumber(name))
		}
		score.isComplete = score.matchedNames > 0 && tr.need.ChoosesColumns(names)
		return score
	}
	fields := tr.typ.assignFields(names)
	for _, field := range fields {
		score.matchedNames += boolInt(field != nil)
	}
	score.isComplete = score.matchedNames > 0 && len(tr.typ.missingFields(fields)) == 0
	return score
}

// hasFarmHeader reports whether the first row is a header that only farm writes. That is the single
// name "value", the names column1, column2 and so on, or unusual names in quotation marks above
// rows that have no needless quotation marks.
func (g *layoutGuess) hasFarmHeader() bool {
	first, below := &g.rows[0], g.rows[1:]
	names := first.texts()
	if (names[0] == valueColumn && len(names) == 1) || isNumbered(names) {
		return true
	}
	hasBare := func(r row) bool { return slices.ContainsFunc(r.cells, isBare) }
	isOtherWidth := func(r row) bool { return len(r.cells) != len(names) }
	allQuoted := !slices.ContainsFunc(first.cells, func(c Cell) bool { return !c.quoted })
	quotesOnlyHeader := allQuoted && slices.ContainsFunc(below, hasBare)
	return quotesOnlyHeader && !isPlainHeader(names) && !slices.ContainsFunc(below, isOtherWidth) && !quotesNeedlessly(below, names)
}

// isNumbered reports whether the names are column1, column2 and so on.
func isNumbered(names []string) bool {
	for i, name := range names {
		if name != ListColumn(i) {
			return false
		}
	}
	return true
}

// quotesNeedlessly reports whether a plain word or number in the rows is in quotation marks.
// In such a table the marks say nothing about a cell. Rows that look odd do not count, because farm
// quotes these on purpose.
func quotesNeedlessly(rows []row, names []string) bool {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-"
	isNeedless := func(c Cell) bool { return c.quoted && c.Text != "" && strings.Trim(c.Text, plain) == "" }
	return slices.ContainsFunc(rows, func(r row) bool { return slices.ContainsFunc(r.cells, isNeedless) && !looksOdd(r.cells, names) })
}

// findFirstRow finds the first row of a table without the help of names. Comments come before it,
// and so do titles, which have only a first cell, if most rows below have several.
func (tr *tableReader) findFirstRow(guess *layoutGuess) {
	for guess.header < len(guess.rows)-1 && isComment(&guess.rows[guess.header], guess.rows[guess.header+1:]) {
		guess.header++
	}
	rest := guess.rows[guess.header:]
	isTitle := func(r row) bool { return r.countFilled() == 1 && r.cells[0].Text != "" }
	first := slices.IndexFunc(rest, func(r row) bool { return !isTitle(r) })
	if first <= 0 || tr.typ.Kind.isScalar() {
		return
	}
	for first < len(rest)-1 && isComment(&rest[first], rest[first+1:]) {
		first++
	}
	below, wideRows := rest[first+1:], 0
	for _, r := range below {
		wideRows += boolInt(len(r.cells) > 1 && !isTitle(r))
	}
	// A title that is padded with separators needs only one row of several cells as evidence.
	isPadded := len(rest[0].cells) > 1
	if 2*wideRows > len(below) || (wideRows > 0 && isPadded) {
		guess.header += first
	}
}

// isComment reports whether a row above a table is a comment. A header can begin with # too, as in
// "#,name", "#CHROM\tPOS" and "# x,y".
func isComment(r *row, below []row) bool {
	next := &below[0]
	if !r.hasHash() {
		return false
	}
	first, isWide := r.cells[0].Text, len(r.cells) > 1
	switch {
	case len(r.cells) != len(next.cells), isWide && r.countFilled() == 1: // it has no name for each column
		return true
	case isWide && first == "#": // the name of a column of row numbers
		return false
	case next.hasNumber() && !next.hasHash(): // the data begins right below
		return false
	case first == "#", strings.HasPrefix(first, "# "), strings.HasPrefix(first, "##"):
		return true
	}
	// The row is a comment if the next row looks like the header.
	return !next.hasHash() && next.standsAboveValues(below[1:])
}

// firstLine returns the line on which the table begins, or 0 if that is its first row. headerLine
// is ReaderOptions.Header. A table without a header can only have comments above it, because a
// title looks like a short row.
func (g *layoutGuess) firstLine(headerLine int) int {
	switch {
	case headerLine > 0:
		return headerLine
	case headerLine == NoHeader && slices.ContainsFunc(g.rows[:g.header], func(r row) bool { return !r.hasHash() }):
		return 0
	case g.score.matchedNames > 0 || g.header > 0:
		return g.line()
	}
	return 0
}

// readHeader reads the rows up to the header, and returns the names of the columns. headerLine is
// ReaderOptions.Header.
func (tr *tableReader) readHeader(guess *layoutGuess, headerLine int) ([]Cell, error) {
	if headerLine == NoHeader && guess.width() > 0 {
		return make([]Cell, guess.width()), nil
	}
	firstLine := guess.firstLine(headerLine)
	for {
		r, err := tr.rows.next()
		switch {
		case err != nil:
			return nil, err
		case firstLine > 0 && (r.cells == nil || r.line > firstLine):
			return nil, fmt.Errorf("has no row that begins on line %d (--header)", firstLine)
		case r.cells != nil && r.line < firstLine: // above the table
			continue
		case r.cells != nil && firstLine == 0 && len(withoutEmpty([]row{r})) == 0: // an empty row at the start
			continue
		case headerLine == NoHeader:
			tr.held = []row{r} // it is the first record
			return make([]Cell, len(r.cells)), nil
		default:
			tr.headerLine, tr.headerRow = r.line, r
			return r.cells, nil
		}
	}
}

// checkHeader returns an error unless it is certain that the header which farm has found is no
// record.
func (tr *tableReader) checkHeader(guess *layoutGuess) error {
	if len(guess.rows) == 0 || (guess.hasFarmHeader() && guess.header == 0) {
		return nil
	}
	header, below := &tr.headerRow, guess.rows[guess.header+1:]
	if guess.header > 0 {
		above := &guess.rows[guess.header-1]
		isInsideTable := above.line == header.line-1 && above.countFilled() == header.countFilled() && !above.hasHash()
		if guess.score.matchedNames == 1 && isInsideTable { // the name may be a value
			return errorAt(header.line, "has the only name that the work needs, but the lines above it look like a table too, which begins with %s: --header %d skips them", guess.rows[0].describe(), header.line)
		}
	}
	if header.line > 1 {
		tr.reader.note("the table begins on line %d", header.line)
	}
	if guess.score.matchedNames > 0 || tr.typ.Kind == Struct { // matchFields explains what the fields need
		return nil
	}
	choice := fmt.Sprintf("--header %d reads it as the names of the columns, --header none as a record", header.line)
	if header.hasNumber() {
		return errorAt(header.line, "has numbers where the names of the columns belong (%s): %s", header.describe(), choice)
	}
	if err := checkNames(header, below); err != nil {
		return err
	}
	if guess.mayBeOneColumn() {
		return errorAt(guess.rows[0].line, "can be a title, or the name of a column whose texts contain %s: --header %d reads it as the name, --header %d as a title",
			quote(string(guess.separator)), guess.rows[0].line, header.line)
	}
	// A work that takes the cells by their names needs a header, so the row must be one.
	takesNames := tr.command == nil && (tr.typ.Kind == Any || tr.typ.Kind == Map)
	needsNames := tr.command != nil && tr.typ.Kind == Map // a later error names the columns that it lacks
	if takesNames || needsNames || tr.isNoRecord(header, below) {
		return nil
	}
	return errorAt(header.line, "can be a header or a record (%s): %s", header.describe(), choice)
}

// mayBeOneColumn reports whether what seems to be a title above a table can also be the header of a
// single column with texts such as a;b, which need no quotation marks in a CSV file.
func (g *layoutGuess) mayBeOneColumn() bool {
	title, header := &g.rows[0], &g.rows[g.header]
	isName := len(title.cells) == 1 && !title.hasHash() && !strings.Contains(title.cells[0].Text, " ")
	isInTexts := g.separator == ';' || g.separator == '|'
	return isName && isInTexts && header.line == title.line+1 && !header.standsAboveValues(g.rows[g.header+1:])
}

// checkNames returns an error if the header may be a title: an empty line sets its only cell apart
// from the rows below, the next row is wider and has no numbers, or a column with values has no
// name. The first column needs no name.
func checkNames(header *row, below []row) error {
	if len(below) == 0 {
		return nil
	}
	next := &below[0]
	isSetApart := len(header.cells) == 1 && next.line > header.line+1 && len(below) > 1 && below[1].line == next.line+1
	if isSetApart {
		return errorAt(header.line, "can be a header or a title (%s): --header %d reads it as the name of the column, --header %d takes the name from line %[3]d", header.describe(), header.line, next.line)
	}
	if len(header.cells) > 1 && next.countFilled() > len(header.cells) && !next.hasNumber() {
		return errorAt(header.line, "has %d columns, and the next row has %d: if line %d has the names, use --header %[3]d", len(header.cells), len(next.cells), next.line)
	}
	for i := 1; i < len(header.cells); i++ {
		hasValue := func(r row) bool { return i < len(r.cells) && r.cells[i].Text != "" }
		if header.cells[i].Text == "" && slices.ContainsFunc(below, hasValue) {
			return errorAt(header.line, "has no name for column %d: --header %d uses it as the header anyway, --header %d uses line %[3]d", i+1, header.line, next.line)
		}
	}
	return nil
}

// isNoRecord reports whether a row cannot be a record for a work that takes cells by their
// position.
func (tr *tableReader) isNoRecord(header *row, below []row) bool {
	t := tr.typ
	if t.Kind == List {
		t = t.Elem
	}
	if t.isText() {
		return header.standsAboveValues(below)
	}
	// Look for a word that the type cannot read. A bad number or date, or a word such as "n/a",
	// could be in a record too.
	return slices.ContainsFunc(header.cells, func(c Cell) bool {
		trial := converter{missing: tr.conv.missing}
		if _, err := trial.appendCell(nil, c, t); err == nil {
			return false
		}
		return c.Text != "" && !isValue(c) && !isPlaceholder(c.Text) && !trial.isMissing(c.Text) && !trial.needsOrder(c.Text)
	})
}
