package records

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// Survey collects statistics about all cells of each column, so that a Go type can be inferred for
// some files. The files are read twice. The first reading has no type, and fills the Survey. An
// Inference then decides the type and the style of each column. The second reading, with the same
// Survey, follows these decisions.
type Survey struct {
	files   []*fileSurvey
	decided bool
}

// fileSurvey is the part of a Survey for one file. A nil fileSurvey collects and knows nothing.
type fileSurvey struct {
	name    string
	decided bool
	columns []*columnSurvey
	byName  map[string]*columnSurvey

	isWorkbook bool
	stated     map[string]*Schema // the types of a Parquet file, by column
	numbers    decimalTracker     // the decimal sign according to the flags and the layout
}

// columnSurvey describes the cells of one column of one file.
type columnSurvey struct {
	name            string
	classes         scalarClass
	first           string // the first cell with a value
	word            string // the latest text that is no number, bool or time
	hasSeveralWords bool   // there are different such texts, so the column is text
	hasTypedCell    bool   // the file gives a cell another type than text
	hasNull         bool   // the file stores null in a cell

	signs             decimalSigns // the decimal signs that unambiguous numbers have shown
	firstAmbiguous    string       // the first number that has two meanings
	cannotAssumePoint bool         // for some ambiguous number, the layout of the file does not imply a decimal point
	firstWithComma    string       // the first number with a comma
	hasGaps           bool         // a number is another spelling of one that means "no value"
	cannotBeList      bool         // a number with a comma cannot be a list of whole numbers

	codes codeSurvey

	style          style
	ambiguousDate  string // the first date that has two meanings
	wrongOrderDate string // the first date that does not fit --dates

	usesFlag bool // --missing, --decimal or --dates has given a cell its meaning
	remark   remark
}

// remark tells why a column stays text. Columns with the same format share one message, with the
// example of the first.
type remark struct{ format, example string }

// key returns the same text for the remarks that share one message.
func (r remark) key() string {
	if r.format == wordRemark { // it advises --missing for its example, so each example needs its own note
		return r.format + r.example
	}
	return r.format
}

// file returns the survey of a file.
func (s *Survey) file(name string) *fileSurvey {
	if s == nil {
		return nil
	}
	if i := slices.IndexFunc(s.files, func(f *fileSurvey) bool { return f.name == name }); i >= 0 {
		return s.files[i]
	}
	f := &fileSurvey{name: name, decided: s.decided, byName: map[string]*columnSurvey{}}
	s.files = append(s.files, f)
	return f
}

// collects reports whether the current reading is the first one.
func (f *fileSurvey) collects() bool { return f != nil && !f.decided }

// styleOf returns the style that all rows of a column have shown.
func (f *fileSurvey) styleOf(column string) style {
	if f == nil || !f.decided || f.byName[column] == nil {
		return style{}
	}
	return f.byName[column].style
}

// addStatedTypes records the types that a Source states for the columns of its table. A Source that
// states no types counts as a workbook.
func (f *fileSurvey) addStatedTypes(source Source, columns []column) {
	typed, ok := source.(TypedSource)
	if !ok {
		f.isWorkbook = true
		return
	}
	f.stated = typed.Schemas()
	for name, s := range maps.Clone(f.stated) { // the table has its names without the spaces around them
		if strings.TrimSpace(name) == name {
			continue
		}
		isTrimmed := func(c column) bool { return c.stored == strings.TrimSpace(name) }
		if i := slices.IndexFunc(columns, isTrimmed); i >= 0 && f.stated[columns[i].name] == nil {
			f.stated[columns[i].name] = s
		}
	}
}

// add records a cell. conv is the converter of the file.
func (f *fileSurvey) add(column string, cell Cell, conv *converter) {
	col := f.byName[column]
	if col == nil {
		col = &columnSurvey{name: column}
		f.byName[column] = col
		f.columns = append(f.columns, col)
		f.numbers = conv.numbers
	}
	col.hasNull = col.hasNull || cell.Kind == NullCell
	text := strings.TrimSpace(cell.Text)
	if conv.isMissing(text) || conv.isMissingCell(cell, anyType) {
		col.usesFlag = col.usesFlag || text != ""
		return
	}
	if col.hasSeveralWords { // no further cell can change the type
		return
	}
	class := textClass
	switch {
	// The spreadsheet shows a text in place of the value, such as 007 for 7, so the cell is text.
	case cell.Shown != "" && (cell.Kind != NumberCell || cell.Shown != cell.Text):
		text = cell.Shown
	case cell.Kind == NumberCell:
		class = f.storedNumberClass(column, text)
	case cell.Kind == BoolCell:
		class = boolClass
	case cell.Kind == TextCell, cell.Kind == TimeCell:
		class = col.classOf(text, conv)
	}
	col.first = cmp.Or(col.first, text)
	col.hasTypedCell = col.hasTypedCell || cell.Kind != TextCell
	col.classes |= class
	if class == textClass {
		col.hasSeveralWords = col.word != "" && col.word != text
		col.word = text
	}
}

