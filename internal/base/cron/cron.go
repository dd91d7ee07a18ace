// Package cron parses cron specifications and computes their times. The time zones come from
// package zones, so it works on machines without a database.
//
// A specification has five fields: minute, hour, day of month, month and day of week.
// Alternatively it is @yearly, @monthly, @weekly, @daily, @hourly or "@every D". A field
// contains *, numbers, ranges (1-5), steps (*/15, 8-18/2), or a list of these. Months and
// days of the week also have names (jan, mon). If both day of month and day of week are
// restricted, one match is enough.
//
// When daylight saving time begins or ends, specifications behave as in cron. If the minute
// or the hour begins with *, the specification means an interval: it continues during the
// hour that clocks show twice, and has no times in the hour that clocks skip. Any other
// specification means times of day, and each occurs once a day: the first time if clocks
// show it twice, and at the moment of the change if clocks skip it.
package cron

import (
	"errors"
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"time"

	"farm/internal/base/zones"
)

// MinEvery is the shortest D of "@every D".
const MinEvery = time.Second

// Errors.
var (
	// ErrSpec is returned if a text is not a specification, or never matches.
	ErrSpec = errors.New("not a cron specification")
	// ErrZone is returned if no time zone has the given name.
	ErrZone = errors.New("not a time zone")
)

// Spec is a parsed specification. It is safe for concurrent use.
type Spec struct {
	minute, hour, day, month, weekday uint64 // bit n is set if value n matches
	eitherDay                         bool   // a match of day of month or day of week is enough
	// isInterval selects the behaviour when daylight saving time changes, see the package comment.
	isInterval bool
	every      time.Duration // D of "@every D", which uses no other field; otherwise 0
}

// macros maps names to specifications.
var macros = map[string]string{
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
	"@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
}

// Parse parses a specification. It returns ErrSpec if that is not possible.
func Parse(text string) (*Spec, error) {
	text = strings.ToLower(strings.TrimSpace(text))
	if d, ok := strings.CutPrefix(text, "@every "); ok {
		every, err := time.ParseDuration(strings.TrimSpace(d))
		if err != nil || every < MinEvery || every%time.Second != 0 {
			return nil, fmt.Errorf("%w: %q: @every needs a duration in whole seconds, such as 90s; write days as hours, such as 48h", ErrSpec, text)
		}
		return &Spec{every: every}, nil
	}
	fields := strings.Fields(text)
	if m, ok := macros[text]; ok {
		fields = strings.Fields(m)
	}
	if len(fields) != 5 {
		return nil, fmt.Errorf("%w: %q must have five fields: minute, hour, day of month, month and day of week", ErrSpec, text)
	}
	s := &Spec{}
	for i, f := range []struct {
		to       *uint64
		what     string
		min, max int
		names    string
	}{
		{&s.minute, "minute", 0, 59, ""},
		{&s.hour, "hour", 0, 23, ""},
		{&s.day, "day of month", 1, 31, ""},
		{&s.month, "month", 1, 12, "jan feb mar apr may jun jul aug sep oct nov dec"},
		{&s.weekday, "day of week", 0, 7, "sun mon tue wed thu fri sat"},
	} {
		set, err := parseField(fields[i], f.min, f.max, strings.Fields(f.names))
		if err != nil {
			return nil, fmt.Errorf("%w: %q: %s: %w", ErrSpec, text, f.what, err)
		}
		*f.to = set
	}
	s.weekday |= s.weekday >> 7 // 7 is Sunday as well
	minuteText, hourText, dayText, weekdayText := fields[0], fields[1], fields[2], fields[4]
	s.eitherDay = !isWildcard(dayText) && !isWildcard(weekdayText)
	const allHours = 1<<24 - 1 // as in 0-23
	s.isInterval = isWildcard(minuteText) || isWildcard(hourText) || s.hour == allHours
	if s.Next(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return nil, fmt.Errorf("%w: %q never matches a date", ErrSpec, text)
	}
	return s, nil
}

func isWildcard(field string) bool { return field[0] == '*' || field[0] == '?' }

// parseField parses a list of values, ranges and steps into a set of bits. names has the names of
// the values from low on.
func parseField(text string, low, high int, names []string) (set uint64, err error) {
	for part := range strings.SplitSeq(text, ",") {
		span, stepText, stepped := strings.Cut(part, "/")
		from, to := low, high
		if span != "*" && span != "?" {
			first, last, ranged := strings.Cut(span, "-")
			if from, err = parseValue(first, low, high, names); err != nil {
				return 0, err
			}
			switch {
			case ranged:
				if to, err = parseValue(last, low, high, names); err != nil {
					return 0, err
				}
			case !stepped: // with a step, as in 5/15, a single value is the start of a range
				to = from
			}
		}
		step := 1
		if stepped {
			if step, err = strconv.Atoi(stepText); err != nil || step < 1 {
				return 0, fmt.Errorf("step %q must be a positive number", stepText)
			}
		}
		if from > to {
			return 0, fmt.Errorf("range %q ends before it begins", span)
		}
		step = min(step, high+1) // selects the same values, and cannot overflow
		for v := from; v <= to; v += step {
			set |= 1 << v
		}
	}
	return set, nil
}

func parseValue(text string, low, high int, names []string) (int, error) {
	for i, n := range names {
		if n == text {
			return low + i, nil
		}
	}
	v, err := strconv.Atoi(text)
	if err != nil || v < low || v > high {
		return 0, fmt.Errorf("%q is not one of %d to %d", text, low, high)
	}
	return v, nil
}

