package deploycheck

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/schema"
)

func succeeds[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// describe returns the description of a program with the receiver T, whose interfaces can hold the
// types of the samples.
func describe[T any](t *testing.T, samples ...any) *schema.Description {
	t.Helper()
	var others []reflect.Type
	for _, sample := range samples {
		others = append(others, reflect.TypeOf(sample))
	}
	d := &schema.Description{Format: schema.Format}
	s := schema.Struct{Name: "Account", Methods: []schema.Method{{Name: "Deposit"}}}
	r := succeeds(gotypes.NewReceiver(reflect.TypeFor[T](), others, []string{"time", "sync"}, codec.Limits{}))(t)
	isOwn := func(pkg string) bool { return pkg == reflect.TypeFor[Verdict]().PkgPath() }
	r.Describe(d, &s, isOwn)
	d.Structs = []schema.Struct{s}
	return d
}

// deploy returns the verdict about the last version. The others must pass.
func deploy(t *testing.T, versions ...*schema.Description) (v Verdict) {
	t.Helper()
	for i, next := range versions {
		if len(v.Refusals) > 0 {
			t.Fatalf("version %d was refused: %q", i, v.Refusals)
		}
		v = Compare(v.Description, next)
	}
	return v
}

// wantTexts checks that each message has the corresponding text.
func wantTexts(t *testing.T, what string, messages []string, texts ...string) {
	t.Helper()
	if !slices.EqualFunc(messages, texts, strings.Contains) {
		t.Errorf("%s: got %q, want %q", what, messages, texts)
	}
}

func TestDiscardedFields(t *testing.T) {
	type (
		stored    struct{ Fax string }
		narrower  struct{ Fax bool }
		without   struct{ Name string }
		tombstone struct {
			Fax struct{} `farm:"-"`
		}
		cache struct {
			Name string
			Fax  string `farm:"-"`
		}
	)
	const keep = "keep the line Fax struct{} `farm:\"-\"`"
	was, gone, removed, cached := describe[stored](t), describe[without](t), describe[tombstone](t), describe[cache](t)
	wantTexts(t, "removed", deploy(t, was, gone).Refusals, "Account.Fax: the field is gone")
	wantTexts(t, "dropped line", deploy(t, was, removed, removed, gone).Refusals, keep)
	wantTexts(t, "dropped line of a first version", deploy(t, removed, gone).Refusals, keep)
	wantTexts(t, "dropped cache that was stored", deploy(t, describe[struct{ S stored }](t), describe[struct{ S cache }](t), describe[struct{ S without }](t)).Refusals, keep)
	wantTexts(t, "variable that becomes a cache", deploy(t, was, cached).Refusals, "cannot become a cache")
	wantTexts(t, "dropped cache", deploy(t, cached, gone).Refusals)
	wantTexts(t, "rollback of a removal", deploy(t, was, removed, was).Refusals)
	wantTexts(t, "name with another type", deploy(t, was, removed, describe[narrower](t)).Refusals, "bool cannot hold each stored string")
	wantTexts(t, "name with an unknown type", deploy(t, removed, was).Refusals, "the name of a removed field")
	wantTexts(t, "removed lock", deploy(t, describe[struct{ Mu sync.Mutex }](t), gone).Refusals)

	forced := deploy(t, was, gone)
	wantTexts(t, "after force", Compare(forced.Description, gone).Refusals)
}

type shape interface{ isShape() }

type byValue struct{}

func (byValue) isShape() {}

type byPointer struct{ N int }

func (*byPointer) isShape() {}

func TestTypesInInterfaces(t *testing.T) {
	type drawing struct{ Shapes []shape }
	first := func() *schema.Description {
		type circle struct {
			byValue
			Radius int
		}
		return describe[drawing](t, circle{})
	}()
	narrower := func() *schema.Description {
		type circle struct {
			byValue
			Radius int8
		}
		return describe[drawing](t, circle{})
	}()
	pointer := func() *schema.Description {
		type circle struct {
			byPointer
			Radius int
		}
		return describe[drawing](t, circle{})
	}()
	const path = "Account.Shapes[].(deploycheck.circle)"
	wantTexts(t, "same", deploy(t, first, first).Refusals)
	wantTexts(t, "new type", deploy(t, describe[drawing](t), first).Refusals)
	wantTexts(t, "gone", deploy(t, first, describe[drawing](t)).Refusals, path+": the interface can hold this type")
	wantTexts(t, "narrower", deploy(t, first, narrower).Refusals, path+".Radius: int8 cannot hold")
	wantTexts(t, "pointer receiver", deploy(t, first, pointer).Refusals, path+": only a pointer")
	wantTexts(t, "from any", deploy(t, describe[struct{ Shapes []any }](t), first).Refusals, "shape cannot hold each stored interface {}")
}

func TestRollbackToAProgramWithFewerLinkedTypes(t *testing.T) {
	type account struct{ Extra any }
	version := func(signature string, further ...string) *schema.Description {
		d := describe[account](t)
		d.Structs[0].Methods[0].Signature = signature
		extra := d.Types[d.Structs[0].Fields].Fields[0].Type
		for _, name := range further {
			held := d.Add(schema.Type{Kind: schema.KindStruct, ID: name, Text: name})
			d.Types[extra].Holds = append(d.Types[extra].Holds, held)
		}
		return d
	}
	released, rebuilt := version(""), version("()", "util.Options")
	v := deploy(t, released, rebuilt, released)
	wantTexts(t, "refusals of the rollback", v.Refusals)
	wantTexts(t, "warnings of the rollback", v.Warnings, "util.Options")
	wantTexts(t, "removed type", deploy(t, rebuilt, version("()")).Warnings, "util.Options")
	wantTexts(t, "own package", deploy(t, version("()", "deploycheck.Bonus"), released).Refusals, "Bonus")
}

type ranking struct {
	Less func() `farm:"binary"`
}

func (*ranking) MarshalBinary() ([]byte, error) { return nil, nil }
func (*ranking) UnmarshalBinary([]byte) error   { return nil }

type ladder struct {
	Steps []int `farm:"binary"`
}

func (*ladder) MarshalBinary() ([]byte, error) { return nil, nil }
func (*ladder) UnmarshalBinary([]byte) error   { return nil }

func TestTypesThatStoreThemselves(t *testing.T) {
	binary, text := describe[struct{ Top ranking }](t), describe[struct{ Top string }](t)
	wantTexts(t, "to a string", deploy(t, binary, text).Refusals, "Account.Top: string cannot hold")
	wantTexts(t, "from a string", deploy(t, text, binary).Refusals, "Account.Top: deploycheck.ranking cannot hold")
	wantTexts(t, "from fields", deploy(t, describe[struct{ Top struct{ Steps []int } }](t), describe[struct{ Top ladder }](t)).Refusals, "ladder cannot hold")
	other := deploy(t, binary, describe[struct{ Top ladder }](t))
	wantTexts(t, "refusals for another name", other.Refusals)
	wantTexts(t, "warnings for another name", other.Warnings, "farm cannot check")
}

func TestReceivers(t *testing.T) {
	type address struct{ City string }
	type account struct{ Home address }
	edited := func(edit func(*schema.Struct)) *schema.Description {
		d := describe[account](t)
		edit(&d.Structs[0])
		return d
	}
	first := describe[account](t)
	other := edited(func(s *schema.Struct) { s.Name, s.Methods = "Shop", []schema.Method{{Name: "Buy"}} })
	wantTexts(t, "gone", deploy(t, first, other).Refusals, "Account: the receiver is gone")
	wantTexts(t, "nested and gone", deploy(t, edited(func(s *schema.Struct) { s.Nested = true }), other).Refusals)

	renamed := deploy(t, first, edited(func(s *schema.Struct) { s.Name = "Wallet" }))
	wantTexts(t, "refusals for a new name", renamed.Refusals)
	wantTexts(t, "warnings for a new name", renamed.Warnings, "Wallet takes over")

	broken := edited(func(s *schema.Struct) { s.Fields, s.Obstacle = 0, "Account.C is a channel" })
	wantTexts(t, "with a channel", deploy(t, first, broken).Refusals, "Account.C is a channel")
	if CheckReceivers(broken) == nil || len(Methods(broken)) > 0 {
		t.Errorf("a program whose only struct has a channel serves %q", Methods(broken))
	}

	type taken struct {
		Home                address
		deploycheck_address int //nolint:unused // the name of that type in the namespace
	}
	wantTexts(t, "name of a type", deploy(t, first, describe[taken](t)).Refusals, "have a type or an import with the name")
}

func TestChangedMethods(t *testing.T) {
	type (
		order   struct{ Count int32 }
		longer  struct{ Count, Price int64 }
		renamed struct {
			Count int32 `json:"n"`
		}
		discarded struct {
			Count struct{} `farm:"-"`
		}
	)
	withParameters := func(samples ...any) *schema.Description {
		d := describe[order](t)
		for _, sample := range samples {
			rt := reflect.TypeOf(sample)
			m := &d.Structs[0].Methods[0]
			m.Params = append(m.Params, gotypes.DescribeParameters(d, []reflect.Type{rt})[rt])
		}
		return d
	}
	for name, c := range map[string]struct {
		params  []any
		changed bool
	}{
		"the same":        {[]any{"", order{}}, false},
		"wider":           {[]any{"", longer{}}, false},
		"one more":        {[]any{"", order{}, 0}, true},
		"another type":    {[]any{0, order{}}, true},
		"another key":     {[]any{"", renamed{}}, true},
		"discarded field": {[]any{"", discarded{}}, true},
	} {
		v := deploy(t, withParameters("", order{}), withParameters(c.params...))
		if slices.Equal(v.Changed, []string{"Account.Deposit"}) != c.changed {
			t.Errorf("%s: the changed methods are %q", name, v.Changed)
		}
	}
}

// The file has the description of a deployed program, with a former field. It must never change.
func TestStoredDescription(t *testing.T) {
	type entry struct{ Amount int64 }
	type account struct {
		Money int
		Log   []entry
	}
	stored := succeeds(Parse(succeeds(os.ReadFile("testdata/format1.json"))(t)))(t)
	wantTexts(t, "refusals", Compare(stored, describe[account](t)).Refusals, "Account.Log[].Note: objects that no call has used")
}

func TestDamagedDescriptions(t *testing.T) {
	for text, want := range map[string]string{
		`[]`:                                    "damaged",
		`{}`:                                    "damaged",
		`{"Format":2,"Types":""}`:               "upgrade this client",
		`{"Format":1,"Structs":[{"Fields":1}]}`: "damaged",
		`{"Format":1,"Types":[{},{"Elem":-1}]}`: "damaged",
		`{"Format":1,"Types":[{},{"Fields":[{"Type":1,"Embedded":true}]}]}`: "damaged",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v; want %q", text, err, want)
		}
	}
}

// Each reference of a description gets each value once. Compare must end without a panic.
func TestWrongReferences(t *testing.T) {
	sound := succeeds(os.ReadFile("testdata/format1.json"))(t)
	original := succeeds(Parse(sound))(t)
	damaged := succeeds(Parse(sound))(t)
	refs := detachStructRefs(damaged.Structs)
	for i := range damaged.Types {
		refs = append(refs, detachTypeRefs(&damaged.Types[i])...)
	}
	for _, r := range refs {
		before := *r
		for *r = 0; int(*r) <= len(damaged.Types); *r++ {
			if d, err := Parse(succeeds(json.Marshal(damaged))(t)); err == nil {
				Compare(d, original)
				Compare(original, d)
			}
		}
		*r = before
	}
	if _, err := Decode(sound); err == nil {
		t.Error("Decode accepts a description without gzip")
	}
}
