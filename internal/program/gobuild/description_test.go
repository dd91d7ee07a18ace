package gobuild

import (
	"errors"
	"fmt"
	"testing"

	"farm/internal/testutil/tier"
	"farm/internal/value/schema"
)

func TestConstantsAndSpareTypes(t *testing.T) {
	tier.Nightly(t)
	p := load(t, tree{
		"go.mod": goMod,
		"money/money.go": `package money

import "time"

type (
	Term int64
	Paid struct{ N int }
	state struct{ sum int }
)

const (
	Short Term = (iota + 1) * Term(time.Microsecond)
	_
	long
	numTerms
	untyped = 5
)

func Twice(n int) int { s := state{n}; return 2 * s.sum }
`,
		"model.go": `package main

import "example.com/m/money"

type (
	Cart struct{ Last any }
	Color string
	helper struct{}
)

const Red, Longer = Color("red"), 5 * money.Short

func (c *Cart) Add(n int) { c.Last = []money.Paid{{N: money.Twice(n)}} }
`,
	}.write(t, t.TempDir()))
	d := &schema.Description{Types: []schema.Type{
		1: {ID: "Paid", Text: "money.Paid"},
		2: {ID: "state", Text: "money.state"},
		3: {ID: "helper", Text: "main.helper"},
		4: {Text: "money.Term", Package: "example.com/m/money"},
		5: {Text: "main.Color", Package: "main"},
		6: {Holds: []schema.Ref{1, 2, 3}},
	}}
	if err := errors.Join(p.AddConstants(t.Context(), hostArch, d), p.MarkSpareTypes(t.Context(), hostArch, d)); err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"used[]", "spare[]", "spare[]", "[{Short 1000 label false} {long 3000 label false} {numTerms 4000 derived false} {main.Longer 5000 derived false}]", `[{Red "red"  false}]`} {
		typ := d.Types[i+1]
		if got := fmt.Sprint(typ.Use, typ.Constants); got != want {
			t.Errorf("%s: got %s, want %s", typ.Text, got, want)
		}
	}
}
