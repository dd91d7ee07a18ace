package records

import "strings"

// maxLookahead is the number of bytes of further rows in which a reader looks for the order of day
// and month.
const maxLookahead = 16 << 20

// style describes how one column writes numbers and dates, as far as its cells have shown.
type style struct {
	decimal byte      // '.' or ','; 0: unknown
	dates   DateOrder // the orders that its dates have proved
	relied  bool      // an ambiguous date was read in that order, so the other order is an error now
}

// decimalSigns is a set of decimal signs.
type decimalSigns uint8

const (
	pointSign decimalSigns = 1 << iota
	commaSign
)

// signsOf returns the set of a decimal sign, which is empty for 0.
func signsOf(sign byte) decimalSigns {
	switch sign {
	case '.':
		return pointSign
	case ',':
		return commaSign
	}
	return 0
}

// only returns the sign in a set of one, or else 0.
func (s decimalSigns) only() byte {
	switch s {
	case pointSign:
		return '.'
	case commaSign:
		return ','
	}
	return 0
}

// provedSign returns the only decimal sign that fits a number, or 0.
func (n *number) provedSign() byte {
	switch {
	case n.ambiguous:
		return 0
	case n.decimal != 0:
		return n.decimal
	case strings.Contains(n.whole, "."): // thousands
		return ','
	case strings.Contains(n.whole, ","):
		return '.'
	}
	return 0
}

// learnOrder records the order of day and month in a time, if only one is possible.
func (s *style) learnOrder(text string) {
	if orders := ordersOf(text); orders != bothOrders {
		s.dates |= orders
	}
}

// use selects the style for the next texts.
func (c *converter) use(s style) { c.numbers.decimal, c.dates, c.relied = s.decimal, s.dates, s.relied }

// style returns what the converter has learned since the call of use.
func (c *converter) style() style { return style{c.numbers.decimal, c.dates, c.relied} }

// learn determines the style of each column from the first rows, unless a survey has seen all rows.
func (b *tableReader) learn(rows []row) {
	for i := range b.columns {
		col := &b.columns[i]
		if col.typ == nil {
			continue
		}
		col.style = b.survey.styleOf(col.name)
		b.conv.use(col.style)
		for _, r := range rows {
			if i < len(r.cells) && r.cells[i].Kind == TextCell {
				b.conv.learn(r.cells[i].Text, col.typ)
			}
		}
		col.style = b.conv.style()
	}
}

// learn records what a text for a type shows about the style of its column.
func (c *converter) learn(text string, t *Type) {
	switch t.Kind {
	case Integer, Float:
		c.numbers.learn(text)
	case Time:
		s := c.style()
		s.learnOrder(text)
		c.use(s)
	}
}

// lookAhead reads further rows until one shows the order of day and month in column i.
func (b *tableReader) lookAhead(i int) {
	s, size := &b.columns[i].style, 0
	for n := 0; s.dates == 0 && size < maxLookahead; n++ {
		if n == len(b.held) && !b.hold() {
			return
		}
		r := &b.held[n]
		size += r.size
		if i < len(r.cells) {
			s.learnOrder(r.cells[i].Text)
		}
	}
}
