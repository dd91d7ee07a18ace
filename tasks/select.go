package tasks

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

// MaxView is the greatest number of namespaces in a selection.
const MaxView = 10_000

// Select returns a view of the selected namespaces. A selection is a list of names, patterns and
// ranges, separated by commas:
//
//	alice,bob   these names
//	c*          existing names that match; also ? and [a-c]
//	c{0..3}     c0, c1, c2 and c3, whether they exist or not
//	c{00..11}   the same with leading zeros
//
// Names that match a pattern are in numerical order: c2 comes before c10. Duplicates count once.
// Errors include ErrInvalid, ErrLimit, and ErrNotFound if a pattern matches no namespace.
func (c *Client) Select(ctx context.Context, selection string) (*View, error) {
	patterns, err := patterns(selection)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, p := range patterns {
		if !strings.ContainsAny(p, "*?[") {
			names = append(names, p)
			continue
		}
		list, err := c.Namespaces(ctx, p)
		if err != nil {
			return nil, err
		}
		if len(list) == 0 {
			return nil, fmt.Errorf("%w: no namespace matches %q", ErrNotFound, p)
		}
		matched := make([]string, len(list))
		for i, n := range list {
			matched[i] = n.Name
		}
		slices.SortFunc(matched, compareNumerically)
		names = append(names, matched...)
	}
	v := c.View(names...)
	if len(v.names) > MaxView {
		return nil, fmt.Errorf("%w: %q selects %d namespaces, the limit is %d", ErrLimit, selection, len(v.names), MaxView)
	}
	return v, nil
}

// IsSelection reports whether s is more than the name of one namespace: a list, a pattern or a
// range.
func IsSelection(s string) bool { return strings.ContainsAny(s, ",*?[{}") }

// patterns splits a selection into names and patterns, without ranges.
func patterns(selection string) ([]string, error) {
	var out []string
	for part := range strings.SplitSeq(selection, ",") {
		if part == "" {
			return nil, fmt.Errorf("%w: %q has an empty name; separate names with single commas", ErrInvalid, selection)
		}
		names, err := expand(part)
		if err != nil {
			return nil, err
		}
		for _, n := range names {
			if _, err := path.Match(n, ""); err != nil {
				return nil, fmt.Errorf("%w: %q is not a pattern", ErrInvalid, part)
			}
		}
		out = append(out, names...)
		if len(out) > MaxView {
			return nil, fmt.Errorf("%w: %q selects more than %d namespaces", ErrLimit, selection, MaxView)
		}
	}
	return out, nil
}

// expand returns the names that the ranges of a pattern stand for. The last range varies fastest.
func expand(pattern string) ([]string, error) {
	before, rest, found := strings.Cut(pattern, "{")
	inside, after, closed := strings.Cut(rest, "}")
	if strings.Contains(before, "}") || found && !closed {
		return nil, fmt.Errorf("%w: %q has an unmatched brace", ErrInvalid, pattern)
	}
	if !found {
		return []string{pattern}, nil
	}
	numbers, err := rangeOf(inside)
	if err != nil {
		return nil, err
	}
	tails, err := expand(after)
	if err != nil {
		return nil, err
	}
	if len(numbers)*len(tails) > MaxView {
		return nil, fmt.Errorf("%w: %q selects more than %d namespaces", ErrLimit, pattern, MaxView)
	}
	out := make([]string, 0, len(numbers)*len(tails))
	for _, n := range numbers {
		for _, t := range tails {
			out = append(out, before+n+t)
		}
	}
	return out, nil
}

// rangeOf returns the numbers of a range such as "0..3". "00..11" has leading zeros, and "3..0"
// counts down.
func rangeOf(s string) ([]string, error) {
	from, to, ok := strings.Cut(s, "..")
	a, err1 := strconv.ParseUint(from, 10, 32)
	b, err2 := strconv.ParseUint(to, 10, 32)
	if !ok || err1 != nil || err2 != nil {
		return nil, fmt.Errorf("%w: {%s} is not a range such as {0..3}", ErrInvalid, s)
	}
	width := 0
	if from[0] == '0' && len(from) > 1 || to[0] == '0' && len(to) > 1 {
		width = max(len(from), len(to))
	}
	if n := max(a, b) - min(a, b) + 1; n > MaxView {
		return nil, fmt.Errorf("%w: {%s} selects %d namespaces, the limit is %d", ErrLimit, s, n, MaxView)
	}
	var out []string
	for i := a; ; {
		out = append(out, fmt.Sprintf("%0*d", width, i))
		switch {
		case i == b:
			return out, nil
		case i < b:
			i++
		default:
			i--
		}
	}
}

// compareNumerically compares names with their numbers by value, so that c2 comes before c10. A
// pattern and the corresponding range then select the same order, and Gather with one of them
// returns the values that Scatter distributed with the other.
func compareNumerically(a, b string) int {
	x, y := a, b
	for x != "" && y != "" {
		nx, ny := digits(x), digits(y)
		if nx > 0 && ny > 0 {
			dx, dy := strings.TrimLeft(x[:nx], "0"), strings.TrimLeft(y[:ny], "0")
			if len(dx) != len(dy) {
				return len(dx) - len(dy)
			}
			if c := strings.Compare(dx, dy); c != 0 {
				return c
			}
			x, y = x[nx:], y[ny:]
			continue
		}
		if x[0] != y[0] {
			return int(x[0]) - int(y[0])
		}
		x, y = x[1:], y[1:]
	}
	if len(x) != len(y) {
		return len(x) - len(y)
	}
	return strings.Compare(a, b) // they differ only in leading zeros
}

// digits returns the number of digits at the start of s.
func digits(s string) int {
	n := 0
	for n < len(s) && '0' <= s[n] && s[n] <= '9' {
		n++
	}
	return n
}
