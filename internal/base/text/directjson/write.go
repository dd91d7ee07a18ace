package directjson

import (
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"farm/internal/base/text/plainjson"
)

const (
	// MaxBytes limits the JSON of one value. Larger values gain little, and can exceed other
	// limits.
	MaxBytes = 16 << 10
	// maxBlock is the greatest size of a piece of memory that many results share.
	maxBlock = 32 << 10
	// fewEntries is the size up to which the entries of a map are sorted on the stack.
	fewEntries = 8
)

// Results writes the JSON of many values with few allocations.
type Results struct {
	codec         *codec
	out           []byte                  // the current value
	block         []byte                  // memory that the returned slices share
	dynamicCodecs map[reflect.Type]*codec // of the types that interfaces have held
	depth         int                     // interfaces around the current value
}

// NewResults returns the writer for the values of a type. It returns nil if the type has no codec,
// or if exact is set and JSON can lose a part of such a value, such as a time zone.
func NewResults(t reflect.Type, exact bool) *Results {
	c := codecOf(t)
	if c == nil || (exact && c.lossy) {
		return nil
	}
	return &Results{codec: c, dynamicCodecs: map[reflect.Type]*codec{}}
}

// JSON returns the JSON of a value, or nil if it has given up. w can be nil.
func (w *Results) JSON(v reflect.Value) []byte {
	if w == nil {
		return nil
	}
	w.out = w.out[:0]
	if !w.value(w.codec, v) || len(w.out) > MaxBytes {
		return nil
	}
	// Copy the JSON into a block that many results share, which saves an allocation for each.
	if len(w.out) > cap(w.block)-len(w.block) {
		w.block = make([]byte, 0, min(2*cap(w.block)+len(w.out), maxBlock))
	}
	start := len(w.block)
	w.block = append(w.block, w.out...)
	return slices.Clip(w.block[start:])
}

// value appends the JSON of v to w.out. Like the methods below, it returns false to give up.
func (w *Results) value(c *codec, v reflect.Value) bool {
	if len(w.out) > MaxBytes {
		return false
	}
	if c.hasNil() && v.IsNil() {
		w.out = append(w.out, "null"...)
		return true
	}
	if c == timeCodec {
		return w.time(v)
	}
	switch c.kind {
	case reflect.Bool:
		w.out = strconv.AppendBool(w.out, v.Bool())
	case reflect.Int:
		w.out = strconv.AppendInt(w.out, v.Int(), 10)
	case reflect.Uint:
		w.out = strconv.AppendUint(w.out, v.Uint(), 10)
	case reflect.Float64:
		w.out = plainjson.AppendFloat(w.out, v.Float(), c.bits)
		return math.Abs(v.Float()) <= math.MaxFloat64 // neither NaN nor infinite
	case reflect.String:
		return w.text(v.String())
	case reflect.Slice, reflect.Array:
		return w.list(c.elem, v)
	case reflect.Map:
		return w.mapEntries(c, v)
	case reflect.Pointer:
		return w.value(c.elem, v.Elem())
	case reflect.Interface:
		return w.dynamicValue(v.Elem())
	default:
		return w.object(c.fields, v)
	}
	return true
}

func (w *Results) text(s string) bool {
	if len(s) > MaxBytes || !utf8.ValidString(s) {
		return false
	}
	w.out = plainjson.AppendText(w.out, s)
	return true
}

func (w *Results) time(v reflect.Value) bool {
	t, _ := reflect.TypeAssert[time.Time](v)
	_, offset := t.Zone()
	out, err := t.AppendText(append(w.out, '"'))
	if err != nil || offset%60 != 0 || plainjson.HasNamedZone(t) { // RFC 3339 has neither the seconds of an offset nor a zone
		return false
	}
	out = append(out, '"')
	w.out = out
	return true
}

// dynamicValue writes the value in an interface.
func (w *Results) dynamicValue(v reflect.Value) bool {
	c, known := w.dynamicCodecs[v.Type()]
	if !known {
		c = codecOf(v.Type())
		w.dynamicCodecs[v.Type()] = c
	}
	w.depth++
	defer func() { w.depth-- }()
	return c != nil && w.depth <= maxDepth && w.value(c, v)
}

func (w *Results) list(elem *codec, v reflect.Value) bool {
	w.out = append(w.out, '[')
	for i := range v.Len() {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		if !w.value(elem, v.Index(i)) {
			return false
		}
	}
	w.out = append(w.out, ']')
	return true
}

type entry struct {
	key   string
	index int // of the value
}

// mapEntries writes a map in the order of the texts of its keys.
func (w *Results) mapEntries(c *codec, v reflect.Value) bool {
	if v.Len() > MaxBytes/len(`"":0,`) { // too long even with the shortest entries
		return false
	}
	entries := slices.Grow(make([]entry, 0, fewEntries), v.Len())
	key := reflect.New(v.Type().Key()).Elem()
	values := reflect.MakeSlice(c.list, v.Len(), v.Len()) // one allocation for all
	var it reflect.MapIter                                // unlike the result of MapRange, it stays on the stack without inlining
	it.Reset(v)
	for it.Next() && len(entries) < values.Len() {
		key.SetIterKey(&it)
		values.Index(len(entries)).SetIterValue(&it)
		entries = append(entries, entry{keyText(key), len(entries)})
	}
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })

	w.out = append(w.out, '{')
	for _, e := range entries {
		w.separate()
		if !w.text(e.key) {
			return false
		}
		w.out = append(w.out, ':')
		if !w.value(c.elem, values.Index(e.index)) {
			return false
		}
	}
	w.out = append(w.out, '}')
	return true
}

func keyText(key reflect.Value) string {
	if key.CanInt() {
		return strconv.FormatInt(key.Int(), 10)
	}
	return key.String()
}

func (w *Results) object(fields []field, v reflect.Value) bool {
	w.out = append(w.out, '{')
	for i, f := range fields {
		if value := v.Field(i); f.omitEmpty && isEmpty(value) {
			if value.CanFloat() && math.Signbit(value.Float()) { // package valuejson decides about -0
				return false
			}
			continue
		}
		w.separate()
		w.out = append(append(w.out, f.key...), ':')
		if !w.value(f.codec, v.Field(i)) {
			return false
		}
	}
	w.out = append(w.out, '}')
	return true
}

// separate writes the comma before each key of an object except the first.
func (w *Results) separate() {
	if w.out[len(w.out)-1] != '{' {
		w.out = append(w.out, ',')
	}
}

// isEmpty reports whether omitempty leaves out a value.
func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice, reflect.Array, reflect.Map:
		return v.Len() == 0
	case reflect.Struct:
		return false
	default:
		return v.IsZero()
	}
}
