package codec

import (
	"bufio"
	"bytes"
	"container/list"
	"container/ring"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"go/token"
	"hash/crc32"
	"hash/fnv"
	"io"
	oldrand "math/rand"
	"math/rand/v2"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"
	"unsafe"

	celljson "farm/internal/base/text/celljson"
)

// This file decides how a struct of the standard library is stored. Its private fields can change
// with any Go version, so useStdEncoding allows only three ways: field by field, if it has no
// private fields or a table here lists it; through a special Encoding, as for time.Time; or through
// its own methods, such as MarshalBinary. All other structs are refused.

// Encoding is the encoding of a type that is not encoded field by field. The
// functions get the address of a value of the type.
type Encoding struct {
	Check  func(p unsafe.Pointer) string // returns the reason to refuse a value, or ""; nil if no value is refused
	Remedy string                        // advice for the user after a refusal, or ""
	Encode func(p unsafe.Pointer) ([]byte, error)
	Decode func(p unsafe.Pointer, b []byte) error
	// ToJSON converts the encoding to a value that has the type's JSON.
	ToJSON func(b []byte) (any, error)
	// FromJSON sets a value from its JSON.
	FromJSON func(p unsafe.Pointer, j []byte) error
}

// fieldwiseTypes are the standard library types that are encoded field by field although they
// have private fields. The codec can store all of their state.
var fieldwiseTypes = map[reflect.Type]bool{
	reflect.TypeFor[bytes.Buffer](): true, reflect.TypeFor[bytes.Reader](): true, reflect.TypeFor[strings.Reader](): true,
	reflect.TypeFor[list.List](): true, reflect.TypeFor[list.Element](): true, reflect.TypeFor[ring.Ring](): true,
	reflect.TypeFor[atomic.Bool](): true, reflect.TypeFor[atomic.Int32](): true, reflect.TypeFor[atomic.Int64](): true,
	reflect.TypeFor[atomic.Uint32](): true, reflect.TypeFor[atomic.Uint64](): true, reflect.TypeFor[atomic.Uintptr](): true,
	reflect.TypeFor[atomic.Value](): true, reflect.TypeFor[sync.Once](): true, reflect.TypeFor[rand.Rand](): true,
	reflect.TypeFor[json.SyntaxError](): true,
}

// extendedTypes are further types that are encoded field by field. Release 0.1 of farm refuses
// them, and also describes them as refused inside the description of other types. All releases have
// stored that description for the variables that contain no values of these types. It must stay,
// because an unchanged variable must encode to the bytes that are stored.
var extendedTypes = func() map[reflect.Type]bool {
	m := map[reflect.Type]bool{
		reflect.TypeFor[bufio.Reader](): true, reflect.TypeFor[bufio.Writer](): true, reflect.TypeFor[bufio.Scanner](): true,
		reflect.TypeFor[csv.Reader](): true, reflect.TypeFor[csv.Writer](): true, reflect.TypeFor[celljson.Encoder](): true,
		reflect.TypeFor[tabwriter.Writer](): true, reflect.TypeFor[oldrand.Rand](): true, reflect.TypeFor[io.SectionReader](): true,
		reflect.TypeFor[url.Userinfo](): true, reflect.TypeFor[oldrand.Zipf](): true, reflect.TypeFor[rand.Zipf](): true,
		reflect.TypeFor[strings.Replacer](): true,
	}
	for _, v := range privateTypeValues {
		m[reflect.Indirect(reflect.ValueOf(v)).Type()] = true
	}
	// A Replacer keeps one of four private types in its field r. Each of these lists selects
	// another.
	for _, pairs := range [][]string{{"a", "b"}, {"a", "bc"}, {"ab", "c"}, {"ab", "c", "d", "e"}} {
		r := strings.NewReplacer(pairs...)
		r.Replace("") // the Replacer chooses its algorithm here
		if f := reflect.ValueOf(r).Elem().FieldByName("r"); f.Kind() == reflect.Interface && f.Elem().Kind() == reflect.Pointer {
			m[f.Elem().Type().Elem()] = true
		}
	}
	// The private types inside these types are encoded field by field too.
	parts := map[string]reflect.Type{}
	for t := range m {
		addNamedTypes(t, parts)
	}
	for _, t := range parts {
		if !token.IsExported(t.Name()) {
			m[t] = true
		}
	}
	return m
}()

// privateTypeValues are values of the private types behind constructors of the standard library.
var privateTypeValues = []any{
	oldrand.NewSource(0), context.Background(), context.TODO(), io.MultiReader(), io.MultiWriter(), io.TeeReader(nil, nil),
	crc32.NewIEEE(), hmac.New(sha256.New, nil), fnv.New32(), fnv.New32a(), fnv.New64(), fnv.New64a(), fnv.New128(), fnv.New128a(),
}

// stdRoots are the first elements of the standard library's import paths. User packages do not
// begin with them.
var stdRoots = func() map[string]bool {
	m := map[string]bool{}
	for s := range strings.FieldsSeq(`archive bufio builtin bytes cmp compress container context crypto database debug
		embed encoding errors expvar flag fmt go hash html image index internal io iter log maps math mime net os path
		plugin reflect regexp runtime slices sort strconv strings structs sync syscall testing text time unicode unique
		unsafe vendor weak`) {
		m[s] = true
	}
	return m
}()

