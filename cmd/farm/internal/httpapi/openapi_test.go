package httpapi

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"

	"farm/cmd/farm/internal/view"
)

var update = flag.Bool("update", false, "write the schemas of the OpenAPI file")

const (
	openAPIFile   = "../../../../docs/reference/openapi.yaml"
	generatedPart = "writes the rest of this file.\n"
)

func loadOpenAPI(t *testing.T) *openapi3.T {
	t.Helper()
	doc := must(openapi3.NewLoader().LoadFromFile(openAPIFile))(t)
	check(t, doc.Validate(t.Context()))
	return doc
}

// The file and the server have the same routes, with the same parameters. The other tests check
// each answer against the file.
func TestRoutesAreThoseOfOpenAPI(t *testing.T) {
	var served, described []string
	for _, rt := range routes {
		served = append(served, fmt.Sprint(rt.method, " /", rt.path, rt.parameters))
	}
	for path, item := range loadOpenAPI(t).Paths.Map() {
		for method, op := range item.Operations() {
			var parameters []string
			for _, p := range op.Parameters {
				if p.Value.In == openapi3.ParameterInQuery {
					parameters = append(parameters, p.Value.Name)
				}
			}
			described = append(described, fmt.Sprint(method, " ", path, parameters))
		}
	}
	slices.Sort(served)
	slices.Sort(described)
	if !slices.Equal(served, described) {
		t.Errorf("the server has\n%s\nbut the file has\n%s", strings.Join(served, "\n"), strings.Join(described, "\n"))
	}
}

func TestSchemas(t *testing.T) {
	s := schemas{}
	for _, v := range []any{Submission{}, TaskPage{}, JobStart{}, StartedJob{}, JobRetry{}, JobList{}, ResultPage{}, LoopList{}, ShownLoop{}, view.VariableJSON{}, view.ReadJSON{}, ErrorAnswer{}} {
		s.of(reflect.TypeOf(v))
	}
	old := string(must(os.ReadFile(openAPIFile))(t))
	written, _, _ := strings.Cut(old, generatedPart)
	var want strings.Builder
	want.WriteString(written + generatedPart + "  schemas:\n")
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(&want, "    %s:\n%s", name, s[name])
	}
	if *update {
		check(t, os.WriteFile(openAPIFile, []byte(want.String()), 0o644))
	} else if old != want.String() {
		t.Error("the schemas of the OpenAPI file are stale: run go generate ./cmd/farm/...")
	}
}

// schemas has the YAML of each struct, by name.
type schemas map[string]string

// of returns the members of a type's schema, and adds the structs that it needs.
func (s schemas) of(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[json.RawMessage]():
		return "nullable: true"
	case t == reflect.TypeFor[jsonList]():
		return s.of(reflect.TypeFor[[]json.RawMessage]())
	case t == reflect.TypeFor[time.Time]():
		return "type: string, format: date-time"
	}
	switch t.Kind() {
	case reflect.Pointer:
		return s.of(t.Elem())
	case reflect.Slice:
		return "type: array, items: {" + s.of(t.Elem()) + "}"
	case reflect.Map:
		return "type: object, additionalProperties: {" + s.of(t.Elem()) + "}"
	case reflect.Struct:
		name := strings.TrimSuffix(t.Name(), "JSON")
		if name == "" {
			name = "Options"
		}
		s[name] = s.object(t)
		return `allOf: [{$ref: "#/components/schemas/` + name + `"}]`
	case reflect.String:
		return "type: string"
	case reflect.Bool:
		return "type: boolean"
	case reflect.Float64:
		return "type: number"
	}
	return "type: integer, format: int64"
}

func (s schemas) object(t reflect.Type) string {
	var properties strings.Builder
	var required []string
	for _, f := range reflect.VisibleFields(t) {
		isRefused := t == reflect.TypeFor[JobStart]() && isOnlyForTasks(f.Name)
		if f.Anonymous || isRefused {
			continue
		}
		name, optional, _ := strings.Cut(f.Tag.Get("json"), ",")
		if optional == "" {
			required = append(required, name)
		}
		schema, about := s.of(f.Type), f.Tag.Get("about")
		fmt.Fprintf(&properties, "        %s: {%s, description: %q}\n", name, schema, about)
	}
	text := "      type: object\n"
	if len(required) > 0 {
		text += "      required: [" + strings.Join(required, ", ") + "]\n"
	}
	return text + "      properties:\n" + properties.String()
}
