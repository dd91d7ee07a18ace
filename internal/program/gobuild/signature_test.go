package gobuild

import (
	"fmt"
	"go/token"
	"go/types"
	"reflect"
	"slices"
	"testing"

	"farm/internal/base/text/jsonfit"
	"farm/internal/testutil/tier"
)

const rowTypes = `
type Row struct {
	Base
	When   time.Time ` + "`json:\"when\"`" + `
	Sizes  [size]uint8
	Big    *big.Int
	Level  Level
	Pair   Pair[time.Duration]
	Next   *Row
	secret *big.Float
}
type Base struct{ ID int16 }
type Pair[T any] struct{ A, B T }
type Level int
type alias = Level

const (
	_ = iota
	_
	size
)

func (*alias) UnmarshalText([]byte) error { return nil }
`

func TestSignatureWithTypesOfOtherPackages(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	const imports = "\n\nimport (\n\t\"math/big\"\n\t\"time\"\n)\n"
	p := load(t, tree{"go.mod": goMod, "go-rows/a.go": "package rows" + imports + rowTypes, "dot/a.go": "package dot\n\ntype Rate float32\n",
		"a.go": `package m

import (
	"context"
	"iter"

	. "example.com/m/dot"
	"example.com/m/go-rows"
)

type Own struct{ N int }

func F(row rows.Row, rate Rate, own Own) {}
func Wait(n int, ctx context.Context)    {}
func Lazy() iter.Seq[int]                { return nil }

type Shapes struct{ All []interface{ Area() int } }

func Held() *Shapes                  { return nil }
func Data() (map[string]any, error) { return nil, nil }
`}.write(t, t.TempDir()))
	sig, err := p.Signature(t.Context(), "F")
	if err != nil {
		t.Fatal(err)
	}
	variables := slices.Collect(sig.Params().Variables())
	row := variables[0].Type().Underlying().(*types.Struct)
	variables = slices.AppendSeq(variables, row.Fields())
	var got []string
	for _, v := range variables[:len(variables)-1] { // the last field is private
		line := v.Name() + " " + types.TypeString(v.Type(), (*types.Package).Name)
		if basic, ok := v.Type().Underlying().(*types.Basic); ok {
			line += " is " + basic.Name()
		}
		if method, _, _ := types.LookupFieldOrMethod(v.Type(), true, nil, "UnmarshalText"); method != nil {
			line += " reads text"
		}
		got = append(got, line)
	}
	got = append(got, row.Tag(1), types.TypeString(row.Field(0).Type().Underlying(), nil))
	want := []string{
		"row rows.Row", "rate dot.Rate is float32", "own main.Own",
		"Base rows.Base", "When time.Time reads text", "Sizes [2]uint8", "Big *big.Int reads text",
		"Level rows.Level is int reads text", "Pair rows.Pair[time.Duration]", "Next *rows.Row",
		`json:"when"`, "struct{ID int16}",
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	for name, want := range map[string]string{"Wait": "a.go:14:18: farm gives Wait a context.Context only as its first parameter", "Lazy": "Lazy returns the type iter.Seq[int]"} {
		_, err := p.Signature(t.Context(), name)
		wantParts(t, fmt.Sprint(err), want)
	}
	for name, want := range map[string]string{"Held": "a.go:19:13: the result of Held contains the type interface{Area() int}", "Data": "<nil>"} {
		if sig, err = p.Signature(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		wantParts(t, fmt.Sprint(p.CheckFoldable(name, sig)), want)
	}
}

func TestSignatureKnowsContextsAndErrors(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	p := load(t, tree{"go.mod": goMod, "a.go": `package m

import (
	c "context"
	"io/fs"
)

type Ctx = c.Context
type Context struct{ N int }
type Wrapped struct{ error }
type Code int
type Report struct{}

func (Code) Error() string    { return "" }
func (*Report) Error() float64 { return 0 }

func Alias(Ctx, ...int) (int, *fs.PathError) { return 0, nil }
func Own(Context) *Wrapped                   { return nil }
func NeverNil(c.Context) (int, Code)         { return 0, 0 }
func OtherMethod(c.Context, int) *Report     { return nil }
`}.write(t, t.TempDir()))
	for name, want := range map[string][2]int{"Alias": {1, 1}, "Own": {1, 0}, "NeverNil": {0, 2}, "OtherMethod": {1, 1}} {
		sig, err := p.Signature(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		if got := [2]int{sig.Params().Len(), len(jsonfit.Values(sig))}; got != want {
			t.Errorf("%s has %v inputs and values, want %v", name, got, want)
		}
	}
}

func TestSyntaxOfALaterGoHidesNoFunction(t *testing.T) {
	f := parseFile(token.NewFileSet(), "a.go", []byte("package m\n\nfunc A() struct{} {\n\tx := f()?\n\tmatch x { _ => { `}` } }\n}\n\nfunc (T) M[U any]() {}\n\nfunc B(n int) { n++ }\n"))
	s := &Source{Files: []*File{f}}
	if a, b := s.Function("A"), s.Function("B"); a == nil || a.Body != nil || b == nil || len(b.Body.List) != 1 {
		t.Errorf("got %v and %v, want A without a body and B with one", a, b)
	}
}