// addRecord surveys the members of a record of a JSON file, which can be read together with tables.
func (f *fileSurvey) addRecord(record []byte, order DateOrder) {
	conv := &converter{numbers: decimalTracker{assumesPointIn: allFloats}, flagOrder: order}
	if record[0] != '{' {
		f.add(valueColumn, CellOf(record), conv)
		return
	}
	for key, value := range members(record) {
		if len(f.columns) < MaxColumns { // further keys are no columns
			f.add(unquote(key), CellOf(value), conv)
		}
	}
}

// storedNumberClass returns the class of a number that a file stores as one.
func (f *fileSurvey) storedNumberClass(column, text string) scalarClass {
	switch {
	case f.stated[column].is(Float), notFinite(text) != "":
		return fractionClass
	case isLongDecimal(text):
		return hugeClass
	}
	class := numberClass(text, strings.ContainsAny(text, ".eE"))
	if !f.isWorkbook || class == wholeClass || !isFloat(text) {
		return class
	}
	// A workbook stores floats, so a float64 keeps even its long whole numbers.
	if class == longClass {
		return wholeClass
	}
	return fractionClass
}

// isFloat reports whether the text is exactly how a float64 prints. Spreadsheets store all their
// numbers as such floats.
func isFloat(text string) bool {
	x, err := strconv.ParseFloat(text, 64)
	return err == nil && strconv.FormatFloat(x, 'f', -1, 64) == text
}

// classOf returns the class of a text, and records its evidence for the style of the column.
func (c *columnSurvey) classOf(text string, conv *converter) scalarClass {
	if n, ok := parseNumber(text); ok {
		if isCode(text, &n) {
			return textClass
		}
		c.addNumber(text, &n, &conv.numbers)
		c.hasGaps = c.hasGaps || conv.isMissingNumber(&n)
		return numberClass(n.sign()+groupSignRemover.Replace(n.whole), n.decimal != 0 || n.hasExponent)
	}
	if notFinite(text) != "" {
		return fractionClass
	}
	if strings.EqualFold(text, "true") || strings.EqualFold(text, "false") {
		return boolClass
	}
	ordered, err := conv.flagOrder.yearFirst(text)
	if err != nil {
		c.wrongOrderDate = cmp.Or(c.wrongOrderDate, text)
		return timeClass
	}
	if _, err := timeText(ordered, monthFirst); err != nil {
		return textClass
	}
	c.usesFlag = c.usesFlag || ordered != text
	c.style.learnOrder(text)
	if c.ambiguousDate == "" && conv.needsOrder(text) {
		c.ambiguousDate = text
	}
	return timeClass
}

// addNumber records what a number shows about the column's decimal sign, and whether it can be a
// code or a list.
func (c *columnSurvey) addNumber(text string, n *number, numbers *decimalTracker) {
	c.codes.add(text, n)
	c.signs |= signsOf(n.provedSign())
	c.usesFlag = c.usesFlag || (numbers.flag != 0 && n.decimal != 0)
	if n.ambiguous {
		c.cannotAssumePoint = c.cannotAssumePoint || !numbers.assumesPoint(n, &Type{Kind: Float})
		if c.firstAmbiguous == "" {
			c.firstAmbiguous = text
		}
	}
	if !strings.Contains(text, ",") {
		return
	}
	if c.firstWithComma == "" {
		c.firstWithComma = text
	}
	for part := range strings.SplitSeq(text, ",") {
		hasZeroFirst := len(part) > 1 && part[0] == '0'
		c.cannotBeList = c.cannotBeList || !isAllDigits(part) || hasZeroFirst
	}
}

