package tablefile

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"farm/internal/tables/records"
)

// readDuration returns what a field of the type time.Duration gets from a cell of a CSV file.
func readDuration(cell string) string { return readDurationIn(cell, 0) }

func readDurationIn(cell string, unit time.Duration) string {
	typ := structWith(records.Type{Kind: records.Integer, Bits: 64, Name: "time.Duration"}, "Name", "Took")
	typ.Fields[0].Type = &records.Type{Kind: records.String}
	return readAt("t.csv", fmt.Appendf(nil, "name,took\na,%q\n", cell), records.ReaderOptions{Type: typ, DurationUnit: unit})
}

func TestSpellingsOfDurations(t *testing.T) {
	const day = 24 * time.Hour
	clock := func(d time.Duration) string {
		return fmt.Sprintf("%02d:%02d:%02d.%09d", d/time.Hour, d/time.Minute%60, d/time.Second%60, d%time.Second)
	}
	rapid.Check(t, func(t *rapid.T) {
		d := time.Duration(rapid.Int64Range(-200*365*int64(day), 200*365*int64(day)).Draw(t, "duration"))
		rest := (d%day + day) % day
		days := int64((d - rest) / day)
		sign := ""
		if d < 0 {
			sign = "-"
		}
		size := d.Abs()
		for _, cell := range []string{
			d.String(),
			sign + clock(size),
			fmt.Sprintf("%d days +%s", days, clock(rest)),
			fmt.Sprintf("%d day, %s", days, clock(rest)),
			fmt.Sprintf("%sP%dDT%dH%d.%09dS", sign, size/day, size%day/time.Hour, size%time.Hour/time.Second, size%time.Second),
		} {
			if got, want := readDuration(cell), fmt.Sprintf(`{"Name":"a","Took":%d}`, d); got != want {
				t.Fatalf("%s: %s, want %s", cell, got, want)
			}
		}
	})
}

func TestDoubtfulDurations(t *testing.T) {
	for cell, want := range map[string]string{
		"3 days":      `"Took":259200000000000}`,
		"90":          `"90" has no unit`,
		"0":           `"Took":0}`,
		"30000000000": `"Took":30000000000}`,
		"1:30":        "is not a duration",
		"P1M":         "is not a duration",
		"P":           "is not a duration",
		"0.25":        "has no unit",
		"200000 days": "at most 292 years",
	} {
		if got := readDuration(cell); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", cell, got, want)
		}
	}
}

func TestUnitOfPlainNumbers(t *testing.T) {
	for _, c := range []struct{ cell, unit, want string }{
		{"90", "s", `"Took":90000000000}`},
		{"1234567", "ns", `"Took":1234567}`},
		{"0.25", "ms", `"Took":250000}`},
		{"0.00104166666666667", "d", `"Took":90000000000}`},
		{"1m", "s", `"Took":60000000000}`},
		{"0.25", "ns", "is not a duration"},
		{"1e18", "s", "at most 292 years"},
	} {
		unit, err := records.ParseDurationUnit(c.unit)
		if got := readDurationIn(c.cell, unit); err != nil || !strings.Contains(got, c.want) {
			t.Errorf("%s %s: %s, %v; want %s", c.cell, c.unit, got, err, c.want)
		}
	}
}
