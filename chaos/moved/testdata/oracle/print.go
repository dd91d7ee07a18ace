// This file is the fixed part of a program that runs cells as compiled Go. It prints their values
// and the variables by the rules for JSON in docs/reference/values.md, and uses no code of farm. It
// knows only the rules that the types of package testcells need.
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// form is the JSON of a value, or the reason why it has none.
type form struct {
	JSON    string
	Refusal refusal
}

// refusal is the panic value for a value without JSON.
type refusal string

const (
	cycle  refusal = "cycle"
	hidden refusal = "hidden"
)

// report prints one line with the value of a cell and all variables. Each argument is a pointer to
// its value. value is nil if the cell does not end with an expression for its value.
func report(value any, variables map[string]any) {
	var line struct {
		Value     string
		Variables map[string]form
	}
	if value != nil {
		line.Value = formOf(value).JSON
	}
	line.Variables = map[string]form{}
	for name, pointer := range variables {
		line.Variables[name] = formOf(pointer)
	}
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		panic(err)
	}
}

func formOf(pointer any) (f form) {
	defer func() {
		if r := recover(); r != nil {
			f.Refusal = r.(refusal)
		}
	}()
	return form{JSON: ancestors{}.write(reflect.ValueOf(pointer).Elem())}
}

// ancestors has the pointers and maps that lead to the current value.
type ancestors []any

// enter adds a pointer or a map. It panics if that closes a cycle.
func (a ancestors) enter(v reflect.Value) ancestors {
	key := [2]any{v.Type(), v.UnsafePointer()}
	if slices.Contains(a, any(key)) {
		panic(cycle)
	}
	return append(a, key)
}

func (a ancestors) write(v reflect.Value) string {
	switch x := v.Interface().(type) {
	case nil, []byte, json.Marshaler, interface{ MarshalText() ([]byte, error) }:
		return standard(x)
	case strings.Builder:
		return standard(x.String())
	case complex128:
		return standard(strconv.FormatComplex(x, 'g', -1, 128))
	case float64:
		if math.IsNaN(x) || math.IsInf(x, 0) {
			return standard(fmt.Sprint(x))
		}
	case error:
		if name := fmt.Sprintf("%T", x); name == "*errors.errorString" || name == "*fmt.wrapError" {
			return standard(x.Error())
		}
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice:
		if v.IsNil() {
			return "null"
		}
	}
	switch v.Kind() {
	case reflect.Interface:
		return a.write(v.Elem())
	case reflect.Pointer:
		return a.enter(v).write(v.Elem())
	case reflect.Map:
		return a.enter(v).entries(v)
	case reflect.Struct:
		return "{" + strings.Join(a.fields(v), ",") + "}"
	case reflect.Slice, reflect.Array:
		var elements []string
		for _, element := range v.Seq2() {
			elements = append(elements, a.write(element))
		}
		return "[" + strings.Join(elements, ",") + "]"
	}
	return standard(v.Interface())
}

// fields returns the keys and values of a struct, also the unexported ones. It panics for a struct
// of a library, because those of the cells keep all their data in unexported fields.
func (a ancestors) fields(v reflect.Value) (members []string) {
	if path := v.Type().PkgPath(); path != "main" && path != "" {
		panic(hidden)
	}
	addressable := reflect.New(v.Type()).Elem()
	addressable.Set(v)
	for field, value := range addressable.Fields() {
		readable := reflect.NewAt(field.Type, value.Addr().UnsafePointer()).Elem()
		if field.Anonymous {
			members = append(members, a.fields(readable)...)
		} else {
			members = append(members, standard(field.Name)+":"+a.write(readable))
		}
	}
	return members
}

// entries returns a map as an object if its keys are strings, and otherwise as a list of pairs.
func (a ancestors) entries(v reflect.Value) string {
	entry, whole := "[%s,%s]", "[%s]"
	if v.Type().Key().Kind() == reflect.String {
		entry, whole = "%s:%s", "{%s}"
	}
	var entries []string
	for _, key := range slices.SortedFunc(slices.Values(v.MapKeys()), compareKeys) {
		entries = append(entries, fmt.Sprintf(entry, a.write(key), a.write(v.MapIndex(key))))
	}
	return fmt.Sprintf(whole, strings.Join(entries, ","))
}

// compareKeys orders strings, integers and structs of them. Pairs have the order of their stored
// keys, so the shorter string comes first in a struct.
func compareKeys(x, y reflect.Value) int {
	switch x.Kind() {
	case reflect.String:
		return cmp.Compare(x.String(), y.String())
	case reflect.Struct:
		for i := range x.NumField() {
			a, b := x.Field(i), y.Field(i)
			if a.Kind() == reflect.String && a.Len() != b.Len() {
				return cmp.Compare(a.Len(), b.Len())
			}
			if order := compareKeys(a, b); order != 0 {
				return order
			}
		}
		return 0
	}
	return cmp.Compare(x.Int(), y.Int())
}

// standard returns the output of encoding/json without HTML escaping.
func standard(v any) string {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		panic(err)
	}
	// farm escapes the character that replaces invalid UTF-8. Both spellings are the same JSON.
	return strings.ReplaceAll(strings.TrimSuffix(b.String(), "\n"), "\ufffd", `\ufffd`)
}