// isCode reports whether a text only looks like the number n: a postal code with a zero at its
// beginning, a telephone number, an IP address, or an ID such as 12e345.
func isCode(text string, n *number) bool {
	const shortestTelephone, dotsOfAddress = 7, 3
	_, err := strconv.ParseFloat(n.text(), 64)
	hasZeroFirst := len(n.whole) > 1 && n.whole[0] == '0'
	isTelephone := text[0] == '+' && n.decimal == 0 && len(n.whole) >= shortestTelephone
	isAddress := n.decimal == 0 && strings.Count(text, ".") == dotsOfAddress
	isTooLarge := n.hasExponent && isAllDigits(n.whole) && err != nil
	return hasZeroFirst || isTelephone || isAddress || isTooLarge
}

// The remarks about columns that stay text. Each continues "in the column X, ", and takes an
// example.
const (
	storedTextRemark = "the file stores numbers such as %s as text, so they stay text; declare the variable to get numbers"
	codeRemark       = "%s can be a code or a list, so the cells stay text; declare the variable to get numbers"
	listRemark       = "%s can be a list or a number, so such cells stay text; --decimal , reads the comma as the decimal sign"
	signsRemark      = "numbers such as %s do not fit one decimal sign, so they stay text"
	twoNumbersRemark = "%s can be a fraction or have thousands, so such cells stay text; --decimal . or --decimal , sets the decimal sign"
	twoDatesRemark   = "the rows do not show whether %s begins with the day or the month, so such dates stay text; --dates day-first or --dates month-first reads them as times"
	otherOrderRemark = "%s has its day and month in another order than --dates says, so the dates stay text"
	digitsRemark     = "neither int nor float64 keeps the digits of all numbers, so those such as %s become text; declare a float64 to round them"
	wordRemark       = "the cells are text only because of %s; --missing %[1]s reads that as an empty cell"
)

// decide settles the class and the style of each column, and returns the remarks for the user.
func (s *Survey) decide() (notes []string) {
	var remarks []remark
	names := map[string][]string{} // the quoted names of the columns, by the key of their remark
	for _, f := range s.files {
		f.decide()
		for _, c := range f.columns {
			key := c.remark.key()
			if key == "" || slices.Contains(names[key], strconv.Quote(c.name)) {
				continue
			}
			if names[key] == nil {
				remarks = append(remarks, c.remark)
			}
			names[key] = append(names[key], strconv.Quote(c.name))
		}
	}
	s.decided = true
	for _, r := range remarks {
		notes = append(notes, inColumns(names[r.key()])+fmt.Sprintf(r.format, quote(r.example)))
	}
	return notes
}

// inColumns begins a remark about columns, whose names are in quotation marks.
func inColumns(names []string) string {
	noun := "column"
	if len(names) > 1 {
		noun = "columns"
	}
	return fmt.Sprintf("in the %s %s, ", noun, strings.Join(names, ", "))
}

// storesNull reports whether a file that can tell null from an empty text has null in a column.
func (s *Survey) storesNull(column string) bool {
	return slices.ContainsFunc(s.files, func(f *fileSurvey) bool {
		return f.stated[column] != nil && f.byName[column] != nil && f.byName[column].hasNull
	})
}

// decide settles the columns of one file in three passes. Each pass can turn columns into text,
// which then no longer count as evidence for the decimal sign.
func (f *fileSurvey) decide() {
	f.decided = true
	for _, c := range f.columns {
		f.decideText(c)
	}
	// Numbers such as 2,3 can be lists, and stay text if the file speaks against a decimal comma.
	provesComma := slices.ContainsFunc(f.columns, func(c *columnSurvey) bool { return c.isNumeric() && c.signs == commaSign && c.cannotBeList })
	isPointUsual := f.numbers.assumesPointIn == allFloats && !provesComma
	usesPoint := isPointUsual || f.shownSigns()&pointSign != 0
	for _, c := range f.columns {
		mayBeList := c.isNumeric() && c.signs == commaSign && c.firstWithComma != "" && !c.cannotBeList
		if mayBeList && usesPoint && f.numbers.flag == 0 {
			c.keepAsText(listRemark, c.firstWithComma)
		}
	}
	// The remaining columns of numbers get their decimal sign, unless they look like codes.
	shown := f.shownSigns()
	for _, c := range f.columns {
		if c.isNumeric() {
			f.decideSign(c, shown)
		}
		if code := c.codes.example(c.style.decimal); code != "" && c.isNumeric() {
			c.keepAsText(codeRemark, code)
		}
	}
}

