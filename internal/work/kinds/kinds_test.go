package kinds

import (
	"strings"
	"testing"
)

func TestOf(t *testing.T) {
	for _, c := range []struct {
		name  string
		needs []string
		want  Name
	}{
		{"", nil, Cell},
		{"", []string{"label:handler=x"}, Cell},
		{"", []string{"kind:handler"}, Cell}, // a need alone gives no kind
		{"", []string{"handler:h", "label:a=1"}, Handler},
		{"handler", []string{"handler:h"}, Handler},
		{"other", []string{"handler:h"}, "other"},
	} {
		if got := OfNeeds(c.name, c.needs); got.Name != c.want {
			t.Errorf("%q, %q: %s, want %s", c.name, c.needs, got.Name, c.want)
		}
	}
}

func TestUnknownKindIsRefused(t *testing.T) {
	k := Of(strings.Repeat("x", 1000), "")
	for _, err := range []error{k.Check(0), k.CheckKnown()} {
		if err == nil || !strings.Contains(err.Error(), "is unknown") || len(err.Error()) > 100 {
			t.Errorf("%v", err)
		}
	}
	if k.Right != Administrators || k.Stated() == "" || k.Capability("") == "" {
		t.Errorf("an unknown kind passes as a cell: %+v", k)
	}
}

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		kind  Name
		parts Parts
		want  string
	}{
		{Cell, Code | Namespace | Files | Batch, ""},
		{Cell, Code | Input, "a task of the kind cell cannot have an input"},
		{Cell, HandlerName, "a task of the kind cell cannot have a handler"},
		{Handler, HandlerName | Input, ""},
		{Handler, HandlerName | Code, "a task of the kind handler cannot have code"},
		{Handler, HandlerName | Namespace, "a task of the kind handler cannot have a namespace"},
		{Handler, HandlerName | Files, "a task of the kind handler cannot have files"},
		{Handler, HandlerName | Batch, "a task of the kind handler cannot have a list of inputs"},
		{Handler, Input, "a task of the kind handler needs a handler"},
	} {
		got := ""
		if err := Of(string(c.kind), "").Check(c.parts); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s with %b: %q, want %q", c.kind, c.parts, got, c.want)
		}
	}
}

// Only the kinds of release 0.1 may go without a stated name and a level.
func TestLaterKindsAreStated(t *testing.T) {
	for _, k := range All[2:] {
		if k.Stated() == "" || k.Level < 3 || k.Has(HandlerName) || k.Right == ByHandler {
			t.Errorf("%+v", k)
		}
	}
	if All[0].Stated()+All[1].Stated() != "" {
		t.Error("earlier releases cannot read the records of cells and handlers")
	}
}
