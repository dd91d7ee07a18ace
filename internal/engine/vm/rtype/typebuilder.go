package rtype

import (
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
	Mcount  uint16
	Xcount  uint16
	Moff    uint32
	_       uint32
}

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
	all  []any
	hash uint32
}

func keepForever(v any) {
	permanent.Lock()
	defer permanent.Unlock()
	permanent.all = append(permanent.all, v)
}

// encodeName returns a name in the encoding of abi.Name: a byte of flags, then the name and any
// tag, each after its length.
func encodeName(s, tag string, exported, embedded bool) *byte {
	b := []byte{0}
	if exported {
		b[0] |= 1
	}
	if embedded {
		b[0] |= 8
	}
	b = append(uvarint(b, len(s)), s...)
	if tag != "" {
		b[0] |= 2
		b = append(uvarint(b, len(tag)), tag...)
	}
	return &b[0]
}

func uvarint(b []byte, n int) []byte {
	for ; n >= 128; n >>= 7 {
		b = append(b, byte(n)|128)
	}
	return append(b, byte(n))
}

// nameOff and typeOff register a name or a type with the Go runtime. They return the number by
// which a run-time type refers to it.
func nameOff(s string, exported bool) int32 {
	return addReflectOff(unsafe.Pointer(encodeName(s, "", exported, false)))
}

func typeOff(t reflect.Type) int32 { return addReflectOff(TypeOf(t)) }

func typeHash(s string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(s))
	permanent.Lock()
	defer permanent.Unlock()
	permanent.hash++
	return h.Sum32() ^ permanent.hash*0x9e3779b1
}

// TypeBuilder creates a run-time type. The address of the type exists from the beginning, so other
// types can refer to it before it is complete.
type TypeBuilder struct {
	typ, ptrType *abiType
	pkgPath      string
	equal        func(a, b unsafe.Pointer) bool
	entries      []int // method entries of the type
}

// NewTypeBuilder begins a type with the given layout. text is the result of reflect.Type.String;
// for a named type it contains the package and the name, such as "main.T". methods is the number of
// methods of the type, and ptrMethods the number of methods of the pointer type, which is created
// together with it.
func NewTypeBuilder(text, pkg string, named bool, l Layout, methods, ptrMethods int) *TypeBuilder {
	f := &TypeBuilder{pkgPath: pkg}
	f.typ = (*abiType)(allocateType(headSize(l.Kind), l.Params, methods))
	f.ptrType = (*abiType)(allocateType(headSize(reflect.Pointer), 0, ptrMethods))
	t := f.typ
	t.Size, t.Align, t.FieldAlign, t.Kind = l.Size, uint8(l.Align), uint8(l.Align), uint8(l.Kind)
	t.TFlag = flagUncommon
	if named {
		t.TFlag |= flagNamed
	}
	if l.EqualAsBytes {
		t.TFlag |= flagRegularMemory
	}
	t.Hash, t.Str = typeHash(text), nameOff(text, true)
	if n := len(l.Pointers); n > 0 {
		t.PtrBytes = l.Pointers[n-1] + 8
		mask := make([]byte, (t.PtrBytes/8+63)/64*8) // the Go runtime reads whole words
		for _, off := range l.Pointers {
			mask[off/64] |= 1 << (off / 8 % 8) // one bit for each word
		}
		t.GCData = &mask[0]
	}
	if t.Size == 8 && t.PtrBytes == 8 { // a single pointer, which an interface holds directly
		t.TFlag |= flagDirect
	}
	f.setPlaceholder(l)
	if l.Comparable {
		t.Equal = func(a, b unsafe.Pointer) bool { return f.equal(a, b) }
	}
	p := (*abiPointer)(unsafe.Pointer(f.ptrType))
	p.abiType = *(*abiType)(TypeOf(reflect.TypeFor[*int]()))
	p.TFlag = p.TFlag&(flagRegularMemory|flagDirect) | flagUncommon
	p.Hash, p.Str, p.PtrToThis = typeHash("*"+text), nameOff("*"+text, true), 0
	p.Elem = unsafe.Pointer(t)
	t.PtrToThis = addReflectOff(unsafe.Pointer(f.ptrType))
	keepForever(f)
	return f
}

