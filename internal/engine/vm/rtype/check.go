package rtype

import (
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"sync"
	"unsafe"
)

// This file tests at run time that Go lays out its types and values as this package assumes. Each
// function whose name ends in Hold compares one assumption with samples that the compiler has made.

// Supported returns an error if the VM does not support this processor, or the Go version that
// built this program.
func Supported() error {
	if err := checkProcessor(); err != nil {
		return err
	}
	return checkGoVersion()
}

func checkProcessor() error {
	if firstEntry() == 0 {
		return fmt.Errorf("farm's virtual machine does not support %s processors; use --engine yaegi", runtime.GOARCH)
	}
	return nil
}

var checkGoVersion = sync.OnceValue(func() error { return checkAssumptions(assumptions) })

// assumption is a property of the Go runtime on which this package relies.
type assumption struct {
	subject string
	holds   func() bool
}

// assumptions begins with those whose checks only read memory. Each check relies on the earlier
// ones.
var assumptions = []assumption{
	{"the fields of run-time types", commonFieldsHold},
	{"the flags of run-time types", flagsHold},
	{"the sizes of run-time types", sizesHold},
	{"the components of run-time types", componentsHold},
	{"interface values", interfacesHold},
	{"function values", funcValuesHold},
	{"the registers of calls", callsHold},
	{"the registers of callbacks", entriesHold},
	{"run-time errors", errorsHold},
	{"maps and slices", containersHold},
	{"types with methods", builtTypesHold},
}

// checkAssumptions returns an error for the first assumption that does not hold.
func checkAssumptions(list []assumption) error {
	// A wrong assumption may read a bad address, which must panic and not end the process.
	previous := debug.SetPanicOnFault(true)
	defer debug.SetPanicOnFault(previous)
	for _, a := range list {
		if !holdsWithoutPanic(a) {
			return fmt.Errorf("this worker was built with %s, in which %s differ from those that farm's virtual machine knows; "+
				"build farm with Go 1.27 (GOTOOLCHAIN=go1.27.5), or install a newer farm", runtime.Version(), a.subject)
		}
	}
	return nil
}

func holdsWithoutPanic(a assumption) (ok bool) {
	defer func() { ok = recover() == nil && ok }()
	return a.holds()
}

// Types that the compiler has made, one of each kind.
type (
	sampleInt       int
	sampleArray     [3]string
	sampleChan      chan int
	sampleFunc      func(int, string) bool
	sampleInterface interface{ Call() }
	sampleMap       map[string]int
	samplePointer   *int
	sampleSlice     []int
	sampleStruct    struct {
		N             int
		*sampleStruct `k:"v"` //nolint:unused // the check reads its description
	}
)

func abiOf[T any]() *abiType { return (*abiType)(TypeOf(reflect.TypeFor[T]())) }

// maxHeadSize limits the search for the end of a run-time type, in bytes.
const maxHeadSize = 512

// headSizes returns the size of the run-time type for each kind that has more than the common
// fields, in bytes. It measures them in the sample types. Each is followed by its uncommon part
// (abi.UncommonType, with the package and the methods), which has the same content in all samples,
// so the search looks for that content. The size is 0 if it is not found.
var headSizes = sync.OnceValue(func() map[reflect.Kind]uintptr {
	want := (*abiUncommon)(unsafe.Add(unsafe.Pointer(abiOf[sampleInt]()), unsafe.Sizeof(abiType{})))
	sizes := map[reflect.Kind]uintptr{}
	for _, t := range []reflect.Type{
		reflect.TypeFor[sampleArray](), reflect.TypeFor[sampleChan](), reflect.TypeFor[sampleFunc](), reflect.TypeFor[sampleInterface](),
		reflect.TypeFor[sampleMap](), reflect.TypeFor[samplePointer](), reflect.TypeFor[sampleSlice](), reflect.TypeFor[sampleStruct](),
	} {
		sizes[t.Kind()] = 0
		for off := unsafe.Sizeof(abiType{}); off < maxHeadSize && sizes[t.Kind()] == 0; off += wordSize {
			if u := (*abiUncommon)(unsafe.Add(TypeOf(t), off)); u.PkgPath == want.PkgPath && u.Mcount == 0 && u.Xcount == 0 {
				sizes[t.Kind()] = off
			}
		}
	}
	return sizes
})

