package directjson

import (
	"math"
	"reflect"
	"slices"
	"strconv"
	"unicode/utf8"
)

const (
	// MaxBytes limits the JSON of one value. Larger values gain little, and can exceed other limits.
	MaxBytes = 16 << 10
	// maxBlock is the greatest size of a piece of memory that many results share.
	maxBlock = 32 << 10
)

// Results writes the JSON of many values with few allocations.
type Results struct {
	codec *codec
	out   []byte // the current value
	block []byte
}

// NewResults returns nil if the type has no codec, or if exact is set and its JSON can lack something.
func NewResults(t reflect.Type, exact bool) *Results {
	c := codecOf(t)
	if c == nil || exact && !c.exact() {
		return nil
	}
	return &Results{codec: c}
}

// JSON returns the JSON of a value, or nil. w can be nil.
func (w *Results) JSON(v reflect.Value) []byte {
	if w == nil {
		return nil
	}
	w.out = w.out[:0]
	if !w.value(w.codec, v) || len(w.out) > MaxBytes {
		return nil
	}
	if len(w.out) > cap(w.block)-len(w.block) {
		w.block = make([]byte, 0, min(2*cap(w.block)+len(w.out), maxBlock))
	}
	start := len(w.block)
	w.block = append(w.block, w.out...)
	return slices.Clip(w.block[start:])
}

func (w *Results) value(c *codec, v reflect.Value) bool {
	switch c.kind {
	case reflect.Bool:
		w.out = strconv.AppendBool(w.out, v.Bool())
	case reflect.Int:
		w.out = strconv.AppendInt(w.out, v.Int(), 10)
	case reflect.Uint:
		w.out = strconv.AppendUint(w.out, v.Uint(), 10)
	case reflect.Float64:
		return w.float(v.Float(), c.bits)
	case reflect.String:
		return w.text(v.String())
	case reflect.Slice:
		return w.list(c.elem, v)
	default:
		return w.object(c.fields, v)
	}
	return true
}

// float writes a number that certainly needs no exponent.
func (w *Results) float(f float64, bits int) bool {
	const least, greatest = 2e-6, 1e20
	w.out = strconv.AppendFloat(w.out, f, 'f', -1, bits)
	return f == 0 || least <= math.Abs(f) && math.Abs(f) <= greatest
}

// text writes a string that needs no escapes.
func (w *Results) text(s string) bool {
	if len(s) > MaxBytes {
		return false
	}
	for _, r := range s {
		if r < ' ' || r == '"' || r == '\\' || r == utf8.RuneError || r == '\u2028' || r == '\u2029' {
			return false
		}
	}
	w.out = append(append(append(w.out, '"'), s...), '"')
	return true
}

func (w *Results) list(elem *codec, v reflect.Value) bool {
	if v.IsNil() {
		w.out = append(w.out, "null"...)
		return true
	}
	w.out = append(w.out, '[')
	for i := range v.Len() {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		if len(w.out) > MaxBytes || !w.value(elem, v.Index(i)) {
			return false
		}
	}
	w.out = append(w.out, ']')
	return true
}

func (w *Results) object(fields []field, v reflect.Value) bool {
	before := byte('{')
	for i, f := range fields {
		w.out = append(append(append(w.out, before), f.key...), ':')
		if !w.value(f.codec, v.Field(i)) {
			return false
		}
		before = ','
	}
	w.out = append(w.out, '}')
	return true
}
