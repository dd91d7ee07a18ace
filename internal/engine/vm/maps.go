package vm

import (
	"go/token"
	"go/types"
	"reflect"
	"unicode/utf8"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file compiles the operations on maps, and range statements over maps and strings. Most are a
// closure that emitGoFunc makes the program run, with the addresses of the frame's registers. They
// call the Go runtime's own map functions. Once a run has several goroutines (run.mapUses is not
// nil), beginMapUse detects concurrent writes before the runtime would end the process.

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
	mt := &mapType{runtimeType: f.typeOf(t).runtimeType, key: f.typeOf(m.Key()), elem: f.typeOf(m.Elem()), keyKind: keyKindOf(m)}
	mt.elemIs64Bits = onlyScalarKind(mt.elem) == scalar64
	return mt
}

func keyKindOf(m *types.Map) keyKind {
	switch {
	case sizes.Sizeof(m.Elem()) > rtype.MaxInlineMapElem: // the fast functions need small elements
		return keyOther
	case isBasic(m.Key(), types.IsString):
		return keyStr
	case isBasic(m.Key(), types.IsInteger) && sizes.Sizeof(m.Key()) == wordSize:
		return key64
	}
	return keyOther
}

// lookup returns the address of the element for a key in registers, or nil if there is none.
func (mt *mapType) lookup(t *thread, m, ptrRegs, numRegs rtype.Pointer, key regs) rtype.Pointer {
	switch mt.keyKind {
	case key64:
		return rtype.MapAccess64(mt.runtimeType, m, *rtype.At[uint64](numRegs, key.num*regSize))
	case keyStr:
		return rtype.MapAccessStr(mt.runtimeType, m, stringAt(ptrRegs, numRegs, key))
	}
	return rtype.MapAccess(mt.runtimeType, m, t.operandMemory(mt.key.shape, ptrRegs, numRegs, key, firstScratchSlot))
}

// assignSlot returns the address of the element for a key in registers, and adds the key if
// necessary. The caller must set the element immediately. The key kind must not be keyOther.
func (mt *mapType) assignSlot(m, ptrRegs, numRegs rtype.Pointer, key regs) rtype.Pointer {
	if mt.keyKind == key64 {
		return rtype.MapInsert64(mt.runtimeType, m, *rtype.At[uint64](numRegs, key.num*regSize))
	}
	return rtype.MapInsertStr(mt.runtimeType, m, stringAt(ptrRegs, numRegs, key))
}

// The indexes of thread.stringOperands. An operation with two operands needs both.
const (
	firstScratchSlot = iota
	secondScratchSlot
)

// operandMemory returns an address at which a value in registers can be read as memory. That is the
// address of the registers themselves if they have the layout of the value. A string is copied to
// one of the thread's scratch slots. The address is valid until the next call with the same slot.
func (t *thread) operandMemory(s *shape, ptrRegs, numRegs rtype.Pointer, at regs, slot int) rtype.Pointer {
	if s.boxed { // the value is in memory already
		return *rtype.At[rtype.Pointer](ptrRegs, at.ptr*regSize)
	}
	if len(s.scalars) == 1 && s.scalars[0].offset == 0 {
		switch kind := s.scalars[0].kind; {
		case kind == scalarStr:
			t.stringOperands[slot] = stringAt(ptrRegs, numRegs, at)
			return rtype.PointerTo(&t.stringOperands[slot])
		case kind == scalarPtr || kind == scalarIface:
			return at.ptrAddr(ptrRegs)
		case kind.isNumber():
			return at.numAddr(numRegs)
		}
	}
	if s.isWords() {
		return at.numAddr(numRegs)
	}
	memory := rtype.New(s.runtimeType)
	s.store(memory, at.ptrAddr(ptrRegs), at.numAddr(numRegs))
	return memory
}

