package valuetest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"reflect"
	"strings"
	"time"

	"farm/internal/value/codec"
)

// Named types in random values.
type (
	// Inner hides a field of its embedded struct.
	Inner struct {
		ID   int `json:"id"`
		Note string
		Deep
	}
	// Deep is embedded in Inner.
	Deep   struct{ Level, Note int }
	digits int
	letter byte
)

// jsonTags are the tags of random structs.
var jsonTags = []string{"", "", "", `json:"a"`, `json:"B"`, `json:",omitempty"`, `json:"c,omitempty"`, `json:",omitzero"`, `json:",string"`, `json:"d,string,omitempty"`, `json:"-"`, `json:"-,"`, `xml:"x"`}

// randomType returns a type that is nested at most depth levels deep.
func randomType(r *rand.Rand, depth int) reflect.Type {
	basic := []any{0, int8(0), uint16(0), uint64(0), 0.0, float32(0), "", false, time.Time{}, (*big.Int)(nil), []byte{}, json.Number(""), Deep{}, Inner{}, letter(0), digits(0), time.Duration(0)}
	if depth == 0 {
		return reflect.TypeOf(basic[r.IntN(len(basic))])
	}
	component := func() reflect.Type { return randomType(r, depth-1) }
	switch r.IntN(8) {
	case 0:
		return reflect.PointerTo(component())
	case 1:
		return reflect.SliceOf(component())
	case 2:
		return reflect.ArrayOf(r.IntN(3), component())
	case 3:
		return reflect.MapOf(reflect.TypeOf([]any{"", 0, uint8(0), digits(0)}[r.IntN(4)]), component())
	case 4:
		return codec.AnyType
	case 5:
		return component()
	}
	// The remaining cases give a struct with the fields A, B and so on.
	var fields []reflect.StructField
	for i := range r.IntN(6) {
		fields = append(fields, reflect.StructField{Name: string(rune('A' + i)), Type: component(), Tag: reflect.StructTag(jsonTags[r.IntN(len(jsonTags))])})
	}
	return reflect.StructOf(fields)
}

// fill sets v, which must be addressable, to a random value that is often empty.
func fill(r *rand.Rand, v reflect.Value, depth int) {
	if r.IntN(4) == 0 { // a quarter of the values stay zero
		return
	}
	switch pointer := v.Addr().Interface().(type) {
	case *time.Time:
		*pointer = time.Unix(r.Int64N(1<<32), r.Int64N(1e9)).UTC()
		return
	case *json.Number:
		*pointer = json.Number(fmt.Sprint(r.IntN(100)))
		return
	case **big.Int:
		*pointer = big.NewInt(r.Int64())
		return
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString([]string{"x", "<&>", "é\xff", `"q"`, "a b"}[r.IntN(5)])
	case reflect.Float32, reflect.Float64:
		v.SetFloat([]float64{1, 0.1, -2.5e-9, 1e25, 3}[r.IntN(5)])
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(r, v.Elem(), depth-1)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), r.IntN(3), 3))
		for i := range v.Len() {
			fill(r, v.Index(i), depth-1)
		}
	case reflect.Array:
		for i := range v.Len() {
			fill(r, v.Index(i), depth-1)
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		for range r.IntN(4) {
			key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			fill(r, key, 0)
			fill(r, elem, depth-1)
			v.SetMapIndex(key, elem)
		}
	case reflect.Interface:
		if depth > 0 {
			elem := reflect.New(randomType(r, depth-1)).Elem()
			fill(r, elem, depth-1)
			v.Set(elem)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			fill(r, v.Field(i), depth-1)
		}
	default:
		if v.CanInt() {
			v.SetInt(int64(r.IntN(200) - 100))
		} else if v.CanUint() {
			v.SetUint(uint64(r.IntN(200)))
		}
	}
}

// RandomValue returns an addressable value of a random type with JSON tags. Equal seeds give equal
// values.
func RandomValue(seed uint64) reflect.Value {
	r := rand.New(rand.NewPCG(seed, 1))
	v := reflect.New(randomType(r, 4)).Elem()
	fill(r, v, 4)
	return v
}

// StdJSON returns the JSON of encoding/json without HTML escaping.
func StdJSON(v any) (string, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return strings.TrimSuffix(b.String(), "\n"), err
}
