// Package group reads the text that selects several namespaces: names, patterns and ranges,
// separated by commas, as in "a,b*,c{0..3}". Clients and nodes share it, so a text selects the same
// names everywhere. It never asks which namespaces exist.
package group

import (
	"fmt"
	"path"
	"strconv"
	"strings"

	"farm/internal/work/names"
)

const (
	// MaxNames is the greatest number of names and patterns in a group, with those that its ranges
	// stand for.
	MaxNames = 10_000
	// MaxRead replaces MaxNames for a group that is only read. It is the limit of namespaces in a
	// farm.
	MaxRead = 1_000_000
	// maxPartBytes is the greatest length of one pattern or range. Each number of a range gets a
	// copy of that text.
	maxPartBytes = 4 * names.MaxBytes
)

// LimitError is the error for a group that is too large. All other errors of this package describe
// an invalid text.
type LimitError struct{ text string }

func (e *LimitError) Error() string { return e.text }

func limitErrorf(format string, args ...any) error { return &LimitError{fmt.Sprintf(format, args...)} }

// Is reports whether a text is a list, a pattern or a range.
func Is(text string) bool { return strings.ContainsAny(text, ",*?[{}") }

// Refuse returns an error if a text is a group. The reason says why only one namespace can stand
// there.
func Refuse(text, reason string) error {
	if !Is(text) {
		return nil
	}
	return fmt.Errorf("%s is a group of namespaces, but %s", names.Quote(text), reason)
}

// Expand returns the names and patterns of a group in their order, without ranges.
func Expand(text string) ([]string, error) { return ExpandUpTo(text, MaxNames) }

// ExpandUpTo is Expand with another limit than MaxNames.
func ExpandUpTo(text string, limit int) ([]string, error) {
	var out []string
	for rest, more := text, true; more; {
		var part string
		part, rest, more = cutPart(rest)
		if part == "" {
			return nil, fmt.Errorf("%s has an empty name; separate names with single commas", names.Quote(text))
		}
		if len(part) > maxPartBytes {
			return nil, fmt.Errorf("%s has %d bytes, but a name has at most %d", names.Quote(part), len(part), names.MaxBytes)
		}
		expanded, err := expandRanges(part, limit)
		if err != nil {
			return nil, err
		}
		for _, pattern := range expanded {
			if _, err := path.Match(pattern, ""); err != nil { // matching any name checks the syntax
				return nil, fmt.Errorf("%q is not a valid pattern", part)
			}
		}
		out = append(out, expanded...)
		if len(out) > limit {
			return nil, limitErrorf("%s selects more than %d namespaces", names.Quote(text), limit)
		}
	}
	return out, nil
}

// cutPart cuts a text at its first comma outside a class of characters, such as [a,b].
func cutPart(text string) (part, rest string, found bool) {
	inClass := false
	for i, c := range text {
		switch {
		case c == '[', c == ']':
			inClass = c == '['
		case c == ',' && !inClass:
			return text[:i], text[i+1:], true
		}
	}
	return text, "", false
}

// expandRanges returns the names that the ranges of a pattern stand for. The last range varies
// fastest.
func expandRanges(pattern string, limit int) ([]string, error) {
	before, rest, hasRange := strings.Cut(pattern, "{")
	inside, after, closed := strings.Cut(rest, "}")
	if strings.Contains(before, "}") || (hasRange && !closed) {
		return nil, fmt.Errorf("%q has an unmatched brace", pattern)
	}
	if !hasRange {
		return []string{pattern}, nil
	}
	tails, err := expandRanges(after, limit)
	if err != nil {
		return nil, err
	}
	numbers, err := rangeOf(inside, limit)
	if err != nil {
		return nil, err
	}
	if len(numbers)*len(tails) > limit {
		return nil, limitErrorf("%q selects more than %d namespaces", pattern, limit)
	}
	out := make([]string, 0, len(numbers)*len(tails))
	for _, number := range numbers {
		for _, tail := range tails {
			out = append(out, before+number+tail)
		}
	}
	return out, nil
}

// rangeOf returns the numbers of a range such as "0..3". "00..11" has leading zeros, and "3..0"
// counts down.
func rangeOf(text string, limit int) ([]string, error) {
	from, to, ok := strings.Cut(text, "..")
	first, firstErr := strconv.ParseUint(from, 10, 32)
	last, lastErr := strconv.ParseUint(to, 10, 32)
	if !ok || firstErr != nil || lastErr != nil {
		return nil, fmt.Errorf("{%s} is not a range such as {0..3}", text)
	}
	width := 0
	if hasLeadingZero(from) || hasLeadingZero(to) {
		width = max(len(from), len(to))
	}
	if n := max(first, last) - min(first, last) + 1; n > uint64(limit) {
		return nil, limitErrorf("{%s} selects %d namespaces, the limit is %d", text, n, limit)
	}
	var out []string
	for i := first; ; {
		out = append(out, fmt.Sprintf("%0*d", width, i))
		switch {
		case i == last:
			return out, nil
		case i < last:
			i++
		default:
			i--
		}
	}
}

func hasLeadingZero(digits string) bool { return len(digits) > 1 && digits[0] == '0' }