// setPlaceholder gives an incomplete struct or array type components with the right pointers.
// Package reflect needs them to create a map or array type that contains it.
func (f *TypeBuilder) setPlaceholder(l Layout) {
	word := TypeOf(reflect.TypeFor[unsafe.Pointer]())
	var fields []abiField
	for _, off := range l.Pointers {
		fields = append(fields, abiField{encodeName("_", "", false, false), word, off})
	}
	switch l.Kind {
	case reflect.Struct:
		(*abiStruct)(unsafe.Pointer(f.typ)).Fields = fields
	case reflect.Array:
		s := &abiStruct{abiType: *f.typ, Fields: fields}
		s.Kind, s.TFlag = uint8(reflect.Struct), 0
		a := (*abiArray)(unsafe.Pointer(f.typ))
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
	u := (*abiUncommon)(unsafe.Add(p, head))
	u.Moff = uint32(unsafe.Sizeof(abiUncommon{}) + uintptr(params)*8)
	keepForever(v.Interface())
	return p
}

// headType returns a type for the garbage collector that describes a run-time type of the given
// size. It treats every word after the common fields as a pointer. Some of them are numbers, but
// these are too small to be addresses.
func headType(head uintptr, word reflect.Type) reflect.Type {
	fields := []reflect.StructField{{Name: "Type", Type: reflect.TypeFor[abiType]()}}
	if n := (head - unsafe.Sizeof(abiType{})) / 8; n > 0 {
		fields = append(fields, reflect.StructField{Name: "Rest", Type: reflect.ArrayOf(int(n), word)})
	}
	return reflect.StructOf(fields)
}

// Type returns the type, which may be incomplete.
func (f *TypeBuilder) Type() reflect.Type { return Reflect(Type(f.typ)) }

// PointerType returns the type of pointers to the type.
func (f *TypeBuilder) PointerType() reflect.Type { return Reflect(Type(f.ptrType)) }

// SetFields completes a struct type.
func (f *TypeBuilder) SetFields(fields []Field) {
	s := (*abiStruct)(unsafe.Pointer(f.typ))
	s.Fields = nil
	s.PkgPath = encodeName(f.pkgPath, "", false, false)
	for _, x := range fields {
		_ = typeOff(x.Type)
		s.Fields = append(s.Fields, abiField{encodeName(x.Name, x.Tag, x.Exported, x.Embedded), TypeOf(x.Type), x.Offset})
	}
	var compared []Field
	for _, x := range fields {
		if x.Name != "_" {
			compared = append(compared, x)
		}
	}
	f.equal = func(a, b unsafe.Pointer) bool {
		for i := range compared {
			x := &compared[i]
			if !Equal(TypeOf(x.Type), unsafe.Add(a, x.Offset), unsafe.Add(b, x.Offset)) {
				return false
			}
		}
		return true
	}
}

// SetUnderlying completes a named type that is neither a struct nor an interface with methods.
func (f *TypeBuilder) SetUnderlying(under reflect.Type) {
	u := TypeOf(under)
	f.equal = (*abiType)(u).Equal
	head := headSize(under.Kind())
	switch under.Kind() {
	case reflect.Interface:
		to, from := (*abiInterface)(unsafe.Pointer(f.typ)), (*abiInterface)(u)
		to.PkgPath, to.Methods = from.PkgPath, from.Methods
	case reflect.Func:
		to, from := (*abiFunc)(unsafe.Pointer(f.typ)), (*abiFunc)(u)
		to.In, to.Out = from.In, from.Out
		at := head + unsafe.Sizeof(abiUncommon{})
		for _, list := range []iter.Seq[reflect.Type]{under.Ins(), under.Outs()} {
			for t := range list {
				*(*unsafe.Pointer)(unsafe.Add(unsafe.Pointer(f.typ), at)) = TypeOf(t)
				at += 8
			}
		}
	default:
		for off := unsafe.Sizeof(abiType{}); off < head; off += 8 {
			*(*unsafe.Pointer)(unsafe.Add(unsafe.Pointer(f.typ), off)) = *(*unsafe.Pointer)(unsafe.Add(u, off))
		}
	}
}

// errNoMethodEntries is returned if all method entries of the process are in use.
var errNoMethodEntries = errors.New("this farm process cannot create more types with methods; use fewer types with methods, or restart the node")

// SetMethods sets the methods of the type or, if ptr is true, of the pointer type. They must be
// sorted by name, and their number must be the one that NewTypeBuilder received.
func (f *TypeBuilder) SetMethods(ptr bool, methods []Method) error {
	t, head := f.typ, headSize(reflect.Kind(f.typ.Kind))
	if ptr {
		t, head = f.ptrType, headSize(reflect.Pointer)
	}
	u := (*abiUncommon)(unsafe.Add(unsafe.Pointer(t), head))
	u.PkgPath = nameOff(f.pkgPath, false)
	if len(methods) == 0 {
		return nil
	}
	list := unsafe.Slice((*abiMethod)(unsafe.Add(unsafe.Pointer(u), u.Moff)), len(methods))
	x := 0 // exported methods
	for i, m := range methods {
		a := abiMethod{Mtyp: typeOff(m.Type), Ifn: -1, Tfn: -1} // -1: the method has no code
		a.Name = nameOff(m.Name, m.InterfaceCall != nil)
		if m.InterfaceCall != nil {
			x++
			ifn, err := f.takeEntry(m.InterfaceCall)
			if err != nil {
				return err
			}
			a.Ifn, a.Tfn = ifn, ifn
			if m.DirectCall != nil {
				if a.Tfn, err = f.takeEntry(m.DirectCall); err != nil {
					return err
				}
			}
		}
		list[i] = a
	}
	u.Mcount, u.Xcount = uint16(len(methods)), uint16(x)
	return nil
}

// NewInterfaceBuilder begins an interface type.
func NewInterfaceBuilder(text, pkg string, named bool) *TypeBuilder {
	return NewTypeBuilder(text, pkg, named, Layout{Kind: reflect.Interface, Size: 16, Align: 8, Pointers: []uintptr{0, 8}, Comparable: true}, 0, 0)
}

// SetInterfaceMethods completes an interface type. The methods must be sorted by name.
func (f *TypeBuilder) SetInterfaceMethods(methods []InterfaceMethod, exported func(string) bool) {
	t := (*abiInterface)(unsafe.Pointer(f.typ))
	t.PkgPath = encodeName(f.pkgPath, "", false, false)
	for _, m := range methods {
		t.Methods = append(t.Methods, abiImethod{nameOff(m.Name, exported(m.Name)), typeOff(m.Type)})
	}
	like := reflect.TypeFor[interface{ M() }]()
	if len(methods) == 0 {
		like = reflect.TypeFor[any]()
	}
	f.equal = (*abiType)(TypeOf(like)).Equal
	f.typ.TFlag &^= flagRegularMemory
}

// methodFuncs contains the function value for each method entry. The machine code of an entry finds
// it by the number of the entry.
var methodFuncs [maxMethodEntries]unsafe.Pointer

const maxMethodEntries = 4096

// methodEntries records which method entries are in use: those below n, except the ones in free.
var methodEntries struct {
	sync.Mutex
	n    int
	free []int
}

// FreeMethodEntries returns the number of unused method entries.
func FreeMethodEntries() int {
	methodEntries.Lock()
	defer methodEntries.Unlock()
	return maxMethodEntries - methodEntries.n + len(methodEntries.free)
}

// takeEntry assigns a function value to an unused method entry. It returns the number by which the
// Go runtime finds the machine code of the entry.
func (f *TypeBuilder) takeEntry(fn Pointer) (int32, error) {
	methodEntries.Lock()
	defer methodEntries.Unlock()
	if err := checkProcessor(); err != nil {
		return 0, err
	}
	i := methodEntries.n
	if n := len(methodEntries.free); n > 0 {
		i, methodEntries.free = methodEntries.free[n-1], methodEntries.free[:n-1]
	} else {
		methodEntries.n++
		if i == maxMethodEntries {
			methodEntries.n--
			return 0, errNoMethodEntries
		}
	}
	methodFuncs[i] = fn
	f.entries = append(f.entries, i)
	return addReflectOff(codePointer(firstEntry() + entrySize*uintptr(i))), nil
}

// entrySize is the distance between method entries, in bytes.
const entrySize = 16

// Release frees the method entries of the type and the functions behind them. The type continues to
// exist, but nobody may have a value of it.
func (f *TypeBuilder) Release() {
	methodEntries.Lock()
	defer methodEntries.Unlock()
	for _, i := range f.entries {
		methodFuncs[i] = releasedMethod
	}
	methodEntries.free = append(methodEntries.free, f.entries...)
	f.entries = nil
}

// releasedMethod is the function value of entries that were released and not used again.
var releasedMethod = PointerWord(reflect.ValueOf(func() { panic("rtype: call of a method whose type was released") }))

// codePointer returns the address of machine code as a pointer. The garbage collector ignores it.
func codePointer(pc uintptr) unsafe.Pointer { return *(*unsafe.Pointer)(unsafe.Pointer(&pc)) }
