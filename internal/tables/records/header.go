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

// separators are the characters that may separate the columns of a table.
var separators = []rune{',', ';', '\t', '|'}

// searchedRows is the number of rows in which farm looks for the header. Comments do not count.
const searchedRows = 100

// reading is one interpretation of the beginning of a table: its rows for one separator, and the
// row that would then be the header.
type reading struct {
	separator rune
	rows      []row // without empty rows
	header    int   // position in rows
	fit       fit
}

// fit tells how well a row suits as the header. The fields are in the order of their weight.
type fit struct {
	isComplete bool // the row has all names that the work needs
	names      int  // number of its cells that the work names
	rows       int  // if names is 0: the rows below that have its width, minus those that do not
}

func (f fit) compare(other fit) int {
	weight := func(f fit) []int { return []int{boolInt(f.isComplete), f.names, f.rows} }
	return slices.Compare(weight(f), weight(other))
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
	line     int
	noQuotes bool
}

// split returns at most the given number of rows, and the comments among them. It leaves out the
// lines that it cannot parse, because a title need not follow the rules of a row.
func (s textSample) split(separator rune, most int) (rows []row) {
	t := scan.TextOf(s.text, s.line)
	parser := textRows{t.Rows(separator, s.noQuotes)}
	for failures := 0; most > 0 && failures < searchedRows; {
		r, err := parser.next()
		switch {
		case err != nil:
			t.SkipTo(t.Line() + 1)
			t = scan.TextOf(t.Rest(), t.Line())
			parser, failures = textRows{t.Rows(separator, s.noQuotes)}, failures+1
		case r.cells == nil:
			return rows
		default:
			rows = append(rows, r)
			most -= boolInt(!r.hasHash())
		}
	}
	return rows
}

func withoutEmpty(rows []row) []row {
	return slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return r.empty() && !slices.ContainsFunc(r.cells, isQuoted) })
}

// chooseReading returns the separator and the header of a CSV or TSV file.
func (b *tableReader) chooseReading(sample textSample, f Format, o *ReaderOptions) (reading, error) {
	candidates := separators
	switch {
	case o.Separator != 0:
		candidates = []rune{o.Separator}
	case f == TSV && (o.Format == TSV || bytes.IndexByte(sample.text, '\t') >= 0):
		candidates = []rune{'\t'}
	}
	var all []reading
	for _, separator := range candidates {
		one := b.readingOf(sample.split(separator, searchedRows), o.Header)
		one.separator = separator
		// No other separator can do better than a first row with all names.
		if one.fit.isComplete && one.header == 0 && one.width() > 1 {
			return one, nil
		}
		all = append(all, one)
	}
	best := slices.MaxFunc(all, compareReadings)
	if len(all) > 1 && best.width() <= 1 {
		return b.oneColumn(all, best, f, o), nil
	}
	for _, other := range all {
		if other.separator != best.separator && compareReadings(other, best) == 0 {
			return best, at(best.line(), "begins a table whose separator can be %s or %s: choose one with --separator", quote(string(best.separator)), quote(string(other.separator)))
		}
	}
	return best, nil
}

// compareReadings prefers the better fit, then several columns, and then the earlier header.
func compareReadings(a, b reading) int {
	if a.fit.names+b.fit.names == 0 && (a.width() > 1) != (b.width() > 1) {
		return cmp.Compare(a.width(), b.width())
	}
	return cmp.Or(a.fit.compare(b.fit), cmp.Compare(boolInt(a.width() > 1), boolInt(b.width() > 1)), cmp.Compare(b.line(), a.line()))
}

// width returns the number of cells of the header.
func (g *reading) width() int {
	if len(g.rows) == 0 {
		return 0
	}
	return len(g.rows[g.header].cells)
}

// line returns the line of the header, or 0 if the sample has no rows.
func (g *reading) line() int {
	if len(g.rows) == 0 {
		return 0
	}
	return g.rows[g.header].line
}

