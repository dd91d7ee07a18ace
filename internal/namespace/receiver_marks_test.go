package namespace_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

type level int

func (level) MarshalText() ([]byte, error) { return []byte("low"), nil }

func TestBindMarksTheTypesWithJSONMethods(t *testing.T) {
	type shop struct {
		Orders []order
		Level  level
	}
	r, err := gotypes.NewReceiver(reflect.TypeFor[shop](), nil, nil, codec.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	b, err := namespace.Bind(namespace.Items{}, r.Schema())
	if err != nil {
		t.Fatal(err)
	}
	var marked []string
	for key := range b.Put {
		if name, ok := strings.CutSuffix(key, gotypes.InGoForm); ok {
			marked = append(marked, name[strings.LastIndexAny(name, "/_")+1:])
		}
	}
	slices.Sort(marked)
	if want := []string{"cents", "decimal", "level", "levelSettable"}; !slices.Equal(marked, want) {
		t.Errorf("the marked types are %q, want %q", marked, want)
	}
	again, err := namespace.Bind(b.Put, r.Schema())
	if err != nil {
		t.Fatal(err)
	}
	if len(again.Put) > 0 {
		t.Errorf("the next call changes %q", again.Put)
	}
}