func (f *funcCompiler) compileMakeMap(makeMap *ssa.MakeMap) {
	mt := f.mapType(makeMap.Type())
	dst := f.resultOf(makeMap)
	hintOffset := int32(noOffset)
	if makeMap.Reserve != nil {
		hintOffset = f.operand(makeMap.Reserve).num * regSize
	}
	rt := rtype.Reflect(mt.runtimeType)
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		size := 0
		if hintOffset != noOffset {
			size = int(min(max(*rtype.At[int64](numRegs, hintOffset), 0), maxMapReserve))
		}
		*rtype.At[rtype.Pointer](ptrRegs, dst.ptr*regSize) = reflect.MakeMapWithSize(rt, size).UnsafePointer()
	})
}

// maxMapReserve is the greatest number of elements for which a new map reserves memory. Larger maps
// grow when the program fills them.
const maxMapReserve = 1 << 20

// compileLookup emits m[k] for a map, or s[i] for a string.
func (f *funcCompiler) compileLookup(lookup *ssa.Lookup) {
	dst := f.resultOf(lookup)
	if _, isMap := lookup.X.Type().Underlying().(*types.Map); !isMap {
		f.emitStringIndex(dst, f.operand(lookup.X), f.operand(lookup.Index), lookup.Index)
		return
	}
	mt := f.mapType(lookup.X.Type())
	mapOffset, key := f.operand(lookup.X).ptr*regSize, f.operand(lookup.Index)
	okOffset := int32(noOffset) // in "v, ok := m[k]", the register of ok follows those of v
	if lookup.CommaOk {
		okOffset = (dst.num + mt.elem.size.num) * regSize
	}
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		m := *rtype.At[rtype.Pointer](ptrRegs, mapOffset)
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(m, false /* write */)()
		}
		elem := mt.lookup(t, m, ptrRegs, numRegs, key)
		dstPtrs, dstNums := dst.ptrAddr(ptrRegs), dst.numAddr(numRegs)
		switch {
		case elem == nil:
			mt.elem.zero(dstPtrs, dstNums)
		case mt.elemIs64Bits:
			*rtype.As[uint64](dstNums) = *rtype.As[uint64](elem)
		default:
			mt.elem.load(dstPtrs, dstNums, elem)
		}
		if okOffset != noOffset {
			setBool(numRegs, okOffset, elem != nil)
		}
	})
}

func (f *funcCompiler) compileMapUpdate(update *ssa.MapUpdate) {
	mt := f.mapType(update.Map.Type())
	if sum, ok := update.Value.(*ssa.BinOp); ok && f.fused[sum] { // see fuseMapAdd
		f.compileMapAdd(mt, f.operand(update.Map).ptr*regSize, f.operand(update.Key), f.operand(sum.Y).num*regSize, sum.Type())
		return
	}
	mapOffset, key, elem := f.operand(update.Map).ptr*regSize, f.operand(update.Key), f.operand(update.Value)
	if mt.keyKind != keyOther {
		f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
			m := *rtype.At[rtype.Pointer](ptrRegs, mapOffset)
			if t.run.mapUses.Load() != nil {
				defer t.beginMapUse(m, true /* write */)()
			}
			slot := mt.assignSlot(m, ptrRegs, numRegs, key)
			if mt.elemIs64Bits {
				*rtype.As[uint64](slot) = *rtype.At[uint64](numRegs, elem.num*regSize)
				return
			}
			mt.elem.store(slot, elem.ptrAddr(ptrRegs), elem.numAddr(numRegs))
		})
		return
	}
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		m := *rtype.At[rtype.Pointer](ptrRegs, mapOffset)
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(m, true /* write */)()
		}
		keyAddr := t.operandMemory(mt.key.shape, ptrRegs, numRegs, key, firstScratchSlot)
		elemAddr := t.operandMemory(mt.elem.shape, ptrRegs, numRegs, elem, secondScratchSlot)
		rtype.MapAssign(mt.runtimeType, m, keyAddr, elemAddr)
	})
}

