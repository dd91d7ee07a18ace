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
func readDuration(cell string) string {
	typ := structWith(records.Type{Kind: records.Integer, Bits: 64, Name: "time.Duration"}, "Name", "Took")
	typ.Fields[0].Type = &records.Type{Kind: records.String}
	return readAt("t.csv", fmt.Appendf(nil, "name,took\na,%q\n", cell), records.ReaderOptions{Type: typ})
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
		"90":          `"Took":90}` + "\n" + `"90" has no unit`,
		"1:30":        "is not a duration",
		"P1M":         "is not a duration",
		"P":           "is not a duration",
		"0.25":        "is not a duration",
		"200000 days": "at most 292 years",
	} {
		if got := readDuration(cell); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", cell, got, want)
		}
	}
}
