package namespace_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"farm/namespace"
	"farm/namespace/value"
)

type (
	cents        int
	packed       string
	phase        string
	checkedPhase string
	rawJSON      string
	decimal      struct{ digits, exponent int }
	closed       struct{ digits int }
	order        struct {
		Note   string
		Price  cents
		Tax    *decimal
		ByKey  map[cents]cents
		Extra  any
		Secret string `json:"-"`
	}
)

func (s checkedPhase) MarshalText() ([]byte, error) {
	if s != "p" {
		return nil, errors.New("unknown phase")
	}
	return []byte("paid"), nil
}

func (s phase) MarshalText() ([]byte, error)   { return []byte(s), nil }
func (r rawJSON) MarshalJSON() ([]byte, error) { return []byte(r), nil }
func (p packed) MarshalText() ([]byte, error)  { return nil, nil }
func (c cents) MarshalJSON() ([]byte, error)   { return fmt.Append(nil, int(c)/100), nil }
func (d decimal) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "%de%d", d.digits, d.exponent), nil
}

// declare sets a variable as the declaration in a client does.
func declare(t *testing.T, items namespace.Items, name string, v any) namespace.Items {
	t.Helper()
	unit, err := value.Exact.Encode(reflect.ValueOf(v))
	if err != nil {
		t.Fatal(err)
	}
	d, err := namespace.Given{Value: unit, Unit: true, Mode: value.Exact}.Set(items, name)
	if err != nil {
		t.Fatal(err)
	}
	d.Apply(items)
	return items
}

func TestJSONNeitherErasesNorMisreadsTypesWithMethods(t *testing.T) {
	plain := []order{{Note: "a", Price: 1200, Tax: &decimal{}, ByKey: map[cents]cents{100: 200}}, {Price: 13}}
	taxed := []order{{Tax: &decimal{19, -2}}}
	for _, c := range []struct {
		stored      any
		json, wrong string
	}{
		{plain, `[{"Note":"b","Price":1200,"Tax":{},"ByKey":{"100":200}},{"Price":13},{"Note":"new"}]`, ""},
		{plain, `[{"Price":1200,"Tax":null}]`, ""},
		{plain, `null`, ""},
		{plain, `[{"Price":13}]`, "[0].Price"},
		{plain, `[{"Note":"b"}]`, "[0].Price"},
		{plain, `[{"Price":1200},{"Price":13},{"Price":13}]`, "[2].Price"},
		{plain, `[{"Price":1200,"ByKey":{"100":3}}]`, `[0].ByKey["100"]`},
		{plain, `[{"Price":1200,"ByKey":{"1":0}}]`, `[0].ByKey["1"]`},
		{taxed, `[{"Note":"b","Tax":{}}]`, "[0].Tax"},
		{taxed, `[{"Tax":null},{"Tax":{}}]`, "[1]"},
		{taxed, `[{"Tax":null}]`, ""},
		{packed("\xff"), `"\ufffd"`, "type packed"},
		{packed("a"), `"a"`, ""},
		{[]phase{"open"}, `["paid","open"]`, ""},
		{map[phase]phase{"open": "open"}, `{"paid":"paid"}`, ""},
		{checkedPhase("p"), `"paid"`, "type checkedPhase"},
		{rawJSON(`"a"`), `"b"`, "type rawJSON"},
		{cents(1200), `13`, "type cents"},
		{struct{ S closed }{closed{1}}, `{"S":{}}`, ""},
	} {
		_, err := namespace.SetJSON(declare(t, namespace.Items{}, "v", c.stored), "v", []byte(c.json))
		switch {
		case c.wrong == "" && err != nil:
			t.Errorf("%s: %v", c.json, err)
		case c.wrong == "":
		case !errors.Is(err, namespace.ErrBadValue):
			t.Errorf("%s: the error is %v, want ErrBadValue", c.json, err)
		case !strings.Contains(err.Error(), c.wrong):
			t.Errorf("%s: %v, want %s", c.json, err, c.wrong)
		}
	}
}

// A node reads only the beginning of a large variable that it replaces.
func TestJSONForTheBeginningOfAVariable(t *testing.T) {
	items := declare(t, namespace.Items{}, "v", []order{{Note: strings.Repeat("a", 1000), Price: 1200}})
	items["v/v"] = items["v/v"][:len(items["v/v"])-500]
	if _, err := namespace.SetJSON(items, "v", []byte(`[{"Price":0}]`)); !errors.Is(err, namespace.ErrBadValue) {
		t.Errorf("the error is %v, want ErrBadValue", err)
	}
	if _, err := namespace.SetJSON(items, "v", []byte(`[]`)); err != nil {
		t.Error(err)
	}
}

// The programs of earlier releases have declared their receivers, but have marked no types.
func TestJSONForAFieldWithoutMarks(t *testing.T) {
	type shop struct{ Totals []closed }
	items := declare(t, declare(t, namespace.Items{}, "other", shop{}), "Totals", []closed{{1250}})
	if _, err := namespace.SetJSON(items, "Totals", []byte(`[{}]`)); !errors.Is(err, namespace.ErrBadValue) {
		t.Errorf("the error is %v, want ErrBadValue", err)
	}
}

func TestWarningsAboutJSON(t *testing.T) {
	isMarked := func(name, method string) bool { return method == value.InGoForm && name != "order" && name != "closed" }
	for _, c := range []struct {
		stored          any
		foreign, hidden string
	}{
		{[]order{}, "", ""},
		{[]order{{}, {Secret: "s"}}, "value[0].Price has the type cents", "value[1].Secret has data"},
		{map[string]*decimal{"a": nil, "b": {1, 2}}, `value["b"] has the type decimal`, ""},
		{[]closed{{0}}, "", ""},
		{[]closed{{0}, {1}}, "", "value[1].digits has data"},
	} {
		at, err := namespace.LocateValue(declare(t, namespace.Items{}, "v", c.stored), "v")
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range [][2]string{{value.ForeignJSON(at.Data, 0, isMarked), c.foreign}, {value.HiddenData(at.Data, 0, isMarked), c.hidden}} {
			if got, want := w[0], w[1]; !strings.HasPrefix(got, want) || (got == "") != (want == "") {
				t.Errorf("%v: the warning is %q, want %q", c.stored, got, want)
			}
		}
	}
}
