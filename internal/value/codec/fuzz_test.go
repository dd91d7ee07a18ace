package codec_test

import (
	"encoding/json"
	"errors"
	"reflect"
	"runtime"
	"testing"
	"time"

	"farm/internal/value/codec"
	"farm/internal/value/internal/valuetest"
	"farm/internal/value/valuejson"
)

// fuzzVar is the type into which the fuzz targets decode. It has values of every kind.
type fuzzVar struct {
	N     int
	U     []uint16
	B     []byte
	S     []string
	P     *point
	Any   any
	Anys  []any
	M     map[string]*fuzzVar
	K     map[any]int
	PK    map[*point]int
	At    time.Time
	Arr   [3]point
	Next  *fuzzVar
	F     func()
	Err   error
	Inner **int
}

func fuzzSeeds(t testing.TB) [][]byte {
	n := 4
	pn := &n
	v := fuzzVar{N: 1, U: []uint16{1, 2}, B: []byte("b"), S: []string{"x"}, P: &point{X: 1}, Any: []any{1, time.Second, "s", [2]int{1, 2}},
		M: map[string]*fuzzVar{"a": nil}, K: map[any]int{1: 2, "x": 3}, At: time.Now(), Inner: &pn}
	v.Next = &v
	v.PK = map[*point]int{v.P: 1, &v.Arr[1]: 2}
	v.Anys = append(v.Anys, map[string]any{"k": []int{1}}, struct{ A, B int }{1, 2}, &[]*int{pn}[0])
	var seeds [][]byte
	for _, r := range []codec.Root{valuetest.Root("v", &v), valuetest.Root("v", &v.P), valuetest.Root("v", &fuzzVar{}), valuetest.Root("v", &v.Any), valuetest.Root("v", &n), valuetest.Root("v", &v.K)} {
		seeds = append(seeds, valuetest.MustEncode(t, r)[0].Data)
	}
	return seeds
}

// allocFactor limits the memory that decoding uses for each byte of data, in bytes. allocBase is
// allowed in addition.
const (
	allocFactor = 2000
	allocBase   = 4 << 20
)

func FuzzDecode(f *testing.F) {
	for _, s := range fuzzSeeds(f) {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for _, ptr := range []any{new(fuzzVar), new(any), new(*point), new(int)} {
			r := valuetest.Root("v", ptr)
			err := codec.Decode(data, []codec.Root{r}, codec.Limits{})
			var c *codec.CorruptError
			var l *codec.LimitError
			if err == nil {
				reencode(t, r)
			} else if !errors.As(err, &c) && !errors.As(err, &l) {
				t.Fatalf("unexpected error %v", err)
			} else if !r.Value.IsZero() {
				t.Fatal("a failed Decode changed the variable")
			}
		}
		runtime.ReadMemStats(&after)
		if got := after.TotalAlloc - before.TotalAlloc; got > allocBase+allocFactor*uint64(len(data)) {
			t.Fatalf("%d bytes of data took %d bytes of memory", len(data), got)
		}
	})
}

// reencode checks that a decoded value can be encoded, and that its encoding is canonical.
func reencode(t *testing.T, r codec.Root) {
	units, err := codec.Encode([]codec.Root{r}, codec.Limits{MaxBytes: 64 << 20})
	if err != nil {
		return // for example a map whose keys are pointers to equal values
	}
	v := reflect.New(r.Value.Type()).Elem()
	if err := codec.Decode(units[0].Data, []codec.Root{{Name: "v", Type: r.Type, Value: v}}, codec.Limits{MaxBytes: 64 << 20}); err != nil {
		t.Fatalf("what Encode wrote cannot be decoded: %v", err)
	}
	again, err := codec.Encode([]codec.Root{{Name: "v", Type: r.Type, Value: v}}, codec.Limits{MaxBytes: 64 << 20})
	if err != nil || string(again[0].Data) != string(units[0].Data) {
		t.Fatalf("not canonical: %v\n%x\n%x", err, units[0].Data, again[0].Data)
	}
}

func FuzzJSON(f *testing.F) {
	for _, s := range fuzzSeeds(f) {
		f.Add(s, `{"N":1}`)
	}
	f.Fuzz(func(t *testing.T, data []byte, j string) {
		var c *codec.CorruptError
		var je *codec.JSONError
		view, err := valuejson.View(data, 0, valuejson.ViewLimits{})
		if err != nil && !errors.As(err, &c) {
			t.Fatal(err)
		}
		if err == nil && !json.Valid(view) {
			t.Fatalf("not JSON: %s", view)
		}
		if len(view) > 3*valuejson.DefaultViewBytes {
			t.Fatalf("a view of %d bytes", len(view))
		}
		if _, err := codec.TypeString(data, 0); err != nil && !errors.As(err, &c) {
			t.Fatal(err)
		}
		made, err := valuejson.FromJSON(data, 0, []byte(j))
		if err != nil && !errors.As(err, &c) && !errors.As(err, &je) {
			t.Fatal(err)
		}
		if err == nil {
			if _, err := valuejson.View(made, 0, valuejson.ViewLimits{}); err != nil {
				t.Fatalf("FromJSON wrote what cannot be read: %v", err)
			}
		}
		if made, _, err := valuejson.InferJSON([]byte(j)); err == nil {
			if _, err := valuejson.View(made, 0, valuejson.ViewLimits{}); err != nil {
				t.Fatalf("InferJSON wrote what cannot be read: %v", err)
			}
		} else if !errors.As(err, &je) {
			t.Fatal(err)
		}
	})
}
