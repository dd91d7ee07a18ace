package records

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"unicode"
)

// This file reads numbers as people and spreadsheets write them, with a decimal point or comma, and
// with separators of thousands. parseNumber splits a text into its parts, and decimalTracker.toJSON
// decides what its separators mean.

// decimalTracker tracks the decimal sign of the numbers in a file. A number such as 1.234 or 1,234
// is ambiguous, because its separator can also group thousands. The sign is then taken from the
// flag --decimal, from the other numbers of the column, from the other columns, or from the layout
// of the file, in this order. If none of them decides, the number is an error.
type decimalTracker struct {
	flag            byte         // the decimal sign that the user has set for all columns; 0: none
	decimal         byte         // the decimal sign of the current column, '.' or ','; 0: unknown
	shown           decimalSigns // the signs that any column has shown
	assumesPointIn  floatSet     // follows from the layout of the file
	hasAssumedPoint bool         // a number was read with a decimal point only because that is usual

	lacksFlags bool // the numbers are in no file, so the flags for files cannot help
}

// floatSet selects the ambiguous floats, such as 1.234, whose point counts as the decimal sign
// just because of the layout of the file. Another number can still show the opposite.
type floatSet uint8

const (
	noFloats    floatSet = iota
	shortFloats          // floats as farm writes them, without a zero at the end
	allFloats            // in JSON, and in files whose separator is the comma
)

// assumesPoint reports whether the layout decides the meaning of an ambiguous number.
func (d *decimalTracker) assumesPoint(n *number, t *Type) bool {
	if n.decimal != '.' || t.Kind != Float {
		return false
	}
	return d.assumesPointIn == allFloats || (d.assumesPointIn == shortFloats && !strings.HasSuffix(n.fraction, "0"))
}

// maxExponent limits the length of integers with an exponent.
const maxExponent = 400

// number contains the parts of a number. The digits are unchanged.
type number struct {
	negative    bool
	whole       string // including separators of thousands
	fraction    string // digits after the decimal sign
	exponent    int
	hasExponent bool
	decimal     byte // decimal sign; 0: none
	ambiguous   bool // the only separator can be a decimal sign or separate thousands
}

// groupSignRemover removes the signs between groups of digits.
var groupSignRemover = strings.NewReplacer(".", "", ",", "", " ", "", "\u00a0", "", "\u2009", "", "\u202f", "", "'", "", "’", "")

// groupSignsToNUL replaces the spaces and apostrophes between groups of digits by NUL.
var groupSignsToNUL = strings.NewReplacer(" ", "\x00", "\u00a0", "\x00", "\u2009", "\x00", "\u202f", "\x00", "'", "\x00", "’", "\x00")

// parseNumber splits a number into its parts. The decimal sign need not be known.
func parseNumber(s string) (n number, ok bool) {
	switch {
	case strings.HasPrefix(s, "-"), strings.HasPrefix(s, "\u2212"): // the minus sign of Unicode
		n.negative = true
		s = strings.TrimPrefix(strings.TrimPrefix(s, "-"), "\u2212")
	case strings.HasPrefix(s, "+"):
		s = s[1:]
	}
	// The usual case is plain digits, with or without a point.
	whole, fraction, hasPoint := strings.Cut(s, ".")
	if isAllDigits(whole) && (!hasPoint || isAllDigits(fraction)) {
		n.whole = whole
		if hasPoint {
			n.setFraction(fraction, '.')
		}
		return n, true
	}
	if i := strings.IndexAny(s, "eE"); i >= 0 {
		exponent, err := strconv.Atoi(s[i+1:])
		if err != nil || exponent < -maxExponent || exponent > maxExponent {
			return n, false
		}
		n.exponent, n.hasExponent = exponent, true
		s = s[:i]
	}
	const digitsAndSeparators = "0123456789., \u00a0\u2009\u202f'’"
	isLoneSeparator := len(s) == 1 && !isDigit(s[0])
	if s == "" || isLoneSeparator || strings.Trim(s, digitsAndSeparators) != "" {
		return n, false
	}
	n.whole = s
	i := strings.LastIndexAny(s, ".,")
	if i < 0 {
		return n, isGroupedDigits(s, 0)
	}
	// Only the last point or comma can be the decimal sign. The other one then separates thousands.
	sign, other := s[i], byte(',')
	if sign == ',' {
		other = '.'
	}
	before, after := s[:i], s[i+1:]
	switch {
	case strings.Count(s, string(sign)) > 1: // separates thousands; there is no fraction
		return n, strings.IndexByte(s, other) < 0 && isGroupedDigits(s, sign)
	case strings.Trim(after, "0123456789") != "":
		return n, false
	}
	n.whole = before
	n.setFraction(after, sign)
	return n, (before == "" && after != "") || isGroupedDigits(before, other)
}

