package namespace_test

import (
	"errors"
	"reflect"
	"testing"

	"farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
)

// constant stores itself, because its field cannot be copied.
type constant struct{ get func() string }

func (c constant) MarshalBinary() ([]byte, error) { return []byte(c.get()), nil }

func (c *constant) UnmarshalBinary(b []byte) error {
	text := string(b)
	c.get = func() string { return text }
	return nil
}

func TestJSONCannotChangeATypeThatStoresItself(t *testing.T) {
	type container struct {
		N int
		C constant
	}
	given := container{1, constant{func() string { return "a" }}}
	items := declare(t, declare(t, namespace.Items{}, "v", given), "v", given)
	if _, err := namespace.SetJSON(items, "v", []byte(`{"N":2,"C":"b"}`)); !errors.Is(err, namespace.ErrBadValue) {
		t.Errorf("the error is %v, want ErrBadValue", err)
	}
	d, err := namespace.SetJSON(items, "v", []byte(`{"N":2,"C":"binary:YQ=="}`))
	if err != nil {
		t.Fatal(err)
	}
	d.Apply(items)
	stored, err := namespace.LocateValue(items, "v")
	if err != nil {
		t.Fatal(err)
	}
	sent, err := gotypes.Exact.Encode(reflect.ValueOf(given))
	if err != nil {
		t.Fatal(err)
	}
	for _, unit := range [][]byte{stored.Data, sent} {
		var back container
		if err := gotypes.Exact.Decode(codec.Codec{}, unit, 0, codec.Root{Value: reflect.ValueOf(&back).Elem()}); err != nil {
			t.Fatal(err)
		}
		if got := back.C.get(); got != "a" {
			t.Errorf("got %q, want a", got)
		}
	}

	r, err := gotypes.NewReceiver(reflect.TypeFor[container](), nil, nil, codec.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	if marked := r.Schema().OwnJSON; len(marked) != 1 {
		t.Errorf("a program marks %q, want the type constant", marked)
	}
}
