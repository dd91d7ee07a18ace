package gotypes

import (
	"errors"
	"fmt"
	"go/token"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"farm/namespace/value/internal/codec"
)

// Without a declaration, farm cannot know whether an unexported field is data, or a cache, a secret or a dependency of its process.
// This file has the rules for such fields, and the warning that names them.

func isPrivateField(name string, embedded bool) bool { return !embedded && !token.IsExported(name) }

// examined has the types for which EncodeAndWarn has looked for unexported fields.
var examined sync.Map

type examinedType struct {
	rt        reflect.Type
	onlyPlain bool
}

// EncodeAndWarn is Encode for a client. Without a declaration, it calls warn once in the process for each struct whose
// unexported fields may surprise its user. If such a field has a value that cannot be stored, only plain ones travel.
// It also calls warn if the stored value shares less memory than v.
func (m Mode) EncodeAndWarn(v reflect.Value, warn func(message string)) ([]byte, error) {
	if m == Exact {
		return encodeDeclared(v, warn)
	}
	if m != Loose && m != Plain {
		return m.Encode(v)
	}
	data, err := encodeExamining(v, false, m.sentPlan, warn)
	if _, refused := errors.AsType[*codec.UnserializableError](err); refused {
		plainPlan := func(pl *codec.Plan) *codec.Plan { return (&sentPlanner{onlyPlain: true}).finished(pl) }
		data, err = encodeExamining(v, true, plainPlan, warn)
	}
	if err != nil || !v.IsValid() {
		return data, err
	}
	if message := m.sharingWarning(data, v.Type()); message != "" {
		warn(message)
	}
	return data, nil
}

// encodeExamining encodes a value with the plans that adapt returns. It warns only after a success.
func encodeExamining(v reflect.Value, onlyPlain bool, adapt func(*codec.Plan) *codec.Plan, warn func(string)) ([]byte, error) {
	var sent map[*codec.Plan]*codec.Plan
	data, err := Loose.encode(v, func(pl *codec.Plan) *codec.Plan { return cached(&sent, pl, func() *codec.Plan { return adapt(pl) }) })
	if err != nil {
		return nil, err
	}
	var examine func(*codec.Plan)
	examine = func(pl *codec.Plan) {
		if pl == nil || pl.Kind <= codec.String || codec.IsLibrary(pl.Pkg) {
			return
		}
		if _, known := examined.LoadOrStore(examinedType{pl.Type, onlyPlain}, true); known {
			return
		}
		if message := privateWarning(pl); message != "" {
			warn(message)
		}
		examine(pl.Key)
		examine(pl.Elem)
		for _, f := range pl.Fields {
			examine(f.Plan)
		}
	}
	for _, pl := range sent {
		examine(pl)
	}
	return data, nil
}

// privateWarning returns the warning about a type with a sent plan, or "".
func privateWarning(sent *codec.Plan) string {
	if sent.Kind != codec.Struct {
		return ""
	}
	var stored, left, facts []string
	for _, f := range codec.PlanOfReflect(sent.Type).Fields {
		travels := slices.ContainsFunc(sent.Fields, func(g codec.Field) bool { return g.Name == f.Name })
		isTagged := reflect.StructTag(f.Tag).Get("json") == "-" || isNeverStored(reflect.StructTag(f.Tag))
		switch {
		case token.IsExported(f.Name), f.Name == "_", isTagged, f.Embedded && hasExportedField(f.Plan):
		case travels && hasExportedField(sent):
			stored = append(stored, f.Name)
		case !travels && mayBeData(f.Plan):
			left = append(left, f.Name)
		}
	}
	if len(stored) > 0 {
		facts = append(facts, fmt.Sprintf("stores the unexported fields %s, so readers see them and Get restores them", strings.Join(stored, ", ")))
	}
	if len(left) > 0 {
		facts = append(facts, fmt.Sprintf("cannot store the unexported fields %s, and leaves them out", strings.Join(left, ", ")))
	}
	if len(facts) == 0 {
		return ""
	}
	const remedy = "give a field that must stay in its process the tag `farm:\"-\"`, or declare the variable with tasks.DeclareVar"
	return fmt.Sprintf("of the type %v, farm %s: %s", sent.Type, strings.Join(facts, "; it "), remedy)
}

// hasExportedField reports whether JSON shows a field of a struct, or of the struct behind a pointer.
func hasExportedField(pl *codec.Plan) bool {
	if pl.Kind == codec.Pointer {
		pl = pl.Elem
	}
	return pl.Kind == codec.Struct && slices.ContainsFunc(reflect.VisibleFields(pl.Type), reflect.StructField.IsExported)
}

// mayBeData reports whether a field that stays behind is more than a lock, a function, a stream or the like.
func mayBeData(pl *codec.Plan) bool {
	if pl.Kind == codec.Pointer {
		pl = pl.Elem
	}
	switch {
	case pl.Pkg == "sync":
		return pl.Name == "Map"
	case pl.Pkg == "sync/atomic", pl.Pkg == "time" && pl.Name == "Location":
		return true
	}
	return !isResource(pl)
}

// isPlainData reports whether every value of a type can be stored.
func isPlainData(pl *codec.Plan, seen map[*codec.Plan]bool) bool {
	if pl == nil || seen[pl] {
		return true
	}
	seen[pl] = true
	if pl.Kind == codec.Interface || isResource(pl) {
		return false
	}
	isOther := func(f codec.Field) bool { return !isPlainData(f.Plan, seen) }
	return isPlainData(pl.Key, seen) && isPlainData(pl.Elem, seen) && !slices.ContainsFunc(pl.Fields, isOther)
}

// isOwnTime reports whether a type is declared like "type Day time.Time".
func isOwnTime(pl *codec.Plan) bool {
	return pl.Kind == codec.Struct && pl.Type.ConvertibleTo(reflect.TypeFor[time.Time]())
}

// isUTCZone reports whether a part is the nil zone of such a type.
func (p part) isUTCZone() bool { return p.isNil() && p.plan().ID == "*time.Location" }
