package valuejson_test

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

func TestParseAcceptsWhatJSONAccepts(t *testing.T) {
	const alphabet = "[]{},:\"\\ \n\x00\x1f\xffu0123456789aAfFeE+-._xtn/"
	sound := []string{`{"a" : [1,-0.5e+3,0,10E2,true,false,null], "\u00e9\n\"":{"":[]},"c":{ }} `, `-12.5`, `"\ud83d\\"`, ` [ [ ] , {} ]`}
	texts := []string{""}
	for _, depth := range []int{codec.MaxJSONDepth, codec.MaxJSONDepth + 1} {
		texts = append(texts, strings.Repeat("[", depth)+strings.Repeat("]", depth))
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 50_000 {
		b := []byte(sound[r.IntN(len(sound))])
		for range 1 + r.IntN(2) {
			at, c := r.IntN(len(b)+1), alphabet[r.IntN(len(alphabet))]
			b = slices.Replace(b, at, min(at+r.IntN(2), len(b)), []byte{c}[:r.IntN(2)]...)
		}
		texts = append(texts, string(b), string(b[:r.IntN(len(b)+1)]))
	}
	for _, text := range texts {
		err := codec.Caught(func() { valuejson.Parse([]byte(text)) })
		if (err == nil) != json.Valid([]byte(text)) {
			t.Fatalf("%.100q: %v", text, err)
		}
	}
}
