package namespace_test

import (
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"farm/internal/namespace"
	"farm/internal/value/gotypes"
	"farm/internal/value/valuejson"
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
	unit, err := gotypes.Exact.Encode(reflect.ValueOf(v))
	if err != nil {
		t.Fatal(err)
	}
	d, err := namespace.Given{Value: unit, Unit: true, Mode: gotypes.Exact}.Set(items, name)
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
		{taxed, `[{"Tax":null},{"Tax":{}}]`, "[0].Tax"},
		{taxed, `[{"Note":"b","Tax":{"digits":19,"exponent":-2}}]`, ""},
		{taxed, `[{"Tax":{"digits":7,"exponent":-2}}]`, "[0].Tax"},
		{taxed, `[{"Tax":null}]`, ""},
		{packed("\xff"), `"\ufffd"`, "type packed"},
		{packed("a"), `"a"`, ""},
		{[]phase{"open"}, `["paid","open"]`, ""},
		{map[phase]phase{"open": "open"}, `{"paid":"paid"}`, ""},
		{checkedPhase("p"), `"paid"`, "type checkedPhase"},
		{rawJSON(`"a"`), `"b"`, "type rawJSON"},
		{cents(1200), `13`, "type cents"},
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

func TestSetClearsNoDataAboutWhichJSONSaysNothing(t *testing.T) {
	type probe struct {
		Name   string
		weight float64
	}
	type event struct {
		time.Time
		Name string
	}
	type sampler struct {
		N      int
		Source *rand.PCG
	}
	probes := []probe{{"a", 0}, {"b", 2.5}}
	for _, c := range []struct {
		stored      any
		json, wrong string
	}{
		{probes, `[{"Name":"A"}]`, "[1].weight"},
		{probes, `[{"Name":"A","weight":0}]`, ""},
		{probes, `[{"Name":"b","weight":2.5},{"Name":"new"}]`, ""},
		{probes, `[]`, ""},
		{probes[:1], `[{"Name":"A"}]`, ""},
		{map[closed]int{{1}: 2}, `[[{},3]]`, "digits"},
		{[]string{"a", "\xff"}, `["A","\ufffd"]`, "[1]"},
		{[]string{"a", "\xff"}, `["A"]`, ""},
		{"\ufffd", `"a\ufffd"`, ""},
		{order{Secret: "s"}, `{"Note":"a"}`, ".Secret"},
		{event{Name: "a"}, `"2020-01-02T00:00:00Z"`, ".Name"},
		{sampler{1, rand.NewPCG(1, 2)}, `{"N":2,"Source":{}}`, ".Source"},
		{sampler{1, rand.NewPCG(1, 2)}, `{"N":2,"Source":null}`, ""},
	} {
		_, err := namespace.SetJSON(declare(t, namespace.Items{}, "v", c.stored), "v", []byte(c.json))
		if (err == nil) != (c.wrong == "") || (err != nil && !strings.Contains(err.Error(), c.wrong)) {
			t.Errorf("%s: the error is %v, want %q", c.json, err, c.wrong)
		}
	}
}

func TestJSONOfAVariableHasItsData(t *testing.T) {
	type point struct{ x, y float64 }
	type track struct {
		point
		Name   string
		mu     sync.Mutex //nolint:unused // JSON must leave it out
		marks  map[point]*closed
		total  big.Int
		Secret string `json:"-"`
	}
	type twice struct {
		Total int
		total int
	}
	none := func(string, string) bool { return false }
	for _, c := range []struct {
		stored        any
		json, warning string
	}{
		{[]point{{1.5, 2.5}, {}}, `[{"x":1.5,"y":2.5},{"x":0,"y":0}]`, ""},
		{&track{point: point{1, 2}, marks: map[point]*closed{{3, 4}: {5}}, total: *big.NewInt(6)},
			`{"x":1,"y":2,"Name":"","marks":[[{"x":3,"y":4},{"digits":5}]],"total":6}`, ""},
		{twice{1, 2}, `{"Total":1}`, "value.total has data"},
		{rand.NewPCG(1, 2), `{}`, "JSON cannot show"},
	} {
		items := declare(t, namespace.Items{}, "v", c.stored)
		at, err := namespace.LocateValue(items, "v")
		if err != nil {
			t.Fatal(err)
		}
		opt := valuejson.MarshalOptions{Methods: none, Unexported: true, Gaps: valuejson.Gaps{}}
		j, err := valuejson.Marshal(at.Data, 0, opt)
		if err != nil || string(j) != c.json {
			t.Errorf("the JSON is %s, %v, want %s", j, err, c.json)
		}
		warning, err := gotypes.CheckShown(at.Data, 0, j, opt)
		if err != nil {
			warning = err.Error()
		}
		if !strings.Contains(warning, c.warning) || (warning == "") != (c.warning == "") {
			t.Errorf("%s: the warning is %q, want %q", j, warning, c.warning)
		}
		delta, err := namespace.SetJSONStrict(items, "v", j, true)
		if isUnchanged := err == nil && delta.Empty(); isUnchanged != (c.warning == "") || (err == nil) != isUnchanged {
			t.Errorf("%s: a set changes %d items, %v", j, len(delta.Put), err)
		}
	}
}

func TestWarningAboutForeignJSON(t *testing.T) {
	isMarked := func(name, method string) bool {
		return method == gotypes.InGoForm && name != "order" && name != "closed"
	}
	for want, stored := range map[string]any{
		"":                                  []order{},
		"value[0].Price has the type cents": []order{{}},
		`value["b"] has the type decimal`:   map[string]*decimal{"a": nil, "b": {1, 2}},
	} {
		at, err := namespace.LocateValue(declare(t, namespace.Items{}, "v", stored), "v")
		if err != nil {
			t.Fatal(err)
		}
		if got := gotypes.ForeignJSON(at.Data, 0, isMarked); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%v: the warning is %q, want %q", stored, got, want)
		}
	}
}