// compileMapAdd emits m[k] += v, with a single search for the key.
func (f *funcCompiler) compileMapAdd(mt *mapType, mapOffset int32, key regs, addendOffset int32, elemType types.Type) {
	if elemType.Underlying().(*types.Basic).Info()&types.IsFloat != 0 {
		f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
			m := *rtype.At[rtype.Pointer](ptrRegs, mapOffset)
			if t.run.mapUses.Load() != nil {
				defer t.beginMapUse(m, true /* write */)()
			}
			*rtype.As[float64](mt.assignSlot(m, ptrRegs, numRegs, key)) += *rtype.At[float64](numRegs, addendOffset)
		})
		return
	}
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		m := *rtype.At[rtype.Pointer](ptrRegs, mapOffset)
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(m, true /* write */)()
		}
		*rtype.As[uint64](mt.assignSlot(m, ptrRegs, numRegs, key)) += *rtype.At[uint64](numRegs, addendOffset)
	})
}

// fuseMapAdd recognises m[k] += v, which package ssa expresses as a lookup, an addition and an
// update. It marks the first two as fused, so that they get no code of their own. index is the
// place of the update in its block.
func (f *funcCompiler) fuseMapAdd(block *ssa.BasicBlock, index int, update *ssa.MapUpdate) {
	sum, ok := update.Value.(*ssa.BinOp)
	if !ok || sum.Op != token.ADD || !isSingleUseAt(block, index-1, sum) {
		return
	}
	lookup, ok := sum.X.(*ssa.Lookup)
	if !ok || lookup.CommaOk || !isSingleUseAt(block, index-2, lookup) {
		return
	}
	if lookup.X != update.Map || lookup.Index != update.Key {
		return
	}
	if mt := f.mapType(update.Map.Type()); mt.keyKind != keyOther && mt.elemIs64Bits && isRealNumber(sum.Type()) {
		f.fused[sum], f.fused[lookup] = true, true
	}
}

// isRealNumber reports whether t is an integer or floating-point type.
func isRealNumber(t types.Type) bool { return isBasic(t, types.IsInteger|types.IsFloat) }

func mapValue(mt *mapType, ptrRegs rtype.Pointer, offset int32) reflect.Value {
	return rtype.Value(mt.runtimeType, rtype.Add(ptrRegs, int(offset)))
}

func (f *funcCompiler) compileDelete(mapOperand, key ssa.Value) {
	mt := f.mapType(mapOperand.Type())
	mapOffset, keyRegs := f.operand(mapOperand).ptr*regSize, f.operand(key)
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(*rtype.At[rtype.Pointer](ptrRegs, mapOffset), true /* write */)()
		}
		keyValue := rtype.Value(mt.key.runtimeType, t.operandMemory(mt.key.shape, ptrRegs, numRegs, keyRegs, firstScratchSlot))
		if m := mapValue(mt, ptrRegs, mapOffset); !m.IsNil() {
			m.SetMapIndex(keyValue, reflect.Value{}) // deletes the key
		} else {
			rtype.MapAccess(mt.runtimeType, nil, rtype.ValueAddr(keyValue)) // Go panics for a key that cannot be hashed, even if the map is nil
		}
	})
}

func (f *funcCompiler) compileClear(arg ssa.Value) {
	src := f.operand(arg)
	if _, ok := arg.Type().Underlying().(*types.Map); ok {
		mt := f.mapType(arg.Type())
		f.emitGoFunc(func(t *thread, ptrRegs, _ rtype.Pointer) {
			if t.run.mapUses.Load() != nil {
				defer t.beginMapUse(*rtype.At[rtype.Pointer](ptrRegs, src.ptr*regSize), true /* write */)()
			}
			if m := mapValue(mt, ptrRegs, src.ptr*regSize); !m.IsNil() {
				m.Clear()
			}
		})
		return
	}
	sliceType := f.typeOf(arg.Type())
	f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
		valueFromRegs(sliceType.reflectType, sliceType.shape, ptrRegs, numRegs, src).Clear()
	})
}

