package gotypes

import (
	"reflect"
	"testing"

	"farm/internal/value/codec"
)

func TestTextIsBase64OnlyInTheTypesOfJSON(t *testing.T) {
	type text struct{ Key string }
	type bytes struct{ Key []byte }
	for _, c := range []struct{ stored, read, want any }{
		{text{"deadbeef"}, new(bytes), nil},
		{bytes{[]byte("key")}, new(text), nil},
		{"deadbeef", new([]byte), nil},
		{bytes{[]byte("key")}, new(bytes), &bytes{[]byte("key")}},
		{map[string]string{"Key": "a2V5"}, new(bytes), &bytes{[]byte("key")}},
	} {
		unit, err := Exact.Encode(reflect.ValueOf(c.stored))
		if err != nil {
			t.Fatal(err)
		}
		err = Exact.Decode(codec.Codec{}, unit, 0, codec.Root{Value: reflect.ValueOf(c.read).Elem()})
		if (err != nil) != (c.want == nil) || (err == nil && !reflect.DeepEqual(c.read, c.want)) {
			t.Errorf("%T as %T: %v, %v", c.stored, c.read, c.read, err)
		}
	}
}
