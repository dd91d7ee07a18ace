package gotypes

import (
	"strings"
	"testing"
)

// compiledRule stands for a type whose UnmarshalBinary builds the field built.
type compiledRule[T any] struct {
	Text  string
	Next  *compiledRule[T]
	built T
}

func (r compiledRule[T]) MarshalBinary() ([]byte, error) { return []byte(r.Text), nil }

func (r *compiledRule[T]) UnmarshalBinary(b []byte) error {
	r.Text = string(b)
	return nil
}

func arrivalWarnings[T any](t *testing.T, v T) string {
	t.Helper()
	_, warnings := passed(t, v)
	return warnings
}

func TestWarningOfASkippedUnmarshalBinary(t *testing.T) {
	type rule = compiledRule[func()]
	type plain struct {
		Rule rule
		N    int
		Hook func()
	}
	cycle := &rule{Text: "a"}
	cycle.Next = cycle
	for name, got := range map[string]string{
		"function":     arrivalWarnings(t, rule{Text: "a"}),
		"interface":    arrivalWarnings(t, compiledRule[pricing]{Text: "a"}),
		"functions":    arrivalWarnings(t, compiledRule[map[string]func()]{Text: "a"}),
		"inner struct": arrivalWarnings(t, compiledRule[*struct{ f func() }]{Text: "a"}),
		"field":        arrivalWarnings(t, plain{Rule: rule{Text: "a"}}),
		"list":         arrivalWarnings(t, []rule{{}, {Text: "a"}, {Text: "b"}}),
		"map":          arrivalWarnings(t, map[int][1]*rule{1: {{Text: "a"}}}),
		"cycle":        arrivalWarnings(t, cycle),
	} {
		if strings.Count(got, "the field built is empty") != 1 || !strings.Contains(got, "`farm:\"binary\"`") {
			t.Errorf("%s: the warnings are %q", name, got)
		}
	}
	for name, got := range map[string]string{
		"zero value":   arrivalWarnings(t, plain{N: 1}),
		"only data":    arrivalWarnings(t, compiledRule[int]{Text: "a"}),
		"by methods":   arrivalWarnings(t, rule{Text: "a", built: func() {}}),
		"with the tag": arrivalWarnings(t, anchored{new(anchored)}),
	} {
		if strings.Contains(got, "is empty") {
			t.Errorf("%s: the warnings are %q", name, got)
		}
	}
}
