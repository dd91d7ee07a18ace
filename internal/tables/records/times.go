package records

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// timePattern splits a time into its date, hours, minutes, seconds, fraction, half of the day, and
// the sign, hours and minutes of its offset. The name of a zone is ambiguous, so it needs an offset
// before it.
var timePattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?i)^(.+?)(?:(?:T|,? )(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)?(?: ?([AP])M)?` +
		` ?(?:Z|UTC|GMT|(?:UTC|GMT)?([+-])(\d\d)(?::?(\d\d))?(?: [A-Z]{3,5}| [+-]\d+)?)?)?$`)
})

// The groups of timePattern.
const (
	dateGroup = iota + 1
	hourGroup
	minuteGroup
	secondGroup
	fractionGroup
	halfGroup // A or P, for AM and PM
	offsetSignGroup
	offsetHourGroup
	offsetMinuteGroup
)

// dateLayouts are the spellings of a date that have only one meaning.
var dateLayouts = []string{
	"2006-1-2", "2006/1/2", "2006.1.2", "20060102", "2.1.2006",
	"2 Jan 2006", "2-Jan-2006", "2 January 2006", "Jan 2, 2006", "January 2, 2006", "Jan 2 2006", "January 2 2006",
	"Mon, 2 Jan 2006", "Monday, 2 January 2006", "Monday, January 2, 2006",
}

// timeText returns a time in the notation of RFC 3339. A time without a zone is in UTC. A date with
// two meanings, such as 2/4/2012, is an error unless order is exactly dayFirst or monthFirst.
func timeText(s string, order DateOrder) (string, error) {
	// time.Parse also accepts an hour of one digit and a decimal comma, which RFC 3339 does not.
	if _, err := time.Parse(time.RFC3339Nano, s); err == nil && s[len("2006-01-02T15")] == ':' && !strings.Contains(s, ",") {
		return s, nil
	}
	m := splitTime(s)
	if m == nil {
		return "", notTime(s)
	}
	date, other := parseDate(m[dateGroup])
	number := func(i int) int {
		n, _ := strconv.Atoi(m[i]) // a part that is absent is 0
		return n
	}
	hour, minute, second := number(hourGroup), number(minuteGroup), number(secondGroup)
	offsetHour, offsetMinute := number(offsetHourGroup), number(offsetMinuteGroup)
	half := strings.ToUpper(m[halfGroup])
	isValidClock := hour <= 23 && (half == "" || hour <= 12) && minute <= 59 && second <= 59
	if date == nil || !isValidClock || offsetHour > 23 || offsetMinute > 59 {
		return "", notTime(s)
	}
	switch {
	case other != nil && order == dayFirst:
		date = other
	case other != nil && order != monthFirst:
		return "", fmt.Errorf("%s can be %s or %s, and no other dates decide: --dates day-first or --dates month-first sets the order",
			quote(s), date.Format(time.DateOnly), other.Format(time.DateOnly))
	}
	switch half {
	case "A":
		hour %= 12
	case "P":
		hour = hour%12 + 12
	}
	text := fmt.Sprintf("%sT%02d:%02d:%02d", date.Format(time.DateOnly), hour, minute, second)
	if fraction := strings.TrimRight(m[fractionGroup], "0"); fraction != "" {
		text += "." + fraction
	}
	if offsetHour == 0 && offsetMinute == 0 {
		return text + "Z", nil
	}
	return fmt.Sprintf("%s%s%02d:%02d", text, m[offsetSignGroup], offsetHour, offsetMinute), nil
}

// splitTime returns the parts of timePattern, or nil.
func splitTime(s string) []string {
	return timePattern().FindStringSubmatch(strings.Join(strings.Fields(s), " "))
}

// dateIn returns the date that a text means in a layout, or nil.
func dateIn(layout, s string) *time.Time {
	if t, err := time.Parse(layout, s); err == nil {
		return &t
	}
	return nil
}

func notTime(s string) error {
	return fmt.Errorf("%s is not a time such as 2024-01-31 or 2024-01-31T18:00:00Z, which time.Time needs: use a string, and read it with time.Parse", quote(s))
}

// parseDate returns the date that a text means, or nil. If the day and the month can change places,
// date has the month first, and other the day.
func parseDate(s string) (date, other *time.Time) {
	for _, layout := range dateLayouts {
		if t := dateIn(layout, s); t != nil {
			return t, nil
		}
	}
	date, other = slashDates(s)
	switch {
	case date == nil:
		return other, nil
	case other != nil && other.Equal(*date):
		return date, nil
	}
	return date, other
}
