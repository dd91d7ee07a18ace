package gotypes

import (
	"errors"
	"fmt"
	"go/token"
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/internal/value/codec"
)

// Unless a client has declared a variable with tasks.DeclareVar, farm cannot know whether an
// unexported field is data, or a cache, a secret or a dependency of its process. So it refuses such
// a field in the user's own types. The user cannot tag the fields of a library, so those travel.

// isPrivateField reports whether a field is unexported and not embedded.
func isPrivateField(name string, embedded bool) bool { return !embedded && !token.IsExported(name) }

// EncodeAndWarn is Encode for a client. Without a declaration, it returns a *codec.MismatchError if
// an unexported field of the user's own types has data. If such a field of a library has a value
// that cannot be stored, only the unexported fields with plain data travel, and it calls warn. It
// also calls warn if the stored value shares less memory than v.
func (m Mode) EncodeAndWarn(v reflect.Value, warn func(message string)) ([]byte, error) {
	if m == Exact {
		return encodeDeclared(v, warn)
	}
	if (m != Loose && m != Plain) || !v.IsValid() {
		return m.Encode(v)
	}
	if err := new(privateSearch).check(v); err != nil {
		return nil, err
	}
	data, err := m.Encode(v)
	if refusal, refused := errors.AsType[*codec.UnserializableError](err); refused {
		// Try again without the unexported fields that are no plain data.
		var plain map[*codec.Plan]*codec.Plan
		data, err = m.encode(v, func(pl *codec.Plan) *codec.Plan {
			return cached(&plain, pl, func() *codec.Plan { return (&sentPlanner{onlyPlain: true}).finishedPlan(pl) })
		})
		if err == nil {
			warn(fmt.Sprintf("a %v is stored without its unexported fields that are no plain data, because value%s is %s", v.Type(), refusal.Path, refusal.Reason))
		}
	}
	if err != nil {
		return nil, err
	}
	if message := m.sharingWarning(data, v.Type()); message != "" {
		warn(message)
	}
	return data, nil
}

// privateSearch looks for data in guarded fields, which are the unexported fields that
// EncodeAndWarn refuses. It visits only the parts of a value that the mode Loose sends.
type privateSearch struct {
	stack       []plannedValue
	seen        map[visitedRef]int                     // for each reference, the number of visited elements
	guardedMemo map[*codec.Plan]bool                   // results of mayHaveGuarded
	fields      map[reflect.Type][]reflect.StructField // results of guardedFields
}

// plannedValue is a value with the plan that would encode it.
type plannedValue struct {
	reflect.Value
	plan *codec.Plan
}

// check returns a *codec.MismatchError if a guarded field anywhere in a value has data.
func (s *privateSearch) check(root reflect.Value) error {
	s.seen = map[visitedRef]int{}
	s.push(root, Loose.sentPlan(codec.PlanOfReflect(root.Type())))
	for len(s.stack) > 0 {
		v := s.stack[len(s.stack)-1]
		s.stack = s.stack[:len(s.stack)-1]
		for _, f := range s.guardedFields(v.plan) {
			if hasData(v.FieldByIndex(f.Index)) {
				const reason = "the unexported field %s of %v has data, which each reader of the variable would see: " +
					"to store it, declare the variable with tasks.DeclareVar, and to leave it out, give the field the tag `farm:\"-\"`"
				return &codec.MismatchError{Reason: fmt.Sprintf(reason, f.Name, v.Type())}
			}
		}
		s.pushParts(v)
	}
	return nil
}

// guardedFields returns the unexported fields of the user's own code that can hold data, and that
// no tag such as `json:"-"` leaves out. It omits embedded structs, whose fields are promoted. It
// returns none for a protobuf message, or for a type whose JSON method decides what is stored.
func (s *privateSearch) guardedFields(sent *codec.Plan) []reflect.StructField {
	if sent.Kind != codec.Struct || codec.IsMessage(sent.Type) {
		return nil
	}
	return cached(&s.fields, sent.Type, func() (list []reflect.StructField) {
		for f := range sent.Type.Fields() {
			pl := codec.PlanOfReflect(f.Type)
			isTagged := f.Tag.Get("json") == "-" || isNeverStored(f.Tag)
			promotes := f.Anonymous && behindPointer(pl).Kind == codec.Struct
			isOwn := !f.IsExported() && f.Name != "_" && isOwnPackage(f.PkgPath)
			if isOwn && !isTagged && !promotes && mayBeData(pl) {
				list = append(list, f)
			}
		}
		return list
	})
}

