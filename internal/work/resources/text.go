package resources

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"farm/internal/work/names"
)

type unit struct {
	name  string
	bytes int64
}

// The units of sizes, the greatest first.
var (
	binaryUnits  = []unit{{"TiB", TiB}, {"GiB", GiB}, {"MiB", MiB}, {"KiB", KiB}}
	decimalUnits = []unit{{"TB", 1e12}, {"GB", 1e9}, {"MB", 1e6}, {"kB", 1e3}, {"B", 1}}
	allUnits     = slices.Concat(binaryUnits, decimalUnits)
)

// ParseSize returns the bytes of a size such as 20GiB, 1.5GiB or 500MB. Only 0 needs no unit. It
// refuses units such as G, which other programs read in two ways.
func ParseSize(text string) (int64, error) {
	unitName := strings.TrimLeft(text, "0123456789.")
	number, err := strconv.ParseFloat(text[:len(text)-len(unitName)], 64)
	if err == nil && number == 0 && unitName == "" {
		return 0, nil
	}
	for _, u := range allUnits {
		if err != nil || !strings.EqualFold(strings.TrimPrefix(unitName, " "), u.name) {
			continue
		}
		if number*float64(u.bytes) > MaxMemory {
			return 0, fmt.Errorf("the size %s exceeds the limit of %s", names.Quote(text), FormatSize(MaxMemory))
		}
		return int64(math.Round(number * float64(u.bytes))), nil
	}
	return 0, fmt.Errorf("the size %s is invalid: use a number with the unit MiB, GiB, TiB, MB, GB or TB, such as 20GiB", names.Quote(text))
}

// FormatSize returns a size in the form that ParseSize reads. It is exact if the size is a whole
// number below 10,000 of a unit from MB upwards. Otherwise it is rounded down to a tenth of its
// unit.
func FormatSize(bytes int64) string {
	for _, u := range allUnits {
		if count := bytes / u.bytes; u.bytes >= 1e6 && count > 0 && count < 10_000 && bytes%u.bytes == 0 {
			return strconv.FormatInt(count, 10) + u.name
		}
	}
	for _, u := range binaryUnits {
		if bytes >= u.bytes {
			whole, tenths := bytes/u.bytes, bytes%u.bytes*10/u.bytes
			return strings.TrimSuffix(fmt.Sprintf("%d.%d", whole, tenths), ".0") + u.name
		}
	}
	return strconv.FormatInt(bytes, 10) + "B"
}

// ParseCounted parses counted resources in the form NAME=COUNT. It returns nil for an empty list.
func ParseCounted(list []string) (map[string]uint32, error) {
	var counted map[string]uint32
	for _, text := range list {
		name, number, _ := strings.Cut(text, "=")
		n, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("the resource %s is invalid: use NAME=COUNT with a whole number, such as gpu=2", names.Quote(text))
		}
		if err := CheckCount(name, n); err != nil {
			return nil, err
		}
		if counted[name] > 0 {
			return nil, fmt.Errorf("the resource %s occurs twice", name)
		}
		if counted == nil {
			counted = map[string]uint32{}
		}
		counted[name] = uint32(n)
	}
	return counted, Amounts{Counted: counted}.Check()
}

// FormatCounted returns counted resources in the form NAME=COUNT, sorted by name.
func FormatCounted(counted map[string]uint32) []string {
	var list []string
	for _, name := range (Amounts{Counted: counted}).Names() {
		list = append(list, fmt.Sprintf("%s=%d", name, counted[name]))
	}
	return list
}

// String returns a text such as "8 CPUs, 20GiB, gpu=2", or "nothing".
func (a Amounts) String() string {
	if a.None() {
		return "nothing"
	}
	var parts []string
	switch {
	case a.CPUs == 1:
		parts = append(parts, "1 CPU")
	case a.CPUs > 1:
		parts = append(parts, fmt.Sprintf("%d CPUs", a.CPUs))
	}
	if a.Memory != 0 {
		parts = append(parts, FormatSize(a.Memory))
	}
	return strings.Join(append(parts, FormatCounted(a.Counted)...), ", ")
}
