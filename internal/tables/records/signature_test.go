package records

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"

	"farm/internal/base/text/jsonfit"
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

// The rules of a fold are the oracle. The types pass through their encoding, as between two jobs.
func TestCheckFitAgreesWithFolds(t *testing.T) {
	list := []string{"int", "float64", "string", "bool", "any", "*int", "[]int", "[]string", "[2]int", "[3]int", "map[string]float64",
		"Celsius", "*Celsius", "[]Celsius", "Temp", "[]Temp", "Words", "Tree", "Bush"}
	check := func(from, to string) (fold, stage error) {
		a, b := signatures(t, fittedTypes, from, to)
		_, fold = jsonfit.CheckFold(jsonfit.Function{Name: "a", Signature: a}, jsonfit.Function{Name: "b", Signature: b})
		results, err := DecodeType(SignatureOf(a).Results.Encode())
		if err != nil {
			t.Fatal(err)
		}
		return fold, CheckFit(results, SignatureOf(b).Inputs, true)
	}
	for _, from := range append(list, "Own", "Maybe", "(int, error)", "(int, int)", "") {
		for _, to := range append(list, "Maybe", "int, int") {
			fold, stage := check(from, to)
			// A fold only warns of a further field, and leaves the length of a list to its values.
			isStricter := stage != nil && (strings.Contains(stage.Error(), "lacks the tag option") || strings.Contains(from+to, "int, int"))
			if (fold == nil) != (stage == nil) && !isStricter {
				t.Errorf("%s to %s: a fold has %v, and a stage %v", from, to, fold, stage)
			}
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

func TestProductsGetNoAdviceForFiles(t *testing.T) {
	_, err := NewProducts(false).Fit([]byte(`"NaN"`), TypeOf(types.Typ[types.Int]))
	if err == nil || strings.Contains(err.Error(), "--") {
		t.Errorf("the error is %v", err)
	}
}
