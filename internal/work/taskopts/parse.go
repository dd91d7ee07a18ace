package taskopts

import (
	"errors"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"
)

// Values returns the options that j describes. It reverses Values.JSON. Errors are of the type
// *Error, and name the field as JSON does. The caller must still check the options.
func (j *JSON) Values() (*Values, error) {
	values := &Values{}
	in := reflect.ValueOf(j).Elem()
	for i := range Table {
		row, to := values.field(i)
		// An option without About has no field in JSON.
		if row.About == "" || in.FieldByName(row.Name).IsZero() {
			continue
		}
		from := in.FieldByName(row.Name)
		field, _ := in.Type().FieldByName(row.Name)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch to := to.Addr().Interface().(type) {
		case *time.Duration:
			var err error
			if *to, err = ParseDuration(from.String()); err != nil || *to < 0 {
				return nil, optionError(name, "%.60q is not a duration such as 90s or 1h30m", from)
			}
		case *time.Time:
			var err error
			if *to, err = time.Parse(time.RFC3339, from.String()); err != nil {
				return nil, optionError(name, "%.60q is not a date such as 2030-01-31T12:00:00Z", from)
			}
		case *UniqueKey:
			to.Key = from.String()
		default:
			reflect.ValueOf(to).Elem().Set(from)
		}
	}
	if j.Backoff != "" && values.Backoff == 0 { // the JSON has "0s", but in Values 0 means the default
		values.Backoff = noBackoff
	}
	var err error
	// UniqueWhile is either a duration or a word.
	if values.Unique.For, err = ParseDuration(j.UniqueWhile); err != nil {
		values.Unique.While = j.UniqueWhile
	}
	return values, nil
}

// ParseDuration is like time.ParseDuration, but the text can begin with whole days of 24 hours, as
// in 7d or 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	number, rest, hasDays := strings.Cut(text, "d")
	if !hasDays {
		return time.ParseDuration(text)
	}
	count, err := strconv.ParseUint(number, 10, 16) // with 16 bits, the days cannot overflow
	if err != nil {
		return 0, err
	}
	days := time.Duration(count) * 24 * time.Hour
	if rest == "" {
		return days, nil
	}
	d, err := time.ParseDuration(rest)
	if err != nil {
		return 0, err
	}
	if d < 0 || d > math.MaxInt64-days {
		return 0, errors.New("the time after the days is out of range")
	}
	return days + d, nil
}
