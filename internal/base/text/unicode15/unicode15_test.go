package unicode15

import (
	"crypto/sha256"
	"fmt"
	"go/token"
	"testing"
	"unicode"
)

// TestAllCharacters compares the answers for the four planes in which Unicode adds characters with
// a hash of the answers of Go 1.26.
func TestAllCharacters(t *testing.T) {
	const want = "d7f7f659c01b85c4891372a5b52d3890a04c4bd066e48aeeb9fd39b87d65c76d"
	ours, standard := sha256.New(), sha256.New()
	for r := range rune(4 << 16) {
		s := string(r)
		fmt.Fprint(ours, Quote(s), IsIdentifier(s), IsIdentifier("a"+s), IsIdentifier(s) && token.IsExported(s))
		if unicode.Version == "15.0.0" {
			fmt.Fprint(standard, fmt.Sprintf("%q", s), token.IsIdentifier(s), token.IsIdentifier("a"+s), token.IsExported(s))
		}
	}
	if got := fmt.Sprintf("%x", ours.Sum(nil)); got != want {
		t.Errorf("the hash is %s, want %s", got, want)
	}
	if got := fmt.Sprintf("%x", standard.Sum(nil)); unicode.Version == "15.0.0" && got != want {
		t.Errorf("the hash of the standard library is %s, want %s", got, want)
	}
}

func TestSprintf(t *testing.T) {
	const harp = "é\U0001FA89\xff" // Unicode 16.0 has added the harp
	got := Sprintf("%q %s %5v %q %d", harp, harp, harp, "é", 7)
	if want := `"é\U0001fa89\xff" ` + harp + "   " + harp + ` "é" 7`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