// isOwnPackage reports whether the user can edit a package: it belongs to the main module, to the
// workspace, or to a module other than farm that go.mod replaces by a folder. The executable of a
// test lists only its main module.
func isOwnPackage(pkg string) bool {
	modules := linkedModules()
	host, _, _ := strings.Cut(pkg, "/")
	// In a test, a package with a domain in its path is the user's only below the main module.
	if len(modules) == 1 && modules[0].Path != "" && strings.Contains(host, ".") {
		return strings.HasPrefix(strings.TrimSuffix(pkg, "_test")+"/", modules[0].Path+"/")
	}
	if library := libraryOf(pkg); library != nil {
		isFarm := library == libraryOf(reflect.TypeFor[Mode]().PkgPath())
		return library.Replace != nil && library.Replace.Version == localVersion && !isFarm
	}
	return !codec.IsStdPackage(pkg)
}

// hasData reports whether a value is neither zero nor an empty list or map.
func hasData(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() > 0
	}
	return !v.IsZero()
}

// push adds a value to the stack. It ignores the values of types without guarded fields, such as a
// large list of numbers.
func (s *privateSearch) push(v reflect.Value, sent *codec.Plan) {
	if s.mayHaveGuarded(sent) && v.IsValid() {
		s.stack = append(s.stack, plannedValue{v, sent})
	}
}

// mayHaveGuarded reports whether the values of a type can have a guarded field, also in an
// interface.
func (s *privateSearch) mayHaveGuarded(sent *codec.Plan) bool {
	if sent == nil || isBasicKind(sent.Kind) {
		return false
	}
	return cached(&s.guardedMemo, sent, func() bool {
		return slices.ContainsFunc(sent.SingleTable().Plans, func(pl *codec.Plan) bool {
			return pl.Kind == codec.Interface || len(s.guardedFields(pl)) > 0
		})
	})
}

func (s *privateSearch) pushParts(v plannedValue) {
	switch kind := v.plan.Kind; kind {
	case codec.Interface:
		if !v.IsNil() {
			s.push(v.Elem(), Loose.sentPlan(codec.PlanOfReflect(v.Elem().Type())))
		}
	case codec.Struct:
		for _, f := range v.plan.Fields {
			if s.mayHaveGuarded(f.Plan) {
				s.push(v.FieldByName(f.Name), f.Plan)
			}
		}
	case codec.Pointer:
		if isFirstVisit(s.seen, v.Value, 1) {
			s.push(v.Elem(), v.plan.Elem)
		}
	case codec.Array, codec.Slice, codec.Map:
		if kind == codec.Array || isFirstVisit(s.seen, v.Value, v.Len()) {
			for key, element := range v.Seq2() {
				s.push(key, v.plan.Key)
				s.push(element, v.plan.Elem)
			}
		}
	}
}

// isFirstVisit reports whether a pointer, slice or map leads to elements that a search has not
// seen.
func isFirstVisit(seen map[visitedRef]int, v reflect.Value, length int) bool {
	ref := visitedRef{addr: v.Pointer(), typ: v.Type()}
	before := seen[ref]
	seen[ref] = max(before, length)
	return length > before
}

// hasExportedField reports whether JSON shows a field of a struct, or of the struct behind a
// pointer.
func hasExportedField(pl *codec.Plan) bool {
	pl = behindPointer(pl)
	return pl.Kind == codec.Struct && slices.ContainsFunc(reflect.VisibleFields(pl.Type), reflect.StructField.IsExported)
}

// mayBeData reports whether a field is more than a lock, a function, a stream or the like. Of
// package sync, only a Map holds data.
func mayBeData(pl *codec.Plan) bool {
	target := behindPointer(pl)
	switch {
	case target.Pkg == "sync":
		return target.Name == "Map"
	case target.Pkg == "sync/atomic", target.Pkg == "time" && target.Name == "Location":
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
	isNotPlain := func(f codec.Field) bool { return !isPlainData(f.Plan, seen) }
	return isPlainData(pl.Key, seen) && isPlainData(pl.Elem, seen) && !slices.ContainsFunc(pl.Fields, isNotPlain)
}

// isDefinedAsTime reports whether a type is declared like "type Day time.Time".
func isDefinedAsTime(pl *codec.Plan) bool {
	return pl.Kind == codec.Struct && pl.Type.ConvertibleTo(reflect.TypeFor[time.Time]())
}

// isUTCZone reports whether a part is a nil *time.Location, which stands for UTC in a time.
func (p part) isUTCZone() bool { return p.isNil() && p.plan().ID == "*time.Location" }
