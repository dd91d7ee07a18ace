package records

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"
)

// DateOrder is a set of the orders in which a date such as 2/4/2012 can have its day and month. The
// empty set, 0, means that no order is set or known.
type DateOrder uint8

const (
	monthFirst DateOrder = 1 << iota
	dayFirst

	bothOrders = monthFirst | dayFirst
)

// The values of --dates.
const (
	monthFirstName = "month-first"
	dayFirstName   = "day-first"
)

// ParseDateOrder returns the order that a value of --dates names. An empty value names none.
func ParseDateOrder(name string) (DateOrder, error) {
	switch name {
	case "":
		return 0, nil
	case monthFirstName:
		return monthFirst, nil
	case dayFirstName:
		return dayFirst, nil
	}
	return 0, fmt.Errorf("--dates %q is neither %s nor %s", name, dayFirstName, monthFirstName)
}

// yearLastPattern splits a time that begins with a date such as 2/4/2012 into the three numbers of
// the date and the rest.
var yearLastPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?s)^(\d\d?)[./-](\d\d?)[./-](\d{4})(\D.*)?$`)
})

// yearFirst moves the year of a date such as 2/4/2012 to the front, by the order that the user has
// set. Other texts stay as they are, and so do all texts without an order. It returns an error if
// the date exists only in the other order.
func (o DateOrder) yearFirst(s string) (string, error) {
	if o == 0 {
		return s, nil
	}
	m := yearLastPattern().FindStringSubmatch(s)
	if m == nil {
		return s, nil
	}
	month, day, year, rest := m[1], m[2], m[3], m[4]
	name := monthFirstName
	if o == dayFirst {
		month, day = day, month
		name = dayFirstName
	}
	date := year + "-" + month + "-" + day
	if _, err := timeText(date+rest, 0); err == nil {
		return date + rest, nil
	}
	if _, err := timeText(year+"-"+day+"-"+month+rest, 0); err == nil {
		return "", fmt.Errorf("%s does not fit --dates %s", quote(s), name)
	}
	return s, nil
}

// slashDates returns the dates that a text with the year last means in each order. They are nil if
// there is no such date.
func slashDates(s string) (ifMonthFirst, ifDayFirst *time.Time) {
	s = strings.ReplaceAll(s, "-", "/")
	return dateIn("1/2/2006", s), dateIn("2/1/2006", s)
}

// ordersOf returns the orders of day and month in which the date of a time exists: dayFirst for
// 31/1/2012, and bothOrders for 2/4/2012. It returns 0 if the order does not matter, as for
// 2/2/2012 and for other texts.
func ordersOf(s string) DateOrder {
	s = strings.TrimSpace(s)
	// Only a text that begins with a day or month needs the slow pattern.
	const longestFirstNumber = 2
	if i := strings.IndexAny(s, "/-"); i < 1 || i > longestFirstNumber {
		return 0
	}
	m := splitTime(s)
	if m == nil {
		return 0
	}
	switch ifMonthFirst, ifDayFirst := slashDates(m[dateGroup]); {
	case ifMonthFirst == nil && ifDayFirst == nil:
		return 0
	case ifDayFirst == nil:
		return monthFirst
	case ifMonthFirst == nil:
		return dayFirst
	case ifMonthFirst.Equal(*ifDayFirst):
		return 0
	}
	return bothOrders
}
