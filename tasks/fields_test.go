package tasks

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
	"farm/tasks/internal/job/describe"
)

// The options of work are copied by hand between Task, Map and the messages of the API. This test
// walks the fields of the messages, and names each path that loses one.

// notFromFields has the fields of the messages that no field of a Task or Map fills, each with its
// origin.
var notFromFields = map[string]string{
	"Work.set":                  "Namespace.Set",
	"Work.is_message":           "Program.Method, and tasks that send messages",
	"Work.encoded":              "Program.Method, and tasks that send messages",
	"Work.default_engine":       "the connection",
	"Work.read_at":              "snapshots",
	"Work.divided_after":        "the farm",
	"Work.yielded":              "the farm",
	"Work.automatic":            "stage check",
	"Work.fold_part":            "the farm",
	"Work.originals":            "stage check",
	"Work.divisible":            "stage check",
	"Work.own_arguments":        "stage send",
	"JobSpec.spreads":           "stage check",
	"JobSpec.compared_columns":  "stage check",
	"Work.block":                "stage send",
	"Work.block_inputs":         "stage send",
	"JobSpec.fold_needs_keys":   "stage check",
	"Work.declared":             "stage send",
	"Work.named":                "stage send",
	"Work.host":                 "stage send",
	"Work.purpose":              "stage send",
	"Work.repeat":               "stage send",
	"Work.file_attributes":      "package cargo",
	"Work.leftovers":            "the leader, from Submit.leftovers",
	"Work.folders":              "stage send",
	"Work.exported":             "the environment of the client",
	"JobSpec.default_engine":    "the connection",
	"JobSpec.attached":          "stage check",
	"JobSpec.file_attributes":   "stage check",
	"JobSpec.fold_args":         "stage check",
	"JobSpec.fold_matches_keys": "the leader",
	"JobSpec.here":              "stage send",
	"JobSpec.input_type":        "stage check",
	"JobSpec.signature":         "stage check",
	"JobSpec.parameters":        "the source of a program",
}

// filledBy returns the fields of a message that a path fills. It tries each base of a kind of work,
// alone and with a sample in each further field. path returns nil if it refuses the combination.
func filledBy[T any](bases []T, path func(*T) proto.Message) map[string]bool {
	filled := map[string]bool{}
	note := func(v T) {
		if m := path(&v); m != nil {
			for field := range m.ProtoReflect().Range {
				filled[fieldName(field)] = true
			}
		}
	}
	for _, base := range bases {
		note(base)
		for field := range reflect.TypeFor[T]().Fields() {
			v := base
			if field.IsExported() && setSample(reflect.ValueOf(&v).Elem().FieldByIndex(field.Index)) {
				note(v)
			}
		}
	}
	return filled
}

func fieldName(field protoreflect.FieldDescriptor) string {
	return fmt.Sprint(field.Parent().Name(), ".", field.Name())
}

// setSample gives a variable a value that is not zero, and reports whether it has one for the type.
func setSample(v reflect.Value) bool {
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("yaegi") // a valid name for anything
	case v.CanInt():
		v.SetInt('1')
	case v.CanUint():
		v.SetUint('1') // a byte of JSON
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		return setSample(v.Index(0))
	case v.Kind() == reflect.Map:
		key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		if !setSample(key) || !setSample(element) {
			return false
		}
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, element)
	default:
		return false
	}
	return true
}

func TestEachFieldOfWorkOnEveryPath(t *testing.T) {
	someTasks := []Task{{Source: "1"}, {Handler: "h"}, {Program: someProgram}, {Command: []string{"cat"}}}
	someMaps := []Map{{Source: "1", Call: "F"}, {Handler: "h"}, {Program: someProgram, Call: "F"}, {Command: []string{"cat"}}}
	var c Client
	for _, p := range []struct {
		name    string
		message proto.Message
		filled  map[string]bool
		without string // the fields that this path does not need
	}{
		{"Task.request", &api.Work{}, filledBy(someTasks, func(task *Task) proto.Message {
			return workOf(task.request(false))
		}), ""},
		{"readTask, for the task of a schedule,", &api.Work{}, filledBy(someTasks, func(task *Task) proto.Message {
			sent, err := task.request(false)
			if err != nil {
				return nil
			}
			return workOf(new(readTask(sent)).request(false))
		}), "first"},
		{"MapRun.submission", &api.Work{}, filledBy(someMaps, func(m *Map) proto.Message {
			return workOf(c.Map(*m, nil).submission(describe.Batch{First: 1, Inputs: []json.RawMessage{[]byte("1")}, Command: m.Command}))
		}), "source files engine"}, // the job has them once
		{"Map.jobSpec", &api.JobSpec{}, filledBy(someMaps, func(m *Map) proto.Message { return m.jobSpec() }), ""},
	} {
		fields := p.message.ProtoReflect().Descriptor().Fields()
		for i := range fields.Len() {
			name := fieldName(fields.Get(i))
			needed := notFromFields[name] == "" && !slices.Contains(strings.Fields(p.without), string(fields.Get(i).Name()))
			switch {
			case needed && !p.filled[name]:
				t.Errorf("%s loses %s", p.name, name)
			case !needed && p.filled[name]:
				t.Errorf("%s fills %s: remove that exception", p.name, name)
			}
		}
	}
}

func workOf(s *api.Submit, err error) proto.Message {
	if err != nil {
		return nil
	}
	return s.Work
}