// headSize returns the offset of the uncommon part in a run-time type of the kind.
func headSize(k reflect.Kind) uintptr {
	if size, ok := headSizes()[k]; ok {
		return size
	}
	return unsafe.Sizeof(abiType{})
}

// sameFields reports whether the fields of two struct types have the same offsets and sizes.
func sameFields(a, b reflect.Type) bool {
	same := a.NumField() == b.NumField()
	for i := 0; same && i < a.NumField(); i++ {
		same = a.Field(i).Offset == b.Field(i).Offset && a.Field(i).Type.Size() == b.Field(i).Type.Size()
	}
	return same
}

// commonFieldsHold compares abiType with abi.Type, the first field of the struct behind a
// reflect.Type. In GCData, each bit marks a word with a pointer: the second word of the sample.
func commonFieldsHold() bool {
	t := abiOf[sampleStruct]()
	realABIType := reflect.TypeOf(reflect.TypeFor[int]()).Elem().Field(0).Type
	return sameFields(reflect.TypeFor[abiType](), realABIType) &&
		t.Size == 2*wordSize && t.PtrBytes == 2*wordSize && t.Align == wordSize && t.Kind == uint8(reflect.Struct) && *t.GCData == 0b10
}

func flagsHold() bool {
	const named = flagUncommon | flagNamed
	flags := func(t *abiType) uint8 { return t.TFlag &^ flagExtraStar }
	return flags(abiOf[sampleInt]()) == named|flagRegularMemory &&
		flags(abiOf[sampleSlice]()) == named &&
		flags(abiOf[sampleMap]()) == named|flagDirect &&
		flags(abiOf[struct{ p *int }]())&^flagUncommon == flagRegularMemory|flagDirect
}

// sizesHold checks that all sizes were measured, and that they match the structs of this package.
// The other kinds have no struct here, because SetUnderlying copies their words.
func sizesHold() bool {
	for _, size := range headSizes() {
		if size == 0 {
			return false
		}
	}
	return headSize(reflect.Struct) == unsafe.Sizeof(abiStruct{}) && headSize(reflect.Array) == unsafe.Sizeof(abiArray{}) &&
		headSize(reflect.Interface) == unsafe.Sizeof(abiInterface{}) && headSize(reflect.Pointer) == unsafe.Sizeof(abiPointer{}) &&
		headSize(reflect.Func) == unsafe.Sizeof(abiFunc{})
}

// componentsHold checks where run-time types keep their fields, elements, methods and parameters.
func componentsHold() bool {
	structType := (*abiStruct)(unsafe.Pointer(abiOf[sampleStruct]()))
	arrayType := (*abiArray)(unsafe.Pointer(abiOf[sampleArray]()))
	funcType := (*abiFunc)(unsafe.Pointer(abiOf[sampleFunc]()))
	ifaceType := (*abiInterface)(unsafe.Pointer(abiOf[sampleInterface]()))
	params := (*[3]*abiType)(unsafe.Add(unsafe.Pointer(funcType), unsafe.Sizeof(*funcType)+unsafe.Sizeof(abiUncommon{})))
	// A byte of flags, then the name and the tag, each after a byte with its length.
	const nameBytes = 2 + len("sampleStruct") + 1 + len(`k:"v"`)
	return len(structType.Fields) == 2 && structType.Fields[1].Offset == wordSize && structType.Fields[0].Typ == unsafe.Pointer(abiOf[int]()) &&
		unsafe.String(structType.Fields[1].Name, nameBytes) == unsafe.String(encodeName("sampleStruct", `k:"v"`, nameEmbedded), nameBytes) &&
		arrayType.Len == 3 && arrayType.Elem == unsafe.Pointer(abiOf[string]()) && len(ifaceType.Methods) == 1 &&
		funcType.In == 2 && funcType.Out == 1 && *params == [3]*abiType{abiOf[int](), abiOf[string](), abiOf[bool]()}
}

