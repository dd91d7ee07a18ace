package present

import (
	"math"
	"time"
)

// TimesOf returns texts in the JSON form of time.Time as the X of a chart with XTime. The chart
// shows them in the zone of the first one. An empty text becomes NaN. TimesOf reports false for any
// other text, and if there is no time.
func TimesOf(texts []string) (x []float64, ok bool) {
	offset := 0
	for _, text := range texts {
		if text == "" {
			x = append(x, math.NaN())
			continue
		}
		t, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return nil, false
		}
		if !ok {
			_, offset = t.Zone()
			ok = true
		}
		x = append(x, float64(t.Unix()+int64(offset))+float64(t.Nanosecond())/1e9)
	}
	return x, ok
}

// newTimeAxis returns an axis for seconds since 1970, with about n ticks or fewer at round times.
func newTimeAxis(e extent, n int) *axis {
	const minute, hour, day, month = 60, 3600, 86400, 2_629_746 // in seconds; the average month
	a := &axis{low: math.Floor(e.low), high: math.Ceil(e.high)}
	if a.low == a.high {
		a.low, a.high = a.low-day, a.high+day
	}
	least := (a.high - a.low) / float64(max(n, 3))
	add := func(t time.Time, layout string) {
		if v := float64(t.Unix()); a.low <= v && v <= a.high {
			a.ticks = append(a.ticks, tick{v, t.UTC().Format(layout)})
		}
	}
	for _, seconds := range []float64{1, 2, 5, 15, 30, minute, 2 * minute, 5 * minute, 15 * minute, 30 * minute, hour, 3 * hour, 6 * hour, 12 * hour, day, 2 * day, 4 * day, 7 * day, 14 * day} {
		if seconds < least {
			continue
		}
		layout := "Jan 2 15:04"
		if seconds < minute {
			layout = time.TimeOnly
		} else if seconds >= day {
			layout = time.DateOnly
		}
		for v := math.Ceil(a.low/seconds) * seconds; v <= a.high; v += seconds {
			add(time.Unix(int64(v), 0), layout)
		}
		return a
	}
	// The range is too long for days, so the ticks are at whole years, or at 6, 3 or 1 months.
	months, layout := 12*int(stepFor(extent{high: (a.high - a.low) / (12 * month)}, max(n, 3)).times(1)), "2006"
	for _, few := range []int{6, 3, 1} {
		if float64(few*month) >= least {
			months, layout = few, "2006-01"
		}
	}
	first, last := time.Unix(int64(a.low), 0).UTC().Year(), time.Unix(int64(a.high), 0).UTC().Year()
	for m := 12 * first / months * months; m < 12*(last+1); m += months {
		add(time.Date(0, time.Month(m+1), 1, 0, 0, 0, 0, time.UTC), layout)
	}
	return a
}
