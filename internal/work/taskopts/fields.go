package taskopts

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
	"unsafe"
)

// This file handles the options by the rows of Table, so that a new option needs no code here. The
// first part copies options between structs. The second part has the methods of Values that visit
// each option.

// Copier copies options between two kinds of struct, whose fields have the names in Table. It finds
// the fields once and allocates nothing, because every submitted task passes several copiers.
type Copier[To, From any] struct{ copies []fieldCopy }

// fieldCopy describes the copying of one field.
type fieldCopy struct{ to, from fieldLayout }

// fieldLayout locates a field in a struct. Access by offset is several times faster than through
// reflect.Value. layoutOf admits so few types that the kind determines the layout of the memory: a
// slice is a []string, a map is a map[string]string or map[string]int, and a struct is a time.Time.
type fieldLayout struct {
	offset uintptr
	kind   reflect.Kind // reflect.Invalid: the type of the field is not supported
}

// layoutOf returns the layout of a field of the struct t.
func layoutOf(t reflect.Type, field reflect.StructField) (layout fieldLayout) {
	// A promoted field has a path of indexes; Field panics for an embedded pointer.
	for _, i := range field.Index {
		layout.offset += t.Field(i).Offset
		t = t.Field(i).Type
	}
	if isSupported(t) {
		layout.kind = t.Kind()
	}
	return layout
}

// isSupported reports whether copyFields can copy a field of this type.
func isSupported(t reflect.Type) bool {
	switch t {
	case reflect.TypeFor[[]string](), reflect.TypeFor[map[string]string](),
		reflect.TypeFor[map[string]int](), reflect.TypeFor[time.Time]():
		return true
	}
	kind := t.Kind()
	return slices.Contains(integerKinds, kind) || kind == reflect.Float64 || kind == reflect.Bool || kind == reflect.String
}

// integerKinds are the kinds between which copyFields converts.
var integerKinds = []reflect.Kind{reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint32, reflect.Uint64}

// isPossible reports whether copyFields can convert between the two fields. A time converts to Unix
// nanoseconds.
func (c fieldCopy) isPossible() bool {
	// Ordering the two kinds makes the test independent of the direction.
	low, high := min(c.to.kind, c.from.kind), max(c.to.kind, c.from.kind)
	haveSameKind := low == high && low != reflect.Invalid
	areNanosAndTime := low == reflect.Int64 && high == reflect.Struct
	areIntegers := slices.Contains(integerKinds, low) && slices.Contains(integerKinds, high)
	return haveSameKind || areNanosAndTime || areIntegers
}

// NewCopier returns a Copier for the options that both structs have, except for the named ones. It
// panics if it cannot convert between the two types of an option.
func NewCopier[To, From any](except ...string) Copier[To, From] {
	var c Copier[To, From]
	for i := range Table {
		if name := Table[i].Name; !slices.Contains(except, name) {
			c.copies = append(c.copies, copiesFor(name, reflect.TypeFor[To](), reflect.TypeFor[From]())...)
		}
	}
	return c
}

// copiesFor returns how to copy the field with a name, or nil if one of the structs lacks it.
func copiesFor(name string, toStruct, fromStruct reflect.Type) (copies []fieldCopy) {
	to, hasTo := fieldOf(toStruct, name)
	from, hasFrom := fieldOf(fromStruct, name)
	if !hasTo || !hasFrom {
		return nil
	}
	whole := fieldCopy{to: layoutOf(toStruct, to), from: layoutOf(fromStruct, from)}
	areDifferentMaps := whole.to.kind == reflect.Map && to.Type != from.Type
	if whole.isPossible() && !areDifferentMaps {
		return []fieldCopy{whole}
	}
	if to.Type.Kind() != reflect.Struct || from.Type.Kind() != reflect.Struct {
		panic(fmt.Sprintf("taskopts: cannot copy %v.%s (%v) to %v (%v)", fromStruct, name, from.Type, toStruct, to.Type))
	}
	// The option is a struct, such as UniqueKey: copy its fields one by one.
	for part := range from.Type.Fields() {
		for _, c := range copiesFor(part.Name, to.Type, from.Type) {
			c.to.offset += whole.to.offset
			c.from.offset += whole.from.offset
			copies = append(copies, c)
		}
	}
	return copies
}

// fieldOf returns the field for an option. The protobuf messages spell an abbreviation like a
// word: Cpus for CPUs. A field with the tag option:"-" is no option, although it has the name of
// one.
func fieldOf(t reflect.Type, name string) (reflect.StructField, bool) {
	if f, ok := t.FieldByName(name); ok {
		return f, f.Tag.Get("option") != "-"
	}
	return t.FieldByName(name[:1] + strings.ToLower(name[1:]))
}

// Copy overwrites the options in its first argument. Both structs share lists and maps afterwards.
func (c Copier[To, From]) Copy(to *To, from *From) {
	copyFields(unsafe.Pointer(to), unsafe.Pointer(from), c.copies)
}

