package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"text/template"
)

// The flag -o prints an object through a text/template, which sees the same names and values as
// --json prints.

// ErrTemplate is the error of a template of -o that does not fit its object.
var ErrTemplate = errors.New("-o")

// ParseTemplate parses the template of -o. The function json prints any value as JSON, and
// join puts a text between the elements of a list.
func ParseTemplate(text string) (*template.Template, error) {
	return template.New("-o").Option("missingkey=error").Funcs(comparisons()).Funcs(template.FuncMap{
		"json": func(v any) (string, error) {
			b, err := json.Marshal(v)
			return string(b), err
		},
		"join": func(between string, list []any) string {
			parts := make([]string, len(list))
			for i, x := range list {
				parts[i] = fmt.Sprint(x)
			}
			return strings.Join(parts, between)
		},
	}).Parse(text)
}

// Execute prints an object through a template and ends with a line break.
func Execute(w io.Writer, t *template.Template, v any) error {
	var b strings.Builder
	if err := t.Execute(&b, fieldsOf(reflect.ValueOf(v))); err != nil {
		return fmt.Errorf("%w: %w", ErrTemplate, err)
	}
	_, err := io.WriteString(w, strings.TrimSuffix(b.String(), "\n")+"\n")
	return err
}

var rawType = reflect.TypeFor[json.RawMessage]()

// fieldsOf returns v as a template sees it: structs become maps with the field names of
// --json. Fields that JSON omits because they are empty are present, so that only unknown
// names cause an error.
func fieldsOf(v reflect.Value) any {
	if v.IsValid() && v.Type() == rawType {
		var out any
		d := json.NewDecoder(strings.NewReader(string(v.Bytes())))
		d.UseNumber()
		if d.Decode(&out) != nil {
			return nil // an empty value
		}
		return withNumbers(out)
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !v.IsNil() {
			return fieldsOf(v.Elem())
		}
		if v.Kind() == reflect.Pointer { // a template can name the fields of an absent struct too
			return fieldsOf(reflect.Zero(v.Type().Elem()))
		}
		return nil
	case reflect.Struct:
		out := map[string]any{}
		for _, f := range reflect.VisibleFields(v.Type()) {
			if name := JSONName(f); name != "" {
				out[name] = fieldsOf(v.FieldByIndex(f.Index))
			}
		}
		return out
	case reflect.Slice:
		out := make([]any, v.Len())
		for i := range out {
			out[i] = fieldsOf(v.Index(i))
		}
		return out
	case reflect.Invalid:
		return nil
	}
	return v.Interface()
}

// JSONName returns the name of a field in JSON, or "" if JSON does not have the field.
func JSONName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	isInlined := f.Anonymous && name == "" // JSON has the fields of an embedded struct instead
	switch {
	case name == "-" || !f.IsExported() || isInlined:
		return ""
	case name == "":
		return f.Name
	}
	return name
}
