package plainjson

import (
	"encoding/json"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	_ "farm/internal/testutil/seeds"
)

func TestValidAgreesWithTheStandardLibrary(t *testing.T) {
	var check func(j []byte)
	check = func(j []byte) {
		if Valid(j) != json.Valid(j) {
			t.Errorf("%q: %v", j, Valid(j))
		}
		for _, c := range []byte("-+.01e ") {
			if len(j) < 5 {
				check(append(j, c))
			}
		}
	}
	check(nil)
}

func TestAppendTextAgreesWithTheStandardLibrary(t *testing.T) {
	const plain = "abcdefghijklmnopqrstuvwxyz"
	for c := range 256 {
		for at := range len(plain) {
			s := plain[:at] + string([]byte{byte(c)}) + plain[at:]
			want, _ := Marshal(s)
			var read, wanted string // Go versions differ in how they write an invalid byte
			got := AppendText(nil, s)
			if json.Unmarshal(got, &read) != nil || json.Unmarshal(want, &wanted) != nil || read != wanted || !utf8.Valid(got) {
				t.Fatalf("%q gives %s, and not %s", s, got, want)
			}
		}
	}
}

func TestSizeCountsTheBytesOfTheText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := rapid.StringOf(rapid.OneOf(rapid.Rune(), rapid.SampledFrom([]rune("<&\"\\u\n\x00\u2028")))).Draw(t, "s")
		plain, _ := Marshal(s)
		escaped, _ := json.Marshal(s)
		var back string
		if err := json.Unmarshal(plain, &back); err != nil || back != s || Size(plain) != len(s)+2 || Size(escaped) != len(s)+2 {
			t.Fatalf("%s has the size %d, and %s has %d: %v", plain, Size(plain), escaped, Size(escaped), err)
		}
	})
	if n := Size([]byte(`"\ud83d\ude00"`)); n != len(`"😀"`) {
		t.Errorf("a surrogate pair has the size %d", n)
	}
	if b, _ := Marshal(json.RawMessage(`"<&>"`)); string(b) != `"<&>"` {
		t.Errorf("%s", b)
	}
}
