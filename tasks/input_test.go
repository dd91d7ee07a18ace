package tasks

import (
	"encoding/json"
	"errors"
	"math/big"
	"math/rand/v2"
	"reflect"
	"testing"

	"farm/internal/testutil/seeds"
)

type textKey struct{ text string }

func (k textKey) MarshalText() ([]byte, error) { return []byte(k.text), nil }

func (k *textKey) UnmarshalText(b []byte) error {
	k.text = string(b)
	return nil
}

type embeddedTexts struct{ Inner string }

type texts struct {
	embeddedTexts
	Plain   string
	Pointer *string
	List    []string
	Map     map[string]string
	Any     any
	Method  textKey
	Bytes   []byte
	Ignored string `json:"-"`
}

// An input is refused exactly if encoding/json would change it.
func TestInputArrivesUnchangedOrIsRefused(t *testing.T) {
	pieces := []string{"a", "ü", "\ufffd", `\ufffd`, `\ud800`, `\`, "😀", "<", "\u2028"}
	refused := 0
	for seed := range seeds.Range(1000, 10000) {
		r := rand.New(rand.NewPCG(seed, 0))
		text := func() string {
			s := pieces[r.IntN(len(pieces))] + pieces[r.IntN(len(pieces))]
			if r.IntN(12) == 0 {
				s += []string{"\xfc", "\xed\xa0\x80", "\xf0\x9f"}[r.IntN(3)]
			}
			return s
		}
		in := texts{embeddedTexts{text()}, text(), new(text()), []string{text()}, map[string]string{text(): text()}, text(), textKey{text()}, []byte(text()), text()}
		want := in
		want.Ignored = ""
		var standard, arrived texts
		if j, err := json.Marshal(in); err != nil || json.Unmarshal(j, &standard) != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		j, err := encodeInput(in)
		if !reflect.DeepEqual(standard, want) {
			refused++
			if !errors.Is(err, ErrInvalid) {
				t.Fatalf("seed %d: %+v becomes %s, %v", seed, in, j, err)
			}
		} else if err != nil || decodeInput(j, &arrived) != nil || !reflect.DeepEqual(arrived, want) {
			t.Fatalf("seed %d: %+v arrives as %+v, %v", seed, in, arrived, err)
		}
	}
	if refused == 0 {
		t.Error("no input was invalid")
	}
}

// JSON from other sources can have invalid text too. The worker refuses it if the handler would see
// another text.
func TestInvalidTextInJSON(t *testing.T) {
	for input, arrives := range map[string]bool{
		"{\"Text\":\"M\xfcller\"}": false, `{"Text":"\ud800"}`: false, `{"Text":"\udc00\ud800"}`: false, `{"Text":"\ud800 \udc00"}`: false,
		`{"Text":"\ud83d\ude00"}`: true, `{"Text":"\\ud800"}`: true, `{"Text":"\uFFFD"}`: true, `{"Raw":"\ud800"}`: true,
	} {
		var in struct {
			Text string
			Raw  json.RawMessage
		}
		if err := decodeInput([]byte(input), &in); (err == nil) != arrives {
			t.Errorf("%q: %v", input, err)
		}
	}
}

func TestInputOfWhichNothingArrives(t *testing.T) {
	type hidden struct{ id int }
	type optional struct {
		ID    int `json:",omitempty"`
		cache int
	}
	for _, in := range []any{hidden{1}, &hidden{1}, *big.NewInt(7), errors.New("text")} {
		if j, err := encodeInput(in); !errors.Is(err, ErrInvalid) {
			t.Errorf("%#v becomes %s, %v", in, j, err)
		}
	}
	for _, in := range []any{nil, struct{}{}, hidden{}, optional{cache: 1}, map[string]int{}, big.NewInt(7)} {
		if _, err := encodeInput(in); err != nil {
			t.Errorf("%#v: %v", in, err)
		}
	}
}

func TestInvalidTextInMap(t *testing.T) {
	for j, err := range Values([]string{"M\xfcller"}) {
		if err == nil {
			t.Errorf("the input is %s", j)
		}
	}
}
