package assist

import "testing"

func TestWants(t *testing.T) {
	for src, want := range map[string]Missing{
		"":                        Nothing,
		"x := 1":                  Nothing,
		"x := 1\n\n":              Nothing,
		"f(1)\ng()":               Nothing,
		"// a comment (":          Nothing,
		"x // (":                  Nothing,
		`"("`:                     Nothing,
		"'('":                     Nothing,
		"}":                       Nothing, // an error, but more input cannot correct it
		"x;":                      Nothing,
		"return":                  Nothing,
		"\"not closed":            Nothing, // such a string ends at the end of the line
		"x +":                     Operand,
		"x :=\n":                  Operand,
		"a,":                      Operand,
		"s.":                      Operand,
		"x + // why\n":            Operand,
		"import":                  Operand,
		"func f() {":              Bracket,
		"f(1,":                    Bracket,
		"[]int{\n1,\n":            Bracket,
		"f(`a`, func() {\n}":      Bracket,
		"s := `a":                 Text,
		"f(`(":                    Text,
		"/* a":                    Text,
		"x /* a\n*/":              Nothing,
		"func f() {\n\treturn\n}": Nothing,
	} {
		if got := FindMissing(src); got != want {
			t.Errorf("%q wants %d, not %d", src, got, want)
		}
	}
}
