package taskopts

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"
)

// Copier copies options between two kinds of struct, whose fields have the names in Table. It finds
// the fields once and allocates nothing, because every submitted task passes several copiers.
type Copier[To, From any] struct{ steps []step }

// step copies one field. to and from are arguments for reflect.Value.FieldByIndex.
type step struct {
	to, from []int
	how      conversion
}

// conversion is a pair of types between which a step can copy.
type conversion int

const (
	noConversion conversion = iota
	intToInt
	intToUint
	uintToInt
	uintToUint
	floatToFloat
	boolToBool
	stringToString
	timeToTime
	timeToNanos
	nanosToTime
	listToList
	mapToMap
)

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
	to, hasTo := toStruct.FieldByName(name)
	from, hasFrom := fromStruct.FieldByName(name)
	if !hasTo || !hasFrom {
		return nil
	}
	if how := conversionOf(to.Type, from.Type); how != noConversion {
		return []step{{to.Index, from.Index, how}}
	}
	if to.Type.Kind() != reflect.Struct || from.Type.Kind() != reflect.Struct {
		panic(fmt.Sprintf("taskopts: cannot copy %v.%s (%v) to %v (%v)", fromStruct, name, from.Type, toStruct, to.Type))
	}
	for part := range from.Type.Fields() {
		for _, s := range stepsFor(part.Name, to.Type, from.Type) {
			steps = append(steps, step{slices.Concat(to.Index, s.to), slices.Concat(from.Index, s.from), s.how})
		}
	}
	return steps
}

func conversionOf(toType, fromType reflect.Type) conversion {
	to, from := reflect.Zero(toType), reflect.Zero(fromType)
	date, nanos := reflect.TypeFor[time.Time](), reflect.TypeFor[int64]()
	switch {
	case to.CanInt() && from.CanInt():
		return intToInt
	case to.CanUint() && from.CanInt():
		return intToUint
	case to.CanInt() && from.CanUint():
		return uintToInt
	case to.CanUint() && from.CanUint():
		return uintToUint
	case to.CanFloat() && from.CanFloat():
		return floatToFloat
	case to.Kind() == reflect.Bool && from.Kind() == reflect.Bool:
		return boolToBool
	case to.Kind() == reflect.String && from.Kind() == reflect.String:
		return stringToString
	}
	switch [2]reflect.Type{toType, fromType} {
	case [2]reflect.Type{date, date}:
		return timeToTime
	case [2]reflect.Type{nanos, date}:
		return timeToNanos
	case [2]reflect.Type{date, nanos}:
		return nanosToTime
	case [2]reflect.Type{reflect.TypeFor[[]string](), toType}:
		return listToList
	case [2]reflect.Type{reflect.TypeFor[map[string]string](), toType}:
		return mapToMap
	}
	return noConversion
}

// Copy overwrites the options in to. Both structs share lists and maps afterwards.
func (c Copier[To, From]) Copy(to *To, from *From) {
	copyFields(reflect.ValueOf(to).Elem(), reflect.ValueOf(from).Elem(), c.steps)
}

func copyFields(toStruct, fromStruct reflect.Value, steps []step) {
	for i := range steps {
		s := &steps[i]
		to, from := toStruct.FieldByIndex(s.to), fromStruct.FieldByIndex(s.from)
		switch s.how {
		case intToInt:
			to.SetInt(from.Int())
		case intToUint:
			to.SetUint(uint64(from.Int()))
		case uintToInt:
			to.SetInt(int64(from.Uint()))
		case uintToUint:
			to.SetUint(from.Uint())
		case floatToFloat:
			to.SetFloat(from.Float())
		case boolToBool:
			to.SetBool(from.Bool())
		case stringToString:
			to.SetString(from.String())
		case timeToTime:
			*pointer[time.Time](to) = *pointer[time.Time](from)
		case timeToNanos:
			to.SetInt(toNanos(*pointer[time.Time](from)))
		case nanosToTime:
			*pointer[time.Time](to) = fromNanos(from.Int())
		case listToList:
			*pointer[[]string](to) = *pointer[[]string](from)
		case mapToMap:
			*pointer[map[string]string](to) = *pointer[map[string]string](from)
		}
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
// pointer has none. Of looks for the fields at each call, so code that runs for each task uses a Copier.
func Of(task any) *Values {
	o := &Values{}
	if from := reflect.ValueOf(task).Elem(); from.IsValid() {
		for i := range Table {
			copyFields(reflect.ValueOf(o).Elem(), from, stepsFor(Table[i].Name, reflect.TypeFor[Values](), from.Type()))
		}
	}
	return o
}

// Unshare replaces the lists and maps in o by copies.
func (o *Values) Unshare() {
	for i := range Table {
		_, f := o.field(i)
		switch f.Kind() {
		case reflect.Slice:
			*pointer[[]string](f) = slices.Clone(*pointer[[]string](f))
		case reflect.Map:
			*pointer[map[string]string](f) = maps.Clone(*pointer[map[string]string](f))
		}
	}
}

// Size estimates the size of the options in a message. It counts the texts that a user chooses freely.
func (o *Values) Size() int {
	n := len(o.Unique.Key) - len(o.AfterWhen)
	for i := range Table {
		_, f := o.field(i)
		switch f.Kind() {
		case reflect.String:
			n += f.Len()
		case reflect.Slice:
			for _, s := range *pointer[[]string](f) {
				n += len(s)
			}
		case reflect.Map:
			for k, v := range *pointer[map[string]string](f) {
				n += len(k) + len(v)
			}
		}
	}
	return n
}

// Differences returns the nouns of the options in which o and other differ.
func (o *Values) Differences(other *Values) (nouns []string) {
	for i := range Table {
		row, f := o.field(i)
		if _, g := other.field(i); !reflect.DeepEqual(f.Interface(), g.Interface()) {
			nouns = append(nouns, row.Noun)
		}
	}
	return slices.Compact(nouns)
}
