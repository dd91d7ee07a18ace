package rtype

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"iter"
	"reflect"
	"sync"
	"unsafe"
)

// Package reflect cannot create named types, recursive types or types with methods. This file does,
// by writing the memory of a run-time type itself: the common fields (abiType), the fields of its
// kind, the uncommon part with the package and the number of methods, and then the methods.
//
// NewTypeBuilder allocates the type. One of SetFields, SetUnderlying and SetInterfaceMethods
// completes it, and SetMethods gives it methods, which take method entries until Release.

// The following types have the layouts of the types in internal/abi.

type abiType struct {
	Size       uintptr
	PtrBytes   uintptr
	Hash       uint32
	TFlag      uint8
	Align      uint8
	FieldAlign uint8
	Kind       uint8
	Equal      func(a, b unsafe.Pointer) bool
	GCData     *byte
	Str        int32
	PtrToThis  int32
}

const (
	// The bits of abiType.TFlag.
	flagUncommon      = 1 << 0
	flagExtraStar     = 1 << 1
	flagNamed         = 1 << 2
	flagRegularMemory = 1 << 3
	flagMaskOnDemand  = 1 << 4
	flagDirect        = 1 << 5
)

type abiStruct struct {
	abiType
	PkgPath *byte
	Fields  []abiField
}

type abiField struct {
	Name   *byte
	Typ    unsafe.Pointer
	Offset uintptr
}

type abiPointer struct {
	abiType
	Elem unsafe.Pointer
}

type abiArray struct {
	abiType
	Elem, Slice unsafe.Pointer
	Len         uintptr
}

type abiFunc struct {
	abiType
	In, Out uint16
}

type abiInterface struct {
	abiType
	PkgPath *byte
	Methods []abiImethod
}

type abiImethod struct{ Name, Typ int32 }

type abiUncommon struct {
	PkgPath int32
	Mcount  uint16 // number of methods
	Xcount  uint16 // number of exported methods
	Moff    uint32 // offset of the methods from this struct
	_       uint32
}

// abiMethod has the numbers of the name, of the type, and of the code for interface calls (Ifn) and
// for direct calls (Tfn).
type abiMethod struct{ Name, Mtyp, Ifn, Tfn int32 }

// Layout contains the properties of a type that must be known before the types of its components
// exist. Recursive types need this.
type Layout struct {
	Kind         reflect.Kind
	Size, Align  uintptr
	Pointers     []uintptr // offsets of the words with pointers, ascending
	Comparable   bool
	EqualAsBytes bool // two values are equal exactly if their bytes are equal
	Params       int  // for a function type: number of parameters and results
}

// Method is a method of a type.
type Method struct {
	Name string
	Type reflect.Type // without the receiver
	// Function values that implement an exported method; nil for others. A call through an
	// interface uses InterfaceCall, whose receiver is the data word of the interface. Other calls
	// use DirectCall, whose receiver is the value itself. If DirectCall is nil, they use
	// InterfaceCall, too.
	InterfaceCall, DirectCall Pointer
}

// Field is a field of a struct.
type Field struct {
	Name     string
	Tag      string
	Type     reflect.Type
	Offset   uintptr
	Embedded bool
	Exported bool
}

// InterfaceMethod is a method of an interface type.
type InterfaceMethod struct {
	Name string
	Type reflect.Type
}

// permanent keeps objects alive that the Go runtime only knows by number. Types are never freed.
var permanent struct {
	sync.Mutex
	all       []any
	hashCount uint32 // number of calls of typeHash
}

func keepForever(v any) {
	permanent.Lock()
	defer permanent.Unlock()
	permanent.all = append(permanent.all, v)
}

// The bits in the first byte of an abi.Name.
const (
	nameExported = 1 << 0
	nameHasTag   = 1 << 1
	nameEmbedded = 1 << 3
)

// encodeName returns a name in the encoding of abi.Name: a byte of flags, then the name and any
// tag, each after its length.
func encodeName(name, tag string, flags byte) *byte {
	b := append(binary.AppendUvarint([]byte{flags}, uint64(len(name))), name...)
	if tag != "" {
		b[0] |= nameHasTag
		b = append(binary.AppendUvarint(b, uint64(len(tag))), tag...)
	}
	return &b[0]
}

// plainName is encodeName without a tag and without flags.
func plainName(name string) *byte { return encodeName(name, "", 0) }

// flagIf returns the flag if the condition holds, and otherwise 0.
func flagIf(condition bool, flag byte) byte {
	if condition {
		return flag
	}
	return 0
}

// nameOff and typeOff register a name or a type with the Go runtime. They return the number by
// which a run-time type refers to it.
func nameOff(s string, exported bool) int32 {
	return addReflectOff(unsafe.Pointer(encodeName(s, "", flagIf(exported, nameExported))))
}

