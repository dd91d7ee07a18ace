package codec_test

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/value/codec"
	"farm/internal/value/internal/valuetest"
)

// A process in another zone must not take the mark from a local time, also if it computes with the
// time.
func TestLocalTimeStaysLocalElsewhere(t *testing.T) {
	const offset = 5*3600 + 17*60 // no machine has it
	start := time.Date(2026, 3, 20, 9, 0, 0, 0, time.FixedZone("ABC", offset))
	fixed := codec.AppendTime(nil, start)
	local := codec.AppendString(bytes.Clone(fixed[:len(fixed)-len("ABC")-1]), "Local")
	local[codec.ZoneAt] = codec.ZoneLocal

	got, err := codec.ParseTime(local)
	if err != nil || got.String() != start.String() {
		t.Fatalf("the time is %v, %v, want %v", got, err, start)
	}
	if again := codec.AppendTime(nil, got.Add(time.Hour).Add(-time.Hour)); !bytes.Equal(again, local) {
		t.Errorf("the local time %q has become %q", local, again)
	}
	if plain, _ := codec.ParseTime(fixed); !bytes.Equal(codec.AppendTime(nil, plain), fixed) {
		t.Errorf("the fixed time %q has become %q", fixed, codec.AppendTime(nil, plain))
	}
}

func TestUnloadableValuesAreRefused(t *testing.T) {
	day := func() time.Time { return time.Date(2026, 3, 1, 0, 0, 0, 0, time.FixedZone("IST", 19800)) }
	now := time.Now()
	type visit struct {
		Page string
		Days [1]time.Time
	}
	// The name of this zone differs from its abbreviation, so it is stored by its name.
	const rules = "TZif\x00" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" +
		"\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x04" + "\x00\x00\x0e\x10\x00\x00" + "ABC\x00"
	custom, err := time.LoadLocationFromTZData("Office", []byte(rules))
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		pointer any
		want    string
	}{
		"two zones":    {&map[time.Time]int{day(): 1, day(): 2}, "equal when stored"},
		"monotonic":    {&map[time.Time]int{now: 1, now.Round(0): 2}, "equal when stored"},
		"in a struct":  {&map[visit]bool{{"a", [1]time.Time{day()}}: true, {"a", [1]time.Time{day()}}: true}, "equal when stored"},
		"unknown zone": {new(now.In(custom)), `"Office" is not known`},
		"long name":    {new(now.In(time.FixedZone(strings.Repeat("x", codec.MaxZoneName+1), 0))), "name of its zone"},
	} {
		_, err := codec.Encode([]codec.Root{valuetest.Root("v", c.pointer)}, codec.Limits{})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: the error is %v, want %q", name, err, c.want)
		}
	}
}

func TestStoredMapWithEqualTimesOpens(t *testing.T) {
	for _, zone := range []*time.Location{time.UTC, time.Local, codec.FixedZone("IST", 19800)} {
		day := time.Date(2026, 3, 1, 0, 0, 0, 0, zone)
		stored := map[time.Time]int{day: 1, day.Add(1): 2, day.Add(2): 3, day.Add(3): 4}
		roots := []codec.Root{valuetest.Root("v", &stored)}
		units := valuetest.MustEncode(t, roots...)
		for _, later := range []time.Duration{1, 2} {
			units[0].Data = bytes.Replace(units[0].Data, codec.AppendTime(nil, day.Add(later)), codec.AppendTime(nil, day), 1)
		}
		got := valuetest.Restore(t, units, roots)[0].Value.Interface().(map[time.Time]int)
		if values := slices.Sorted(maps.Values(got)); !slices.Equal(values, []int{1, 2, 3, 4}) {
			t.Errorf("%v: the map has the values %v", zone, values)
		}
		if got[day] != 1 {
			t.Errorf("%v: a look-up finds %d, want the first entry", zone, got[day])
		}
	}
}