// oneColumn returns the reading of a table of one column, among those for all separators. The
// separator of its format applies, so that a row with further cells is an error. The exception is a
// column of numbers, whose commas are decimal signs: it gets the separator ";".
func (b *tableReader) oneColumn(all []reading, best reading, f Format, o *ReaderOptions) reading {
	with := func(separator rune) reading { return all[slices.Index(separators, separator)] }
	hasOnlyNumbers := func(g reading) bool {
		data := g.rows[min(g.header+boolInt(o.Header != NoHeader), len(g.rows)):]
		return !slices.ContainsFunc(data, func(r row) bool {
			_, isNumber := parseNumber(r.cells[0].Text)
			return len(r.cells) > 1 || (!isNumber && !b.conv.isMissing(r.cells[0].Text))
		})
	}
	switch takesNumbers := b.typ.Kind.scalar() || best.fit.names > 0 || o.Decimal == ','; {
	case f == TSV:
		best.separator = '\t'
	case takesNumbers && hasOnlyNumbers(with(';')):
		best.separator = ';'
	default:
		best.separator = ','
	}
	return best
}

// readingOf finds the header among the first rows of a table. line is ReaderOptions.Header.
func (b *tableReader) readingOf(rows []row, line int) reading {
	g := reading{rows: withoutEmpty(rows)}
	if line > 0 {
		g.rows = slices.DeleteFunc(g.rows, func(r row) bool { return r.line < line })
	}
	if len(g.rows) == 0 {
		return g
	}
	if line != NoHeader {
		b.findNames(&g, line > 0)
	}
	if g.fit.names > 0 {
		return g
	}
	if line <= 0 && !g.hasOwnHeader() {
		b.findFirstRow(&g)
	}
	for _, r := range g.rows[g.header+1:] {
		if !r.hasHash() {
			g.fit.rows += 2*boolInt(len(r.cells) == g.width()) - 1 // +1 or -1
		}
	}
	// Discard a reading that splits a number such as 1,5 into two cells.
	if isNumber := b.typ.Kind.scalar() && line == NoHeader && g.separatesDigits(); isNumber {
		return reading{}
	}
	return g
}

// separatesDigits reports whether the first row may be one number with a decimal comma.
func (g *reading) separatesDigits() bool {
	r := g.rows[g.header]
	return len(r.cells) > 1 && isUnlikeName(strings.Join(r.texts(), ","))
}

// findNames finds the row with the names that the work needs, or else the row with most of them. A
// weak row, which is a comment or has only one cell, yields to a later row that fits equally well.
// onlyFirst means that --header has fixed the row.
func (b *tableReader) findNames(g *reading, onlyFirst bool) {
	if b.typ.Kind != Struct && b.command == nil {
		return
	}
	isWeak := func(r *row) bool { return r.hasHash() || r.filled() == 1 }
	for i, searched := 0, 0; i < len(g.rows) && searched < searchedRows; i++ {
		r := &g.rows[i]
		f := b.fitOf(r)
		order := f.compare(g.fit)
		replacesWeak := order == 0 && f.names > 0 && isWeak(&g.rows[g.header]) && !isWeak(r)
		if order > 0 || replacesWeak {
			g.header, g.fit = i, f
		}
		if onlyFirst || (f.isComplete && !isWeak(r)) {
			return
		}
		searched += boolInt(!r.hasHash())
	}
}

// fitOf compares the cells of a row with the names that the work needs.
func (b *tableReader) fitOf(r *row) (f fit) {
	names := r.texts()
	if b.command != nil {
		for _, name := range names {
			// {1} is a position, and not the name "1"
			f.names += boolInt(name != "" && b.command.Mentions(name) && !isUnlikeName(name))
		}
		f.isComplete = f.names > 0 && b.need.ChoosesColumns(names)
		return f
	}
	fields := b.typ.assign(names)
	for _, field := range fields {
		f.names += boolInt(field != nil)
	}
	f.isComplete = f.names > 0 && len(b.typ.lacking(fields)) == 0
	return f
}

