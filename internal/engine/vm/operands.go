package vm

import "slices"

// This file tells the optimiser and the inliner what each operation does: which of its operands are
// registers that it reads or writes, and whether it can panic or touch memory. bytecode.go defines
// the operations. Registers are of two kinds, for pointers and for numbers.

// opClass describes the behaviour of an operation, apart from its use of registers.
type opClass uint8

const (
	classAnything     opClass = iota // may run other code or wait, so all memory may change
	classPure                        // computes a result from its operands
	classChecks                      // like classPure, but may panic
	classLoads                       // like classChecks, but also reads memory
	classPinned                      // changes no existing memory, but must run at its place
	classStoresNumber                // writes a number to memory
	classStores                      // writes any value to memory
	classJumps                       // may continue at another instruction
)

// opInfo describes an operation for the optimiser. operands has one letter for each of a, b, c, d,
// e and x. The operation reads the operands with lower-case letters, and then writes those with
// capitals. For example, opAdd has "Nnn": it reads the number registers b and c, and writes the
// number register a. An operation that opInfos does not list is opaque: its operands do not show
// its registers, so the compiler records them in an opaqueUses.
type opInfo struct {
	operands string
	class    opClass
}

// The letters in opInfo.operands.
const (
	noRegister    = '-'
	readsNum      = 'n'
	writesNum     = 'N'
	readsPtr      = 'p'
	writesPtr     = 'P'
	readsTwoNums  = 's' // the length and the capacity of a slice
	writesTwoNums = 'S'
	readsTwoPtrs  = 'i' // an interface value
	writesTwoPtrs = 'I'
	readsArray    = 'r' // as many number registers as operand d says
	writesElement = 'R' // one of as many number registers as operand d says
)

var opInfos = func() (infos [opCount]opInfo) {
	add := func(class opClass, operands string, ops ...op) {
		for _, operation := range ops {
			infos[operation] = opInfo{operands, class}
		}
	}
	add(classPure, "N", opConstInt32, opConstNum)
	add(classPure, "P", opConstPtr, opNil)
	add(classPure, "Pp", opMoveP)
	add(classPure, "Np", opIsNil, opNotNil)
	add(classPure, "Npp", opEqPtr)
	add(classPure, "Nn", opMoveN, opAddK, opMulK, opAndK, opShlK, opShrK, opShrUK, opDivK, opRemK,
		opDivPow2, opRemPow2, opNeg, opNot, opNotBool, opExtI8, opExtI16, opExtI32, opExtU8, opExtU16,
		opExtU32, opNegF, opNegF32, opIntToFloat, opUintToFloat, opFloatToInt, opFloatToUint,
		opFloat64To32, opFloat32To64, opSqrtF, opAbsF)
	add(classPure, "Nnn", opAdd, opSub, opMul, opAnd, opOr, opXor, opAndNot, opShl, opShr, opShrU,
		opMin, opMax, opMulKAdd, opAddF, opSubF, opMulF, opDivF, opMinF, opMaxF, opAddF32, opSubF32,
		opMulF32, opDivF32, opEq, opNe, opLt, opLe, opLtU, opLeU, opEqF, opLtF, opLeF, opEqF32, opLtF32,
		opLeF32)
	add(classPure, "Nnnn", opMulAdd, opMulAddF, opMulSubF, opSubMulF, opMul3F)
	add(classPure, "Nnnnn", opMul3AddF, opMulMulAddF, opMulMulSubF)
	add(classPure, "Nnnnnn", opMulMulSubAddF)

	add(classChecks, "Nnn", opDiv, opDivU, opRem, opRemU, opCallMath)
	add(classChecks, "n", opCheckShift)
	add(classChecks, "Pp", opFieldAddr)
	add(classChecks, "Ppnn", opIndexAddr)
	add(classChecks, "Ppn", opIndexAddrArray)
	add(classChecks, "Nrn", opRegisterLoad)

	add(classLoads, "Np", opLoadI8, opLoadI16, opLoadI32, opLoad64, opLoadU8, opLoadU16, opLoadU32)
	add(classLoads, "Pp", opLoadPtr)
	add(classLoads, "Pp-N", opLoadStr)
	add(classLoads, "Pp-S", opLoadSlice)
	add(classLoads, "Ip", opLoadIface)
	add(classLoads, "Npn", opArrayLoad64)
	add(classLoads, "Npnn", opIndexLoad64, opIndexLoadI8, opIndexLoadI32, opIndexLoadU8, opIndexLoadU32,
		opIndexLoadStr, opIndexField64)
	add(classLoads, "Ppnn", opIndexLoadPtr)
	add(classLoads, "Npnnn", opIndex2Load64)
	add(classLoads, "PpnnS", opIndexLoadSlice)

	add(classPinned, "-", opLabel, opReturn)
	add(classPinned, "P", opNew)
	add(classPinned, "Pp", opLoadBoxed)
	add(classPinned, "nRn", opRegisterStore)

	add(classStoresNumber, "pn", opStore8, opStore16, opStore32, opStore64)
	add(classStoresNumber, "p", opStoreCaptured)
	add(classStoresNumber, "npn", opArrayStore64)
	add(classStoresNumber, "npnn", opIndexStore8, opIndexStore32, opIndexStore64, opIndexAdd, opIndexAddF)
	add(classStores, "pp", opStorePtr, opStoreBoxed)
	add(classStores, "pp-n", opStoreStr)
	add(classStores, "pp-s", opStoreSlice)
	add(classStores, "pi", opStoreIface)

	add(classJumps, "-", opJump, opJumpBack)
	add(classJumps, "-n", opIf, opIfNot, opIfEqK, opIfNeK, opIfLtK, opIfLeK, opIfGtK, opIfGeK)
	add(classJumps, "-nn", opIfEq, opIfNe, opIfLt, opIfLe, opIfLtU, opIfLeU, opIfLtF, opIfLeF,
		opIfNotLtF, opIfNotLeF)
	add(classJumps, "-nnnnn", opIfNormLe, opIfNormNotLe, opIfNormLt, opIfNormNotLt)
	add(classJumps, "-p", opIfNil, opIfNotNil, opIfCaptured)
	add(classJumps, "-N-nn", opAddKIfLt, opAddKIfLe)
	add(classJumps, "-Nnnn", opAddIfLt, opAddIfLe)
	add(classJumps, "-N--n", opAddKIfLtK, opAddKIfLeK, opAddKIfGtK, opAddKIfGeK)

	add(classAnything, "-", opCall, opRunDefers)
	add(classAnything, "Nn-p", opCallRandom) // the program may have written the generator's source
	return infos
}()

