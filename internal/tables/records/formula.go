package records

import (
	"regexp"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// A spreadsheet evaluates a cell of a CSV file that begins with a sign such as =, even in quotation
// marks. So the writer puts an apostrophe before such a text, and the reader removes it. A text
// that has apostrophes before the sign gets one more, so that the reader restores every text: '=1
// is written as ''=1.
//
// In many languages a spreadsheet splits rows at semicolons, whatever separator the file has. It
// then ignores the quotation marks in the middle of a line, and a cell can begin after each
// semicolon or line end of a text. These parts get their apostrophes too: a;=1 is written as a;'=1.

const (
	// formulaSigns begin a formula. Spreadsheets in East Asia also accept the wide forms.
	formulaSigns = "=+-@＝＋－＠"
	// partEnds are the characters after which a spreadsheet can begin a cell inside a text.
	partEnds = ";\r\n"
)

// signedNumber matches the texts with a sign that a spreadsheet reads as a number.
var signedNumber = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[+-]([0-9]+[.,]?)*[.,]?[0-9]+([eE][+-]?[0-9]+)?$`)
})

// escape returns a text with an apostrophe before each part that a spreadsheet could evaluate.
func escape(text string) string {
	if !strings.ContainsAny(text, formulaSigns) {
		return text
	}
	return replaceFormulas(text, func(part string) string { return "'" + part })
}

// Unescape removes the apostrophes that the writer of a CSV or TSV file has put before formulas.
func Unescape(text string) string {
	if strings.IndexByte(text, '\'') < 0 {
		return text
	}
	return replaceFormulas(text, func(part string) string { return strings.TrimPrefix(part, "'") })
}

// replaceFormulas applies a function to each part of a text that is a formula, with or without
// apostrophes.
func replaceFormulas(text string, replace func(part string) string) string {
	var out strings.Builder
	for isFirst := true; ; isFirst = false {
		end := strings.IndexAny(text, partEnds)
		if end < 0 {
			end = len(text)
		}
		part := text[:end]
		start := strings.TrimLeftFunc(part, func(r rune) bool { return isIgnored(r) || (r == '"' && !isFirst) })
		// A signed number is harmless if it fills its cell. The first part of -1;2 may not: a
		// spreadsheet that splits at commas reads the whole text as one formula.
		isWholeCell := !isFirst || end == len(text)
		if hasFormulaSign(start) && (!isWholeCell || !signedNumber().MatchString(start)) {
			part = replace(part)
		}
		out.WriteString(part)
		if end == len(text) {
			return out.String()
		}
		out.WriteByte(text[end])
		text = text[end+1:]
	}
}

// hidesFormula reports whether a formula follows a comma or tab in a text. A spreadsheet that
// splits at several separators at once needs quotation marks to keep such a text together.
func hidesFormula(text string) bool {
	for {
		i := strings.IndexAny(text, ",\t")
		if i < 0 {
			return false
		}
		text = strings.TrimLeftFunc(text[i+1:], func(r rune) bool { return isIgnored(r) || r == '"' })
		if hasFormulaSign(text) {
			return true
		}
	}
}

// isIgnored reports whether a character before the sign of a formula changes nothing about it.
func isIgnored(r rune) bool {
	return r == '\'' || r == '\ufeff' || unicode.IsSpace(r) || unicode.IsControl(r)
}

func hasFormulaSign(text string) bool {
	first, _ := utf8.DecodeRuneInString(text)
	return strings.ContainsRune(formulaSigns, first)
}
