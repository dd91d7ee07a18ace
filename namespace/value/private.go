package value

import (
	"errors"
	"fmt"
	"go/token"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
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
	if _, refused := errors.AsType[*UnserializableError](err); refused {
		plainPlan := func(pl *plan) *plan { return (&sentPlanner{onlyPlain: true}).finished(pl) }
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
func encodeExamining(v reflect.Value, onlyPlain bool, adapt func(*plan) *plan, warn func(string)) ([]byte, error) {
	var sent map[*plan]*plan
	data, err := Loose.encode(v, func(pl *plan) *plan { return cached(&sent, pl, func() *plan { return adapt(pl) }) })
	if err != nil {
		return nil, err
	}
	var examine func(*plan)
	examine = func(pl *plan) {
		if pl == nil || pl.kind <= kString || isLibrary(pl.pkg) {
			return
		}
		if _, known := examined.LoadOrStore(examinedType{pl.rt, onlyPlain}, true); known {
			return
		}
		if message := privateWarning(pl); message != "" {
			warn(message)
		}
		examine(pl.key)
		examine(pl.elem)
		for _, f := range pl.fields {
			examine(f.plan)
		}
	}
	for _, pl := range sent {
		examine(pl)
	}
	return data, nil
}

// privateWarning returns the warning about a type with a sent plan, or "".
func privateWarning(sent *plan) string {
	if sent.kind != kStruct {
		return ""
	}
	var stored, left, facts []string
	for _, f := range planOfReflect(sent.rt).fields {
		travels := slices.ContainsFunc(sent.fields, func(g field) bool { return g.name == f.name })
		isTagged := reflect.StructTag(f.tag).Get("json") == "-" || isNeverStored(reflect.StructTag(f.tag))
		switch {
		case token.IsExported(f.name), f.name == "_", isTagged, f.embedded && hasExportedField(f.plan):
		case travels && hasExportedField(sent):
			stored = append(stored, f.name)
		case !travels && mayBeData(f.plan):
			left = append(left, f.name)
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
	return fmt.Sprintf("of the type %v, farm %s: %s", sent.rt, strings.Join(facts, "; it "), remedy)
}

// hasExportedField reports whether JSON shows a field of a struct, or of the struct behind a pointer.
func hasExportedField(pl *plan) bool {
	if pl.kind == kPointer {
		pl = pl.elem
	}
	return pl.kind == kStruct && slices.ContainsFunc(reflect.VisibleFields(pl.rt), reflect.StructField.IsExported)
}

// mayBeData reports whether a field that stays behind is more than a lock, a function, a stream or the like.
func mayBeData(pl *plan) bool {
	if pl.kind == kPointer {
		pl = pl.elem
	}
	switch {
	case pl.pkg == "sync":
		return pl.name == "Map"
	case pl.pkg == "sync/atomic", pl.pkg == "time" && pl.name == "Location":
		return true
	}
	return !isResource(pl)
}

// isPlainData reports whether every value of a type can be stored.
func isPlainData(pl *plan, seen map[*plan]bool) bool {
	if pl == nil || seen[pl] {
		return true
	}
	seen[pl] = true
	if pl.kind == kInterface || isResource(pl) {
		return false
	}
	isOther := func(f field) bool { return !isPlainData(f.plan, seen) }
	return isPlainData(pl.key, seen) && isPlainData(pl.elem, seen) && !slices.ContainsFunc(pl.fields, isOther)
}

// isOwnTime reports whether a type is declared like "type Day time.Time".
func isOwnTime(pl *plan) bool {
	return pl.kind == kStruct && pl.rt.ConvertibleTo(reflect.TypeFor[time.Time]())
}

// isUTCZone reports whether a part is the nil zone of such a type.
func (p part) isUTCZone() bool { return p.isNil() && p.plan().id == "*time.Location" }
