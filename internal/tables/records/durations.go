package records

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// clockPattern splits a duration as spreadsheets, Python and databases write it into its days, and the sign,
// hours, minutes and seconds of the rest. It refuses 1:30, which can begin with hours or with minutes.
var clockPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:(-?\d+) days?(?:,? |$))?(?:([+-]?)(\d+):([0-5]\d):([0-5]\d(?:\.\d+)?))?$`)
})

// periodPattern splits a duration of ISO 8601 into its sign, its days and the rest. Months and years have no fixed length.
var periodPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(-?)P(?:(\d+)D)?(?:T((?:[\d.]+[HMS])+))?$`)
})

// isDuration reports whether the type is time.Duration or a pointer to it.
func (t *Type) isDuration() bool {
	const name = "time.Duration"
	return t.Kind == Integer && len(t.Name) >= len(name) && strings.TrimLeft(t.Name, "*") == name
}

// appendDuration adds the nanoseconds of a text that is not empty.
func (c *converter) appendDuration(b []byte, s string, t *Type) ([]byte, error) {
	if d, ok := parseDuration(s); ok {
		return strconv.AppendInt(b, int64(d), 10), nil
	}
	n, err := c.numbers.json(s, t)
	if err != nil {
		return nil, fmt.Errorf("%s is not a duration such as 1m30s or 00:01:30 of at most 292 years, which %s needs: "+
			"use a float64 or a string, and convert it", quote(s), t.Name)
	}
	return append(b, n...), nil
}

// noteUnit reports a number that becomes a duration although the file gives it no unit.
func (c *converter) noteUnit(cell Cell, t *Type) {
	if t.isDuration() && !cell.Nanoseconds && !c.lacks(cell, t) && hasDoubtfulUnit(cell.Text) {
		c.note("%s has no unit, so time.Duration takes such numbers as nanoseconds; for another unit, use a float64 and convert it", quote(cell.Text))
	}
}

// hasDoubtfulUnit reports whether a text is a number that may count something else than nanoseconds. Zero and the
// nanoseconds of whole seconds, as Go writes a timeout, leave no such doubt.
func hasDoubtfulUnit(text string) bool {
	const zerosOfSecond = "000000000"
	n, ok := parseNumber(strings.TrimSpace(text))
	if !ok || strings.Trim(n.whole+n.fraction, "0") == "" {
		return false
	}
	return n.hasPower || n.decimal != 0 || !strings.HasSuffix(n.whole, zerosOfSecond)
}

// parseDuration reads a duration that names its units. A day has 24 hours.
func parseDuration(s string) (time.Duration, bool) {
	s = strings.TrimPrefix(s, "'") // it keeps a spreadsheet from reading a sign as a formula
	if d, err := time.ParseDuration(s); err == nil {
		return d, true
	}
	if m := periodPattern().FindStringSubmatch(s); m != nil && m[2]+m[3] != "" {
		return addDays(m[1]+"0"+m[2], m[1]+"0s"+strings.ToLower(m[3]))
	}
	m := clockPattern().FindStringSubmatch(s)
	switch {
	case m == nil, m[1]+m[3] == "":
		return 0, false
	case m[3] == "":
		return addDays(m[1], "0s")
	}
	// The days have a sign of their own: "-1 day, 23:00:00" is one hour less than zero.
	rest := fmt.Sprintf("%s%sh%sm%ss", m[2], m[3], m[4], m[5])
	if m[1] == "" {
		return addDays("0", rest)
	}
	return addDays(m[1], rest)
}

// addDays returns the sum of a number of days and a duration in the notation of Go, if a time.Duration can hold it.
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