func typeOff(t reflect.Type) int32 { return addReflectOff(TypeOf(t)) }

// typeHash returns the hash for a new type. A counter makes it differ between types with the same
// text, and the golden-ratio factor spreads that counter over all bits.
func typeHash(s string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(s))
	permanent.Lock()
	defer permanent.Unlock()
	permanent.hashCount++
	return h.Sum32() ^ permanent.hashCount*0x9e3779b1
}

// TypeBuilder creates a run-time type. The address of the type exists from the beginning, so other
// types can refer to it before it is complete.
type TypeBuilder struct {
	typ, ptrType *abiType
	pkgPath      string
	equal        func(a, b unsafe.Pointer) bool // implements ==; nil until the type is complete
	entries      []int                          // method entries of the type
}

// NewTypeBuilder begins a type with the given layout. text is the result of reflect.Type.String;
// for a named type it contains the package and the name, such as "main.T". methods is the number of
// methods of the type, and ptrMethods the number of methods of the pointer type, which is created
// together with it.
func NewTypeBuilder(text, pkg string, named bool, layout Layout, methods, ptrMethods int) *TypeBuilder {
	tb := &TypeBuilder{pkgPath: pkg}
	tb.typ = (*abiType)(allocateType(headSize(layout.Kind), layout.Params, methods))
	tb.ptrType = (*abiType)(allocateType(headSize(reflect.Pointer), 0, ptrMethods))
	t := tb.typ
	t.Size, t.Align, t.FieldAlign, t.Kind = layout.Size, uint8(layout.Align), uint8(layout.Align), uint8(layout.Kind)
	t.TFlag = flagUncommon
	if named {
		t.TFlag |= flagNamed
	}
	if layout.EqualAsBytes {
		t.TFlag |= flagRegularMemory
	}
	t.Hash, t.Str = typeHash(text), nameOff(text, true)
	if n := len(layout.Pointers); n > 0 {
		t.PtrBytes = layout.Pointers[n-1] + wordSize
		t.GCData = pointerMask(layout.Pointers, t.PtrBytes)
	}
	if t.Size == wordSize && t.PtrBytes == wordSize { // a single pointer, which an interface holds directly
		t.TFlag |= flagDirect
	}
	tb.setPlaceholder(layout)
	if layout.Comparable {
		t.Equal = func(a, b unsafe.Pointer) bool { return tb.equal(a, b) }
	}
	// All pointer types are alike, so the pointer type begins as a copy of *int.
	ptrType := (*abiPointer)(unsafe.Pointer(tb.ptrType))
	ptrType.abiType = *(*abiType)(TypeOf(reflect.TypeFor[*int]()))
	ptrType.TFlag = ptrType.TFlag&(flagRegularMemory|flagDirect) | flagUncommon
	ptrType.Hash, ptrType.Str, ptrType.PtrToThis = typeHash("*"+text), nameOff("*"+text, true), 0
	ptrType.Elem = unsafe.Pointer(t)
	t.PtrToThis = addReflectOff(unsafe.Pointer(tb.ptrType))
	keepForever(tb)
	return tb
}

// pointerMask returns the bitmap for the garbage collector, with one bit for each word in the first
// size bytes of a value. The bits of the words at the offsets are set.
func pointerMask(offsets []uintptr, size uintptr) *byte {
	maskWords := (size/wordSize + 63) / 64 // the Go runtime reads whole words
	mask := make([]byte, maskWords*wordSize)
	for _, off := range offsets {
		word := off / wordSize
		mask[word/8] |= 1 << (word % 8)
	}
	return &mask[0]
}

// setPlaceholder gives an incomplete struct or array type components with the right pointers.
// Package reflect needs them to create a map or array type that contains it.
func (tb *TypeBuilder) setPlaceholder(layout Layout) {
	word := TypeOf(reflect.TypeFor[unsafe.Pointer]())
	var fields []abiField
	for _, off := range layout.Pointers {
		fields = append(fields, abiField{Name: plainName("_"), Typ: word, Offset: off})
	}
	switch layout.Kind {
	case reflect.Struct:
		(*abiStruct)(unsafe.Pointer(tb.typ)).Fields = fields
	case reflect.Array: // an array of one struct with these fields
		s := &abiStruct{abiType: *tb.typ, Fields: fields}
		s.Kind, s.TFlag = uint8(reflect.Struct), 0
		a := (*abiArray)(unsafe.Pointer(tb.typ))
		a.Elem, a.Len = unsafe.Pointer(s), 1
	}
}