// setFraction adds the digits after the only separator that can be a decimal sign.
func (n *number) setFraction(fraction string, sign byte) {
	n.fraction, n.decimal = fraction, sign
	canLeadThousands := len(n.whole) <= 3 && isAllDigits(n.whole) && n.whole != "0"
	n.ambiguous = len(fraction) == 3 && canLeadThousands && !n.hasExponent
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// isAllDigits reports whether s is not empty and has only the digits 0 to 9.
func isAllDigits(s string) bool {
	for i := range len(s) {
		if !isDigit(s[i]) {
			return false
		}
	}
	return s != ""
}

// isGroupedDigits reports whether s consists of digits. They can be in groups of three, separated
// by sign, spaces or apostrophes; the first group can then be shorter, but cannot begin with 0. A
// sign of 0 allows only spaces and apostrophes.
func isGroupedDigits(s string, sign byte) bool {
	if isAllDigits(s) {
		return true
	}
	if sign != 0 {
		s = strings.ReplaceAll(s, string(sign), "\x00")
	}
	s = groupSignsToNUL.Replace(s)
	groups := strings.Split(s, "\x00")
	if s != "" && s[0] == '0' {
		return false
	}
	for i, g := range groups {
		if !isAllDigits(g) || len(g) > 3 || (i > 0 && len(g) < 3) {
			return false
		}
	}
	return true
}

// sign returns the decimal sign for the ambiguous numbers of the current column, or 0. Other
// columns decide only if neither the user nor the column has, and if they agree.
func (d *decimalTracker) sign() byte { return cmp.Or(d.flag, d.decimal, d.borrowedSign(d.shown)) }

// borrowedSign returns the decimal sign that a column borrows from the other columns, which have
// shown the given signs, or 0. A comma-separated file (allFloats) lends no decimal comma, because
// that can be the habit of one column: 3.459 beside "40,5" stays ambiguous.
func (d *decimalTracker) borrowedSign(shown decimalSigns) byte {
	if d.assumesPointIn == allFloats && shown == commaSign {
		return 0
	}
	return shown.only()
}

// learn determines the decimal sign of the current column from a number, if only one sign is
// possible.
func (d *decimalTracker) learn(s string) {
	if d.decimal != 0 {
		return
	}
	if n, ok := parseNumber(strings.TrimSpace(s)); ok {
		d.learnFrom(&n)
	}
}

// learnFrom is learn for a parsed number.
func (d *decimalTracker) learnFrom(n *number) {
	if d.decimal != 0 || n.provedSign() == 0 {
		return
	}
	d.decimal = n.provedSign()
	switch {
	case d.flag != 0 && d.assumesPointIn != allFloats: // only a comma-separated file can have a column with its own sign
		d.decimal = d.flag
	case d.hasAssumedPoint: // an earlier number was read with a point, so a comma is now an error
		d.decimal = '.'
	}
	d.shown |= signsOf(d.decimal)
}

// toJSON returns a number in JSON notation with all its digits.
func (d *decimalTracker) toJSON(text string, t *Type) (string, error) {
	num, ok := parseNumber(text)
	if !ok && !d.lacksFlags && !strings.ContainsFunc(text, unicode.IsDigit) {
		needs := ""
		if !t.Pointer && !t.Optional {
			needs = ", which a field or parameter can take as *" + t.Name
		}
		return "", fmt.Errorf("%s is not a number, which %s needs; --missing %s reads it as an empty cell%s", quote(text), t.Name, quote(text), needs)
	}
	if !ok {
		return "", fmt.Errorf("%s is not a number, which %s needs", quote(text), t.Name)
	}
	d.learnFrom(&num)
	if num.ambiguous && d.decimal == 0 { // the rest of the column must agree
		d.decimal = d.sign()
	}
	// A column of a comma-separated file can have proved another sign than the flag names.
	if num.ambiguous && d.flag != 0 && d.flag != d.decimal {
		return "", fmt.Errorf("%s is in a column with the decimal sign %q, but --decimal names the other sign", quote(text), string(d.decimal))
	}
	// The layout of the file decides last, and not if the other columns have shown only commas.
	if num.ambiguous && d.decimal == 0 && d.shown != commaSign && d.assumesPoint(&num, t) {
		d.hasAssumedPoint = true
		return num.text(), nil
	}
	if num.ambiguous && d.decimal == 0 {
		joined := num.whole + num.fraction
		return "", fmt.Errorf("%s can be %s.%s or %s: --decimal . or --decimal , sets the decimal sign", quote(text), num.whole, num.fraction, joined)
	}
	if num.ambiguous && num.decimal != d.decimal { // the sign separates thousands
		num.whole += num.fraction
		num.fraction, num.decimal = "", 0
	}
	// Refuse a number with the other decimal sign, or with the column's sign between its thousands.
	hasOtherSign := num.decimal != 0 && num.decimal != d.decimal
	groupsBySign := num.decimal == 0 && d.decimal != 0 && strings.IndexByte(num.whole, d.decimal) >= 0
	if hasOtherSign || groupsBySign {
		return "", fmt.Errorf("%s does not fit the decimal sign %q of the other numbers (--decimal)", quote(text), string(d.decimal))
	}
	if !isAllDigits(num.whole) {
		num.whole = groupSignRemover.Replace(num.whole)
	}
	if t.Kind == Integer {
		return num.integer(text, t)
	}
	return num.text(), nil
}

func (n *number) sign() string {
	if n.negative {
		return "-"
	}
	return ""
}

// text returns the number in the notation of JSON, if n.whole has no separators.
func (n *number) text() string {
	out := n.sign() + trimLeadingZeros(n.whole)
	if n.fraction != "" {
		out += "." + n.fraction
	}
	if n.hasExponent {
		out += "e" + strconv.Itoa(n.exponent)
	}
	return out
}

// equals reports whether two numbers differ only in zeros at their ends.
func (n *number) equals(m *number) bool {
	return n.negative == m.negative && n.exponent == m.exponent && trimLeadingZeros(n.whole) == trimLeadingZeros(m.whole) &&
		strings.TrimRight(n.fraction, "0") == strings.TrimRight(m.fraction, "0")
}

// floatDigits is the number of decimal digits that a float64 always keeps.
const floatDigits = 15

// isLongDecimal reports whether a JSON number has a fraction, and digits that a float64 would
// change.
func isLongDecimal(s string) bool {
	if len(s) <= floatDigits || !strings.Contains(s, ".") {
		return false
	}
	significant := func(s string) string {
		s, _, _ = strings.Cut(strings.ToLower(s), "e")
		return strings.Trim(strings.Replace(s, ".", "", 1), "-0")
	}
	all := significant(s)
	f, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return true
	}
	// The digits survive if the float's shortest form has them, or its form with as many digits.
	return all != significant(strconv.FormatFloat(f, 'e', -1, 64)) &&
		all != significant(strconv.FormatFloat(f, 'e', len(all)-1, 64))
}

