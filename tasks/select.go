package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"farm/internal/api"
	"farm/internal/work/group"
)

// MaxView is the greatest number of namespaces in a selection for a step.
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
// A view can read all namespaces of a farm, but runs steps in at most MaxView.
// Errors include ErrInvalid, ErrLimit, and ErrNotFound if a pattern matches no namespace.
func (c *Client) Select(ctx context.Context, selection string) (*View, error) {
	names, err := c.selectNames(ctx, selection, nil)
	if err != nil {
		return nil, err
	}
	return &View{c: c, names: names, selection: selection}, nil
}

// selectNames returns the names of a selection. Without a snapshot, patterns match the namespaces
// that exist now. A scan passes its snapshot, so that they match those that existed at the log
// index from which it reads the variables.
func (c *Client) selectNames(ctx context.Context, selection string, snap *snapshot) (names []string, err error) {
	parts, err := expandSelection(selection)
	if err != nil {
		return nil, err
	}
	if len(parts) == 1 && isPattern(parts[0]) {
		return c.matchingNames(ctx, parts[0], snap)
	}
	seen := map[string]bool{}
	for _, part := range parts {
		matched := []string{part}
		if isPattern(part) {
			if matched, err = c.matchingNames(ctx, part, snap); err != nil {
				return nil, err
			}
		}
		for _, name := range matched {
			if !seen[name] {
				seen[name] = true
				names = append(names, name)
			}
		}
	}
	return names, nil
}

func isPattern(text string) bool { return strings.ContainsAny(text, "*?[") }

// namesPerPage is the greatest number of names in one answer.
const namesPerPage = 10_000

// matchingNames returns the sorted names that match one pattern. The snapshot can be nil.
//
// The pages have two cursors. One passes over the existing namespaces. With a snapshot, the other
// passes over those that were removed after its index, and so still belong to the list.
func (c *Client) matchingNames(ctx context.Context, pattern string, snap *snapshot) (names []string, err error) {
	var from string
	var removedFrom uint64
	for more := true; more; {
		q := &api.ListNamespaces{Pattern: pattern, Limit: namesPerPage, NamesOnly: true, From: from, RemovedFrom: removedFrom}
		call := &api.Call{Op: &api.Call_ListNamespaces{ListNamespaces: q}}
		if snap != nil {
			q.At, call.Stale = snap.index, snap.stale
		}
		r, err := c.do(ctx, call)
		list := r.GetNamespaces()
		// The node refuses an index whose state it no longer keeps. The scan must then start again.
		if snap != nil && errors.Is(err, ErrConflict) {
			return nil, snap.markOutdated()
		}
		if err != nil {
			return nil, fmt.Errorf("list namespaces: %w", err)
		}
		for _, n := range list.GetNamespaces() {
			names = append(names, n.Name)
			from = n.Name // the next page repeats this name, and Compact removes the duplicate
		}
		removedFrom = list.GetRemovedNext()
		more = list.GetMore() || removedFrom != 0
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%w: no namespace matches %q", ErrNotFound, pattern)
	}
	slices.SortFunc(names, compareNumerically)
	return slices.Compact(names), nil
}

// CheckSize returns ErrLimit if a selection has more than MaxView namespaces.
//
// It serves farm's own tools, and other programs do not need it.
func (v *View) CheckSize() error {
	if v.selection == "" || len(v.names) <= MaxView {
		return nil
	}
	return fmt.Errorf("%w: %q selects %d namespaces, the limit is %d", ErrLimit, v.selection, len(v.names), MaxView)
}

// IsSelection reports whether s is more than the name of one namespace: a list, a pattern or a
// range.
//
// It serves farm's own tools, and other programs do not need it.
func IsSelection(s string) bool { return group.Is(s) }

// expandSelection splits a selection into names and patterns, without ranges.
func expandSelection(selection string) ([]string, error) {
	parts, err := group.ExpandUpTo(selection, group.MaxRead)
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
	return err == nil && parts[0] == selection // a list or a range would expand to something else
}

// compareNumerically compares names with their numbers by value, so that c2 comes before c10. A
// pattern and the corresponding range then select the same order, and Gather with one of them
// returns the values that Scatter distributed with the other.
func compareNumerically(a, b string) int {
	restA, restB := a, b
	for restA != "" && restB != "" {
		digitsA, digitsB := leadingDigits(restA), leadingDigits(restB)
		if digitsA > 0 && digitsB > 0 {
			numberA, numberB := strings.TrimLeft(restA[:digitsA], "0"), strings.TrimLeft(restB[:digitsB], "0")
			if len(numberA) != len(numberB) {
				return len(numberA) - len(numberB)
			}
			if c := strings.Compare(numberA, numberB); c != 0 {
				return c
			}
			restA, restB = restA[digitsA:], restB[digitsB:]
			continue
		}
		if restA[0] != restB[0] {
			return int(restA[0]) - int(restB[0])
		}
		restA, restB = restA[1:], restB[1:]
	}
	if len(restA) != len(restB) {
		return len(restA) - len(restB)
	}
	return strings.Compare(a, b) // they differ only in leading zeros
}

// leadingDigits returns the number of digits at the start of s.
func leadingDigits(s string) int {
	n := 0
	for n < len(s) && '0' <= s[n] && s[n] <= '9' {
		n++
	}
	return n
}
