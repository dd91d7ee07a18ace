package gotypes

import (
	"reflect"
	"strings"
	"testing"

	"farm/namespace/value/internal/codec"
)

func TestWarningOfBase64(t *testing.T) {
	type text struct{ Key string }
	type bytes struct{ Key []byte }
	for _, c := range []struct {
		stored, read any
		warns        bool
	}{
		{text{"deadbeef"}, new(bytes), true},
		{bytes{[]byte("key")}, new(text), true},
		{bytes{[]byte("key")}, new(bytes), false},
	} {
		unit, err := Exact.Encode(reflect.ValueOf(c.stored))
		if err != nil {
			t.Fatal(err)
		}
		warning := ""
		err = Exact.DecodeAndWarn(codec.Codec{}, unit, 0, codec.Root{Value: reflect.ValueOf(c.read).Elem()}, func(message string) { warning = message })
		if err != nil {
			t.Errorf("%T as %T: %v", c.stored, c.read, err)
		}
		if strings.Contains(warning, "the field Key") != c.warns {
			t.Errorf("%T as %T: the warning is %q", c.stored, c.read, warning)
		}
	}
}