// trimLeadingZeros removes leading zeros, which JSON does not allow.
func trimLeadingZeros(s string) string {
	s = strings.TrimLeft(s, "0")
	if s == "" {
		return "0"
	}
	return s
}

// integer returns the number as an integer of type t, if it is one. s is its text, for messages.
func (n *number) integer(s string, t *Type) (string, error) {
	// Apply the exponent by moving the point, and pad the digits with zeros up to it. point is the
	// number of digits before the decimal point.
	allDigits, point := n.whole+n.fraction, len(n.whole)+n.exponent
	if point < 0 {
		allDigits, point = strings.Repeat("0", -point)+allDigits, 0
	}
	allDigits += strings.Repeat("0", max(0, point-len(allDigits)))
	if strings.TrimLeft(allDigits[point:], "0") != "" {
		return "", fmt.Errorf("%s is not a whole number, which %s needs", quote(s), t.Name)
	}
	out := trimLeadingZeros(allDigits[:point])
	if out != "0" {
		out = n.sign() + out
	}
	var err error
	if t.Unsigned {
		_, err = strconv.ParseUint(out, 10, t.Bits)
	} else if t.Bits > 0 {
		_, err = strconv.ParseInt(out, 10, t.Bits)
	}
	if err != nil {
		return "", fmt.Errorf("%s is out of the range of %s", quote(s), t.Name)
	}
	return out, nil
}
