package glob

import (
	"fmt"
	"regexp"
	"strconv"
	"sync"
)

// Limits of a pattern.
const (
	// MaxAlternatives is the largest number of alternatives that the braces of a pattern give.
	MaxAlternatives = 100_000
	// MaxPattern is the largest length of a pattern in bytes.
	MaxPattern = 4096
)

var errTooMany = fmt.Errorf("its braces give more than %d alternatives; use * instead", MaxAlternatives)

// expandBraces returns the patterns for which {a,b} and {1..9} stand, in their order.
func expandBraces(pattern string) ([]string, error) {
	if len(pattern) > MaxPattern {
		return nil, fmt.Errorf("it has %d bytes; the limit is %d", len(pattern), MaxPattern)
	}
	for i := 0; i < len(pattern); i++ {
		if pattern[i] == '\\' {
			i++
			continue
		}
		if pattern[i] != '{' {
			continue
		}
		items, n, err := parseBraces(pattern[i:])
		if err != nil {
			return nil, err
		}
		if items == nil {
			continue
		}
		ends, err := expandBraces(pattern[i+n:])
		if err != nil {
			return nil, err
		}
		if len(items)*len(ends) > MaxAlternatives {
			return nil, errTooMany
		}
		var out []string
		for _, item := range items {
			for _, end := range ends {
				out = append(out, pattern[:i]+item+end)
			}
		}
		return out, nil
	}
	return []string{pattern}, nil
}

// parseBraces returns the alternatives of the braces at the beginning of s, and their length in s.
// It returns none if the braces are ordinary characters.
func parseBraces(s string) (items []string, n int, err error) {
	var choices []string
	depth, from := 0, 1
	for ; n < len(s) && (n == 0 || depth > 0); n++ {
		switch c := s[n]; {
		case c == '\\':
			n++
		case c == '{':
			depth++
		case c == '}':
			depth--
		case c == ',' && depth == 1:
			choices, from = append(choices, s[from:n]), n+1
		}
	}
	if depth > 0 {
		return nil, 0, nil
	}
	if choices == nil {
		items, err = sequence(s[1 : n-1])
		return items, n, err
	}
	for _, choice := range append(choices, s[from:n-1]) {
		inner, err := expandBraces(choice)
		if err != nil {
			return nil, 0, err
		}
		items = append(items, inner...)
		if len(items) > MaxAlternatives {
			return nil, 0, errTooMany
		}
	}
	return items, n, nil
}

var (
	// sequenceSyntax is compiled at its first use, because that would delay each start of the
	// program.
	sequenceSyntax = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(?:(-?\d{1,18})\.\.(-?\d{1,18})|([a-zA-Z])\.\.([a-zA-Z]))(?:\.\.-?(\d{1,18}))?$`)
	})
	leadingZero = regexp.MustCompile(`^-?0\d`)
)

// sequence returns the items of a range such as 01..12, a..e or 0..100..10, or none for other text.
func sequence(s string) (items []string, err error) {
	m := sequenceSyntax().FindStringSubmatch(s)
	if m == nil {
		return nil, nil
	}
	// m[1] and m[2] are the ends of a range of numbers, m[3] and m[4] the ends of a range of
	// letters, and m[5] is the step.
	number := func(text string) int64 {
		n, _ := strconv.ParseInt(text, 10, 64) // a missing number is 0
		return n
	}
	from, to, step, format := number(m[1]), number(m[2]), max(number(m[5]), 1), "%d"
	if m[3] != "" {
		from, to, format = int64(m[3][0]), int64(m[4][0]), "%c"
	} else if leadingZero.MatchString(m[1]) || leadingZero.MatchString(m[2]) {
		format = fmt.Sprintf("%%0%dd", max(len(m[1]), len(m[2])))
	}
	if to < from {
		step = -step
	}
	last := (to - from) / step
	if last >= MaxAlternatives {
		return nil, errTooMany
	}
	for i := range last + 1 {
		items = append(items, fmt.Sprintf(format, from+i*step))
	}
	return items, nil
}