// reg identifies a register of either kind. Number registers are even, and pointer registers odd:
// the register at byte offset 8*i is 2*i or 2*i+1.
type reg int32

// numReg and ptrReg return the register at a byte offset.
func numReg(offset int32) reg { return reg(offset / (regSize / 2)) }
func ptrReg(offset int32) reg { return numReg(offset) + 1 }

func (r reg) isPtr() bool   { return r&1 != 0 }
func (r reg) offset() int32 { return int32(r/2) * regSize }

// plus returns the register of the same kind that is n places after r.
func (r reg) plus(n int32) reg { return r + reg(2*n) }

// appendRegs appends the registers of a value.
func appendRegs(list []reg, at, size regs) []reg {
	for i := range size.ptr {
		list = append(list, ptrReg(at.ptr*regSize).plus(i))
	}
	for i := range size.num {
		list = append(list, numReg(at.num*regSize).plus(i))
	}
	return list
}

func overlap(a, b []reg) bool {
	return slices.ContainsFunc(a, func(r reg) bool { return slices.Contains(b, r) })
}

func moveInstr(dst, src reg) instr {
	if dst.isPtr() {
		return instr{op: opMoveP, a: dst.offset(), b: src.offset()}
	}
	return instr{op: opMoveN, a: dst.offset(), b: src.offset()}
}

// The indexes of operands in opInfo.operands.
const (
	operandA = iota
	operandB
	operandC
	operandD
	operandE
	operandX
)

// reg returns the first register that an operand names.
func (i *instr) reg(operand int) reg {
	// Operand x is short, so it has the number of a register instead of its offset.
	offsets := [...]int32{i.a, i.b, i.c, i.d, i.e, int32(i.x) * regSize}
	switch opInfos[i.op].operands[operand] {
	case readsPtr, writesPtr, readsTwoPtrs, writesTwoPtrs:
		return ptrReg(offsets[operand])
	}
	return numReg(offsets[operand])
}

func (i *instr) setReg(operand int, r reg) {
	if operand == operandX {
		i.x = uint16(r.offset() / regSize)
		return
	}
	fields := [...]*int32{&i.a, &i.b, &i.c, &i.d, &i.e}
	*fields[operand] = r.offset()
}

// registers returns the registers of an instruction that is not opaque, in the order of its
// operands. A register that may keep its value is in both lists.
func (i *instr) registers() (reads, writes []reg) {
	for operand, letter := range opInfos[i.op].operands {
		r := i.reg(operand)
		switch letter {
		case readsNum, readsPtr:
			reads = append(reads, r)
		case writesNum, writesPtr:
			writes = append(writes, r)
		case readsTwoNums, readsTwoPtrs:
			reads = append(reads, r, r.plus(1))
		case writesTwoNums, writesTwoPtrs:
			writes = append(writes, r, r.plus(1))
		case readsArray, writesElement:
			for n := range i.d {
				reads = append(reads, r.plus(n))
				if letter == writesElement {
					writes = append(writes, r.plus(n))
				}
			}
		}
	}
	return reads, writes
}

// addressOperands returns the two operands of an instruction that checks a pointer for nil and adds
// a constant offset to it: the index of the operand with the pointer, and the address of the
// operand with the offset. For other instructions, offset is nil. The ranges below depend on the
// order in which the operations are declared.
func (i *instr) addressOperands() (pointer int, offset *int32) {
	switch {
	case i.op >= opLoadI8 && i.op <= opLoadBoxed, i.op == opFieldAddr:
		return operandB, &i.c
	case i.op >= opStore8 && i.op <= opStoreBoxed:
		return operandA, &i.c
	case i.op == opArrayLoad64, i.op == opArrayStore64:
		return operandB, &i.e
	}
	return 0, nil
}

// dereferences reports whether an instruction begins with a nil check of r.
func (i *instr) dereferences(r reg) bool {
	pointer, offset := i.addressOperands()
	return offset != nil && i.reg(pointer) == r
}

func (i *instr) isMove() bool   { return i.op == opMoveN || i.op == opMoveP }
func (i *instr) isOpaque() bool { return opInfos[i.op].operands == "" }

// indexesArray reports whether an instruction checks its index against a constant length.
func (i *instr) indexesArray() bool {
	return i.op == opIndexAddrArray || (i.op >= opArrayLoad64 && i.op <= opRegisterStore)
}

// fallsThrough reports whether the next instruction can run directly after this one.
func (i *instr) fallsThrough() bool { return i.op != opJump && i.op != opJumpBack && i.op != opReturn }

// fitsOperand reports whether one of the operands a to e can hold a number.
func fitsOperand(n int64) bool { return n == int64(int32(n)) }
