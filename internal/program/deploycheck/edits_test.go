package deploycheck

import (
	"reflect"
	"strings"
	"testing"
	"unicode"

	"farm/internal/value/codec"
	"farm/internal/value/gotypes"
	"farm/internal/value/schema"
)

// withHeld describes a receiver whose field of the type any can hold a struct with a number.
func withHeld(name string, number schema.Kind, use schema.Use) *schema.Description {
	return &schema.Description{
		Structs: []schema.Struct{{Name: "Cart", Fields: 1, Methods: []schema.Method{{Name: "Add", Signature: "()"}}}},
		Types: []schema.Type{
			1: {Kind: schema.KindStruct, Text: "model.Cart", Fields: []schema.Field{{Name: "Meta", Type: 2}}},
			2: {Kind: schema.KindInterface, ID: "any", Std: true, Holds: []schema.Ref{3}},
			3: {Kind: schema.KindStruct, ID: name, Text: name, Use: use, Fields: []schema.Field{{Name: "sum", Type: 4}}},
			4: {Kind: number, Text: string(number)},
		},
	}
}

func TestSpareTypesOnlyGetAWarning(t *testing.T) {
	type history []*schema.Description
	spare, used, unmarked := withHeld("money.state", "int", schema.Spare), withHeld("money.state", "int", schema.Used), withHeld("money.state", "int", "")
	renamed, narrower := withHeld("money.scanner", "int", schema.Spare), withHeld("money.state", "int8", schema.Spare)
	of07 := withHeld("money.state", "int", "")
	of07.Structs[0].Methods[0].Signature = ""
	for name, h := range map[string]history{
		"renamed":           {spare, renamed},
		"narrower":          {spare, narrower},
		"renamed over 0.8":  {unmarked, renamed},
		"narrower over 0.8": {unmarked, narrower},
		"rollback to 0.8":   {unmarked, renamed, unmarked},
	} {
		v := deploy(t, h...)
		wantTexts(t, name, v.Refusals)
		wantTexts(t, name, v.Warnings, "does not seem to store them: money.s")
	}
	for name, h := range map[string]history{
		"used":                   {used, renamed},
		"used earlier":           {used, spare, spare, narrower},
		"used by 0.7":            {of07, renamed},
		"used under a new name":  {unmarked, withHeld("money.scanner", "int", schema.Used)},
		"used with a new number": {unmarked, withHeld("money.state", "int8", schema.Used)},
		"exported over 0.8":      {withHeld("model.Paid", "int", ""), renamed},
	} {
		wantTexts(t, name, deploy(t, h...).Refusals, "Cart.Meta.(")
	}
	wantTexts(t, "unchanged", deploy(t, unmarked, spare).Warnings)

	nested := func(number schema.Kind) *schema.Description {
		d := withHeld("money.state", number, schema.Spare)
		d.Structs[0].Nested = true
		d.Types[1].Fields = append(d.Types[1].Fields, schema.Field{Name: "Count", Type: 5})
		d.Types = append(d.Types, schema.Type{Kind: number, Text: string(number)})
		return d
	}
	wantTexts(t, "beside a refusal", deploy(t, nested("int"), nested("int8")).Refusals, "they lose data in Cart.Count: ")
}

// withStates describes a program whose type State has constants such as "Open=0 Paid=1". They are
// labels, unless their names begin with $ for an amount, or # for a derived constant.
func withStates(constants string, isStored bool) *schema.Description {
	d := &schema.Description{
		Structs: []schema.Struct{{Name: "Order", Fields: 1}},
		Types: []schema.Type{
			1: {Kind: schema.KindStruct, Fields: []schema.Field{{Name: "State", Type: 2}}},
			2: {Kind: "int", ID: "main.State", Text: "model.State", Package: "model"},
		},
	}
	if !isStored {
		d.Structs[0] = schema.Struct{Name: "Order", Methods: []schema.Method{{Name: "Set", Params: []schema.Ref{2}}, {Name: "Undo", Params: []schema.Ref{2}}}}
	}
	for c := range strings.FieldsSeq(constants) {
		name, number, _ := strings.Cut(c, "=")
		role, isMarked := map[byte]schema.Role{'$': "", '#': schema.Derived}[name[0]]
		if !isMarked {
			role = schema.Label
		}
		d.Types[2].Constants = append(d.Types[2].Constants, schema.Constant{Name: strings.TrimLeft(name, "$#"), Value: number, Role: role})
	}
	return d
}

