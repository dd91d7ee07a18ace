package valuejson_test

import (
	"encoding/json"
	"testing"

	"farm/internal/value/internal/valuetest"
	"farm/internal/value/valuejson"
)

type (
	Base struct {
		ID   int `json:"id"`
		Note string
	}
	Middle struct {
		Base
		Size float64 `json:"size,omitempty"`
	}
	Outer struct {
		Middle
		Name string `json:"full_name"`
		Skip int    `json:"-"`
	}
	Clash struct {
		Base
		Note int // Base has a field of the same name, so Base stays a separate object
	}
	Renamed struct {
		Base `json:"base"`
		A    int `json:"B"`
		B    int
	}
	Pointed struct {
		*Base
		X int
	}
)

// A view has the field names of encoding/json, so that a program can read it into a type with the
// same tags.
func TestNamesInJSON(t *testing.T) {
	for _, c := range []struct {
		v    any
		want string
		same bool // whether encoding/json writes the same
	}{
		{Base{1, "n"}, `{"id":1,"Note":"n"}`, true},
		{Middle{Base{1, "n"}, 2.5}, `{"id":1,"Note":"n","size":2.5}`, true},
		{Outer{Middle{Base{1, "n"}, 2.5}, "x", 7}, `{"id":1,"Note":"n","size":2.5,"full_name":"x","Skip":7}`, false}, // no field is hidden
		{[]Middle{{Base{1, ""}, 1}, {Base{2, ""}, 2}}, `[{"id":1,"Note":"","size":1},{"id":2,"Note":"","size":2}]`, true},
		{Clash{Base{1, "n"}, 2}, `{"Base":{"id":1,"Note":"n"},"Note":2}`, false},
		{Renamed{Base{1, "n"}, 2, 3}, `{"base":{"id":1,"Note":"n"},"A":2,"B":3}`, false},
		{Pointed{&Base{1, "n"}, 2}, `{"Base":{"id":1,"Note":"n"},"X":2}`, false},
		{struct{ Middle }{}, `{"id":0,"Note":"","size":0}`, false},
		{struct{ E struct{} }{}, `{"E":{}}`, true},
	} {
		data := valuetest.MustEncode(t, valuetest.Root("v", valuetest.PointerTo(c.v)))[0].Data
		j, err := valuejson.View(data, 0, valuejson.ViewLimits{})
		if err != nil || string(j) != c.want {
			t.Errorf("%T: %s, %v, not %s", c.v, j, err, c.want)
		}
		if std, _ := json.Marshal(c.v); c.same && string(std) != c.want {
			t.Errorf("encoding/json has %s", std)
		}
	}
}

// A full view has one truncation mark, also inside an embedded struct.
func TestNamesInAFullView(t *testing.T) {
	v := Outer{Middle{Base{1, "a longer text than there is room for"}, 2.5}, "x", 7}
	j, err := valuejson.View(valuetest.MustEncode(t, valuetest.Root("v", valuetest.PointerTo(v)))[0].Data, 0, valuejson.ViewLimits{MaxBytes: 20})
	if err != nil || !json.Valid(j) {
		t.Errorf("%s, %v", j, err)
	}
}
