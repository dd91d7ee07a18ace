package gotypes

import (
	"container/list"
	"reflect"
	"strings"
	"testing"

	"farm/internal/value/codec"
)

// reloaded fills a receiver, and loads its fields into another version. It also returns the
// warnings.
func reloaded[Now, Old any](t *testing.T, fill func(*Old), adopt bool) (*Now, string) {
	t.Helper()
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	from, err := NewReceiver(reflect.TypeFor[Old](), nil, []string{"container/list"}, codec.Limits{})
	ok(err)
	to, err := NewReceiver(reflect.TypeFor[Now](), nil, []string{"container/list"}, codec.Limits{})
	ok(err)
	fill(from.Pointer.Interface().(*Old))
	units, err := from.Codec.Encode(from.Roots)
	ok(err)
	for _, u := range units {
		ok(to.Decode(u, adopt))
	}
	return to.Pointer.Interface().(*Now), strings.Join(to.TakeWarnings(), "\n")
}

func TestWiderNumberInAList(t *testing.T) {
	type cart[Line any] struct {
		Lines  list.List
		Sample Line
	}
	type line struct{ Quantity int32 }
	fill := func(c *cart[line]) {
		c.Lines.PushBack(&line{1})
		c.Lines.PushBack(map[string][1]line{"a": {{2}}})
	}
	for _, adopt := range []bool{false, true} {
		type line struct{ Quantity int64 }
		c, _ := reloaded[cart[line]](t, fill, adopt)
		c.Lines.MoveToBack(c.Lines.Front()) // it ignores the element of another list
		var got []any
		for e := c.Lines.Front(); e != nil; e = e.Next() {
			got = append(got, e.Value)
		}
		if want := []any{map[string][1]line{"a": {{2}}}, &line{1}}; !reflect.DeepEqual(got, want) {
			t.Errorf("adopt %v: the list has %v, want %v", adopt, got, want)
		}
	}
}

func TestFirstFieldOfAnEmptyStructWarns(t *testing.T) {
	type owner[Token any] struct {
		Own   *Token
		Named map[*Token]string
		Spare []Token
	}
	type token struct{}
	type before = owner[token]
	fills := map[string]func(*before){
		"pointers": func(o *before) {
			o.Own = &token{}
			o.Named = map[*token]string{o.Own: "own"}
		},
		"a slice": func(o *before) { o.Spare = make([]token, 2) },
		"nothing": func(o *before) { o.Spare = []token{} },
	}
	for name, fill := range fills {
		if _, got := reloaded[before](t, fill, false); got != "" {
			t.Errorf("%s, without an edit: the warnings are %q", name, got)
		}
		var got [2]string
		{
			type token struct{ Uses int }
			_, got[0] = reloaded[owner[token]](t, fill, false)
		}
		{
			type token struct {
				Uses int `farm:"-"`
			}
			_, got[1] = reloaded[owner[token]](t, fill, false)
		}
		for _, text := range got {
			warns := strings.Contains(text, "token was stored without fields")
			if warns != (name != "nothing") {
				t.Errorf("%s: the warnings for a stored field and for a cache are %q", name, got)
			}
		}
	}
}

// LinkedHead gives an embedded field the same name in both versions of a row.
type LinkedHead[N any] struct{ Count N }

func TestInnerReferencesFollowTheirFields(t *testing.T) {
	type oldRow struct {
		LinkedHead[int32]
		Moved, Gone int32
		Cells       [3]int32
	}
	type newRow struct {
		Cells [3]int64
		Gone  struct{} `farm:"-"`
		Moved int64
		LinkedHead[int64]
	}
	// The converter meets the inner references before the rows.
	type table[N, Row any] struct {
		Moved, Gone, Again *N
		Tail               []N
		Pair               *[2]N
		Head               *LinkedHead[N]
		Rows               []Row
	}
	type before = table[int32, oldRow]
	type after = table[int64, newRow]
	rows := []oldRow{{}, {LinkedHead: LinkedHead[int32]{1}, Moved: 2, Gone: 3, Cells: [3]int32{4, 5, 6}}}
	r := &rows[1]
	old := before{Moved: &r.Moved, Gone: &r.Gone, Again: &r.Gone, Tail: r.Cells[1:], Pair: (*[2]int32)(r.Cells[1:]), Head: &r.LinkedHead, Rows: rows}

	field, warnings := reloaded[struct{ T after }](t, func(s *struct{ T before }) { s.T = old }, false)
	if warnings != "" {
		t.Error(warnings)
	}
	unit, err := Exact.Encode(reflect.ValueOf(old))
	if err != nil {
		t.Fatal(err)
	}
	var declared after
	if err := Exact.Decode(codec.Codec{}, unit, 0, codec.Root{Value: reflect.ValueOf(&declared).Elem()}); err != nil {
		t.Fatal(err)
	}
	for way, got := range map[string]after{"field": field.T, "declared variable": declared} {
		r := &got.Rows[1]
		for fact, holds := range map[string]bool{
			"values":           *r == newRow{Cells: [3]int64{4, 5, 6}, Moved: 2, LinkedHead: LinkedHead[int64]{1}},
			"moved field":      got.Moved == &r.Moved,
			"discarded field":  got.Gone == got.Again && *got.Gone == 3,
			"slice":            &got.Tail[0] == &r.Cells[1],
			"pointer to array": &got.Pair[0] == &r.Cells[1],
			"embedded struct":  got.Head == &r.LinkedHead,
		} {
			if !holds {
				t.Errorf("%s: wrong %s", way, fact)
			}
		}
	}
}

func TestSharedMemoryWithTwoNewTypes(t *testing.T) {
	type pair[A, B any] struct {
		A A
		B B
	}
	lists, warning := reloaded[pair[[]int32, []int64]](t, func(p *pair[[]int32, []int32]) {
		p.A = []int32{7}
		p.B = p.A
	}, false)
	if lists.A[0] != 7 || lists.B[0] != 7 || !strings.Contains(warning, "int32 and int64") {
		t.Errorf("got %v with the warning %q", lists, warning)
	}
	sets, warning := reloaded[pair[map[int]int32, map[int]int64]](t, func(p *pair[map[int]int32, map[int]int32]) {
		p.A = map[int]int32{0: 7}
		p.B = p.A
	}, false)
	if sets.A[0] != 7 || sets.B[0] != 7 || !strings.Contains(warning, "own copy") {
		t.Errorf("got %v with the warning %q", sets, warning)
	}
}
