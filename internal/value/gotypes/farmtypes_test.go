package gotypes

import (
	"reflect"
	"slices"
	"testing"

	"farm/internal/value/codec"
)

func TestErrorsOfFarmHaveTheirReleasedNames(t *testing.T) {
	type state struct{ Last error }
	for want, stored := range map[string]error{
		"value_MismatchError": &codec.MismatchError{Reason: "too large"},
		"value_textError":     codec.InvalidText("\xff"),
	} {
		units, err := storeFields(state{stored})
		if err != nil {
			t.Fatal(err)
		}
		if names, err := codec.DeclaredTypes(units[0].Data); !slices.Equal(names, []string{want}) {
			t.Errorf("the stored types are %v, %v, want %s", names, err, want)
		}
		if got := move(t, state{stored}).Last; !reflect.DeepEqual(got, stored) {
			t.Errorf("%#v has become %#v", stored, got)
		}
	}
}

func TestMachineryTakesNoNames(t *testing.T) {
	linked := newProgramTypes(nil, nil).linked()
	for _, id := range []string{"main.codec_Plan", "main.track_Tracker", "main.valuejson_Writer"} {
		if len(linked[id]) > 0 {
			t.Errorf("%s belongs to %v, so a user's type with that name would get another one", id, linked[id])
		}
	}
}