// rangeIterator is the state of a range statement over a map or a string.
type rangeIterator struct {
	mapIter  *reflect.MapIter
	mapAddr  rtype.Pointer
	key, val reflect.Value // memory that receives the current entry
	text     string
	offset   int // of the next rune
}

// compileRange emits the start of a range statement, which creates the iterator.
func (f *funcCompiler) compileRange(rng *ssa.Range) {
	// The iterator has no Go type from which resultOf could take a size.
	f.valueRegs[rng] = f.newRegisters(regs{ptr: 1})
	dstOffset, src := f.resultOf(rng).ptr*regSize, f.operand(rng.X)
	if _, isMap := rng.X.Type().Underlying().(*types.Map); !isMap {
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			*rtype.At[rtype.Pointer](ptrRegs, dstOffset) = rtype.PointerTo(&rangeIterator{text: stringAt(ptrRegs, numRegs, src)})
		})
		return
	}
	mt := f.mapType(rng.X.Type())
	f.emitGoFunc(func(_ *thread, ptrRegs, _ rtype.Pointer) {
		// The iterator needs a variable of its own for the map, because the register may change.
		m := reflect.New(rtype.Reflect(mt.runtimeType)).Elem()
		m.Set(mapValue(mt, ptrRegs, src.ptr*regSize))
		it := &rangeIterator{
			mapIter: m.MapRange(), mapAddr: pointerAt(ptrRegs, src),
			key: rtype.Value(mt.key.runtimeType, rtype.New(mt.key.runtimeType)),
			val: rtype.Value(mt.elem.runtimeType, rtype.New(mt.elem.runtimeType)),
		}
		*rtype.At[rtype.Pointer](ptrRegs, dstOffset) = rtype.PointerTo(it)
	})
}

// compileNext emits one step of a range statement. Its result is the tuple (ok, key, value).
func (f *funcCompiler) compileNext(next *ssa.Next) {
	dst, iterRegs := f.resultOf(next), f.operand(next.Iter)
	okOffset := dst.num * regSize
	keyRegs := dst.plus(regs{num: 1})
	if next.IsString {
		runeRegs := keyRegs.plus(regs{num: 1})
		f.emitGoFunc(func(_ *thread, ptrRegs, numRegs rtype.Pointer) {
			it := rtype.As[rangeIterator](pointerAt(ptrRegs, iterRegs))
			ok := it.offset < len(it.text)
			setBool(numRegs, okOffset, ok)
			if ok {
				r, size := utf8.DecodeRuneInString(it.text[it.offset:])
				setInt(numRegs, keyRegs, it.offset)
				setInt(numRegs, runeRegs, int(r))
				it.offset += size
			}
		})
		return
	}
	mt := f.mapType(next.Iter.(*ssa.Range).X.Type())
	tuple := next.Type().(*types.Tuple)
	keyType, valueType := tuple.At(1).Type(), tuple.At(2).Type()
	// Package ssa gives an unused part of the tuple the invalid type.
	usesKey, usesValue := keyType != types.Typ[types.Invalid], valueType != types.Typ[types.Invalid]
	valueRegs := keyRegs.plus(f.sizeOf(keyType))
	f.emitGoFunc(func(t *thread, ptrRegs, numRegs rtype.Pointer) {
		it := rtype.As[rangeIterator](pointerAt(ptrRegs, iterRegs))
		if t.run.mapUses.Load() != nil {
			defer t.beginMapUse(it.mapAddr, false /* write */)()
		}
		ok := it.mapIter.Next()
		setBool(numRegs, okOffset, ok)
		if !ok {
			return
		}
		if usesKey {
			it.key.SetIterKey(it.mapIter)
			mt.key.load(keyRegs.ptrAddr(ptrRegs), keyRegs.numAddr(numRegs), rtype.ValueAddr(it.key))
		}
		if usesValue {
			it.val.SetIterValue(it.mapIter)
			mt.elem.load(valueRegs.ptrAddr(ptrRegs), valueRegs.numAddr(numRegs), rtype.ValueAddr(it.val))
		}
	})
}