// storesAsText reports whether a file with types has only text in a column.
func (f *fileSurvey) storesAsText(c *columnSurvey) bool {
	stated := f.stated[c.name]
	return !c.hasTypedCell && (f.isWorkbook || stated.is(String))
}

// shownSigns returns the decimal signs of the columns of numbers. A column that stays text says
// nothing about the others.
func (f *fileSurvey) shownSigns() (shown decimalSigns) {
	for _, c := range f.columns {
		if c.isNumeric() {
			shown |= c.signs
		}
	}
	return shown
}

func (c *columnSurvey) isNumeric() bool { return c.classes != 0 && c.classes.isSubsetOf(numberClasses) }

// keepAsText makes the column text, and records the remark that tells the user why.
func (c *columnSurvey) keepAsText(format, example string) {
	c.classes = textClass
	c.remark = remark{format: format, example: example}
}

// decideText lets a column stay text for the reasons that do not depend on other columns.
func (f *fileSurvey) decideText(c *columnSurvey) {
	others := c.classes &^ textClass
	flag := signsOf(f.numbers.flag)
	switch {
	// The column is empty or plainly text, which needs no remark.
	case c.classes == textClass, c.classes == 0, c.hasSeveralWords:
		return
	case f.storesAsText(c) && c.isNumeric() && flag == 0:
		c.keepAsText(storedTextRemark, c.first)
	// The column has only numbers and one word without digits, such as NA.
	case c.word != "" && others.isSubsetOf(numberClasses) && !strings.ContainsFunc(c.word, unicode.IsDigit):
		c.keepAsText(wordRemark, c.word)
	case c.classes == timeClass && c.wrongOrderDate != "":
		c.keepAsText(otherOrderRemark, c.wrongOrderDate)
	case c.classes == timeClass && c.ambiguousDate != "" && c.style.dates != dayFirst && c.style.dates != monthFirst:
		c.keepAsText(twoDatesRemark, c.ambiguousDate)
	case c.isNumeric() && c.signs|flag == pointSign|commaSign: // both signs occur
		c.keepAsText(signsRemark, cmp.Or(c.firstWithComma, c.first))
	case c.isNumeric() && c.hasTypedCell && !c.classes.fitsNumber():
		c.keepAsText(digitsRemark, c.first)
	}
}

// decideSign gives a column of numbers its decimal sign, by the rules of decimalTracker.toJSON.
func (f *fileSurvey) decideSign(c *columnSurvey, shown decimalSigns) {
	c.style.decimal = cmp.Or(f.numbers.flag, c.signs.only())
	if c.style.decimal != 0 || c.firstAmbiguous == "" { // the sign is known, or no number needs it
		return
	}
	switch borrowed := f.numbers.borrowedSign(shown); {
	case borrowed != 0:
		c.style.decimal = borrowed
	case !c.cannotAssumePoint && shown != commaSign:
		c.style.decimal = '.'
	default:
		c.keepAsText(twoNumbersRemark, c.firstAmbiguous)
	}
}

// usesFlag reports whether a flag has given a cell of a column its meaning.
func (s *Survey) usesFlag(column string) bool {
	return slices.ContainsFunc(s.files, func(f *fileSurvey) bool {
		c := f.byName[cmp.Or(column, valueColumn)]
		return c != nil && (c.usesFlag || c.hasGaps)
	})
}

// classes returns the classes of a column in all files. An empty name stands for all columns.
func (s *Survey) classes(column string) (classes scalarClass) {
	for _, f := range s.files {
		if c := f.byName[column]; c != nil {
			classes |= c.classes
		}
		for i := 0; column == "" && i < len(f.columns); i++ {
			classes |= f.columns[i].classes
		}
	}
	return classes
}

// hasGaps reports whether a column has a number that means "no value" in another spelling, such as
// -999.0 for --missing -999. The first reading delivers it as a value, and the second will not.
func (s *Survey) hasGaps(column string) bool {
	return slices.ContainsFunc(s.files, func(f *fileSurvey) bool {
		c := f.byName[cmp.Or(column, valueColumn)]
		return c != nil && c.hasGaps
	})
}

// stated returns the type that the first file with types gives to a column, or nil.
func (s *Survey) stated(column string) *Schema {
	for _, f := range s.files {
		if schema := f.stated[column]; schema != nil {
			return schema
		}
	}
	return nil
}