// allocateType allocates memory for a run-time type and the data after it: the uncommon part, the
// types of parameters and results, and the methods.
func allocateType(head uintptr, params, methods int) unsafe.Pointer {
	word := reflect.TypeFor[unsafe.Pointer]()
	t := reflect.StructOf([]reflect.StructField{
		{Name: "Head", Type: headType(head, word)},
		{Name: "Uncommon", Type: reflect.TypeFor[abiUncommon]()},
		{Name: "Params", Type: reflect.ArrayOf(params, word)},
		{Name: "Methods", Type: reflect.ArrayOf(methods, reflect.TypeFor[abiMethod]())},
	})
	v := reflect.New(t)
	p := v.UnsafePointer()
	uncommon := (*abiUncommon)(unsafe.Add(p, head))
	uncommon.Moff = uint32(unsafe.Sizeof(abiUncommon{}) + uintptr(params)*wordSize) // where the methods begin
	keepForever(v.Interface())
	return p
}

// headType returns a type for the garbage collector that describes a run-time type of the given
// size. It treats every word after the common fields as a pointer. Some of them are numbers, but
// these are too small to be addresses.
func headType(head uintptr, word reflect.Type) reflect.Type {
	fields := []reflect.StructField{{Name: "Type", Type: reflect.TypeFor[abiType]()}}
	if n := (head - unsafe.Sizeof(abiType{})) / wordSize; n > 0 {
		fields = append(fields, reflect.StructField{Name: "Rest", Type: reflect.ArrayOf(int(n), word)})
	}
	return reflect.StructOf(fields)
}

// Type returns the type, which may be incomplete.
func (tb *TypeBuilder) Type() reflect.Type { return Reflect(Type(tb.typ)) }

// PointerType returns the type of pointers to the type.
func (tb *TypeBuilder) PointerType() reflect.Type { return Reflect(Type(tb.ptrType)) }

// SetFields completes a struct type.
func (tb *TypeBuilder) SetFields(fields []Field) {
	s := (*abiStruct)(unsafe.Pointer(tb.typ))
	s.Fields = nil // drop the placeholder
	s.PkgPath = plainName(tb.pkgPath)
	for _, field := range fields {
		_ = typeOff(field.Type) // the Go runtime then keeps the type alive
		name := encodeName(field.Name, field.Tag, flagIf(field.Exported, nameExported)|flagIf(field.Embedded, nameEmbedded))
		s.Fields = append(s.Fields, abiField{Name: name, Typ: TypeOf(field.Type), Offset: field.Offset})
	}
	var compared []Field
	for _, field := range fields {
		if field.Name != "_" {
			compared = append(compared, field)
		}
	}
	tb.equal = func(a, b unsafe.Pointer) bool {
		for i := range compared {
			field := &compared[i]
			if !Equal(TypeOf(field.Type), unsafe.Add(a, field.Offset), unsafe.Add(b, field.Offset)) {
				return false
			}
		}
		return true
	}
}

// SetUnderlying completes a named type that is neither a struct nor an interface with methods.
func (tb *TypeBuilder) SetUnderlying(under reflect.Type) {
	source := TypeOf(under)
	tb.equal = (*abiType)(source).Equal
	head := headSize(under.Kind())
	switch under.Kind() {
	case reflect.Interface:
		to, from := (*abiInterface)(unsafe.Pointer(tb.typ)), (*abiInterface)(source)
		to.PkgPath, to.Methods = from.PkgPath, from.Methods
	case reflect.Func:
		to, from := (*abiFunc)(unsafe.Pointer(tb.typ)), (*abiFunc)(source)
		to.In, to.Out = from.In, from.Out
		// The types of the parameters and results follow the uncommon part.
		offset := head + unsafe.Sizeof(abiUncommon{})
		for _, list := range []iter.Seq[reflect.Type]{under.Ins(), under.Outs()} {
			for t := range list {
				*(*unsafe.Pointer)(unsafe.Add(unsafe.Pointer(tb.typ), offset)) = TypeOf(t)
				offset += wordSize
			}
		}
	default: // copy the words that are specific to the kind
		for off := unsafe.Sizeof(abiType{}); off < head; off += wordSize {
			*(*unsafe.Pointer)(unsafe.Add(unsafe.Pointer(tb.typ), off)) = *(*unsafe.Pointer)(unsafe.Add(source, off))
		}
	}
}

// errNoMethodEntries is returned if all method entries of the process are in use.
var errNoMethodEntries = errors.New("this farm process cannot create more types with methods; use fewer types with methods, or restart the node")