// IsStdPackage reports whether an import path belongs to the standard library.
func IsStdPackage(pkg string) bool {
	first, _, _ := strings.Cut(pkg, "/")
	return stdRoots[first]
}

// useStdEncoding completes the plan of a standard library struct that is not encoded field by
// field: it gives the plan an Encoding, or refuses the type. It reports false for all other types.
// Only if extended is set are extendedTypes and ErrorTypes encoded field by field in spite of
// private fields, and only then does reflect.Value, which some errors contain, get an Encoding.
func useStdEncoding(p *Plan, extended bool) bool {
	if !IsStdPackage(p.Pkg) || p.Kind != Struct || fieldwiseTypes[p.Type] {
		return false
	}
	if extended && p.Type == reflectValue {
		p.Kind, p.Encoding = Opaque, reflectValueEncoding
		return true
	}
	isExtended := extendedTypes[p.Type] || ErrorTypes()[p.ID] == p.Type
	if extended && isExtended {
		return false
	}
	if enc := specialEncodings[p.Type]; enc != nil {
		p.Kind, p.Encoding = Opaque, enc
		return true
	}
	if !HasPrivate(p.Type) {
		return false
	}
	if enc := methodEncoding(p.Type); enc != nil {
		p.Kind, p.Encoding = Opaque, enc
		return true
	}
	p.Kind, p.Reason = Refused, "a "+p.Type.String()+", which has private state and no binary encoding"
	return true
}

// HasPrivate reports whether a struct has an unexported field.
func HasPrivate(rt reflect.Type) bool {
	for i := range rt.NumField() {
		if !rt.Field(i).IsExported() {
			return true
		}
	}
	return false
}

// specialEncodings has the types with a special encoding.
var specialEncodings = map[reflect.Type]*Encoding{
	reflect.TypeFor[time.Time](): {
		Encode: func(p unsafe.Pointer) ([]byte, error) { return encodeTime(*(*time.Time)(p)) },
		Decode: func(p unsafe.Pointer, b []byte) (err error) {
			*(*time.Time)(p), err = ParseTime(b)
			return err
		},
		ToJSON: func(b []byte) (any, error) {
			t, err := ParseClock(b)
			if err != nil {
				return nil, err
			}
			return t.Format(time.RFC3339Nano), nil
		},
		FromJSON: func(p unsafe.Pointer, j []byte) error { return json.Unmarshal(j, (*time.Time)(p)) },
	},
	reflect.TypeFor[strings.Builder](): {
		Encode: func(p unsafe.Pointer) ([]byte, error) { return []byte((*strings.Builder)(p).String()), nil },
		Decode: func(p unsafe.Pointer, b []byte) error { setBuilder(p, string(b)); return nil },
		ToJSON: func(b []byte) (any, error) { return string(b), nil },
		FromJSON: func(p unsafe.Pointer, j []byte) error {
			var s string
			if err := json.Unmarshal(j, &s); err != nil {
				return err
			}
			setBuilder(p, s)
			return nil
		},
	},
	reflect.TypeFor[regexp.Regexp]():  regexpEncoding(),
	reflect.TypeFor[sync.Mutex]():     lockEncoding(reflect.TypeFor[sync.Mutex](), "a locked sync.Mutex", RemedyUnlock),
	reflect.TypeFor[sync.RWMutex]():   lockEncoding(reflect.TypeFor[sync.RWMutex](), "a locked sync.RWMutex", RemedyUnlock),
	reflect.TypeFor[sync.WaitGroup](): lockEncoding(reflect.TypeFor[sync.WaitGroup](), "a sync.WaitGroup in use", "wait for it before the cell ends"),
}

// regexpEncoding returns the encoding of a Regexp, which is its text. The text does not show
// whether the Regexp prefers the longest match, so the encoding refuses one that does.
func regexpEncoding() *Encoding {
	enc := methodEncoding(reflect.TypeFor[regexp.Regexp]())
	longest, ok := reflect.TypeFor[regexp.Regexp]().FieldByName("longest")
	enc.Check = func(p unsafe.Pointer) string {
		if !ok || *(*bool)(unsafe.Add(p, longest.Offset)) {
			return "a regexp.Regexp made by CompilePOSIX or Longest, which its text does not show"
		}
		return ""
	}
	return enc
}

// setBuilder sets the text of a Builder. A Builder remembers its address when it is written to, and
// panics if it is used at another one. The Builder at p may still be copied, so setBuilder sets its
// private field "buf" instead of writing.
func setBuilder(p unsafe.Pointer, s string) {
	f, ok := reflect.TypeFor[strings.Builder]().FieldByName("buf")
	*(*strings.Builder)(p) = strings.Builder{}
	if !ok || f.Type != reflect.TypeFor[[]byte]() {
		(*strings.Builder)(p).WriteString(s)
		return
	}
	if s != "" {
		*(*[]byte)(unsafe.Add(p, f.Offset)) = []byte(s)
	}
}

