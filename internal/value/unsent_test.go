package value

import (
	"reflect"
	"strings"
	"testing"
)

func TestUnsentWarning(t *testing.T) {
	type document struct {
		Next   *document
		Text   string `farm:"-"`
		Notify func() `farm:"-"`
	}
	type wrapper struct {
		Document document `farm:"binary"`
	}
	ring := &document{Notify: func() {}}
	ring.Next = ring
	for name, c := range map[string]struct {
		value any
		warns bool
	}{
		"nil":           {nil, false},
		"empty field":   {[]*document{nil, ring}, false},
		"stores itself": {wrapper{document{Text: "a"}}, false},
		"filled field":  {document{Text: "a"}, true},
		"nested":        {map[int][][1]document{1: {{}, {{Next: &document{Text: "a"}}}}}, true},
	} {
		got := UnsentWarning("an argument", reflect.ValueOf(c.value))
		if (got != "") != c.warns || strings.Contains(got, "field Text of value.document") != c.warns {
			t.Errorf("%s: the warning is %q", name, got)
		}
	}
}