func copyFields(toStruct, fromStruct unsafe.Pointer, copies []fieldCopy) {
	for _, c := range copies {
		to, from := unsafe.Add(toStruct, c.to.offset), unsafe.Add(fromStruct, c.from.offset)
		switch kind := c.to.kind; {
		case kind == reflect.Float64:
			*(*float64)(to) = *(*float64)(from)
		case kind == reflect.Bool:
			*(*bool)(to) = *(*bool)(from)
		case kind == reflect.String:
			*(*string)(to) = *(*string)(from)
		case kind == reflect.Slice:
			*(*[]string)(to) = *(*[]string)(from)
		case kind == reflect.Map:
			*(*unsafe.Pointer)(to) = *(*unsafe.Pointer)(from) // a map of any type is one pointer
		case kind == reflect.Struct && c.from.kind == reflect.Struct:
			*(*time.Time)(to) = *(*time.Time)(from)
		default:
			storeInt(to, kind, loadInt(from, c.from.kind))
		}
	}
}

// loadInt returns an integer field, or a time in Unix nanoseconds.
func loadInt(p unsafe.Pointer, kind reflect.Kind) int64 {
	switch kind {
	case reflect.Int:
		return int64(*(*int)(p))
	case reflect.Int32:
		return int64(*(*int32)(p))
	case reflect.Uint32:
		return int64(*(*uint32)(p))
	case reflect.Struct:
		return toNanos(*(*time.Time)(p))
	}
	return *(*int64)(p)
}

// storeInt is the inverse of loadInt.
func storeInt(p unsafe.Pointer, kind reflect.Kind, n int64) {
	switch kind {
	case reflect.Int:
		*(*int)(p) = int(n)
	case reflect.Int32, reflect.Uint32:
		*(*int32)(p) = int32(n)
	case reflect.Struct:
		*(*time.Time)(p) = fromNanos(n)
	default:
		*(*int64)(p) = n
	}
}

// fieldPointer returns the address of a field of type T. The methods Set and Interface of
// reflect.Value would move the whole struct to the heap.
func fieldPointer[T any](field reflect.Value) *T {
	if field.Type() != reflect.TypeFor[T]() {
		panic("taskopts: a field has an unexpected type")
	}
	return (*T)(field.Addr().UnsafePointer())
}

// toNanos converts a time for a message. 0 means no time.
func toNanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func fromNanos(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns).UTC()
}

// fieldIndexes has the index in Values of each row of Table.
var fieldIndexes = func() (list []int) {
	for i := range Table {
		f, _ := reflect.TypeFor[Values]().FieldByName(Table[i].Name)
		list = append(list, f.Index...)
	}
	return list
}()

// field returns row i of Table with its field in v.
func (v *Values) field(i int) (row *Option, field reflect.Value) {
	return &Table[i], reflect.ValueOf(v).Elem().Field(fieldIndexes[i])
}

// Of returns the options in a struct to which task points, such as a tasks.Task or tasks.Map. A nil
// pointer has none. Of looks for the fields at each call, so code that runs for each task uses a
// Copier.
func Of(task any) *Values {
	values := &Values{}
	if from := reflect.ValueOf(task); !from.IsNil() {
		for i := range Table {
			copyFields(unsafe.Pointer(values), from.UnsafePointer(), copiesFor(Table[i].Name, reflect.TypeFor[Values](), from.Type().Elem()))
		}
	}
	return values
}

// Unshare replaces the lists and maps in v by copies.
func (v *Values) Unshare() {
	for i := range Table {
		_, field := v.field(i)
		switch field.Type() {
		case reflect.TypeFor[[]string]():
			*fieldPointer[[]string](field) = slices.Clone(*fieldPointer[[]string](field))
		case reflect.TypeFor[map[string]string]():
			*fieldPointer[map[string]string](field) = maps.Clone(*fieldPointer[map[string]string](field))
		case reflect.TypeFor[map[string]int]():
			*fieldPointer[map[string]int](field) = maps.Clone(*fieldPointer[map[string]int](field))
		}
	}
}

// Size estimates the size of the options in a message. It counts the texts that a user chooses
// freely.
func (v *Values) Size() int {
	// The loop adds AfterWhen, which is no free text, and misses the unique key.
	n := len(v.Unique.Key) - len(v.AfterWhen)
	for i := range Table {
		_, field := v.field(i)
		switch field.Type() {
		case reflect.TypeFor[string]():
			n += field.Len()
		case reflect.TypeFor[[]string]():
			for _, s := range *fieldPointer[[]string](field) {
				n += len(s)
			}
		case reflect.TypeFor[map[string]string]():
			for key, value := range *fieldPointer[map[string]string](field) {
				n += len(key) + len(value)
			}
		case reflect.TypeFor[map[string]int]():
			for key := range *fieldPointer[map[string]int](field) {
				n += len(key)
			}
		}
	}
	return n
}

// Differences returns the nouns of the options in which v and other differ.
func (v *Values) Differences(other *Values) []string {
	return v.differences(other, func(row *Option) string { return row.Noun })
}

// DifferentFlags returns the names of the flags of the options in which v and other differ.
func (v *Values) DifferentFlags(other *Values) []string {
	return v.differences(other, func(row *Option) string { return cmp.Or(row.Flag, row.Noun) })
}

func (v *Values) differences(other *Values, nameOf func(*Option) string) (names []string) {
	for i := range Table {
		row, field := v.field(i)
		if _, otherField := other.field(i); !reflect.DeepEqual(field.Interface(), otherField.Interface()) {
			names = append(names, nameOf(row))
		}
	}
	return slices.Compact(names) // adjacent rows can share a name
}
