package directjson

import (
	"bytes"
	"encoding/json"
	"math/bits"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"farm/internal/base/text/plainjson"
)

// Arguments are the variables for the parameters of a function.
type Arguments struct {
	vars      []reflect.Value
	codecs    []*codec
	needsKeys bool
}

// NewArguments returns nil unless there are variables, and each has a codec. With needsKeys, Set gives
// up at an object that lacks the key of a field without the option omitempty.
func NewArguments(vars []reflect.Value, needsKeys bool) *Arguments {
	if len(vars) == 0 {
		return nil
	}
	a := &Arguments{vars: vars, needsKeys: needsKeys}
	for _, v := range vars {
		c := codecOf(v.Type())
		if c == nil {
			return nil
		}
		a.codecs = append(a.codecs, c)
	}
	return a
}

// Set decodes the JSON of an input into the variables: a single variable from the value, or several
// from an array. It never writes to memory to which the variables referred before. If it reports
// false, it has given up, and they can have any values. a can be nil.
func (a *Arguments) Set(input []byte) bool {
	if a == nil {
		return false
	}
	r := reader{rest: input, needsKeys: a.needsKeys}
	if len(a.vars) == 1 {
		return r.value(a.codecs[0], a.vars[0]) && len(r.rest) == 0
	}
	delimiter := "["
	for i, v := range a.vars {
		if !r.consume(delimiter) || !r.value(a.codecs[i], v) {
			return false
		}
		delimiter = ","
	}
	return r.consume("]") && len(r.rest) == 0
}

// reader decodes JSON into variables. Its methods with a parameter v read the next value into v,
// and return false to give up.
type reader struct {
	rest      []byte
	depth     int // interfaces around the current value
	needsKeys bool
}

func (r *reader) skipSpaces() {
	for len(r.rest) > 0 && r.rest[0] == ' ' {
		r.rest = r.rest[1:]
	}
}

// consume reads a token if it is the next one.
func (r *reader) consume(token string) bool {
	r.skipSpaces()
	if len(r.rest) < len(token) || string(r.rest[:len(token)]) != token {
		return false
	}
	r.rest = r.rest[len(token):]
	return true
}

func (r *reader) value(c *codec, v reflect.Value) bool {
	if c.hasNil() && r.consume("null") {
		v.SetZero()
		return true
	}
	if c == timeCodec {
		return r.time(v)
	}
	switch c.kind {
	case reflect.Bool:
		v.SetBool(r.consume("true"))
		return v.Bool() || r.consume("false")
	case reflect.String:
		s, ok := r.text()
		v.SetString(s)
		return ok
	case reflect.Array:
		return r.array(c.elem, v)
	case reflect.Map:
		return r.mapEntries(c, v)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return r.value(c.elem, v.Elem())
	case reflect.Interface:
		return r.dynamicValue(v)
	case reflect.Slice:
		return r.list(c.elem, v)
	case reflect.Struct:
		return r.object(c.fields, v)
	default:
		return r.number(c, v)
	}
}

// maxSafeDigits is the number of decimal digits that always fit into an int64.
const maxSafeDigits = 18

// shortInteger reads a whole number that is neither negative nor near the limit of an int64.
func (r *reader) shortInteger() (n int64, ok bool) {
	size := 0
	for ; size < len(r.rest) && r.rest[size]-'0' <= 9; size++ {
		n = 10*n + int64(r.rest[size]-'0')
	}
	hasLeadingZero := size > 1 && r.rest[0] == '0'
	if size == 0 || size > maxSafeDigits || hasLeadingZero || (size < len(r.rest) && isInNumber(r.rest[size])) {
		return 0, false
	}
	r.rest = r.rest[size:]
	return n, true
}

