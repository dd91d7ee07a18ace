package deploycheck

import (
	"reflect"
	"testing"

	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// convert stores a receiver, and loads it into another one. The samples have the types in their
// interfaces.
func convert[Now, Old any](t *testing.T, old Old, oldSample, sample any) Now {
	t.Helper()
	newReceiver := func(rt reflect.Type, sample any) *gotypes.Receiver {
		return succeeds(gotypes.NewReceiver(rt, []reflect.Type{reflect.TypeOf(sample)}, nil, codec.Limits{}))(t)
	}
	from, to := newReceiver(reflect.TypeFor[Old](), oldSample), newReceiver(reflect.TypeFor[Now](), sample)
	from.Pointer.Elem().Set(reflect.ValueOf(old))
	for _, u := range succeeds(from.Codec.Encode(from.Roots))(t) {
		if err := to.Decode(u, false); err != nil {
			t.Fatal(err)
		}
	}
	return to.Pointer.Elem().Interface().(Now)
}

// Three allowed edits have added a field, removed the only old one, and renamed the type.
func TestOnlyARemovedFieldRelatesTwoVersions(t *testing.T) {
	type first struct{ Fax string }
	type fourth struct {
		Fax  struct{} `farm:"-"`
		Mail string
	}
	got := convert[struct{ Contacts []fourth }](t, struct{ Contacts []first }{[]first{{"123"}}}, first{}, fourth{})
	if len(got.Contacts) != 1 {
		t.Errorf("the contacts are %v, want one", got.Contacts)
	}
}

func TestWiderFieldOfATypeInAnInterface(t *testing.T) {
	type drawing struct{ Shape any }
	old := func() any {
		type polygon struct{ Sides []int32 }
		return polygon{[]int32{3, 4}}
	}()
	type polygon struct{ Sides []int64 }
	want := polygon{[]int64{3, 4}}
	if got := convert[drawing](t, drawing{old}, old, want); !reflect.DeepEqual(got.Shape, want) {
		t.Errorf("the shape is %#v, want %#v", got.Shape, want)
	}
}

// The variable's own type mentions the old types of the fields, so its unit describes them before
// the type in the interface.
func TestWiderFieldWhoseOldTypeTheVariableMentions(t *testing.T) {
	type layer struct {
		Depth  int
		Colors []int32
		Shape  any
	}
	type drawing struct{ Top layer }
	old := func() any {
		type star struct {
			Radius int
			Rays   []int32
		}
		return star{7, []int32{3, 4}}
	}()
	type star struct {
		Radius float64
		Rays   []int64
	}
	want := star{7, []int64{3, 4}}
	if got := convert[drawing](t, drawing{layer{Shape: old}}, old, want); !reflect.DeepEqual(got.Top.Shape, want) {
		t.Errorf("the shape is %#v, want %#v", got.Top.Shape, want)
	}
}

func TestChangedStructsWithoutNamesInAnInterface(t *testing.T) {
	type drawing struct{ Shape any }
	old := func() any {
		type path struct {
			Points []struct{ X, Y int }
			Marks  map[string]struct{ At int }
		}
		return path{[]struct{ X, Y int }{{X: 1, Y: 2}}, map[string]struct{ At int }{"end": {At: 3}}}
	}()
	type path struct {
		Points []struct{ Y, X int }
		Marks  map[string]struct{ Size, At int }
	}
	want := path{[]struct{ Y, X int }{{X: 1, Y: 2}}, map[string]struct{ Size, At int }{"end": {At: 3}}}
	if got := convert[drawing](t, drawing{old}, old, want); !reflect.DeepEqual(got.Shape, want) {
		t.Errorf("the shape is %#v, want %#v", got.Shape, want)
	}
}
