package apiconv

import (
	"fmt"
	"maps"
	"reflect"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"farm/internal/api"
	"farm/scheduler/record"
)

// notCompared has the fields in which a request with an existing ID may differ, each with the
// reason.
var notCompared = map[string]string{
	"Work.engine":          "a namespace keeps its own engine, so this is an option",
	"Work.default_engine":  "a script can run again with another FARM_ENGINE",
	"Work.is_message":      "it only selects the form of the inputs",
	"Work.encoded":         "it is another form of inputs, and counts only if these lack their JSON",
	"Work.block":           "its inputs are compared like all others",
	"Work.block_inputs":    "it follows from the block",
	"Work.divisible":       "the oldest clients do not set it",
	"Work.divided_after":   "the farm sets it",
	"Work.yielded":         "the farm sets it",
	"Work.automatic":       "a job can continue with another size of batches",
	"Work.originals":       "equal inputs suffice",
	"Work.fold_part":       "the farm sets it",
	"Work.read_at":         "each request pins another log index",
	"Work.declared":        "it only serves the reuse of results",
	"Work.named":           "the job itself changes these files, so the client compares them with the end of each run",
	"Work.host":            "it only serves the reuse of results",
	"Work.purpose":         "it follows from the input and the command line",
	"Work.repeat":          "it follows from the earlier inputs",
	"Work.file_attributes": "it depends on the workers at the time of the request",
	"Work.folders":         "the job itself creates such folders",
	"Work.exported":        "it follows from the command line and the environment of the client",
	"Work.own_arguments":   "they follow from the input",
	"Work.leftovers":       "stored work lacks the default, and must continue",

	"JobSpec.default_engine":    "as in Work; a map states it as its engine too, which gives the warning",
	"JobSpec.parameters":        "they follow from the program",
	"JobSpec.file_attributes":   "a client takes it from the existing job",
	"JobSpec.fold_matches_keys": "the leader sets it",
	"JobSpec.fold_needs_keys":   "it follows from the code, and a job of release 0.12 continues without it",
	"JobSpec.leftovers":         "as in Work; the client refuses to discard the files of a job that keeps them",
	"JobSpec.attached":          "the state has it apart from the body, see attachmentDifferences",
	"JobSpec.compared_columns":  "they only serve the reuse of results",
	"JobSpec.input_type":        "it follows from the program",
	"JobSpec.signature":         "it follows from the code, and a job of release 0.11 continues without it",
}

// A new field of Work or JobSpec must make a repeated ID a conflict or a warning, or have a reason
// not to.
func TestEachFieldIsComparedForARepeatedID(t *testing.T) {
	unused := maps.Clone(notCompared)
	for where, c := range map[string]struct {
		message proto.Message
		differs func(old, asked []byte) bool
	}{
		"otherWork": {&api.Work{}, func(old, asked []byte) bool { return len(otherWork(old, asked)) > 0 }},
		"jobConflict": {&api.JobSpec{}, func(old, asked []byte) bool {
			j, c := &record.Job{Body: old}, &record.OpenJob{Body: asked}
			return jobConflict(j, c) != "" || len(keptSettings(j, c)) > 0
		}},
	} {
		described := c.message.ProtoReflect().Descriptor()
		for i := range described.Fields().Len() {
			field := described.Fields().Get(i)
			name := fmt.Sprint(described.Name(), ".", field.Name())
			delete(unused, name)
			compared := c.differs(withOnly(t, c.message, field, 1), withOnly(t, c.message, field, 2))
			switch exempt := notCompared[name] != ""; {
			case !compared && !exempt:
				t.Errorf("%s does not compare %s, so a repeated ID accepts other work", where, name)
			case compared && exempt:
				t.Errorf("%s compares %s: remove it from notCompared", where, name)
			}
		}
	}
	for name := range unused {
		t.Errorf("notCompared has %s, which is not a field", name)
	}
}

// withOnly returns the bytes of a message that has only one field, with the first or the second
// sample.
func withOnly(t *testing.T, empty proto.Message, field protoreflect.FieldDescriptor, sample int) []byte {
	m := empty.ProtoReflect().New()
	setSample(m, field, sample)
	b, err := proto.Marshal(m.Interface())
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func setSample(m protoreflect.Message, field protoreflect.FieldDescriptor, sample int) {
	switch {
	case field.IsMap():
		entries := m.Mutable(field).Map()
		entries.Set(sampleOf(field.MapKey(), 1, nil).MapKey(), sampleOf(field.MapValue(), sample, entries.NewValue))
	case field.IsList():
		list := m.Mutable(field).List()
		list.Append(sampleOf(field, sample, list.NewElement))
	default:
		m.Set(field, sampleOf(field, sample, func() protoreflect.Value { return m.NewField(field) }))
	}
}

// sampleOf returns a single value for a field. empty returns its empty message, if it has one.
func sampleOf(field protoreflect.FieldDescriptor, sample int, empty func() protoreflect.Value) protoreflect.Value {
	switch field.Kind() {
	case protoreflect.MessageKind:
		v := empty()
		setSample(v.Message(), field.Message().Fields().Get(0), sample)
		return v
	case protoreflect.BoolKind:
		return protoreflect.ValueOf(sample == 1)
	case protoreflect.StringKind:
		return protoreflect.ValueOf(fmt.Sprint(sample))
	case protoreflect.BytesKind:
		return protoreflect.ValueOf(fmt.Append(nil, sample))
	case protoreflect.EnumKind:
		return protoreflect.ValueOf(protoreflect.EnumNumber(sample))
	}
	return protoreflect.ValueOf(reflect.ValueOf(sample).Convert(reflect.TypeOf(field.Default().Interface())).Interface())
}
