package deploycheck

import (
	"reflect"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"farm/internal/value/gotypes"
	"farm/internal/value/schema"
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
	typed := CompareAs("Account", first, as("Account", second), false)
	wantTexts(t, "changed helper", typed.Refusals)
	wantTexts(t, "first type", typed.Warnings, "no call reaches objects of Helper")
	wantTexts(t, "same type", CompareAs("Account", typed.Description, as("Account", first), false).Warnings)
	wantTexts(t, "other type", CompareAs("Helper", typed.Description, as("Helper", second), false).Refusals, "Money: the field is gone")
	first.Structs[1].Nested = true
	wantTexts(t, "nested type", CompareAs("Helper", first, as("Helper", second), false).Refusals, "Helper.Text: the field is gone")
}

// over returns the refusals of a version whose predecessor was deployed despite its own refusals.
func over(present, next *schema.Description) []string {
	return Compare(Compare(nil, present).Description, next).Refusals
}

func TestSharedFields(t *testing.T) {
	type (
		one struct {
			Mu    sync.Mutex
			Items int
		}
		two struct {
			Mu           sync.Mutex
			Items, Money int
		}
	)
	wantTexts(t, "only a lock", deploy(t, withHelper[one, struct{ Mu sync.Mutex }](t)).Refusals)
	shared := withHelper[two, one](t)
	wantTexts(t, "first version", deploy(t, shared).Refusals, "Items: Account and Helper share this field")
	wantTexts(t, "again", over(shared, shared))
	wantTexts(t, "further field", over(shared, withHelper[two, two](t)), "Money: Account and Helper share")
	wantTexts(t, "with a type", deploy(t, succeeds(Target{Type: "Account"}.Served(shared))(t)).Refusals)
	shared.Structs[1].Nested = true
	wantTexts(t, "nested", deploy(t, shared).Refusals)
}

func TestRemovers(t *testing.T) {
	version := func(inspected bool, removers ...string) *schema.Description {
		d := withHelper[struct{ Money int }, struct{ Text string }](t)
		d.Inspected = inspected
		MarkRemovers(d, removers)
		return d
	}
	removing := version(true, "Helper")
	wantTexts(t, "new", over(version(true), removing), "Helper: its methods can remove their namespace, and with it the fields and timers of Account")
	wantTexts(t, "again", over(removing, removing))
	wantTexts(t, "over release 0.11", over(version(false), removing))
}

func TestStoredOnce(t *testing.T) {
	type (
		alone  struct{ Once sync.Once }
		beside struct {
			Once  sync.Once
			Index []int `farm:"-"`
		}
		tagged struct {
			Once  sync.Once `farm:"-"`
			Index []int     `farm:"-"`
		}
	)
	version := func(d *schema.Description, inspected bool, hazard string) *schema.Description {
		fields := &d.Types[d.Structs[0].Fields]
		d.Inspected, fields.Text, fields.Fields[0].Hazard = inspected, "bank.Account", hazard
		return d
	}
	harmful := version(describe[beside](t), true, "it fills Index")
	wantTexts(t, "new", over(version(describe[beside](t), true, ""), harmful), "Account.Once: it fills Index")
	wantTexts(t, "again", over(harmful, harmful))
	wantTexts(t, "over release 0.11", over(version(describe[beside](t), false, ""), harmful))
	wantTexts(t, "new over release 0.11", over(version(describe[alone](t), false, ""), harmful), "Account.Once")
	wantTexts(t, "remedy", deploy(t, describe[beside](t), describe[tagged](t), describe[tagged](t)).Refusals)
}

func TestNamesOfRefusals(t *testing.T) {
	name := func(constants string) string {
		return NameOf(deploy(t, withStates("Open=0 Sent=1", true), withStates(constants, true)).Refusals[0])
	}
	first := name("Open=0 Paid=1 Sent=2")
	if !regexp.MustCompile(`^model\.State-[0-9a-f]{8}$`).MatchString(first) {
		t.Errorf("the name is %s", first)
	}
	if same, other := name("Open=0 Paid=1 Sent=2 Lost=3"), name("Open=0 Lost=1 Sent=2"); same != first || other == first {
		t.Errorf("%s is %s for the same shift, and %s for another one", first, same, other)
	}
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
		AddSignatures(d, map[string]string{"Account.Deposit": "()"})
		if rt := reflect.TypeOf(sample); rt != nil {
			d.Structs[0].Methods[0].Results = []schema.Ref{gotypes.DescribeParameters(d, []reflect.Type{rt})[rt]}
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
	wantTexts(t, "removed field", deploy(t, returning(longer{}), returning(line{})).Refusals, "result.Size")
	wantTexts(t, "rollback of a new field", CompareAs("", returning(longer{}), returning(line{}), true).Refusals)
	check("no result", 0, nil, "another number of values")
	wantTexts(t, "unknown result", deploy(t, returning(0), describe[line](t)).Warnings)
}
