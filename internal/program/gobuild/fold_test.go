package gobuild

import (
	"fmt"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

var folded = tree{
	"go.mod":     goMod,
	"lib/lib.go": "package lib\n\nfunc F() {}\n",
	"data.txt":   "",
	"a.go": `package m

import (
	"fmt"
	"math/rand"
	. "strings"
)

const (
	_ Kind = iota
	small
	large
)

type Kind int

func (k Kind) String() string { return Repeat("k", int(k)) }

var (
	unusedVariable = 1
	total          = start + 1
	names          = map[Kind]string{}
	limit          = 3
)

func Add(s Square) string {
	unusedVariable := rand.Intn(limit) * 0
	total += Shape(s).Area() + unusedVariable + random()
	return fmt.Sprint(large, total, names)
}

type Shape interface{ Area() int }
`,
	"b.go": `package m

import (
	"crypto/rand"
	_ "embed"
	"os"

	"example.com/m/lib"
)

var start = 4

func random() int { rand.Text(); return 0 }

func init() { name(small) }

var _ = name(large)

func name(k Kind) bool { names[k] = "set"; return true }

func init() { os.Setenv("unusedInit", string(rune(limit))) }

type Square int

func (s Square) Area() int { return int(s * s) }

func (s Square) unusedMethod() { lib.F() }

type unusedType int

//go:embed data.txt
var data string

func Embeds(int) string { return data }
func Imports(int)       { helper() }
func helper()           { lib.F() }
`,
}

func TestFoldHasWhatItNeeds(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	p := load(t, folded.write(t, t.TempDir()))
	f, err := p.Fold(t.Context(), "Add")
	if err != nil {
		t.Fatal(err)
	}
	for _, unused := range []string{"var unusedVariable", "unusedInit", "unusedMethod", "unusedType", "Embeds", `"os"`} {
		if strings.Contains(f.Text, unused) {
			t.Errorf("the cell has %s:\n%s", unused, f.Text)
		}
	}
	main := strings.Replace(f.Text, "func main() {}", "func main() { println(Add(Square(3))) }", 1)
	wantParts(t, output(t, build(t, tree{"a.go": main}.write(t, t.TempDir()))), "kk 14 map[k:set kk:set]\n")

	line := func(part string) int { return strings.Count(f.Text[:strings.Index(f.Text, part)], "\n") + 1 }
	for message, want := range map[string]string{
		fmt.Sprintf("%d:2: x", line("total +=")):     "a.go:28:2: x",
		fmt.Sprintf("%d:5: x", line("var total")):    "a.go:21:2: x (Add needs total)",
		fmt.Sprintf("%d:8: x", line("crypto/rand")):  "b.go:13:21: x (Add needs random)",
		fmt.Sprintf("cell %d:2", line("total +=")+1): "a.go:29:2",
		"Add:3:2":             "a.go:28:2",
		"other.go:3:2":        "other.go:3:2",
		"in Square.Area 1:30": "b.go:25:30 (Add needs Square, which needs Square.Area)",
	} {
		if located, reason := f.Locate(message); !strings.HasSuffix(located+reason, want) {
			t.Errorf("%q is at %s%s, want %s", message, located, reason, want)
		}
	}
	for name, want := range map[string][]string{
		"Embeds":  {"b.go:32:5: ", "cannot embed files"},
		"Imports": {"b.go:36:27: ", "cannot import example.com/m/lib", "(Imports needs helper)"},
		"add":     {"did you mean Add?"},
	} {
		_, err := p.Fold(t.Context(), name)
		wantParts(t, fmt.Sprint(err), want...)
	}
}
