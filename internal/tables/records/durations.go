package records

import (
	"cmp"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// This file converts between texts and time.Duration. A text such as 1m30s, 00:01:30 or PT90S names
// its units. A plain number needs a unit from --duration-unit or from the format of its file.

// clockPattern splits a duration as spreadsheets, Python and databases write it into its days, and
// the sign, hours, minutes and seconds of the rest. It refuses 1:30, which can begin with hours or
// with minutes.
var clockPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(-?\d+) days?(?:,? |$))?(?:([+-]?)(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?))?$`)
})

// periodPattern splits a duration of ISO 8601 into its sign, its days and the rest. Months and
// years have no fixed length.
var periodPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(-?)P(?:(\d+)D)?(?:T((?:[\d.]+[HMS])+))?$`)
})

// isDuration reports whether the type is time.Duration or a pointer to it.
func (t *Type) isDuration() bool {
	const name = "time.Duration"
	return t.Kind == Integer && len(t.Name) >= len(name) && strings.TrimLeft(t.Name, "*") == name
}

// ParseDurationUnit returns the unit that a value of --duration-unit names. An empty value names
// none.
func ParseDurationUnit(name string) (time.Duration, error) {
	if name == "" {
		return 0, nil
	}
	if name == "d" {
		return 24 * time.Hour, nil
	}
	unit, err := time.ParseDuration("1" + name)
	if err != nil || strings.ContainsAny(name, ".0123456789") {
		return 0, fmt.Errorf("--duration-unit %q is not one of ns, us, ms, s, m, h and d", name)
	}
	return unit, nil
}

// WithUnit returns the nanoseconds of a time.Duration as a text such as 1m30s, and reports true. It
// returns the cells of other schemas unchanged. The schema can be nil.
func (s *Schema) WithUnit(c Cell) (Cell, bool) {
	if s == nil || !s.Duration || c.Kind != NumberCell {
		return c, false
	}
	n, err := strconv.ParseInt(c.Text, 10, 64)
	if err != nil {
		return c, false
	}
	return Cell{Text: time.Duration(n).String()}, true
}

// HasDurations reports whether a column for the records of a schema, which can be nil, holds
// durations.
func (s *Schema) HasDurations(column string) bool {
	member := s.member(column)
	return (s != nil && s.Duration) || (member != nil && member.Duration)
}

// unitOf returns the unit of a plain number in a cell that becomes a duration, or 0 if the unit is
// unknown.
func (c *converter) unitOf(cell Cell) time.Duration {
	if cell.Nanoseconds {
		return time.Nanosecond
	}
	return c.unit
}

// findNanoseconds marks the columns of durations that hold plain nanoseconds, as farm 0.11 and
// earlier wrote them. It requires three signs: the file has the layout that farm writes, the column
// has exactly the name that farm would give it, and one of its numbers is too large for another
// unit.
func (tr *tableReader) findNanoseconds(rows []row) {
	const leastDigits = 9 // 100 ms; as milliseconds, that is more than a day
	hasFarmLayout := tr.headerLine == 1 && (tr.separator == ',' || tr.separator == '\t' || len(tr.columns) <= 1)
	if tr.conv.unit != 0 || !hasFarmLayout {
		return
	}
	for i := range tr.columns {
		col := &tr.columns[i]
		if col.typ == nil || !col.typ.isDuration() || !tr.hasFarmName(col) {
			continue
		}
		isLarge, isPlain := false, true
		for _, r := range rows {
			text := cellAt(r.cells, i).Text
			isLarge = isLarge || len(strings.TrimPrefix(text, "-")) >= leastDigits
			isPlain = isPlain && (text == "" || isWholeNumber(text))
		}
		col.nanoseconds = isLarge && isPlain
	}
}

// hasFarmName reports whether a column has exactly the name that farm would give it when writing
// values of the work's type.
func (tr *tableReader) hasFarmName(col *column) bool {
	switch tr.typ.Kind {
	case Struct:
		f := tr.typ.field(col.name)
		return f != nil && col.name == cmp.Or(f.Tag, f.Name)
	case List:
		return tr.numbered
	case Map:
		return true
	}
	return tr.isValueColumn()
}

// isWholeNumber reports whether a text is an integer as Go writes it.
func isWholeNumber(s string) bool {
	n, err := strconv.ParseInt(s, 10, 64)
	return err == nil && strconv.FormatInt(n, 10) == s
}

