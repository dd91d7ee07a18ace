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

// Copier copies options between two kinds of struct, whose fields have the names in Table. It finds
// the fields once and allocates nothing, because every submitted task passes several copiers.
type Copier[To, From any] struct{ steps []step }

// step copies one field.
type step struct{ to, from place }

// place is a field of a struct. Access by offset is several times faster than through
// reflect.Value. Only placeOf creates places, so that the kind determines the layout of the memory:
// a slice is a []string, a map is a map[string]string or map[string]int, and a struct is a
// time.Time.
type place struct {
	offset uintptr
	kind   reflect.Kind // reflect.Invalid: a step cannot copy the field
}

// placeOf returns the place of a field of the struct t.
func placeOf(t reflect.Type, field reflect.StructField) (p place) {
	// A promoted field has a path of indexes; Field panics for an embedded pointer.
	for _, i := range field.Index {
		p.offset, t = p.offset+t.Field(i).Offset, t.Field(i).Type
	}
	switch kind := t.Kind(); {
	case slices.Contains(integers, kind), kind == reflect.Float64, kind == reflect.Bool, kind == reflect.String,
		t == reflect.TypeFor[[]string](), t == reflect.TypeFor[map[string]string](), t == reflect.TypeFor[map[string]int](),
		t == reflect.TypeFor[time.Time]():
		p.kind = kind
	}
	return p
}

// integers are the kinds between which a step converts.
var integers = []reflect.Kind{reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint32, reflect.Uint64}

// possible reports whether the step can convert between its fields. A time converts to Unix
// nanoseconds.
func (s step) possible() bool {
	// Ordering the two kinds makes the test independent of the direction. The only struct is
	// time.Time.
	low, high := min(s.to.kind, s.from.kind), max(s.to.kind, s.from.kind)
	return low == high && low != reflect.Invalid || low == reflect.Int64 && high == reflect.Struct ||
		slices.Contains(integers, low) && slices.Contains(integers, high)
}

// NewCopier returns a Copier for the options that both structs have, except for the named ones. It
// panics if it cannot convert between the two types of an option.
func NewCopier[To, From any](except ...string) Copier[To, From] {
	var c Copier[To, From]
	for i := range Table {
		if name := Table[i].Name; !slices.Contains(except, name) {
			c.steps = append(c.steps, stepsFor(name, reflect.TypeFor[To](), reflect.TypeFor[From]())...)
		}
	}
	return c
}

// stepsFor returns the steps that copy a field, or none if one of the structs lacks it.
func stepsFor(name string, toStruct, fromStruct reflect.Type) (steps []step) {
	to, hasTo := fieldOf(toStruct, name)
	from, hasFrom := fieldOf(fromStruct, name)
	if !hasTo || !hasFrom {
		return nil
	}
	whole := step{placeOf(toStruct, to), placeOf(fromStruct, from)}
	if whole.possible() && (whole.to.kind != reflect.Map || to.Type == from.Type) {
		return []step{whole}
	}
	if to.Type.Kind() != reflect.Struct || from.Type.Kind() != reflect.Struct {
		panic(fmt.Sprintf("taskopts: cannot copy %v.%s (%v) to %v (%v)", fromStruct, name, from.Type, toStruct, to.Type))
	}
	// The option is a struct, such as UniqueKey: copy its fields one by one.
	for part := range from.Type.Fields() {
		for _, s := range stepsFor(part.Name, to.Type, from.Type) {
			s.to.offset += whole.to.offset
			s.from.offset += whole.from.offset
			steps = append(steps, s)
		}
	}
	return steps
}

// fieldOf returns the field for an option. The generated messages spell an abbreviation like a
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
	copyFields(unsafe.Pointer(to), unsafe.Pointer(from), c.steps)
}

