package group

import (
	"fmt"
	"strconv"
	"strings"
)

// Selection returns a group with exactly these names in their order, with ranges for consecutive
// numbers: c0, c1, c2 and d become "c{0..2},d".
func Selection(names []string) string {
	var parts []string
	for len(names) > 0 {
		part, count := firstRange(names)
		parts = append(parts, part)
		names = names[count:]
	}
	return strings.Join(parts, ",")
}

// firstRange returns a range or a name for the beginning of a list, and the number of names for
// which it stands.
func firstRange(names []string) (part string, count int) {
	stem := strings.TrimRight(names[0], "0123456789")
	digits := names[0][len(stem):]
	// err is not nil if the name ends with no number, or with a huge one.
	first, err := strconv.ParseUint(digits, 10, 30)
	count = 1
	for err == nil && count < len(names) && names[count] == fmt.Sprintf("%s%0*d", stem, len(digits), int(first)+count) {
		if digits[0] == '0' && len(digits) > 1 && len(names[count]) > len(names[0]) { // the range would pad all numbers to this width
			break
		}
		count++
	}
	if count == 1 {
		return names[0], 1
	}
	return fmt.Sprintf("%s{%s..%s}", stem, digits, names[count-1][len(stem):]), count
}
