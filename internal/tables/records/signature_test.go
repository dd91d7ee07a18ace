package records

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

const fittedTypes = `package main
type Celsius struct{ Celsius float64 }
type Temp struct{ Temp float64 }
type Maybe struct{ Celsius float64; Temp *float64; Note string "json:\",omitempty\"" }
type Words struct{ C float64 "json:\"celsius\"" }
type Tree struct{ Celsius float64; Kids []Tree }
type Bush struct{ Temp float64; Kids []Bush }
type Own struct{ n int }
func (Own) MarshalJSON() ([]byte, error)
`

// signatures returns those of a function that returns one type, and of a function that takes
// another.
func signatures(t *testing.T, declarations, from, to string) (a, b *types.Signature) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "", declarations+"func a() "+from+"\nfunc b("+to+")", 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := new(types.Config).Check("main", fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return pkg.Scope().Lookup("a").(*types.Func).Signature(), pkg.Scope().Lookup("b").(*types.Func).Signature()
}

func TestCheckFold(t *testing.T) {
	for _, c := range []struct {
		result, parameter string
		fits              bool
	}{
		{"struct{ n int }", "struct{ n int }", true},
		{"struct{ Sum, N int }", "*struct{ SUM float64 }", true},
		{"Celsius", "Temp", false},
		{"Celsius", "Words", true},
		{"Celsius", "Maybe", true},
		{"Tree", "Bush", false},
		{"struct{ N, m int }", "*struct{ N, m int }", false},
		{"[]float64", "[]int", true},
		{"float64", "string", false},
		{"struct{ Sum int }", "struct{ Sum, N int }", false},
		{"struct{ Sum, n int }", "struct{ Sum, Count int }", false},
		{"struct{ Sum, Count int }", "struct{ Sum int; N *int }", true},
		{"struct{ Name string; N int `json:\"num_reads\"` }", "struct{ NumReads int }", true},
		{"[]byte", "string", false},
		{"(int, string, error)", "int, string", true},
		{"(int, string)", "int", false},
	} {
		if err := CheckFold(signatures(t, fittedTypes, c.result, c.parameter)); (err == nil) != c.fits {
			t.Errorf("%s to %s: %v", c.result, c.parameter, err)
		}
	}
}

func TestUnexportedFieldsMustArrive(t *testing.T) {
	const declarations = `package main
type P struct{ X int; hidden int }
type Q struct{ X int; hidden int }
type Ps []P
type Plain struct{ X int }
type Left struct{ X int; hidden int "json:\"-\"" }
type Message struct{ state, sizeCache, unknownFields int; X int }
`
	for _, c := range []struct {
		from, to   string
		exact, all bool
		fits       bool
	}{
		{"P", "P", true, false, true}, {"[]*P", "[]*P", true, false, true}, {"P", "Ps", true, true, true},
		{"P", "P", false, false, false}, {"P", "[]P", false, true, false}, {"*P", "P", true, false, false}, {"P", "Q", true, false, false},
		{"[]P", "Ps", true, false, false}, {"(P, int)", "P, int", true, false, false},
		{"P", "Plain", false, false, true}, {"Plain", "P", false, false, true}, {"Left", "Left", false, false, true}, {"Message", "Message", false, false, true},
	} {
		a, b := signatures(t, declarations, c.from, c.to)
		check := CheckFit
		if c.all {
			check = CheckAllFit
		}
		if err := check(SignatureOf(a).Results, SignatureOf(b).Inputs, c.exact); (err == nil) != c.fits {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestValuesGetNoAdviceForFiles(t *testing.T) {
	_, err := NewValues(ValueOptions{}).Fit([]byte(`"NaN"`), TypeOf(types.Typ[types.Int]))
	if err == nil || strings.Contains(err.Error(), "--") {
		t.Errorf("the error is %v", err)
	}
}
