package present

import (
	"math"
	"time"
)

// TimesOf returns texts in the JSON form of time.Time as the X of a chart with XTime. The chart
// shows them in the zone of the first one. An empty text becomes NaN. TimesOf reports false for any
// other text, and if there is no time.
func TimesOf(texts []string) (x []float64, ok bool) {
	offset := 0 // of the first time's zone, in seconds
	for _, text := range texts {
		if text == "" {
			x = append(x, math.NaN())
			continue
		}
		t, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return nil, false
		}
		if !ok { // this is the first time
			_, offset = t.Zone()
			ok = true
		}
		x = append(x, float64(t.Unix()+int64(offset))+float64(t.Nanosecond())/1e9)
	}
	return x, ok
}

// Lengths of time, in seconds.
const (
	minute = 60
	hour   = 60 * minute
	day    = 24 * hour
	month  = 2_629_746 // on average
)

// timeSteps are the round distances between ticks that are shorter than a month, in seconds.
var timeSteps = []float64{
	1, 2, 5, 15, 30, minute, 2 * minute, 5 * minute, 15 * minute, 30 * minute,
	hour, 3 * hour, 6 * hour, 12 * hour, day, 2 * day, 4 * day, 7 * day, 14 * day,
}

// newTimeAxis returns an axis for seconds since 1970, with about n ticks or fewer at round times.
func newTimeAxis(e extent, n int) *axis {
	n = max(n, minTicks)
	a := &axis{low: math.Floor(e.low), high: math.Ceil(e.high)}
	if a.low == a.high {
		a.low, a.high = a.low-day, a.high+day
	}
	minStep := (a.high - a.low) / float64(n)
	for _, seconds := range timeSteps {
		if seconds >= minStep {
			a.addTicksEvery(seconds)
			return a
		}
	}
	// The range is too long for days, so the ticks are at whole years, or at 6, 3 or 1 months.
	years := stepFor(extent{high: (a.high - a.low) / (12 * month)}, n).times(1)
	stepMonths, layout := 12*int(years), "2006"
	for _, months := range []int{6, 3, 1} {
		if float64(months*month) >= minStep {
			stepMonths, layout = months, "2006-01"
		}
	}
	firstYear, lastYear := time.Unix(int64(a.low), 0).UTC().Year(), time.Unix(int64(a.high), 0).UTC().Year()
	// m counts the months since the year 0, and is a multiple of stepMonths.
	for m := 12 * firstYear / stepMonths * stepMonths; m < 12*(lastYear+1); m += stepMonths {
		a.addTimeTick(time.Date(0, time.Month(m+1), 1, 0, 0, 0, 0, time.UTC), layout)
	}
	return a
}

// addTicksEvery adds a tick at each multiple of a number of seconds.
func (a *axis) addTicksEvery(seconds float64) {
	layout := "Jan 2 15:04"
	if seconds < minute {
		layout = time.TimeOnly
	} else if seconds >= day {
		layout = time.DateOnly
	}
	for v := math.Ceil(a.low/seconds) * seconds; v <= a.high; v += seconds {
		a.addTimeTick(time.Unix(int64(v), 0), layout)
	}
}

// addTimeTick adds a tick, unless its time lies outside the axis.
func (a *axis) addTimeTick(t time.Time, layout string) {
	if v := float64(t.Unix()); a.low <= v && v <= a.high {
		a.ticks = append(a.ticks, tick{value: v, label: t.UTC().Format(layout)})
	}
}