func interfacesHold() bool {
	tab := words[sampleInterface](sampleReceiver(0))[0]
	receiver := TypeOf(reflect.TypeFor[sampleReceiver]())
	return ItabType(tab) == receiver && ItabType(Itab(TypeOf(reflect.TypeFor[sampleInterface]()), receiver)) == receiver
}

// echoCaller is the body of a function value that returns its first argument.
type echoCaller struct{}

func (echoCaller) CallFromGo(_ *Func, in []reflect.Value) []reflect.Value { return in[:1] }

func funcValuesHold() bool {
	t := reflect.TypeFor[func(string, float64) string]()
	maker := NewFuncMaker(t)
	if maker.head.code != makeFuncCode || maker.head.typ != TypeOf(t) {
		return false
	}
	f := maker.Make(echoCaller{}, nil, nil)
	p := f.Value()
	native := *As[func(string, float64) string](PointerTo(&p))
	return FuncOf(p) == f && native("a", 1) == "a" && GoroutineID() != 0
}

// errorsHold checks that the imitated errors of the Go runtime have its layouts and its texts.
func errorsHold() bool {
	if !sameFields(reflect.TypeFor[assertionError](), reflect.TypeFor[runtime.TypeAssertionError]()) ||
		!sameFields(reflect.TypeFor[boundsError](), boundsErrorType()) {
		return false
	}
	assertion := AssertionError(TypeOf(reflect.TypeFor[any]()), TypeOf(reflect.TypeFor[int]()), TypeOf(reflect.TypeFor[string]()), "")
	return assertion.Error() == "interface conversion: interface {} is int, not string" &&
		BoundsError(5, true, 3, BoundsSlice3C).Error() == "runtime error: slice bounds out of range [5:3:]"
}

// containersHold calls the functions of the Go runtime for maps and slices, from linkname.go.
func containersHold() bool {
	type elem [MaxInlineMapElem]byte
	numbers, texts := map[uint64]elem{}, map[string]elem{}
	numberMap, textMap := reflect.ValueOf(numbers), reflect.ValueOf(texts)
	*As[elem](MapInsert64(TypeOf(numberMap.Type()), PointerWord(numberMap), 7)) = elem{1}
	*As[elem](MapInsertStr(TypeOf(textMap.Type()), PointerWord(textMap), "a")) = elem{2}
	list := []int{3}
	grown, capacity := Grow(TypeOf(reflect.TypeFor[int]()), SliceData(list), 1, 1, 2)
	return numbers[7] == elem{1} && texts["a"] == elem{2} && MapLen(PointerWord(numberMap)) == 1 &&
		*As[elem](MapAccess64(TypeOf(numberMap.Type()), PointerWord(numberMap), 7)) == elem{1} && MapAccessStr(TypeOf(textMap.Type()), PointerWord(textMap), "b") == nil &&
		*As[int](grown) == 3 && capacity >= 3
}

// builtTypesHold builds a map type with a method, and uses both.
func builtTypesHold() bool {
	const named, methods, ptrMethods = true, 1, 0
	layout := Layout{Kind: reflect.Map, Size: wordSize, Align: wordSize, Pointers: []uintptr{0}}
	b := NewTypeBuilder("main.M", "main", named, layout, methods, ptrMethods)
	defer b.Release()
	b.SetUnderlying(reflect.TypeFor[map[string]int]())
	self := NewFuncMaker(reflect.TypeFor[func(map[string]int) map[string]int]()).Make(echoCaller{}, nil, nil)
	method := Method{Name: "Self", Type: reflect.TypeFor[func() map[string]int](), InterfaceCall: self.Value()}
	if b.SetMethods(false, []Method{method}) != nil {
		return false
	}
	m := reflect.MakeMap(b.Type())
	m.SetMapIndex(reflect.ValueOf("a"), reflect.ValueOf(1))
	v, ok := m.Interface().(interface{ Self() map[string]int })
	return ok && v.Self()["a"] == 1 && b.Type().PkgPath() == "main" && b.Type().Name() == "M"
}
