package present

import (
	"slices"
	"testing"
)

func TestEntriesAreInTheOrderOfTheirKeys(t *testing.T) {
	for object, want := range map[string]string{
		`{"-1":1,"10":3,"2":2}`: "[1,2,3]",
		`{"2024-01-01T00:00:00.5Z":3,"2024-01-01T00:00:00Z":2,"2024-01-01T01:00:00+02:00":1}`: "[1,2,3]",

		`{"1":[1,2]}`:                      "",
		`{"east":1}`:                       "",
		`{"NaN":1}`:                        "",
		`{"1":1,"2024-01-01T00:00:00Z":2}`: "",
		`{"2024-01-01T00:00:00Z":2,"":1}`:  "",
		`[1,2]`:                            "",
	} {
		_, values, ok := EntriesOf(Value{JSON: []byte(object)})
		if string(values.JSON) != want || ok != (want != "") {
			t.Errorf("%s gives %s, %v, want %s", object, values.JSON, ok, want)
		}
	}
}

func TestMapsShareTheZoneOfTheirAxis(t *testing.T) {
	var axis KeyAxis
	first, _ := axis.Positions([]string{"1970-01-01T02:00:00+02:00"})
	second, _ := axis.Positions([]string{"1970-01-01T00:00:00Z"})
	if want := []float64{7200}; !slices.Equal(first, want) || !slices.Equal(second, want) {
		t.Errorf("one instant is at %v and %v, want %v", first, second, want)
	}
}
