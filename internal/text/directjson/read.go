package directjson

import (
	"bytes"
	"reflect"
	"strconv"
	"unicode/utf8"

	"farm/internal/text/plainjson"
)

// Arguments are the variables for the parameters of a function.
type Arguments struct {
	vars   []reflect.Value
	codecs []*codec
}

// NewArguments returns nil unless there are variables, and each has a codec.
func NewArguments(vars []reflect.Value) *Arguments {
	if len(vars) == 0 {
		return nil
	}
	a := &Arguments{vars: vars}
	for _, v := range vars {
		c := codecOf(v.Type())
		if c == nil {
			return nil
		}
		a.codecs = append(a.codecs, c)
	}
	return a
}

// Set sets a single variable from a value, or several from an array. It never writes to memory to which they have
// referred. If it reports false, they can have any values. a can be nil.
func (a *Arguments) Set(input []byte) bool {
	if a == nil {
		return false
	}
	r := reader{input}
	if len(a.vars) == 1 {
		return r.value(a.codecs[0], a.vars[0]) && len(r.rest) == 0
	}
	before := "["
	for i, v := range a.vars {
		if !r.take(before) || !r.value(a.codecs[i], v) {
			return false
		}
		before = ","
	}
	return r.take("]") && len(r.rest) == 0
}

type reader struct{ rest []byte }

func (r *reader) skipSpaces() {
	for len(r.rest) > 0 && r.rest[0] == ' ' {
		r.rest = r.rest[1:]
	}
}

// take reads a token if it is the next one.
func (r *reader) take(token string) bool {
	r.skipSpaces()
	if len(r.rest) < len(token) || string(r.rest[:len(token)]) != token {
		return false
	}
	r.rest = r.rest[len(token):]
	return true
}

func (r *reader) value(c *codec, v reflect.Value) bool {
	switch c.kind {
	case reflect.Bool:
		v.SetBool(r.take("true"))
		return v.Bool() || r.take("false")
	case reflect.String:
		return r.text(v)
	case reflect.Slice:
		return r.list(c.elem, v)
	case reflect.Struct:
		return r.object(c.fields, v)
	default:
		return r.number(c, v)
	}
}

func (r *reader) number(c *codec, v reflect.Value) bool {
	r.skipSpaces()
	size := 0
	for size < len(r.rest) && isInNumber(r.rest[size]) {
		size++
	}
	text := r.rest[:size]
	r.rest = r.rest[size:]
	if !plainjson.Valid(text) {
		return false
	}
	switch c.kind {
	case reflect.Int:
		n, err := strconv.ParseInt(string(text), 10, c.bits)
		v.SetInt(n)
		return err == nil
	case reflect.Uint:
		n, err := strconv.ParseUint(string(text), 10, c.bits)
		v.SetUint(n)
		return err == nil
	default:
		f, err := strconv.ParseFloat(string(text), c.bits)
		v.SetFloat(f)
		return err == nil
	}
}

func isInNumber(c byte) bool {
	return '0' <= c && c <= '9' || c == '-' || c == '.' || c == 'e' || c == 'E' || c == '+'
}

// text reads a string without escapes.
func (r *reader) text(v reflect.Value) bool {
	if !r.take(`"`) {
		return false
	}
	text, rest, closed := bytes.Cut(r.rest, []byte(`"`))
	for _, c := range text {
		if c < ' ' || c == '\\' {
			return false
		}
	}
	r.rest = rest
	v.SetString(string(text))
	return closed && utf8.Valid(text)
}

// firstElements is the number of elements for which a slice gets room at once.
const firstElements = 4

func (r *reader) list(elem *codec, v reflect.Value) bool {
	if !r.take("[") {
		return false
	}
	if r.take("]") {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		return true
	}
	v.SetZero()
	v.Grow(firstElements)
	for i := 0; i == 0 || r.take(","); i++ {
		v.Grow(1)
		v.SetLen(i + 1)
		if !r.value(elem, v.Index(i)) {
			return false
		}
	}
	v.SetCap(v.Len())
	return r.take("]")
}

// object reads an object that has each field once, and nothing else.
func (r *reader) object(fields []field, v reflect.Value) bool {
	var seen uint64
	before := "{"
	for range fields {
		if !r.take(before) {
			return false
		}
		i := 0
		for i < len(fields) && (seen&(1<<i) != 0 || !r.key(fields[i].key)) {
			i++
		}
		if i == len(fields) || !r.take(":") || !r.value(fields[i].codec, v.Field(i)) {
			return false
		}
		seen |= 1 << i
		before = ","
	}
	return r.take("}")
}

// key is like take, but ignores the case of letters.
func (r *reader) key(key string) bool {
	r.skipSpaces()
	if len(r.rest) < len(key) || !bytes.EqualFold(r.rest[:len(key)], []byte(key)) {
		return false
	}
	r.rest = r.rest[len(key):]
	return true
}