// SetMethods sets the methods of the type or, if ptr is true, of the pointer type. They must be
// sorted by name, and their number must be the one that NewTypeBuilder received.
func (tb *TypeBuilder) SetMethods(ptr bool, methods []Method) error {
	t, head := tb.typ, headSize(reflect.Kind(tb.typ.Kind))
	if ptr {
		t, head = tb.ptrType, headSize(reflect.Pointer)
	}
	uncommon := (*abiUncommon)(unsafe.Add(unsafe.Pointer(t), head))
	uncommon.PkgPath = nameOff(tb.pkgPath, false)
	if len(methods) == 0 {
		return nil
	}
	list := unsafe.Slice((*abiMethod)(unsafe.Add(unsafe.Pointer(uncommon), uncommon.Moff)), len(methods))
	const noCode = -1
	exported := 0
	for i, method := range methods {
		encoded := abiMethod{Mtyp: typeOff(method.Type), Ifn: noCode, Tfn: noCode}
		encoded.Name = nameOff(method.Name, method.InterfaceCall != nil)
		if method.InterfaceCall != nil {
			exported++
			ifn, err := tb.takeEntry(method.InterfaceCall)
			if err != nil {
				return err
			}
			encoded.Ifn, encoded.Tfn = ifn, ifn
			if method.DirectCall != nil {
				if encoded.Tfn, err = tb.takeEntry(method.DirectCall); err != nil {
					return err
				}
			}
		}
		list[i] = encoded
	}
	uncommon.Mcount, uncommon.Xcount = uint16(len(methods)), uint16(exported)
	return nil
}

// NewInterfaceBuilder begins an interface type.
func NewInterfaceBuilder(text, pkg string, named bool) *TypeBuilder {
	layout := Layout{Kind: reflect.Interface, Size: 2 * wordSize, Align: wordSize, Pointers: []uintptr{0, wordSize}, Comparable: true}
	return NewTypeBuilder(text, pkg, named, layout, 0, 0)
}

// SetInterfaceMethods completes an interface type. The methods must be sorted by name.
func (tb *TypeBuilder) SetInterfaceMethods(methods []InterfaceMethod, exported func(string) bool) {
	t := (*abiInterface)(unsafe.Pointer(tb.typ))
	t.PkgPath = plainName(tb.pkgPath)
	for _, m := range methods {
		t.Methods = append(t.Methods, abiImethod{Name: nameOff(m.Name, exported(m.Name)), Typ: typeOff(m.Type)})
	}
	// All interfaces with methods share one function for ==, and all empty interfaces another.
	like := reflect.TypeFor[interface{ M() }]()
	if len(methods) == 0 {
		like = reflect.TypeFor[any]()
	}
	tb.equal = (*abiType)(TypeOf(like)).Equal
	tb.typ.TFlag &^= flagRegularMemory
}

// methodFuncs contains the function value for each method entry. The machine code of an entry finds
// it by the number of the entry.
var methodFuncs [maxMethodEntries]unsafe.Pointer

const maxMethodEntries = 4096

// methodEntries records which method entries are in use: those below highWater, except the ones in
// free.
var methodEntries struct {
	sync.Mutex
	highWater int
	free      []int
}

// FreeMethodEntries returns the number of unused method entries.
func FreeMethodEntries() int {
	methodEntries.Lock()
	defer methodEntries.Unlock()
	return maxMethodEntries - methodEntries.highWater + len(methodEntries.free)
}

// takeEntry assigns a function value to an unused method entry. It returns the number by which the
// Go runtime finds the machine code of the entry.
func (tb *TypeBuilder) takeEntry(fn Pointer) (int32, error) {
	methodEntries.Lock()
	defer methodEntries.Unlock()
	if err := checkProcessor(); err != nil {
		return 0, err
	}
	var i int
	switch n := len(methodEntries.free); {
	case n > 0:
		i = methodEntries.free[n-1]
		methodEntries.free = methodEntries.free[:n-1]
	case methodEntries.highWater == maxMethodEntries:
		return 0, errNoMethodEntries
	default:
		i = methodEntries.highWater
		methodEntries.highWater++
	}
	methodFuncs[i] = fn
	tb.entries = append(tb.entries, i)
	return addReflectOff(codePointer(firstEntry() + entrySize*uintptr(i))), nil
}

// entrySize is the distance between method entries, in bytes.
const entrySize = 16

// Release frees the method entries of the type and the functions behind them. The type continues to
// exist, but nobody may have a value of it.
func (tb *TypeBuilder) Release() {
	methodEntries.Lock()
	defer methodEntries.Unlock()
	for _, i := range tb.entries {
		methodFuncs[i] = releasedMethod
	}
	methodEntries.free = append(methodEntries.free, tb.entries...)
	tb.entries = nil
}

// releasedMethod is the function value of entries that were released and not used again.
var releasedMethod = PointerWord(reflect.ValueOf(func() { panic("rtype: call of a method whose type was released") }))

// codePointer returns the address of machine code as a pointer. The garbage collector ignores it.
func codePointer(pc uintptr) unsafe.Pointer { return *(*unsafe.Pointer)(unsafe.Pointer(&pc)) }
