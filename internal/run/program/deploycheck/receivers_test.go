package deploycheck

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"farm/internal/program/schema"
	"farm/namespace/value"
)

// withHelper returns a description with the receivers Account and Helper.
func withHelper[Account, Helper any](t *testing.T) *schema.Description {
	d, others := join(describe[Account](t), describe[Helper](t))
	others[0].Name = "Helper"
	d.Structs = append(d.Structs, others...)
	return d
}

func TestTypedPattern(t *testing.T) {
	first := withHelper[struct{ Money int }, struct{ Text string }](t)
	second := withHelper[struct{ Money int }, struct{ Bytes []byte }](t)
	as := func(name string, d *schema.Description) *schema.Description {
		return succeeds(Target{Type: name}.Served(d))(t)
	}
	if got := Methods(as("Account", second)); !slices.Equal(got, []string{"Account.Deposit"}) {
		t.Errorf("the pattern serves %q", got)
	}
	typed := CompareAs("Account", first, as("Account", second))
	wantTexts(t, "changed helper", typed.Refusals)
	wantTexts(t, "first type", typed.Warnings, "no call reaches objects of Helper")
	wantTexts(t, "same type", CompareAs("Account", typed.Description, as("Account", first)).Warnings)
	wantTexts(t, "other type", CompareAs("Helper", typed.Description, as("Helper", second)).Refusals, "Money: the field is gone")
	first.Structs[1].Nested = true
	wantTexts(t, "nested type", CompareAs("Helper", first, as("Helper", second)).Refusals, "Helper.Text: the field is gone")
}

func TestSharingWarnings(t *testing.T) {
	apart := withHelper[struct{ Money int }, struct{ Text string }](t)
	wantTexts(t, "apart", SharingWarnings(apart, nil))
	wantTexts(t, "remover", SharingWarnings(apart, []string{"Helper"}), "Helper can remove its namespace, and with it the fields and timers of Account")
	shared := withHelper[struct{ Money, Items int }, struct{ Items string }](t)
	wantTexts(t, "shared", SharingWarnings(shared, nil), "Account and Helper share the field Items")
	shared.Structs[1].Nested = true
	wantTexts(t, "nested", SharingWarnings(shared, []string{"Account"}))
}

func TestChangedResults(t *testing.T) {
	type (
		line   struct{ Text string }
		same   struct{ Text string }
		longer struct {
			Text string
			Size int
		}
		odd struct {
			Gone  struct{} `farm:"-"`
			Cache []int    `farm:"-"`
			At    time.Time
			Any   any
			Err   error
			Next  *odd
		}
	)
	returning := func(sample any) *schema.Description {
		d := describe[line](t)
		if rt := reflect.TypeOf(sample); rt != nil {
			d.Structs[0].Methods[0].Results = []schema.Ref{value.DescribeParameters(d, []reflect.Type{rt})[rt]}
		}
		return d
	}
	check := func(what string, old, now any, want ...string) {
		t.Helper()
		v := deploy(t, returning(old), returning(now))
		wantTexts(t, what, append(v.Warnings, v.Refusals...), want...)
	}
	check("unchanged", odd{}, odd{})
	check("renamed type", line{}, same{})
	check("first result", nil, 0)
	check("narrower", 0, int8(0))
	check("wider", int8(0), 0, "fail to read result after")
	check("new field", []line{}, []longer{}, "fail to read result[].Size")
	check("removed field", longer{}, line{}, "get no value for result.Size")
	check("no result", 0, nil, "another number of values")
}
