package records

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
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

// The rules of a fold are the oracle. The types pass through their encoding, as between two jobs.
func TestCheckFitAgreesWithFolds(t *testing.T) {
	list := []string{"int", "float64", "string", "bool", "any", "*int", "[]int", "[]string", "[2]int", "[3]int", "map[string]float64",
		"Celsius", "*Celsius", "[]Celsius", "Temp", "[]Temp", "Words", "Tree", "Bush"}
	check := func(from, to string) (fold, stage error) {
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, "", fittedTypes+"func a() "+from+"\nfunc b("+to+")", 0)
		if err != nil {
			t.Fatal(err)
		}
		pkg, err := new(types.Config).Check("main", fset, []*ast.File{file}, nil)
		if err != nil {
			t.Fatal(err)
		}
		a, b := pkg.Scope().Lookup("a").(*types.Func).Signature(), pkg.Scope().Lookup("b").(*types.Func).Signature()
		_, fold = jsonfit.CheckFold(jsonfit.Function{Name: "a", Signature: a}, jsonfit.Function{Name: "b", Signature: b})
		results, err := DecodeType(SignatureOf(a).Results.Encode())
		if err != nil {
			t.Fatal(err)
		}
		return fold, CheckFit(results, SignatureOf(b).Inputs)
	}
	for _, from := range append(list, "Own", "Maybe", "(int, error)", "(int, int)", "") {
		for _, to := range append(list, "Maybe", "int, int") {
			fold, stage := check(from, to)
			staysZero := fold == nil && to == "Tree" && stage != nil // a fold only warns of a further field
			if (fold == nil) != (stage == nil) && !staysZero {
				t.Errorf("%s to %s: a fold has %v, and a stage %v", from, to, fold, stage)
			}
		}
	}
}