// appendDuration adds the nanoseconds of a text that is not empty.
func (c *converter) appendDuration(b []byte, s string, t *Type) ([]byte, error) {
	d, ok := parseDuration(s)
	if n, isNumber := parseNumber(s); isNumber {
		unit := c.unit
		// Without a unit, accept only 0 and numbers such as 30000000000, which are clearly
		// nanoseconds.
		if unit == 0 && !n.isWholeSeconds() {
			return nil, fmt.Errorf("%s has no unit, which %s needs: write it as in 30s or 1m30s, or name the unit of plain numbers, "+
				"as in --duration-unit s; tables from farm 0.11 and earlier need --duration-unit ns", quote(s), t.Name)
		}
		count, err := c.numbers.toJSON(s, &Type{Kind: Float, Name: t.Name})
		if err != nil {
			return nil, err
		}
		d, ok = durationOf(count, max(unit, time.Nanosecond))
	}
	if !ok {
		return nil, fmt.Errorf("%s is not a duration such as 1m30s or 00:01:30 of at most 292 years, which %s needs: "+
			"use a float64 or a string, and convert it", quote(s), t.Name)
	}
	return strconv.AppendInt(b, int64(d), 10), nil
}

// isWholeSeconds reports whether a number is zero, or a multiple of 1e9, as a time.Duration of
// whole seconds is in JSON.
func (n *number) isWholeSeconds() bool {
	const zerosOfSecond = "000000000"
	isZero := strings.Trim(n.whole+n.fraction, "0") == ""
	return isZero || (!n.hasExponent && n.decimal == 0 && strings.HasSuffix(n.whole, zerosOfSecond))
}

// durationOf returns count times unit, rounded to nanoseconds. count is a JSON number. ok is false
// if a time.Duration cannot hold the result, and for a fraction of nanoseconds, which is a sign of
// another unit.
func durationOf(count string, unit time.Duration) (d time.Duration, ok bool) {
	product, ok := new(big.Rat).SetString(count)
	if !ok || (unit == time.Nanosecond && !product.IsInt()) {
		return 0, false
	}
	n, err := strconv.ParseInt(product.Mul(product, big.NewRat(int64(unit), 1)).FloatString(0), 10, 64)
	return time.Duration(n), err == nil
}

// parseDuration reads a duration that names its units. A day has 24 hours.
func parseDuration(s string) (time.Duration, bool) {
	s = strings.TrimPrefix(s, "'") // an apostrophe keeps a spreadsheet from reading a sign as a formula
	if d, err := time.ParseDuration(s); err == nil {
		return d, true
	}
	if m := periodPattern().FindStringSubmatch(s); m != nil {
		sign, days, rest := m[1], m[2], m[3]
		if days != "" || rest != "" {
			// The sign applies to both parts. "0" and "0s" keep an absent part valid.
			return addDays(sign+"0"+days, sign+"0s"+strings.ToLower(rest))
		}
	}
	m := clockPattern().FindStringSubmatch(s)
	if m == nil {
		return 0, false
	}
	days, sign, hours, minutes, seconds := m[1], m[2], m[3], m[4], m[5]
	switch {
	case days == "" && hours == "":
		return 0, false
	case hours == "":
		return addDays(days, "0s")
	}
	// The days have a sign of their own: "-1 day, 23:00:00" is one hour less than zero.
	return addDays(cmp.Or(days, "0"), fmt.Sprintf("%s%sh%sm%ss", sign, hours, minutes, seconds))
}

// addDays returns the sum of a number of days and a duration in the notation of Go, if a
// time.Duration can hold it.
func addDays(days, rest string) (time.Duration, bool) {
	n, err := strconv.ParseInt(days, 10, 64)
	if err != nil {
		return 0, false
	}
	d, err := time.ParseDuration(rest)
	if err != nil {
		return 0, false
	}
	sum := new(big.Int).Mul(big.NewInt(n), big.NewInt(int64(24*time.Hour)))
	sum.Add(sum, big.NewInt(int64(d)))
	return time.Duration(sum.Int64()), sum.IsInt64()
}

// needsUnit reports whether a scalar of a JSON file is a duration that must not simply count
// nanoseconds, as it does in encoding/json. That is so if the user names a unit. It is also so for
// a line with a small number if nothing says that the file is JSON, because such a line is as
// likely to come from seq or from a person.
func (f *fitter) needsUnit(value []byte, t *Type) bool {
	const digitsOfMillisecond = 7
	isPlainLine := f.isGuessed && len(f.path) == 0 && len(value) < digitsOfMillisecond
	return (f.conv.unit != 0 || isPlainLine) && t.isDuration()
}
