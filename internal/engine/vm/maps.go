package vm

import (
	"go/token"
	"go/types"
	"reflect"
	"unicode/utf8"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles the operations on maps, and range statements over maps and strings. They call
// the Go runtime's own map functions. Once a run has several goroutines (run.mapUses is not nil),
// each operation registers itself with beginMapUse, whose second argument is true for a write. That
// function detects concurrent writes before the runtime would end the process.

// mapType contains what the operations on maps need to know about a map type.
type mapType struct {
	runtimeType  rtype.Type
	key, elem    *vmType
	keyKind      keyKind
	elemIs64Bits bool // each element has 64 bits without pointers
}

// keyKind selects the function of the Go runtime that finds a key.
type keyKind uint8

const (
	keyOther keyKind = iota
	key64            // integer of 64 bits
	keyStr
)

func (f *funcCompiler) mapType(t types.Type) *mapType {
	m := t.Underlying().(*types.Map)
	mt := &mapType{runtimeType: f.typeOf(t).runtimeType, key: f.typeOf(m.Key()), elem: f.typeOf(m.Elem())}
	b, ok := m.Key().Underlying().(*types.Basic)
	switch {
	case !ok || sizes.Sizeof(m.Elem()) > rtype.MaxInlineMapElem: // keyOther
	case b.Info()&types.IsString != 0:
		mt.keyKind = keyStr
	case b.Info()&types.IsInteger != 0 && sizes.Sizeof(b) == 8:
		mt.keyKind = key64
	}
	mt.elemIs64Bits = onlyScalarKind(mt.elem) == scalar64
	return mt
}

// lookup returns the address of the element for a key in registers, or nil if there is none.
func (mt *mapType) lookup(t *thread, m, pregs, nregs rtype.Pointer, key regs) rtype.Pointer {
	switch mt.keyKind {
	case key64:
		return rtype.MapAccess64(mt.runtimeType, m, *rtype.At[uint64](nregs, key.num*8))
	case keyStr:
		return rtype.MapAccessStr(mt.runtimeType, m, stringAt(pregs, nregs, key))
	}
	return rtype.MapAccess(mt.runtimeType, m, t.operandMemory(mt.key.shape, pregs, nregs, key, 0))
}

// assignSlot returns the address of the element for a key in registers, and adds the key if
// necessary. The caller must set the element immediately. The key kind must not be keyOther.
func (mt *mapType) assignSlot(m, pregs, nregs rtype.Pointer, key regs) rtype.Pointer {
	if mt.keyKind == key64 {
		return rtype.MapInsert64(mt.runtimeType, m, *rtype.At[uint64](nregs, key.num*8))
	}
	return rtype.MapInsertStr(mt.runtimeType, m, stringAt(pregs, nregs, key))
}

// operandMemory returns an address at which a value in registers can be read as memory. A string is
// copied to one of the thread's two scratch slots, which the last parameter selects. The address is
// valid until the next call with the same slot.
func (t *thread) operandMemory(s *shape, pregs, nregs rtype.Pointer, at regs, which int) rtype.Pointer {
	if s.boxed {
		return *rtype.At[rtype.Pointer](pregs, at.ptr*8)
	}
	if len(s.scalars) == 1 && s.scalars[0].offset == 0 {
		switch k := s.scalars[0].kind; {
		case k == scalarStr:
			t.stringOperands[which] = stringAtOffsets(pregs, nregs, at.ptr*8, at.num*8)
			return rtype.PointerTo(&t.stringOperands[which])
		case k == scalarPtr || k == scalarIface:
			return rtype.Add(pregs, int(at.ptr)*8)
		case k.isNumber():
			return rtype.Add(nregs, int(at.num)*8)
		}
	}
	if s.isWords() {
		return rtype.Add(nregs, int(at.num)*8)
	}
	p := rtype.New(s.runtimeType)
	s.store(p, rtype.Add(pregs, int(at.ptr)*8), rtype.Add(nregs, int(at.num)*8))
	return p
}

func (f *funcCompiler) compileMakeMap(x *ssa.MakeMap) {
	mt := f.mapType(x.Type())
	dst := f.resultOf(x)
	n := int32(-1) // byte offset of the register with the size hint, or -1
	if x.Reserve != nil {
		n = f.operand(x.Reserve).num * 8
	}
	rt := rtype.Reflect(mt.runtimeType)
	f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
		size := 0
		if n >= 0 {
			size = int(min(max(*rtype.At[int64](nregs, n), 0), maxMapReserve))
		}
		*rtype.At[rtype.Pointer](pregs, dst.ptr*8) = reflect.MakeMapWithSize(rt, size).UnsafePointer()
	})
}

// maxMapReserve is the greatest number of elements for which a new map reserves memory. Larger maps
// grow when the program fills them.
const maxMapReserve = 1 << 20