// hasOwnHeader reports whether the first row is a header that only farm writes. That is the single
// name "value", the names column1, column2 and so on, or unusual names in quotation marks above
// rows that have no needless quotation marks.
func (g *reading) hasOwnHeader() bool {
	first, below := &g.rows[0], g.rows[1:]
	names := first.texts()
	if (names[0] == valueColumn && len(names) == 1) || isNumbered(names) {
		return true
	}
	hasBare := func(r row) bool { return slices.ContainsFunc(r.cells, isBare) }
	isOtherWidth := func(r row) bool { return len(r.cells) != len(names) }
	allQuoted := !slices.ContainsFunc(first.cells, func(c Cell) bool { return !c.quoted })
	return allQuoted && !isPlainHeader(names) && slices.ContainsFunc(below, hasBare) && !slices.ContainsFunc(below, isOtherWidth) && !quotesNeedlessly(below, names)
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
// In such a table the marks say nothing about a cell.
func quotesNeedlessly(rows []row, names []string) bool {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-"
	isNeedless := func(c Cell) bool { return c.quoted && c.Text != "" && strings.Trim(c.Text, plain) == "" }
	return slices.ContainsFunc(rows, func(r row) bool { return slices.ContainsFunc(r.cells, isNeedless) && !looksOdd(r.cells, names) })
}

// findFirstRow finds the first row of a table without the help of names. Comments come before it,
// and so do titles, which have only a first cell, if most rows below have several.
func (b *tableReader) findFirstRow(g *reading) {
	for g.header < len(g.rows)-1 && isComment(&g.rows[g.header], g.rows[g.header+1:]) {
		g.header++
	}
	rest := g.rows[g.header:]
	isTitle := func(r row) bool { return r.filled() == 1 && r.cells[0].Text != "" }
	i := slices.IndexFunc(rest, func(r row) bool { return !isTitle(r) })
	if i <= 0 || b.typ.Kind.scalar() {
		return
	}
	for i < len(rest)-1 && isComment(&rest[i], rest[i+1:]) {
		i++
	}
	below, wide := rest[i+1:], 0
	for _, r := range below {
		wide += boolInt(len(r.cells) > 1 && !isTitle(r))
	}
	if 2*wide > len(below) || (wide > 0 && len(rest[0].cells) > 1) {
		g.header += i
	}
}

// isComment reports whether a row above a table is a comment. A header can begin with # too, as in
// "#,name", "#CHROM\tPOS" and "# x,y".
func isComment(r *row, below []row) bool {
	switch next := &below[0]; {
	case !r.hasHash():
		return false
	case len(r.cells) != len(next.cells), r.filled() == 1 && len(r.cells) > 1:
		return true
	case r.cells[0].Text == "#" && len(r.cells) > 1, next.hasNumber() && !next.hasHash():
		return false
	default:
		return strings.HasPrefix(r.cells[0].Text+" ", "# ") || strings.HasPrefix(r.cells[0].Text, "##") || (!next.hasHash() && next.standsAboveValues(below[1:]))
	}
}

// firstLine returns the line on which the table begins, or 0 if that is its first row. line is
// ReaderOptions.Header. A table without a header can only have comments above it, because a title
// looks like a short row.
func (g *reading) firstLine(line int) int {
	switch {
	case line > 0:
		return line
	case line == NoHeader && slices.ContainsFunc(g.rows[:g.header], func(r row) bool { return !r.hasHash() }):
		return 0
	case g.fit.names > 0 || g.header > 0:
		return g.line()
	}
	return 0
}

// readHeader reads the rows up to the header, and returns the names of the columns. line is
// ReaderOptions.Header.
func (b *tableReader) readHeader(g *reading, line int) ([]Cell, error) {
	if line == NoHeader && g.width() > 0 {
		return make([]Cell, g.width()), nil
	}
	wanted := g.firstLine(line)
	for {
		r, err := b.rows.next()
		switch {
		case err != nil:
			return nil, err
		case wanted > 0 && (r.cells == nil || r.line > wanted):
			return nil, fmt.Errorf("has no row that begins on line %d (--header)", wanted)
		// Skip the rows above the header, or the empty rows at the start.
		case r.cells != nil && (r.line < wanted || (wanted == 0 && len(withoutEmpty([]row{r})) == 0)):
		case line == NoHeader:
			b.held = []row{r}
			return make([]Cell, len(r.cells)), nil
		default:
			b.header, b.headerRow = r.line, r
			return r.cells, nil
		}
	}
}

// checkHeader returns an error unless it is certain that the header which farm has found is no
// record.
func (b *tableReader) checkHeader(g *reading) error {
	if len(g.rows) == 0 || (g.hasOwnHeader() && g.header == 0) {
		return nil
	}
	h, below := &b.headerRow, g.rows[g.header+1:]
	if g.header > 0 {
		above := &g.rows[g.header-1]
		isInsideTable := above.line == h.line-1 && above.filled() == h.filled() && !above.hasHash()
		if g.fit.names == 1 && isInsideTable { // the name may be a value
			return at(h.line, "has the only name that the work needs, but the lines above it look like a table too, which begins with %s: --header %d skips them", g.rows[0].text(), h.line)
		}
	}
	if h.line > 1 {
		b.r.note("the table begins on line %d", h.line)
	}
	if g.fit.names > 0 || b.typ.Kind == Struct { // matchFields explains what the fields need
		return nil
	}
	choice := fmt.Sprintf("--header %d reads it as the names of the columns, --header none as a record", h.line)
	if h.hasNumber() {
		return at(h.line, "has numbers where the names of the columns belong (%s): %s", h.text(), choice)
	}
	if err := checkNames(h, below); err != nil {
		return err
	}
	if g.mayBeOneColumn() {
		return at(g.rows[0].line, "can be a title, or the name of a column whose texts contain %s: --header %d reads it as the name, --header %d as a title",
			quote(string(g.separator)), g.rows[0].line, h.line)
	}
	takesNames := b.command == nil && (b.typ.Kind == Any || b.typ.Kind == Map)
	// a later error names the columns that the command lacks
	needsNames := b.command != nil && b.typ.Kind == Map
	if takesNames || needsNames || b.isNoRecord(h, below) {
		return nil
	}
	return at(h.line, "can be a header or a record (%s): %s", h.text(), choice)
}

// mayBeOneColumn reports whether a title and a table can also be a name above texts such as a;b,
// which need no quotation marks in a CSV file.
func (g *reading) mayBeOneColumn() bool {
	title, h := &g.rows[0], &g.rows[g.header]
	isName := len(title.cells) == 1 && !title.hasHash() && !strings.Contains(title.cells[0].Text, " ")
	isInTexts := g.separator == ';' || g.separator == '|'
	return isName && isInTexts && h.line == title.line+1 && !h.standsAboveValues(g.rows[g.header+1:])
}

// checkNames returns an error if the header h may be a title, because columns with values have no
// name.
func checkNames(h *row, below []row) error {
	if len(below) == 0 {
		return nil
	}
	next := &below[0]
	isSetApart := len(h.cells) == 1 && next.line > h.line+1 && len(below) > 1 && below[1].line == next.line+1
	if isSetApart {
		return at(h.line, "can be a header or a title (%s): --header %d reads it as the name of the column, --header %d takes the name from line %[3]d", h.text(), h.line, next.line)
	}
	if len(h.cells) > 1 && next.filled() > len(h.cells) && !next.hasNumber() {
		return at(h.line, "has %d columns, and the next row has %d: if line %d has the names, use --header %[3]d", len(h.cells), len(next.cells), next.line)
	}
	for i := 1; i < len(h.cells); i++ {
		hasValue := func(r row) bool { return i < len(r.cells) && r.cells[i].Text != "" }
		if h.cells[i].Text == "" && slices.ContainsFunc(below, hasValue) {
			return at(h.line, "has no name for column %d: --header %d uses it as the header anyway, --header %d uses line %[3]d", i+1, h.line, next.line)
		}
	}
	return nil
}

// isNoRecord reports whether a row cannot be a record for a work that takes cells by their
// position.
func (b *tableReader) isNoRecord(h *row, below []row) bool {
	t := b.typ
	if t.Kind == List {
		t = t.Elem
	}
	if t.isText() {
		return h.standsAboveValues(below)
	}
	return slices.ContainsFunc(h.cells, func(c Cell) bool {
		trial := converter{missing: b.conv.missing}
		_, err := trial.appendCell(nil, c, t)
		return err != nil && c.Text != "" && !isValue(c) && !isPlaceholder(c.Text) && !trial.isMissing(c.Text) && !trial.needsOrder(c.Text)
	})
}
