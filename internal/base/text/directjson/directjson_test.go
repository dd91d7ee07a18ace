package directjson

import (
	"bytes"
	"encoding/json"
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	valuecodec "farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

type row = struct {
	ID    int8 `json:"id"`
	Name  string
	Sizes []float32
	Inner struct {
		OK bool
		N  uint16
	}
}

// checkResult compares the JSON of a variable with that of package valuejson, and reports whether there
// is one.
func checkResult(t *testing.T, v reflect.Value) bool {
	t.Helper()
	got := NewResults(v.Type(), false).JSON(v)
	if got == nil {
		return false
	}
	units, err := valuecodec.Encode([]valuecodec.Root{{Name: "v", Value: v}}, valuecodec.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	want, exact, err := valuejson.MarshalExact(units[0].Data, 0, valuejson.MarshalOptions{Result: true})
	if err != nil || !bytes.Equal(got, want) || !exact && NewResults(v.Type(), true) != nil {
		t.Errorf("got %s; want %s, %v, %v", got, want, exact, err)
	}
	return true
}

// Each text that differs in one byte from a usual one is refused, or read as package valuejson reads
// it.
func TestAgreesWithPackageValue(t *testing.T) {
	for text, example := range map[string]any{
		`-120`: int8(0), `18446744073709551615`: uint64(0), `10.25e10`: 0.0, `-0.5`: float32(0), `"<é>"`: "", `true`: false, `[[1, 0],[]]`: [][]int{},
		`{"name": "a", "id":100,"Sizes":[0.1,20,3,4,5],"Inner":{"OK":false,"N":0}}`:               row{},
		`{"b":[1,"\ud83d\ude00\n",true,null],"a":{"a":999999999999999,"aa":0.12345678901234567}}`: map[string]any{},
		`{"10":[1,2],"-9":null,"1":[3,4]}`:                                                        map[int8]*[2]int{},
		`"2026-01-02T03:04:05.6Z"`:                                                                time.Time{},
	} {
		got := reflect.New(reflect.TypeOf(example)).Elem()
		args := NewArguments([]reflect.Value{got}, false /* needsKeys */)
		if !args.Set([]byte(text)) || !checkResult(t, got) {
			t.Errorf("%s is refused", text)
		}
		for i := range len(text) {
			for _, c := range []byte("09-+.e\"\\,:[]{} \nN\xff") {
				for _, j := range [][]byte{[]byte(text[:i]), []byte(text[:i] + text[i+1:]), slices.Insert([]byte(text), i, c), slices.Replace([]byte(text), i, i+1, c)} {
					if !args.Set(j) {
						continue
					}
					want := reflect.New(got.Type()).Elem()
					err := valuejson.ReadOptions{Strict: true}.DecodeJSON(nil, want, j)
					if err != nil || !reflect.DeepEqual(got.Interface(), want.Interface()) {
						t.Errorf("%s: got %v; want %v, %v", j, got, want, err)
					}
					checkResult(t, got)
				}
			}
		}
	}
}

func TestUnusualResults(t *testing.T) {
	shared := []int{1, 2}
	for _, x := range []any{
		math.NaN(), math.Inf(-1), 1e21, 1e-7, math.Copysign(0, -1), "\xff", "\u2028", "\"\n", "\x7f", []int(nil), shared[:1], []byte{1}, [][]int{shared, shared},
		time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC), time.Unix(0, 0).In(time.FixedZone("", 61)), map[string]int{"\xff": 1},
		time.Second, json.Number("1"), struct{ A, b int }{}, struct{ A, B []int }{shared, shared},
		struct {
			A int `json:"a,omitempty"`
		}{},
		struct {
			A float64 `json:",omitempty"`
		}{math.Copysign(0, -1)},
		struct {
			A int `json:"-"`
		}{},
	} {
		v := reflect.New(reflect.TypeOf(x)).Elem()
		v.Set(reflect.ValueOf(x))
		checkResult(t, v)
	}
}