func TestChangedConstants(t *testing.T) {
	for history, want := range map[string]struct{ refusal, warning string }{
		"Open=0 Sent=1, Open=0 Paid=1 Sent=2":                {refusal: "but 1 was Sent and is now Paid: "},
		"Open=0 Sent=1, Open=0 Sent=5":                       {refusal: "but Sent was 1 and is now 5: "},
		"Open=0 Sent=1, Sent=0 Open=1":                       {refusal: "but 0 was Open and is now Sent; 1 was Sent and is now Open: "},
		"Open=0 Paid=1 Sent=2, Open=0 Sent=1":                {refusal: "but 1 was Paid and is now Sent; Sent was 2 and is now 1: "},
		"Open=0 Sent=1, Open=0, Open=0, Open=0 Lost=1":       {refusal: "but 1 was Sent and is now Lost: "},
		"Open=0 #Default=0, New=0 Open=1 #Default=0":         {refusal: "but 0 was Open and is now New: "},
		"$Open=0 $Sent=1, Open=0 Paid=1 Sent=2":              {refusal: "1 was Sent"}, // release 0.11 records no roles
		"Open=0 Sent=1, Open=0 Shipped=1, Open=0 Done=1":     {warning: "Shipped is now Done"},
		"Open=0 Sent=1, Open=0 Sent=1 Lost=2":                {},
		"Open=0 First=0, New=0 Open=0":                       {},
		"Open=0 Sent=1, Open=0":                              {},
		"Open=0 Sent=1, Open=0, Open=0 Sent=1":               {},
		"Open=0 #num=1, Open=0 Sent=1 #num=2":                {},
		"$Open=0 $num=1, Open=0 Sent=1 #num=2":               {},
		"Open=0 Sent=1 #num=2, Open=0 #num=1":                {},
		"Open=0 Sent=1 #Default=0, Open=0 Sent=1 #Default=1": {},
		"$Basic=5 $Pro=9, $Basic=9 $Pro=15":                  {},
		"$Basic=5 $Pro=9, $Basic=5, $Basic=5 $Plus=9":        {},
		", Open=0 Sent=1":                                    {}, // release 0.8 records none
		strings.Repeat("Open=0 ", maxConstants+1):            {warning: "misses changes in those of model.State"},
	} {
		for _, isStored := range []bool{true, false} {
			var versions []*schema.Description
			for constants := range strings.SplitSeq(history, ",") {
				versions = append(versions, withStates(constants, isStored))
			}
			v := deploy(t, versions...)
			wantTexts(t, history, v.Refusals, strings.FieldsFunc(want.refusal, unicode.IsControl)...)
			wantTexts(t, history, v.Warnings, strings.FieldsFunc(want.warning, unicode.IsControl)...)
		}
	}
}

