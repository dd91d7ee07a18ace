// Package directjson converts between JSON and variables of the usual types, with one look at the
// type for many values.
//
// It is a fast path for the inputs and results of a batch, and has no rules of its own. It never
// reports an error: for an unusual type, text or value it gives up, and the caller uses package
// valuejson. So each method that reads or writes returns false to give up.
//
// A codec is the result of that look at the type. [Arguments] reads JSON with codecs, and [Results]
// writes it.
package directjson

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/internal/base/text/plainjson"
	"farm/internal/base/userpackage"
)

const (
	// maxTypes limits the types that one type mentions, with repetitions. It also excludes
	// recursive types.
	maxTypes = 256
	// maxFields is the greatest number of fields of a struct. Each has a bit in a uint64.
	maxFields = 64
	// maxDepth limits the interfaces around a value. It also ends cycles.
	maxDepth = 16
)

// codec converts the values of one type.
type codec struct {
	kind   reflect.Kind // Int, Uint and Float64 stand for all sizes
	bits   int          // of a number
	key    *codec       // of a map
	elem   *codec       // of a slice, array, map or pointer
	fields []field
	list   reflect.Type // of a map: a slice of its elements

	hasReferences bool // a value refers to other memory, through a slice, map or pointer
	lossy         bool // JSON can lack something: a type, a time zone, an empty field, or that two references share memory
}

type field struct {
	key       string // name in quotation marks
	omitEmpty bool
	codec     *codec
}

var timeCodec = &codec{kind: reflect.Struct, lossy: true}

// codecOf returns the codec of a type that consists of booleans, numbers, texts, times, slices,
// arrays, maps, pointers, structs and any. It returns nil for other types, and if methods, embedded
// or private fields, or other options than omitempty can affect the JSON.
func codecOf(t reflect.Type) *codec {
	b := builder{}
	return b.codec(t)
}

// hasNil reports whether null stands for a value of the type.
func (c *codec) hasNil() bool {
	return c.kind == reflect.Slice || c.kind == reflect.Map || c.kind == reflect.Pointer || c.kind == reflect.Interface
}

// builder makes the codec of one type. Its methods return nil for a type that can have none.
type builder struct{ visitedTypes int }

func (b *builder) codec(t reflect.Type) *codec {
	b.visitedTypes++
	switch k := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return timeCodec
	case t == reflect.TypeFor[any]():
		return &codec{kind: k, lossy: true}
	case b.visitedTypes > maxTypes || t.Size() > MaxBytes || t.Size() == 0 || hasOwnJSON(t):
		return nil
	case k == reflect.Bool, k == reflect.String:
		return &codec{kind: k}
	case reflect.Int <= k && k <= reflect.Int64:
		return &codec{kind: reflect.Int, bits: t.Bits()}
	case reflect.Uint <= k && k <= reflect.Uint64:
		return &codec{kind: reflect.Uint, bits: t.Bits()}
	case k == reflect.Float32, k == reflect.Float64:
		return &codec{kind: reflect.Float64, bits: t.Bits()}
	case k == reflect.Slice, k == reflect.Array, k == reflect.Map, k == reflect.Pointer:
		return b.containerCodec(t)
	case k == reflect.Struct && t.NumField() <= maxFields:
		return b.structCodec(t)
	}
	return nil
}

func (b *builder) containerCodec(t reflect.Type) *codec {
	c := &codec{kind: t.Kind(), elem: b.codec(t.Elem())}
	if c.elem == nil || t.Elem().Kind() == reflect.Uint8 { // bytes can be base64
		return nil
	}
	if c.kind == reflect.Map {
		c.key, c.list = b.codec(t.Key()), reflect.SliceOf(t.Elem())
		if c.key == nil || (c.key.kind != reflect.String && c.key.kind != reflect.Int) {
			return nil
		}
	}
	c.hasReferences = c.kind != reflect.Array || c.elem.hasReferences
	// Two elements that refer to memory can share it, which JSON does not show.
	c.lossy = c.elem.lossy || c.elem.hasReferences
	return c
}

func (b *builder) structCodec(t reflect.Type) *codec {
	c := &codec{kind: reflect.Struct}
	for f := range t.Fields() {
		name, omitEmpty := strings.CutSuffix(f.Tag.Get("json"), ",omitempty")
		if name == "" {
			name = f.Name
		}
		next := field{key: `"` + name + `"`, omitEmpty: omitEmpty, codec: b.codec(f.Type)}
		isKeyTaken := slices.ContainsFunc(c.fields, func(other field) bool { return strings.EqualFold(other.key, next.key) })
		isPlainName := strings.Trim(name, nameCharacters) == "" // further options of the tag fail this test too
		if next.codec == nil || isKeyTaken || f.Anonymous || !f.IsExported() || !isPlainName {
			return nil
		}
		c.fields = append(c.fields, next)
		mayShareMemory := c.hasReferences && next.codec.hasReferences // with an earlier field
		c.lossy = c.lossy || next.codec.lossy || omitEmpty || mayShareMemory
		c.hasReferences = c.hasReferences || next.codec.hasReferences
	}
	return c
}

const nameCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

// hasOwnJSON reports whether a type belongs to a library, or has a method that affects its JSON.
func hasOwnJSON(t reflect.Type) bool {
	if t.PkgPath() == "" {
		return false
	}
	if pkg, _ := userpackage.InCell(t.PkgPath(), ""); pkg != "main" {
		return true
	}
	p := reflect.PointerTo(t)
	return plainjson.WritesItself(p) || plainjson.ReadsItself(t) || p.Implements(reflect.TypeFor[error]())
}