// lockEncoding returns the encoding of a lock type. It has no bytes, and refuses locks that are
// in use.
func lockEncoding(rt reflect.Type, reason, remedy string) *Encoding {
	return &Encoding{
		Remedy: remedy,
		Check: func(p unsafe.Pointer) string {
			if lockInUse(rt, p) {
				return reason
			}
			return ""
		},
		Encode: func(unsafe.Pointer) ([]byte, error) { return nil, nil },
		Decode: func(p unsafe.Pointer, b []byte) error {
			if len(b) != 0 {
				return errors.New("a lock has no content")
			}
			reflect.NewAt(rt, p).Elem().SetZero()
			return nil
		},
		ToJSON:   func([]byte) (any, error) { return map[string]any{}, nil },
		FromJSON: func(unsafe.Pointer, []byte) error { return errors.New("a lock cannot be set") },
	}
}

// lockInUse reports whether a lock of type rt is in use.
func lockInUse(rt reflect.Type, p unsafe.Pointer) bool {
	switch rt {
	case reflect.TypeFor[sync.Mutex]():
		m := (*sync.Mutex)(p)
		if !m.TryLock() {
			return true
		}
		m.Unlock()
		return false
	case reflect.TypeFor[sync.RWMutex]():
		m := (*sync.RWMutex)(p)
		if !m.TryLock() {
			return true
		}
		m.Unlock()
		return false
	}
	return !reflect.NewAt(rt, p).Elem().IsZero() // a WaitGroup
}

type gobEncoder interface{ GobEncode() ([]byte, error) }
type gobDecoder interface{ GobDecode([]byte) error }

// methodEncoding returns the encoding that a type's own methods define, or nil if it has no such
// methods.
func methodEncoding(rt reflect.Type) *Encoding {
	pointerType := reflect.PointerTo(rt)
	pointerAt := func(p unsafe.Pointer) any { return reflect.NewAt(rt, p).Interface() }
	enc := &Encoding{
		ToJSON:   func(b []byte) (any, error) { return opaqueJSON(rt, b) },
		FromJSON: func(p unsafe.Pointer, j []byte) error { return json.Unmarshal(j, pointerAt(p)) },
	}
	implements := func(ts ...reflect.Type) bool {
		for _, t := range ts {
			if !pointerType.Implements(t) {
				return false
			}
		}
		return true
	}
	switch {
	case implements(reflect.TypeFor[encoding.BinaryMarshaler](), reflect.TypeFor[encoding.BinaryUnmarshaler]()):
		enc.Encode = func(p unsafe.Pointer) ([]byte, error) { return pointerAt(p).(encoding.BinaryMarshaler).MarshalBinary() }
		enc.Decode = func(p unsafe.Pointer, b []byte) error {
			return pointerAt(p).(encoding.BinaryUnmarshaler).UnmarshalBinary(b)
		}
	case implements(reflect.TypeFor[gobEncoder](), reflect.TypeFor[gobDecoder]()):
		enc.Encode = func(p unsafe.Pointer) ([]byte, error) { return pointerAt(p).(gobEncoder).GobEncode() }
		enc.Decode = func(p unsafe.Pointer, b []byte) error { return pointerAt(p).(gobDecoder).GobDecode(b) }
	case implements(reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler]()):
		enc.Encode = func(p unsafe.Pointer) ([]byte, error) { return pointerAt(p).(encoding.TextMarshaler).MarshalText() }
		enc.Decode = func(p unsafe.Pointer, b []byte) error {
			return pointerAt(p).(encoding.TextUnmarshaler).UnmarshalText(b)
		}
	default:
		return nil
	}
	decode := enc.Decode
	enc.Decode = func(p unsafe.Pointer, b []byte) (err error) {
		defer func() { // decoders of the standard library can panic on hostile bytes
			if r := recover(); r != nil {
				err = fmt.Errorf("%v: %v", rt, r)
			}
		}()
		return decode(p, append([]byte(nil), b...)) // a copy, because the method could keep the bytes
	}
	return enc
}

// opaqueJSON decodes a value of a type with an encoding of its own and returns a value that has
// its JSON.
func opaqueJSON(rt reflect.Type, b []byte) (any, error) {
	v := reflect.New(rt)
	if err := methodEncoding(rt).Decode(v.UnsafePointer(), b); err != nil {
		return nil, err
	}
	if j, ok := v.Interface().(json.Marshaler); ok {
		raw, err := j.MarshalJSON()
		return json.RawMessage(raw), err
	}
	if t, ok := v.Interface().(encoding.TextMarshaler); ok {
		text, err := t.MarshalText()
		return string(text), err
	}
	return b, nil
}

// AppendString appends the encoding of a string.
func AppendString(b []byte, s string) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

// cutString decodes the string at the start of b, and returns the bytes after it.
func cutString(b []byte) (s string, rest []byte, ok bool) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return "", nil, false
	}
	b = b[size:]
	return string(b[:n]), b[n:], true
}
