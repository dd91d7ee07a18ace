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
			i++ // skip the escaped character
			continue
		}
		if pattern[i] != '{' {
			continue
		}
		items, length, err := parseBraces(pattern[i:])
		if err != nil {
			return nil, err
		}
		if items == nil { // the brace is an ordinary character
			continue
		}
		// Combine each item of these first braces with each expansion of the rest.
		suffixes, err := expandBraces(pattern[i+length:])
		if err != nil {
			return nil, err
		}
		if len(items)*len(suffixes) > MaxAlternatives {
			return nil, errTooMany
		}
		var patterns []string
		for _, item := range items {
			for _, suffix := range suffixes {
				patterns = append(patterns, pattern[:i]+item+suffix)
			}
		}
		return patterns, nil
	}
	return []string{pattern}, nil
}

// parseBraces returns the alternatives of the braces at the beginning of s, and their length in s.
// It returns none if the braces are ordinary characters.
func parseBraces(s string) (items []string, length int, err error) {
	var choices []string // the texts between the commas of the outermost braces
	choiceStart := len("{")
	depth := 1
	for length = len("{"); length < len(s) && depth > 0; length++ {
		switch c := s[length]; {
		case c == '\\':
			length++
		case c == '{':
			depth++
		case c == '}':
			depth--
		case c == ',' && depth == 1:
			choices = append(choices, s[choiceStart:length])
			choiceStart = length + 1
		}
	}
	if depth > 0 { // the brace is never closed
		return nil, 0, nil
	}
	lastChoice := s[choiceStart : length-len("}")]
	if choices == nil { // without a comma, the braces can only have a range
		items, err = sequence(lastChoice)
		return items, length, err
	}
	for _, choice := range append(choices, lastChoice) {
		inner, err := expandBraces(choice)
		if err != nil {
			return nil, 0, err
		}
		items = append(items, inner...)
		if len(items) > MaxAlternatives {
			return nil, 0, errTooMany
		}
	}
	return items, length, nil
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
	firstNumber, lastNumber, firstLetter, lastLetter, stepText := m[1], m[2], m[3], m[4], m[5]
	parse := func(text string) int64 {
		n, _ := strconv.ParseInt(text, 10, 64) // a missing number is 0
		return n
	}
	from, to := parse(firstNumber), parse(lastNumber)
	step := max(parse(stepText), 1)
	format := "%d"
	if firstLetter != "" {
		from, to = int64(firstLetter[0]), int64(lastLetter[0])
		format = "%c"
	} else if leadingZero.MatchString(firstNumber) || leadingZero.MatchString(lastNumber) {
		format = fmt.Sprintf("%%0%dd", max(len(firstNumber), len(lastNumber))) // such as %03d
	}
	if to < from {
		step = -step
	}
	steps := (to - from) / step
	if steps >= MaxAlternatives {
		return nil, errTooMany
	}
	for i := range steps + 1 {
		items = append(items, fmt.Sprintf(format, from+i*step))
	}
	return items, nil
}