func TestRenamedEmbeddedPointer(t *testing.T) {
	type (
		Base  struct{ ID int }
		Core  struct{ Age, ID int }
		Twin  struct{ ID int }
		Other struct{ Age int }
		old   struct{ V struct{ *Base } }
		now   struct{ V struct{ *Core } }
	)
	var stored old
	stored.V.Base = &Base{7}
	wantTexts(t, "renamed", deploy(t, describe[old](t), describe[now](t), describe[now](t)).Refusals)
	if got := convert[now](t, stored, 0, 0); *got.V.Core != (Core{ID: 7}) {
		t.Errorf("a method reads %+v", got.V.Core)
	}
	var got now
	unit := succeeds(gotypes.Exact.Encode(reflect.ValueOf(stored)))(t)
	if err := gotypes.Exact.Decode(codec.Codec{}, unit, 0, codec.Root{Value: reflect.ValueOf(&got).Elem()}); err != nil || got.V.ID != 7 {
		t.Errorf("a client reads %+v: %v", got.V.Core, err)
	}
	type unrelated struct{ V struct{ *Other } }
	type ambiguous struct {
		V struct {
			*Core
			*Twin
		}
	}
	for to, d := range map[any]*schema.Description{&unrelated{}: describe[unrelated](t), &ambiguous{}: describe[ambiguous](t)} {
		wantTexts(t, "no new name", deploy(t, describe[old](t), d).Refusals, "V.Base: the field is gone")
		if gotypes.Exact.Decode(codec.Codec{}, unit, 0, codec.Root{Value: reflect.ValueOf(to).Elem()}) == nil {
			t.Errorf("a %T takes the value", to)
		}
	}
}

func TestReplacedFieldLeavesTheInterfacesAlone(t *testing.T) {
	type (
		deposit    struct{ Cents int }
		withdrawal struct{ Cents int }
		old        struct{ Log map[deposit]any }
		now        struct{ Log map[withdrawal]any }
	)
	got := convert[now](t, old{map[deposit]any{{1}: deposit{750}}}, deposit{}, deposit{})
	if event := got.Log[withdrawal{1}]; event != (deposit{750}) {
		t.Errorf("the event is %#v", event)
	}
}

func TestRollbackUndoesAShift(t *testing.T) {
	v := CompareAs("", withStates("Open=0 Paid=1 Sent=2", true), withStates("Open=0 Sent=1", true), true)
	wantTexts(t, "refusals", v.Refusals)
	wantTexts(t, "warnings", v.Warnings, "1 was Paid and is now Sent")
}

func TestConstantsOfSpareTypesDoNotCount(t *testing.T) {
	d := withHeld("money.Code", "int", schema.Spare)
	d.Types[3] = schema.Type{Kind: "int", ID: "money.Code", Text: "money.Code", Use: schema.Spare}
	d.Types[3].Constants = make([]schema.Constant, maxConstants+1)
	wantTexts(t, "spare", deploy(t, d).Warnings)
}

// describeInMain is describe for types of package main, whose fields can leave their embedded
// structs.
func describeInMain[T any](t *testing.T) *schema.Description {
	d := describe[T](t)
	for _, typ := range d.Types {
		for i, f := range typ.Fields {
			typ.Fields[i].Open = f.Embedded
		}
	}
	return d
}

// Objects of the first version have only one ID, and the decoder finds two places for it.
func TestFieldStaysWhenItHasGotANamesake(t *testing.T) {
	type (
		Base     struct{ ID int }
		Core     struct{ ID int }
		withBase struct {
			Base
			ID int
		}
		withCore struct {
			Core
			ID int
		}
		first  struct{ V struct{ Base } }
		second struct{ V withBase }
		third  struct{ V withCore }
		forced struct {
			V struct {
				Base
				ID string
			}
		}
	)
	wantTexts(t, "added", deploy(t, describeInMain[first](t), describeInMain[second](t), describeInMain[second](t)).Refusals)
	wantTexts(t, "always two", deploy(t, describeInMain[second](t), describeInMain[third](t)).Refusals)
	v := deploy(t, describeInMain[first](t), describeInMain[second](t), describeInMain[second](t), describeInMain[third](t))
	wantTexts(t, "moved", v.Refusals, "V.Base.ID: a field moves only if its name is unique")

	type plain struct{ V struct{ ID int } }
	v = deploy(t, describeInMain[plain](t), describeInMain[second](t), describeInMain[forced](t))
	wantTexts(t, "after a forced change", Compare(v.Description, describeInMain[forced](t)).Refusals)
}
