package group

import (
	"slices"
	"strings"
	"testing"
)

func TestFilter(t *testing.T) {
	all := []string{"", "a", "b", "c0", "c1", "c10", "c01"}
	for _, c := range []struct {
		text, prefix string
		want         []string
	}{
		{"", "", all},
		{"*", "", all[1:]},
		{"c1", "c1", []string{"c1"}},
		{"b,a", "", []string{"a", "b"}},
		{"[a,b]", "", []string{"a", "b"}},
		{"c{0..3}", "c", []string{"c0", "c1"}},
		{"c{00..10}", "c", []string{"c10", "c01"}},
		{"c1*,a", "", []string{"a", "c1", "c10"}},
		{"c{0..1}?", "c", []string{"c10", "c01"}},
	} {
		f, err := NewFilter(c.text)
		if err != nil {
			t.Fatalf("%q: %v", c.text, err)
		}
		got := slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !f.Accepts(name) })
		if !slices.Equal(got, c.want) || f.Prefix() != c.prefix {
			t.Errorf("%q accepts %q with the prefix %q, want %q with %q", c.text, got, f.Prefix(), c.want, c.prefix)
		}
	}
}

func TestInvalidFilters(t *testing.T) {
	for text, want := range map[string]string{
		"a,":                                 "empty name",
		",":                                  "empty name",
		"a, b":                               "has a space",
		"c[":                                 "not a valid pattern",
		"c{0..3":                             "unmatched brace",
		"c{0..10000}":                        "the limit is 10000",
		"c{0..100}*":                         "101 patterns",
		strings.Repeat("c", 1000) + "{0..9}": "has 1006 bytes",
	} {
		if _, err := NewFilter(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20q: the error is %v, want %q", text, err, want)
		}
	}
}
