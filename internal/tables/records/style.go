package records

import "strings"

// A number such as 1,234 or a date such as 2/4/2012 has two meanings. This file learns from the
// other cells of a column which one applies.

// style describes how one column writes numbers and dates, as far as its cells have shown.
type style struct {
	decimal       byte      // '.' or ','; 0: unknown
	dates         DateOrder // the orders that its dates have proved
	reliedOnOrder bool      // an ambiguous date was read in that order, so the other order is an error now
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
	case strings.Contains(n.whole, "."): // the point separates thousands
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

// setStyle selects the style for the next texts.
func (c *converter) setStyle(s style) {
	c.numbers.decimal = s.decimal
	c.shownOrders, c.reliedOnOrder = s.dates, s.reliedOnOrder
}

// style returns what the converter has learned since the call of setStyle.
func (c *converter) style() style {
	return style{decimal: c.numbers.decimal, dates: c.shownOrders, reliedOnOrder: c.reliedOnOrder}
}

// learnStyles determines the style of each column from the first rows. It begins with the style
// that a survey of all rows has found, if there is one.
func (tr *tableReader) learnStyles(rows []row) {
	for i := range tr.columns {
		col := &tr.columns[i]
		if col.typ == nil {
			continue
		}
		col.style = tr.survey.styleOf(col.name)
		tr.conv.setStyle(col.style)
		for _, r := range rows {
			if i < len(r.cells) && r.cells[i].Kind == TextCell {
				tr.conv.learnStyle(r.cells[i].Text, col.typ)
			}
		}
		col.style = tr.conv.style()
	}
}

// learnStyle records what a text for a type shows about the style of its column.
func (c *converter) learnStyle(text string, t *Type) {
	switch t.Kind {
	case Integer, Float:
		c.numbers.learn(text)
	case Time:
		s := c.style()
		s.learnOrder(text)
		c.setStyle(s)
	}
}

// findDateOrder reads further rows until one shows the order of day and month in column i.
func (tr *tableReader) findDateOrder(i int) {
	s, size := &tr.columns[i].style, 0
	for n := 0; s.dates == 0 && size < maxLookahead; n++ {
		if n == len(tr.held) && !tr.readAhead() {
			return
		}
		r := &tr.held[n]
		size += r.size
		if i < len(r.cells) {
			s.learnOrder(r.cells[i].Text)
		}
	}
}
