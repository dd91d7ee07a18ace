package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/group"
)

// MaxView is the greatest number of namespaces in a selection.
const MaxView = group.MaxNames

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
//
// It serves farm's own tools, and other programs do not need it.
func IsSelection(s string) bool { return group.Is(s) }

// patterns splits a selection into names and patterns, without ranges.
func patterns(selection string) ([]string, error) {
	parts, err := group.Expand(selection)
	return parts, groupError(err)
}

// groupError adds ErrLimit or ErrInvalid to an error of package group.
func groupError(err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*group.LimitError](err); ok {
		return fmt.Errorf("%w: %w", ErrLimit, err)
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}

// checkGroupFilter returns an error unless the nodes can filter a list by a selection.
func checkGroupFilter(selection string) error {
	if !IsSelection(selection) {
		return nil
	}
	if _, err := group.NewFilter(selection); err != nil {
		return groupError(err)
	}
	return nil
}

// isOnePattern reports whether a selection is valid, and has neither a list nor a range.
func isOnePattern(selection string) bool {
	parts, err := group.Expand(selection)
	return err == nil && parts[0] == selection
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
