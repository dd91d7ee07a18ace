// Package label converts the labels of workers. Users write KEY=VALUE. The scheduler
// compares capabilities: strings that a worker has and a task needs, for labels and for
// handlers.
package label

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/work/kinds"
)

// prefix is the prefix of a capability that names a label.
const prefix = "label:"

// Limits of one label.
const (
	MaxKey   = 128 // bytes: letters, digits, '.', '_', '-' and '/'
	MaxValue = 128 // bytes: anything but spaces, commas and control characters
)

// Check returns an error if key and value are not a valid label.
func Check(key, value string) error {
	name := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-/", r)
	}
	if key == "" || len(key) > MaxKey || strings.ContainsFunc(key, func(r rune) bool { return !name(r) }) {
		return fmt.Errorf("label key %q is invalid: use 1 to %d letters, digits, '.', '_', '-' and '/'", key, MaxKey)
	}
	if value == "" || len(value) > MaxValue || strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r == ',' || r == 0x7f }) {
		return fmt.Errorf("label %s: the value %q is invalid: use 1 to %d bytes without spaces and commas", key, value, MaxValue)
	}
	return nil
}

// Parse parses a list of labels in the form KEY=VALUE. It returns an error if a key occurs
// twice.
func Parse(list []string) (map[string]string, error) {
	out := map[string]string{}
	for _, text := range list {
		k, v, ok := strings.Cut(text, "=")
		if !ok {
			return nil, fmt.Errorf("label %q must have the form KEY=VALUE", text)
		}
		if err := Check(k, v); err != nil {
			return nil, err
		}
		if _, twice := out[k]; twice {
			return nil, fmt.Errorf("label %s occurs twice", k)
		}
		out[k] = v
	}
	return out, nil
}

// Capabilities converts labels to a sorted list of capabilities.
func Capabilities(labels map[string]string) []string {
	out := make([]string, 0, len(labels))
	for k, v := range labels {
		out = append(out, prefix+k+"="+v)
	}
	slices.Sort(out)
	return out
}

// SplitCapabilities separates capabilities into labels and names of handlers.
func SplitCapabilities(things []string) (labels map[string]string, handlers []string) {
	labels = map[string]string{}
	for _, t := range things {
		if text, ok := strings.CutPrefix(t, prefix); ok {
			k, v, _ := strings.Cut(text, "=")
			labels[k] = v
		} else if name, ok := kinds.HandlerOf(t); ok {
			handlers = append(handlers, name)
		}
	}
	return labels, handlers
}

// Format returns labels in the form KEY=VALUE, sorted by key.
func Format(labels map[string]string) []string {
	out := make([]string, 0, len(labels))
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		out = append(out, k+"="+labels[k])
	}
	return out
}
