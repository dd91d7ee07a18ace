package kinds

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file converts the labels of workers. Users write KEY=VALUE, and the scheduler compares
// capabilities: strings such as "label:KEY=VALUE" that a worker has and a task needs.

// labelPrefix is the prefix of a capability that names a label.
const labelPrefix = "label:"

// Limits of one label.
const (
	MaxLabelKey   = 128 // bytes: letters, digits, '.', '_', '-' and '/'
	MaxLabelValue = 128 // bytes: anything but spaces, commas and control characters
)

// CheckLabel returns an error if key and value are not a valid label.
func CheckLabel(key, value string) error {
	invalidInKey := func(r rune) bool { return !isAlphanumeric(r) && !strings.ContainsRune("._-/", r) }
	invalidInValue := func(r rune) bool { return r <= ' ' || r == ',' || r == '\x7f' }
	if key == "" || len(key) > MaxLabelKey || strings.ContainsFunc(key, invalidInKey) {
		return fmt.Errorf("label key %q is invalid: use 1 to %d letters, digits, '.', '_', '-' and '/'", key, MaxLabelKey)
	}
	if value == "" || len(value) > MaxLabelValue || strings.ContainsFunc(value, invalidInValue) {
		return fmt.Errorf("label %s: the value %q is invalid: use 1 to %d bytes without spaces and commas", key, value, MaxLabelValue)
	}
	return nil
}

// ParseLabels parses a list of labels in the form KEY=VALUE. It returns an error if a key occurs
// twice.
func ParseLabels(list []string) (map[string]string, error) {
	out := map[string]string{}
	for _, text := range list {
		k, v, ok := strings.Cut(text, "=")
		if !ok {
			return nil, fmt.Errorf("label %q must have the form KEY=VALUE", text)
		}
		if err := CheckLabel(k, v); err != nil {
			return nil, err
		}
		if _, twice := out[k]; twice {
			return nil, fmt.Errorf("label %s occurs twice", k)
		}
		out[k] = v
	}
	return out, nil
}

// LabelCapabilities converts labels to a sorted list of capabilities.
func LabelCapabilities(labels map[string]string) []string {
	out := make([]string, 0, len(labels))
	for k, v := range labels {
		out = append(out, labelPrefix+k+"="+v)
	}
	slices.Sort(out)
	return out
}

// SplitCapabilities separates capabilities into labels and names of handlers.
func SplitCapabilities(capabilities []string) (labels map[string]string, handlers []string) {
	labels = map[string]string{}
	for _, capability := range capabilities {
		if text, ok := strings.CutPrefix(capability, labelPrefix); ok {
			k, v, _ := strings.Cut(text, "=")
			labels[k] = v
		} else if name, ok := HandlerOf(capability); ok {
			handlers = append(handlers, name)
		}
	}
	return labels, handlers
}

// FormatLabels returns labels in the form KEY=VALUE, sorted by key.
func FormatLabels(labels map[string]string) []string {
	out := make([]string, 0, len(labels))
	for _, k := range slices.Sorted(maps.Keys(labels)) {
		out = append(out, k+"="+labels[k])
	}
	return out
}