// Zone returns the time zone with the given name, such as "Europe/Berlin". The zone of an
// empty name is UTC. It returns ErrZone if the name is unknown.
func Zone(name string) (*time.Location, error) {
	if name == "Local" { // depends on the machine
		return nil, fmt.Errorf("%w: %q", ErrZone, name)
	}
	loc, err := zones.Load(name)
	if err != nil {
		return nil, fmt.Errorf("%w: %q", ErrZone, name)
	}
	return loc, nil
}

// CheckNewZone returns ErrZone for a name about which nodes can disagree. Zone accepts such names,
// because stored schedules can have them.
func CheckNewZone(name string) error {
	if !zones.Portable(name) {
		return fmt.Errorf("%w: %q depends on the machine; use a name such as Europe/Berlin", ErrZone, name)
	}
	return nil
}

// maxDays limits the search for the next time. February 29 can be 8 years away.
const maxDays = 9 * 366

// Next returns the first matching time after t, in the time zone of t, or the zero time if
// there is none within nine years. The times of "@every D" are multiples of D since 1970.
func (s *Spec) Next(t time.Time) time.Time {
	if s.every > 0 {
		n := t.UnixNano()
		return time.Unix(0, n-n%int64(s.every)+int64(s.every)).In(t.Location())
	}
	year, month, day := t.Date()
	for i := range maxDays {
		date := time.Date(year, month, day+i, 0, 0, 0, 0, time.UTC)
		if !s.matchesDay(date) {
			continue
		}
		if at := s.firstOnDay(date.Unix(), t); at != 0 {
			return time.Unix(at, 0).In(t.Location())
		}
	}
	return time.Time{}
}

// matchesDay reports whether a day matches.
func (s *Spec) matchesDay(date time.Time) bool {
	dayMatches, weekdayMatches := hasBit(s.day, date.Day()), hasBit(s.weekday, int(date.Weekday()))
	if !hasBit(s.month, int(date.Month())) {
		return false
	}
	if s.eitherDay {
		return dayMatches || weekdayMatches
	}
	return dayMatches && weekdayMatches
}

func hasBit(set uint64, n int) bool { return set>>n&1 == 1 }

const secondsPerDay = 24 * 3600

// firstOnDay returns the first matching time of a day that is after t, in Unix seconds, or 0.
// midnight is the start of that day as if the zone were UTC, also in Unix seconds.
func (s *Spec) firstOnDay(midnight int64, t time.Time) (earliest int64) {
	z := zone{loc: t.Location()}
	z.oldOffset, z.newOffset = z.offset(midnight-secondsPerDay), z.offset(midnight+2*secondsPerDay)
	// Both loops visit the set bits, the lowest first.
	for hours := s.hour; hours != 0; hours &= hours - 1 {
		for minutes := s.minute; minutes != 0; minutes &= minutes - 1 {
			hour, minute := int64(bits.TrailingZeros64(hours)), int64(bits.TrailingZeros64(minutes))
			wall := midnight + hour*3600 + minute*60
			for _, at := range z.instants(wall, s.isInterval) {
				if at > t.Unix() && (earliest == 0 || at < earliest) {
					earliest = at
				}
			}
			if earliest != 0 && z.oldOffset == z.newOffset { // without a change of the offset, times are in order
				return earliest
			}
		}
	}
	return earliest
}

// zone is a time zone around one day, with the offsets in seconds before and after the day.
type zone struct {
	loc                  *time.Location
	oldOffset, newOffset int64
	buf                  [2]int64 // for the result of instants, which then needs no allocation
}

func (z *zone) offset(at int64) int64 {
	_, o := time.Unix(at, 0).In(z.loc).Zone()
	return int64(o)
}

// instants returns the moments at which the zone's clocks show the time wall. wall counts seconds
// as if the zone were UTC. If isInterval is true, a time that clocks show twice has two moments,
// and a time that they skip has none. Otherwise the result has exactly one moment.
func (z *zone) instants(wall int64, isInterval bool) []int64 {
	withOldOffset, withNewOffset := wall-z.oldOffset, wall-z.newOffset
	if z.oldOffset == z.newOffset {
		z.buf[0] = withOldOffset
		return z.buf[:1]
	}
	moments := z.buf[:0]
	if z.offset(withOldOffset) == z.oldOffset {
		moments = append(moments, withOldOffset)
	}
	if z.offset(withNewOffset) == z.newOffset {
		moments = append(moments, withNewOffset)
	}
	switch {
	case len(moments) == 0 && !isInterval:
		// The clocks skip this time, so it happens at the moment of the change.
		moments = append(moments, z.transition(withNewOffset, withOldOffset))
	case len(moments) == 2 && !isInterval:
		moments = moments[:1] // the clocks show this time twice, and the first one counts
	}
	return moments
}

// transition returns the moment between lo and hi at which the offset changes to z.newOffset.
func (z *zone) transition(lo, hi int64) int64 {
	for hi-lo > 1 {
		if mid := lo + (hi-lo)/2; z.offset(mid) == z.newOffset {
			hi = mid
		} else {
			lo = mid
		}
	}
	return hi
}

// MaxCounted is the number at which Count gives up, except for "@every D".
const MaxCounted = 100_000

// Count returns the number of matching times in [first, end). first must be a matching time.
func (s *Spec) Count(first, end time.Time) (n uint64) {
	if s.every > 0 && first.Before(end) {
		return uint64((end.Sub(first)-1)/s.every) + 1
	}
	for t := first; !t.IsZero() && t.Before(end) && n < MaxCounted; t = s.Next(t) {
		n++
	}
	return n
}