func (f *funcCompiler) compileLookup(x *ssa.Lookup) {
	dst := f.resultOf(x)
	if _, ok := x.X.Type().Underlying().(*types.Map); !ok {
		// The operand is a string.
		v, n := f.operand(x.X), f.operand(x.Index)
		f.emit(instr{op: opIndexLoadStr, x: unsignedIndexFlag(x.Index), a: dst.num * 8, b: v.ptr * 8, c: n.num * 8, d: v.num * 8})
		return
	}
	mt := f.mapType(x.X.Type())
	m, key := f.operand(x.X).ptr*8, f.operand(x.Index)
	ok := int32(-1) // byte offset of the register for ok in "v, ok := m[k]", or -1
	if x.CommaOk {
		ok = (dst.num + mt.elem.size.num) * 8
	}
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		mp := *rtype.At[rtype.Pointer](pregs, m)
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(mp, false)()
		}
		p := mt.lookup(t, mp, pregs, nregs, key)
		d, e := rtype.Add(pregs, int(dst.ptr)*8), rtype.Add(nregs, int(dst.num)*8)
		switch {
		case p == nil:
			mt.elem.zero(d, e)
		case mt.elemIs64Bits:
			*rtype.As[uint64](e) = *rtype.As[uint64](p)
		default:
			mt.elem.load(d, e, p)
		}
		if ok >= 0 {
			setBool(nregs, ok, p != nil)
		}
	})
}

func (f *funcCompiler) compileMapUpdate(x *ssa.MapUpdate) {
	mt := f.mapType(x.Map.Type())
	if sum, ok := x.Value.(*ssa.BinOp); ok && f.fused[sum] {
		f.compileMapAdd(mt, f.operand(x.Map).ptr*8, f.operand(x.Key), f.operand(sum.Y).num*8, sum.Type())
		return
	}
	m, key, elem := f.operand(x.Map).ptr*8, f.operand(x.Key), f.operand(x.Value)
	if mt.keyKind != keyOther {
		f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
			mp := *rtype.At[rtype.Pointer](pregs, m)
			if t.run.mapUses.Load() != nil {
				defer t.beginMapUse(mp, true)()
			}
			to := mt.assignSlot(mp, pregs, nregs, key)
			if mt.elemIs64Bits {
				*rtype.As[uint64](to) = *rtype.At[uint64](nregs, elem.num*8)
				return
			}
			mt.elem.store(to, rtype.Add(pregs, int(elem.ptr)*8), rtype.Add(nregs, int(elem.num)*8))
		})
		return
	}
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		mp := *rtype.At[rtype.Pointer](pregs, m)
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(mp, true)()
		}
		rtype.MapAssign(mt.runtimeType, mp, t.operandMemory(mt.key.shape, pregs, nregs, key, 0), t.operandMemory(mt.elem.shape, pregs, nregs, elem, 1))
	})
}

// compileMapAdd emits m[key] += v.
func (f *funcCompiler) compileMapAdd(mt *mapType, m int32, key regs, v int32, t types.Type) {
	if t.Underlying().(*types.Basic).Info()&types.IsFloat != 0 {
		f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
			mp := *rtype.At[rtype.Pointer](pregs, m)
			if t.run.mapUses.Load() != nil {
				defer t.beginMapUse(mp, true)()
			}
			*rtype.As[float64](mt.assignSlot(mp, pregs, nregs, key)) += *rtype.At[float64](nregs, v)
		})
		return
	}
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		mp := *rtype.At[rtype.Pointer](pregs, m)
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(mp, true)()
		}
		*rtype.As[uint64](mt.assignSlot(mp, pregs, nregs, key)) += *rtype.At[uint64](nregs, v)
	})
}

// fuseMapAdd recognises m[k] += v, which package ssa expresses as a lookup, an addition and an
// update. It marks the first two as parts of the update.
func (f *funcCompiler) fuseMapAdd(b *ssa.BasicBlock, i int, x *ssa.MapUpdate) {
	sum, ok := x.Value.(*ssa.BinOp)
	if !ok || sum.Op != token.ADD || i < 2 || b.Instrs[i-1] != ssa.Instruction(sum) || len(*sum.Referrers()) != 1 {
		return
	}
	old, ok := sum.X.(*ssa.Lookup)
	if !ok || old.CommaOk || b.Instrs[i-2] != ssa.Instruction(old) || len(*old.Referrers()) != 1 || old.X != x.Map || old.Index != x.Key {
		return
	}
	if mt := f.mapType(x.Map.Type()); mt.keyKind != keyOther && mt.elemIs64Bits && isRealNumber(sum.Type()) {
		f.fused[sum], f.fused[old] = true, true
	}
}

// isRealNumber reports whether t is an integer or floating-point type.
func isRealNumber(t types.Type) bool {
	b, ok := t.Underlying().(*types.Basic)
	return ok && b.Info()&(types.IsInteger|types.IsFloat) != 0
}

// mapValue returns the map in a pointer register. The parameter at is the register's byte offset
// from pregs.
func mapValue(mt *mapType, pregs rtype.Pointer, at int32) reflect.Value {
	return rtype.Value(mt.runtimeType, rtype.Add(pregs, int(at)))
}

