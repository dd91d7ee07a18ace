// Package directjson converts between JSON and variables of simple types, with one look at the type for many values.
//
// It is a shortcut for the inputs and results of a batch, and has no rules of its own. It never reports an error: for
// an unusual type, text or value it gives up, and the caller uses package value.
package directjson

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"farm/internal/program/userpackage"
)

const (
	// maxTypes limits the types that one type mentions, with repetitions. It also excludes recursive types.
	maxTypes = 256
	// maxFields is the number of fields of a struct. Each has a bit in a uint64.
	maxFields = 64
)

// codec converts the values of one type.
type codec struct {
	kind   reflect.Kind // Int, Uint and Float64 stand for all sizes
	bits   int          // of a number
	elem   *codec       // of a slice
	fields []field
	slices int // number of slices in a value: 0, 1, or any greater number if there can be several
}

type field struct {
	key   string // name in quotation marks
	codec *codec
}

// codecOf returns the codec of a type that consists of booleans, numbers, texts, slices and structs. It returns nil for
// other types, and if methods, options in tags, or embedded or private fields can affect the JSON.
func codecOf(t reflect.Type) *codec {
	b := builder{}
	return b.codec(t)
}

// exact reports whether JSON has the whole value. It does not show that two slices share memory.
func (c *codec) exact() bool { return c.slices <= 1 }

type builder struct{ types int }

func (b *builder) codec(t reflect.Type) *codec {
	b.types++
	if b.types > maxTypes || hasOwnJSON(t) {
		return nil
	}
	switch k := t.Kind(); {
	case k == reflect.Bool, k == reflect.String:
		return &codec{kind: k}
	case reflect.Int <= k && k <= reflect.Int64:
		return &codec{kind: reflect.Int, bits: t.Bits()}
	case reflect.Uint <= k && k <= reflect.Uint64:
		return &codec{kind: reflect.Uint, bits: t.Bits()}
	case k == reflect.Float32, k == reflect.Float64:
		return &codec{kind: reflect.Float64, bits: t.Bits()}
	case k == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		if elem := b.codec(t.Elem()); elem != nil {
			return &codec{kind: k, elem: elem, slices: 1 + elem.slices}
		}
	case k == reflect.Struct && t.NumField() > 0 && t.NumField() <= maxFields:
		return b.structCodec(t)
	}
	return nil
}

func (b *builder) structCodec(t reflect.Type) *codec {
	c := &codec{kind: reflect.Struct}
	for f := range t.Fields() {
		name := f.Tag.Get("json")
		if name == "" {
			name = f.Name
		}
		x := field{`"` + name + `"`, b.codec(f.Type)}
		taken := slices.ContainsFunc(c.fields, func(other field) bool { return strings.EqualFold(other.key, x.key) })
		if x.codec == nil || taken || f.Anonymous || !f.IsExported() || strings.Trim(name, nameCharacters) != "" {
			return nil
		}
		c.fields = append(c.fields, x)
		c.slices += x.codec.slices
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
	return slices.ContainsFunc([]reflect.Type{
		reflect.TypeFor[json.Marshaler](), reflect.TypeFor[json.Unmarshaler](),
		reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](), reflect.TypeFor[error](),
	}, reflect.PointerTo(t).Implements)
}
