package jobcode

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"farm/internal/api"
	_ "farm/internal/testutil/seeds"
	"farm/internal/work/warning"
)

// A struct without exported fields is reported wherever the JSON of a result contains it.
func TestHiddenResults(t *testing.T) {
	const declarations = `import "time"
type hidden struct{ n int }
type skipped struct{ N int "json:\"-\"" }
type open struct{ N, m int; Next *open }
type own struct{ n int }
func (own) MarshalText() ([]byte, error) { return nil, nil }
var _ time.Time
`
	isHidden := map[string]bool{"hidden": true, "struct{ hidden }": true}
	rapid.Check(t, func(r *rapid.T) {
		result := rapid.SampledFrom([]string{"hidden", "skipped", "struct{ hidden }", "open", "struct{ *open }", "own", "time.Time", "struct{}", "int"}).Draw(r, "type")
		want := isHidden[result]
		for _, around := range rapid.SliceOfN(rapid.SampledFrom([]string{"*T", "[]T", "[2]T", "map[string]T", "struct{ F T }", "struct{ N int; f T }"}), 0, 3).Draw(r, "around") {
			result = strings.Replace(around, "T", result, 1)
			want = want && !strings.Contains(around, "f T")
		}
		report := Check(&api.CheckCode{Source: declarations + "func F(int) (r " + result + ", err error) { return }", Call: "F"})
		if report.Refusal != nil || slices.Contains(codes(report), warning.HiddenResult) != want {
			r.Fatalf("%s: %v", result, report.Findings())
		}
	})
}

func codes(r Report) (list []string) {
	for _, f := range r.Findings().Findings {
		list = append(list, f.Code)
		if f.UnlessDeclared {
			list = append(list, "unless-declared")
		}
	}
	return list
}

func TestFindings(t *testing.T) {
	const square = "func F(n int) int { return n * n }\n"
	for _, c := range []struct{ source, call, fold, want string }{
		{square, "F", "", ""},
		{square + "func Add(n int) {}", "F", "Add", ""},
		{"func F(n int) int { return m }", "F", "", "compile"},
		{"func Add(n int) { total += n }", "", "Add", "compile unless-declared"},
		{"import \"os/exec\"\nfunc F() { exec.Command(\"ls\") }", "F", "", "not-allowed"},
		{square, "G", "", "no-function"},
		{"var F = func(int) {}", "F", "", "no-function"},
		{square, "F", "Add", "no-function unless-declared"},
		{"import \"context\"\nfunc F(context.Context, int) {}", "F", "", "takes-context"},
		{square + "func Add(s string) {}", "F", "Add", "fold-types"},
		{"func F(n int) float64 { return 1 }\nfunc Add(n int) {}", "F", "Add", ""},
		{"var calls int\nfunc F() { calls++ }", "F", "", "package-variables"},
		{"var calls int\nfunc F() int { return calls }", "F", "", ""},
		{"type E struct{}\nfunc (*E) Error() string { return \"\" }\nfunc F() (int, *E) { return 0, nil }", "F", "", "concrete-error"},
		{"import \"ns/data\"\nfunc F(n int) int { return data.N }\nfunc Add(s string) {}", "F", "Add", "fold-types"},
		{"import \"ns/data\"\nfunc F(n int) int { return data.N }", "F", "", ""},
	} {
		if got := strings.Join(codes(Check(&api.CheckCode{Source: c.source, Call: c.call, FoldCall: c.fold})), " "); got != c.want {
			t.Errorf("%q with %q and %q: got %q, want %q", c.source, c.call, c.fold, got, c.want)
		}
	}
}