func (f *funcCompiler) compileDelete(x, key ssa.Value) {
	mt := f.mapType(x.Type())
	m, k := f.operand(x).ptr*8, f.operand(key)
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(*rtype.At[rtype.Pointer](pregs, m), true)()
		}
		kv := rtype.Value(mt.key.runtimeType, t.operandMemory(mt.key.shape, pregs, nregs, k, 0))
		if v := mapValue(mt, pregs, m); !v.IsNil() {
			v.SetMapIndex(kv, reflect.Value{}) // deletes the key
		} else {
			rtype.MapAccess(mt.runtimeType, nil, rtype.ValueAddr(kv)) // Go panics for a key that cannot be hashed, even if the map is nil
		}
	})
}

func (f *funcCompiler) compileClear(x ssa.Value) {
	v := f.operand(x)
	if _, ok := x.Type().Underlying().(*types.Map); ok {
		mt := f.mapType(x.Type())
		f.emitGoFunc(func(t *thread, pregs, _ rtype.Pointer) {
			if t.run.mapUses.Load() != nil {
				defer t.beginMapUse(*rtype.At[rtype.Pointer](pregs, v.ptr*8), true)()
			}
			if m := mapValue(mt, pregs, v.ptr*8); !m.IsNil() {
				m.Clear()
			}
		})
		return
	}
	t := f.typeOf(x.Type())
	f.emitGoFunc(func(th *thread, pregs, nregs rtype.Pointer) {
		valueFromRegs(t.reflectType, t.shape, pregs, nregs, v).Clear()
	})
}

// rangeIterator is the state of a range statement over a map or a string.
type rangeIterator struct {
	mapIter  *reflect.MapIter
	mapAddr  rtype.Pointer // address of the map
	key, val reflect.Value
	text     string
	offset   int
}

func (f *funcCompiler) compileRange(x *ssa.Range) {
	// The iterator has no Go type from which resultOf could take a size. It needs one pointer
	// register.
	f.valueRegs[x] = f.nextFree
	f.nextFree.ptr++
	dst, v := f.resultOf(x).ptr*8, f.operand(x.X)
	if _, ok := x.X.Type().Underlying().(*types.Map); !ok {
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			*rtype.At[rtype.Pointer](pregs, dst) = rtype.PointerTo(&rangeIterator{text: stringAtOffsets(pregs, nregs, v.ptr*8, v.num*8)})
		})
		return
	}
	mt := f.mapType(x.X.Type())
	f.emitGoFunc(func(_ *thread, pregs, _ rtype.Pointer) {
		m := reflect.New(rtype.Reflect(mt.runtimeType)).Elem()
		m.Set(mapValue(mt, pregs, v.ptr*8))
		it := &rangeIterator{mapIter: m.MapRange(), mapAddr: *rtype.At[rtype.Pointer](pregs, v.ptr*8), key: rtype.Value(mt.key.runtimeType, rtype.New(mt.key.runtimeType)), val: rtype.Value(mt.elem.runtimeType, rtype.New(mt.elem.runtimeType))}
		*rtype.At[rtype.Pointer](pregs, dst) = rtype.PointerTo(it)
	})
}

func (f *funcCompiler) compileNext(x *ssa.Next) {
	dst, it := f.resultOf(x), f.operand(x.Iter).ptr*8
	if x.IsString {
		f.emitGoFunc(func(_ *thread, pregs, nregs rtype.Pointer) {
			it := rtype.As[rangeIterator](*rtype.At[rtype.Pointer](pregs, it))
			at := dst.num * 8
			setBool(nregs, at, it.offset < len(it.text))
			if it.offset < len(it.text) {
				r, n := utf8.DecodeRuneInString(it.text[it.offset:])
				*rtype.At[uint64](nregs, at+8), *rtype.At[uint64](nregs, at+16) = uint64(it.offset), uint64(r)
				it.offset += n
			}
		})
		return
	}
	mt := f.mapType(x.Iter.(*ssa.Range).X.Type())
	tuple := x.Type().(*types.Tuple)
	// The result is the tuple (ok, key, value). Package ssa gives an unused part the invalid type.
	used := func(i int) *vmType {
		if b, ok := tuple.At(i).Type().(*types.Basic); ok && b.Kind() == types.Invalid {
			return nil
		}
		return f.typeOf(tuple.At(i).Type())
	}
	key, val := used(1), used(2)
	kAt := dst.plus(regs{0, 1})
	vAt := kAt.plus(f.sizeOf(tuple.At(1).Type()))
	f.emitGoFunc(func(t *thread, pregs, nregs rtype.Pointer) {
		it := rtype.As[rangeIterator](*rtype.At[rtype.Pointer](pregs, it))
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(it.mapAddr, false)()
		}
		ok := it.mapIter.Next()
		setBool(nregs, dst.num*8, ok)
		if !ok {
			return
		}
		if key != nil {
			it.key.SetIterKey(it.mapIter)
			mt.key.load(rtype.Add(pregs, int(kAt.ptr)*8), rtype.Add(nregs, int(kAt.num)*8), rtype.ValueAddr(it.key))
		}
		if val != nil {
			it.val.SetIterValue(it.mapIter)
			mt.elem.load(rtype.Add(pregs, int(vAt.ptr)*8), rtype.Add(nregs, int(vAt.num)*8), rtype.ValueAddr(it.val))
		}
	})
}