func (r *reader) number(c *codec, v reflect.Value) bool {
	if c.kind == reflect.Int && c.bits == 64 {
		if n, ok := r.shortInteger(); ok {
			v.SetInt(n)
			return true
		}
	}
	text := r.peekNumber()
	r.rest = r.rest[len(text):]
	if !plainjson.Valid(text) {
		return false
	}
	switch c.kind {
	case reflect.Int:
		n, err := strconv.Atoi(string(text)) // much faster than ParseInt
		v.SetInt(int64(n))
		// The value differs if it has overflowed a smaller integer type.
		return err == nil && v.Int() == int64(n)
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

func (r *reader) peekNumber() []byte {
	r.skipSpaces()
	size := 0
	for size < len(r.rest) && isInNumber(r.rest[size]) {
		size++
	}
	return r.rest[:size]
}

func isInNumber(c byte) bool {
	return ('0' <= c && c <= '9') || c == '-' || c == '.' || c == 'e' || c == 'E' || c == '+'
}

// text reads a string that is valid Unicode.
func (r *reader) text() (string, bool) {
	start := r.rest
	if !r.consume(`"`) {
		return "", false
	}
	hasEscapes := false
	plain := plainjson.PlainPrefix(r.rest)
	for i := plain; i < len(r.rest) && r.rest[i] >= ' '; i++ {
		switch r.rest[i] {
		case '\\':
			hasEscapes = true
			i++
		case '"':
			text := r.rest[:i]
			r.rest = r.rest[i+1:]
			if hasEscapes {
				return unquote(r.readSince(start))
			}
			return string(text), utf8.Valid(text[plain:])
		}
	}
	return "", false
}

// readSince returns the bytes that have been read since r.rest was start.
func (r *reader) readSince(start []byte) []byte { return start[:len(start)-len(r.rest)] }

func unquote(quoted []byte) (string, bool) {
	var s string
	err := json.Unmarshal(quoted, &s)
	// encoding/json has put U+FFFD in the place of any invalid text.
	return s, err == nil && !strings.ContainsRune(s, utf8.RuneError)
}

// time reads a time in UTC. It gives up at any other zone, because package valuejson uses its own
// *time.Location values for those.
func (r *reader) time(v reflect.Value) bool {
	r.skipSpaces()
	start := r.rest
	s, ok := r.text()
	t, _ := reflect.TypeAssert[*time.Time](v.Addr())
	return ok && strings.HasSuffix(s, "Z") && t.UnmarshalJSON(r.readSince(start)) == nil
}

// dynamicType is a type that an interface can get from JSON.
type dynamicType struct {
	typ   reflect.Type
	codec *codec
}

func dynamicTypeFor[T any]() dynamicType {
	return dynamicType{reflect.TypeFor[T](), codecOf(reflect.TypeFor[T]())}
}

var (
	dynamicNumber = dynamicTypeFor[float64]()
	// dynamicTypeByFirstByte has the other types by the first byte of their JSON.
	dynamicTypeByFirstByte = map[byte]dynamicType{
		't': dynamicTypeFor[bool](), 'f': dynamicTypeFor[bool](), '"': dynamicTypeFor[string](),
		'[': dynamicTypeFor[[]any](), '{': dynamicTypeFor[map[string]any](),
	}
)

// floatDigits is the number of decimal digits up to which a float64 holds every integer.
const floatDigits = 15

// dynamicValue reads the value for a variable of the type any. It gives up at an integer that a
// float64 may not hold exactly.
func (r *reader) dynamicValue(v reflect.Value) bool {
	number := r.peekNumber()
	mayBeInexact := len(number) > floatDigits && !bytes.ContainsRune(number, '.')
	if len(r.rest) == 0 || r.depth == maxDepth || mayBeInexact {
		return false
	}
	t, ok := dynamicTypeByFirstByte[r.rest[0]]
	if !ok {
		t = dynamicNumber
	}
	value := reflect.New(t.typ).Elem()
	r.depth++
	ok = r.value(t.codec, value)
	r.depth--
	v.Set(value)
	return ok
}

func (r *reader) array(elem *codec, v reflect.Value) bool {
	delimiter := "["
	for i := range v.Len() {
		if !r.consume(delimiter) || !r.value(elem, v.Index(i)) {
			return false
		}
		delimiter = ","
	}
	return r.consume("]")
}

// mapEntries reads an object into a map.
func (r *reader) mapEntries(c *codec, v reflect.Value) bool {
	if !r.consume("{") {
		return false
	}
	// Growing costs more than this guess at the number of entries.
	end := max(bytes.IndexByte(r.rest, '}'), 0)
	v.Set(reflect.MakeMapWithSize(v.Type(), bytes.Count(r.rest[:end], []byte(`":`))))
	key := reflect.New(v.Type().Key()).Elem()
	elem := reflect.New(v.Type().Elem()).Elem()
	for !r.consume("}") {
		if v.Len() > 0 && !r.consume(",") {
			return false
		}
		if !r.mapKey(c.key, key) || !r.consume(":") || !r.value(c.elem, elem) {
			return false
		}
		v.SetMapIndex(key, elem)
	}
	return true
}

func (r *reader) mapKey(c *codec, v reflect.Value) bool {
	if c.kind == reflect.String {
		return r.value(c, v)
	}
	text, ok := r.text()
	n, err := strconv.ParseInt(text, 10, c.bits)
	v.SetInt(n)
	return ok && err == nil
}

// initialCapacity is the number of elements for which a slice gets capacity at once.
const initialCapacity = 4

func (r *reader) list(elem *codec, v reflect.Value) bool {
	if !r.consume("[") {
		return false
	}
	if r.consume("]") {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		return true
	}
	v.SetZero()
	v.Grow(initialCapacity)
	for i := 0; i == 0 || r.consume(","); i++ {
		v.Grow(1)
		v.SetLen(i + 1)
		if !r.value(elem, v.Index(i)) {
			return false
		}
	}
	v.SetCap(v.Len())
	return r.consume("]")
}

// object reads an object that has each field at most once, and nothing else.
func (r *reader) object(fields []field, v reflect.Value) bool {
	var seen uint64 // has a bit for each field that has been read
	if !r.consume("{") {
		return false
	}
	v.SetZero()
	for !r.consume("}") {
		if seen != 0 && !r.consume(",") {
			return false
		}
		// Find the unread field whose key comes next. That is usually the first one.
		i := bits.TrailingZeros64(^seen)
		for i < len(fields) && (seen&(1<<i) != 0 || !r.consumeKey(fields[i].key)) {
			i++
		}
		if i >= len(fields) || !r.consume(":") || !r.value(fields[i].codec, v.Field(i)) {
			return false
		}
		seen |= 1 << i
	}
	for i := 0; r.needsKeys && i < len(fields); i++ {
		if seen&(1<<i) == 0 && !fields[i].omitEmpty {
			return false
		}
	}
	return true
}

// consumeKey is like consume, but ignores the case of letters.
func (r *reader) consumeKey(key string) bool {
	r.skipSpaces()
	if len(r.rest) < len(key) || (string(r.rest[:len(key)]) != key && !bytes.EqualFold(r.rest[:len(key)], []byte(key))) {
		return false
	}
	r.rest = r.rest[len(key):]
	return true
}