func copyFields(toStruct, fromStruct unsafe.Pointer, steps []step) {
	for _, s := range steps {
		to, from := unsafe.Add(toStruct, s.to.offset), unsafe.Add(fromStruct, s.from.offset)
		switch kind := s.to.kind; {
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
		case kind == reflect.Struct && s.from.kind == reflect.Struct:
			*(*time.Time)(to) = *(*time.Time)(from)
		default:
			store(to, kind, load(from, s.from.kind))
		}
	}
}

// load returns an integer field, or a time in Unix nanoseconds.
func load(p unsafe.Pointer, kind reflect.Kind) int64 {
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

// store is the inverse of load.
func store(p unsafe.Pointer, kind reflect.Kind, n int64) {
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

// pointer returns the address of a field of type T. The methods Set and Interface of reflect.Value
// would move the whole struct to the heap.
func pointer[T any](field reflect.Value) *T {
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

// positions has the index in Values of each row of Table.
var positions = func() (list []int) {
	for i := range Table {
		f, _ := reflect.TypeFor[Values]().FieldByName(Table[i].Name)
		list = append(list, f.Index...)
	}
	return list
}()

// field returns row i of Table with its field in o.
func (o *Values) field(i int) (*Option, reflect.Value) {
	return &Table[i], reflect.ValueOf(o).Elem().Field(positions[i])
}

// Of returns the options in a struct to which task points, such as a tasks.Task or tasks.Map. A nil
// pointer has none. Of looks for the fields at each call, so code that runs for each task uses a
// Copier.
func Of(task any) *Values {
	o := &Values{}
	if from := reflect.ValueOf(task); !from.IsNil() {
		for i := range Table {
			copyFields(unsafe.Pointer(o), from.UnsafePointer(), stepsFor(Table[i].Name, reflect.TypeFor[Values](), from.Type().Elem()))
		}
	}
	return o
}

// Unshare replaces the lists and maps in o by copies.
func (o *Values) Unshare() {
	for i := range Table {
		_, f := o.field(i)
		switch f.Type() {
		case reflect.TypeFor[[]string]():
			*pointer[[]string](f) = slices.Clone(*pointer[[]string](f))
		case reflect.TypeFor[map[string]string]():
			*pointer[map[string]string](f) = maps.Clone(*pointer[map[string]string](f))
		case reflect.TypeFor[map[string]int]():
			*pointer[map[string]int](f) = maps.Clone(*pointer[map[string]int](f))
		}
	}
}

// Size estimates the size of the options in a message. It counts the texts that a user chooses
// freely.
func (o *Values) Size() int {
	// The loop adds AfterWhen, which is no free text, and misses the unique key.
	n := len(o.Unique.Key) - len(o.AfterWhen)
	for i := range Table {
		_, f := o.field(i)
		switch f.Type() {
		case reflect.TypeFor[string]():
			n += f.Len()
		case reflect.TypeFor[[]string]():
			for _, s := range *pointer[[]string](f) {
				n += len(s)
			}
		case reflect.TypeFor[map[string]string]():
			for k, v := range *pointer[map[string]string](f) {
				n += len(k) + len(v)
			}
		case reflect.TypeFor[map[string]int]():
			for k := range *pointer[map[string]int](f) {
				n += len(k)
			}
		}
	}
	return n
}

// Differences returns the nouns of the options in which o and other differ.
func (o *Values) Differences(other *Values) []string {
	return o.differences(other, func(row *Option) string { return row.Noun })
}

// DifferentFlags returns the names of the flags of the options in which o and other differ.
func (o *Values) DifferentFlags(other *Values) []string {
	return o.differences(other, func(row *Option) string { return cmp.Or(row.Flag, row.Noun) })
}

func (o *Values) differences(other *Values, nameOf func(*Option) string) (names []string) {
	for i := range Table {
		row, f := o.field(i)
		if _, g := other.field(i); !reflect.DeepEqual(f.Interface(), g.Interface()) {
			names = append(names, nameOf(row))
		}
	}
	return slices.Compact(names)
}
