package records

import (
	"cmp"
	"strings"
)

// maxSpellings is the number of different values of a column whose spelling a Survey remembers.
const maxSpellings = 10_000

// codeSurvey collects the evidence that the cells of a column only look like numbers, so that type
// inference leaves them text. There are three signs: twins such as the versions 3.1 and 3.10, which
// would become equal; an ID such as 12E3; and a list such as 101,102,103.
type codeSurvey struct {
	spellings map[string]string // the first text of each value, by that text without the zeros that end its fraction
	twins     map[byte]string   // for each decimal sign, the longer text of the first twins

	exponentID string // the first text such as 12E3
	list       string // the first text such as 101 102 or 101,102,103
	isGrouped  bool   // another text shows that the spaces or commas separate thousands
}

// add records a text and its number.
func (c *codeSurvey) add(text string, n *number) {
	if n.hasExponent {
		c.addExponent(text, n)
		return
	}
	c.addSpelling(text, n)
	if !strings.ContainsAny(text, " ,") {
		return
	}
	const groupDigits = 3
	c.list = cmp.Or(c.list, text)
	// Only numbers of three digits, as in 101,102, can be both a list and groups of thousands. A
	// part such as the 1 or 050 of 1,050 counts as evidence of thousands.
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ' ' || r == ',' }) {
		isElement := len(part) == groupDigits && isAllDigits(part) && part[0] != '0'
		c.isGrouped = c.isGrouped || !isElement
	}
}

// addExponent records a number with an exponent that looks like an ID, such as 12E3. Real numbers
// look different: programs write 1.2e4 or 1E+04, and people write 1e4.
func (c *codeSurvey) addExponent(text string, n *number) {
	// Only digits stand before and after the E.
	hasOnlyDigits := isAllDigits(text[:len(n.whole)]) && isAllDigits(text[len(n.whole)+1:])
	isUnusual := len(n.whole) > 1 || strings.Contains(text, "E")
	if n.decimal == 0 && hasOnlyDigits && isUnusual {
		c.exponentID = cmp.Or(c.exponentID, text)
	}
}

// addSpelling looks for twins: an earlier text that has the same value as this one. Zero does not
// count, because 0 often stands among prices such as 0.00.
func (c *codeSurvey) addSpelling(text string, n *number) {
	value := text
	if n.decimal != 0 {
		value = strings.TrimSuffix(strings.TrimRight(text, "0"), string(n.decimal))
	}
	first, isKnown := c.spellings[value]
	if value == "0" || first == text {
		return
	}
	switch {
	case isKnown:
		// Twins differ only in zeros at the end, so the shorter one sorts first.
		shorter, longer := min(first, text), max(first, text)
		sign := longer[strings.LastIndexAny(longer, ".,")]
		if c.twins[sign] == "" && strings.HasPrefix(longer, shorter) {
			c.twins[sign] = longer
		}
	case c.spellings == nil:
		c.spellings = map[string]string{value: text}
		c.twins = map[byte]string{}
	case len(c.spellings) < maxSpellings:
		c.spellings[value] = text
	}
}

// example returns a cell that can be a code or a list, or "". decimal is the decimal sign of the
// column.
func (c *codeSurvey) example(decimal byte) string {
	// c.list is a real number, and no list, if its separators group thousands or its comma is the
	// decimal sign.
	hasFractions := decimal == ',' && strings.Contains(c.list, ",")
	if c.isGrouped || hasFractions {
		return cmp.Or(c.twins[decimal], c.exponentID)
	}
	return cmp.Or(c.twins[decimal], c.exponentID, c.list)
}
