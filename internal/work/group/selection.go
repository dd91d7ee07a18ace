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
	first, err := strconv.ParseUint(digits, 10, 30) // 30 bits, so that first+count fits any int
	if err != nil {                                 // the name ends with no number, or with a huge one
		return names[0], 1
	}
	for count = 1; count < len(names); count++ {
		isNext := names[count] == fmt.Sprintf("%s%0*d", stem, len(digits), int(first)+count)
		// A range such as {08..100} would pad all its numbers to the greater width.
		widensPadding := hasLeadingZero(digits) && len(names[count]) > len(names[0])
		if !isNext || widensPadding {
			break
		}
	}
	if count == 1 {
		return names[0], 1
	}
	return fmt.Sprintf("%s{%s..%s}", stem, digits, names[count-1][len(stem):]), count
}
