package vm

import (
	"math"

	"farm/internal/engine/vm/rtype"
)

// This file executes instructions. bytecode.go defines the operands a to e and x of each operation.
// Most are byte offsets into the frame's pointer registers or number registers, so
// *rtype.At[uint64](numRegs, inst.a) is the number register that operand a names. A case named
// chain… executes one instruction and falls through to the case of the next; see chains.go.

// instrSize is the size of an instr in bytes.
const instrSize = 24

// execute runs the innermost frame and the functions that it calls. It returns when a frame with
// flagReturnsToGo returns, when a deferred function returns to a panic, or when something panics.
//
// It is one large function with gotos so that the Go compiler keeps the variables that every
// instruction needs (ip, ptrRegs, numRegs, code and fr) in processor registers. This works only if
// none of them is used after a function call. So an operation that calls a Go function first sets
// t.pc to the address of its instruction, and then continues in one of two ways:
//
//   - It jumps to reload or nextInstr, which compute all variables again from t.pc.
//   - It has copied the variables to saved and savedCode, and jumps to afterGoCall.
//
// An operation that may panic must also set t.pc. Functions that the Go compiler does not inline
// here are written out.
//
// There are barely enough processor registers for a call. So calls read fr.code instead of the
// variable code, which the Go compiler would otherwise store on the stack before every instruction.
//
// A case that ends without a goto continues with the next instruction. The labels after the switch
// have the steps that several cases share: calls, returns, jumps and panics.
//
//nolint:gocyclo,funlen // one case for each operation
func (t *thread) execute() (exit loopExit) {
	defer func() {
		if exit != exitPanicked { // saves the call of recover
			return
		}
		if r := recover(); r != nil {
			t.startPanic(r)
		}
	}()
	var (
		code    *funcCode   // the code of fr
		fr      *frame      // the innermost frame
		callee  *funcCode   // the function that enterCallee calls
		closure *rtype.Func // has the captured variables of callee, or is nil
		// These arrays save variables during a call of a Go function. The Go compiler keeps an
		// array in memory, never in processor registers, if it has more than one element.
		saved            [3]rtype.Pointer // ip, ptrRegs and numRegs
		savedCode        [2]*funcCode     // code, and an unused element
		ip               rtype.Pointer    // address of the current instruction
		ptrRegs, numRegs rtype.Pointer    // addresses of the first registers of the frame
	)
	exit = exitPanicked // until a return statement replaces it
resumeFrame: // continue where the innermost frame has stopped
	t.pc = t.frames[t.top].code.startAddr + uint64(t.frames[t.top].pc)
reload: // continue with the instruction at t.pc
	{
		t.registersMoved = false
		fr = &t.frames[t.top]
		code = fr.code
		ip = rtype.Add(code.start, int(t.pc-code.startAddr))
		ptrRegs, numRegs = rtype.PointerTo(&t.ptrs[fr.firstPtr]), rtype.PointerTo(&t.nums[fr.firstNum])
	}
next: // execute the instruction at ip
	{
		inst := rtype.As[instr](ip)
		switch inst.entry { // cases for the least and the greatest byte save a check of the range
		case opLabel, math.MaxUint8: // neither occurs in finished code
			goto unknownOp
		case opMoveP:
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = *rtype.At[rtype.Pointer](ptrRegs, inst.b)
		case opMoveN:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b)
		case opConstInt32:
			*rtype.At[uint64](numRegs, inst.a) = uint64(int64(inst.b))
		case opConstNum:
			*rtype.At[uint64](numRegs, inst.a) = code.nums[inst.b]
		case opConstPtr:
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = code.ptrs[inst.b]
		case opNil:
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = nil

		case opLoadI8, opLoadI16, opLoadI32, opLoadU8, opLoadU16, opLoadU32:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			v := rtype.At[uint64](numRegs, inst.a)
			switch inst.op {
			case opLoadI8:
				*v = uint64(*rtype.At[int8](addr, inst.c))
			case opLoadI16:
				*v = uint64(*rtype.At[int16](addr, inst.c))
			case opLoadI32:
				*v = uint64(*rtype.At[int32](addr, inst.c))
			case opLoadU8:
				*v = uint64(*rtype.At[uint8](addr, inst.c))
			case opLoadU16:
				*v = uint64(*rtype.At[uint16](addr, inst.c))
			default:
				*v = uint64(*rtype.At[uint32](addr, inst.c))
			}
		case opLoad64:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](addr, inst.c)
		case opLoadPtr:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = *rtype.At[rtype.Pointer](addr, inst.c)
		case opLoadStr:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			s := *rtype.At[string](addr, inst.c)
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = rtype.StringData(s)
			*rtype.At[uint64](numRegs, inst.d) = uint64(len(s))
		case opLoadSlice:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			s := rtype.At[sliceHeader](addr, inst.c)
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = s.data
			*rtype.At[[2]uint64](numRegs, inst.d) = [2]uint64{s.len, s.cap}
		case opLoadIface:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			// The Go compiler would call a function to copy both words at once.
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = *rtype.At[rtype.Pointer](addr, inst.c)
			*rtype.At[rtype.Pointer](ptrRegs, inst.a+regSize) = *rtype.At[rtype.Pointer](addr, inst.c+wordSize)
		case opLoadBoxed:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, ptrRegs, numRegs, code
			loadBoxed(code, inst, ptrRegs)
			goto afterGoCall

		case opStore8, opStore16, opStore32:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.a)
			if addr == nil {
				goto nilPointer
			}
			v := *rtype.At[uint64](numRegs, inst.b)
			switch inst.op {
			case opStore8:
				*rtype.At[uint8](addr, inst.c) = uint8(v)
			case opStore16:
				*rtype.At[uint16](addr, inst.c) = uint16(v)
			default:
				*rtype.At[uint32](addr, inst.c) = uint32(v)
			}
		case opStore64:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.a)
			if addr == nil {
				goto nilPointer
			}
			*rtype.At[uint64](addr, inst.c) = *rtype.At[uint64](numRegs, inst.b)
		case opStorePtr:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.a)
			if addr == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](addr, inst.c) = *rtype.At[rtype.Pointer](ptrRegs, inst.b)
		case opStoreStr:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.a)
			if addr == nil {
				goto nilPointer
			}
			header := rtype.At[stringHeader](addr, inst.c)
			header.data, header.len = *rtype.At[rtype.Pointer](ptrRegs, inst.b), *rtype.At[uint64](numRegs, inst.d)
		case opStoreSlice:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.a)
			if addr == nil {
				goto nilPointer
			}
			lenAndCap := *rtype.At[[2]uint64](numRegs, inst.d)
			*rtype.At[sliceHeader](addr, inst.c) = sliceHeader{*rtype.At[rtype.Pointer](ptrRegs, inst.b), lenAndCap[0], lenAndCap[1]}
		case opStoreIface:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.a)
			if addr == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](addr, inst.c) = *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			*rtype.At[rtype.Pointer](addr, inst.c+wordSize) = *rtype.At[rtype.Pointer](ptrRegs, inst.b+regSize)
		case opStoreBoxed:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.a)
			if addr == nil {
				goto nilPointer
			}
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, ptrRegs, numRegs, code
			rtype.Move(code.types[inst.d].runtimeType, rtype.Add(addr, int(inst.c)), *rtype.At[rtype.Pointer](ptrRegs, inst.b))
			goto afterGoCall

		case chainEnterBody: // opIfCaptured, at the start of the body of a loop over an iterator
			if *rtype.As[uint64](*rtype.At[rtype.Pointer](ptrRegs, inst.b)) != 0 {
				goto takeJump
			}
			ip = rtype.Add(ip, instrSize)
			inst = rtype.As[instr](ip)
			fallthrough
		case opStoreCaptured:
			*rtype.As[int64](*rtype.At[rtype.Pointer](ptrRegs, inst.a)) = int64(inst.b)

		case opNew:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, ptrRegs, numRegs, code
			newValue(code, inst, ptrRegs)
			goto afterGoCall
		case opFieldAddr:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = rtype.Add(addr, int(inst.c))

		case opIndexAddr:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*int(inst.e))
		case opIndexAddrArray:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= uint64(inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = rtype.Add(addr, int(index)*int(inst.e))
		case chainAddKIndexLoad:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) + uint64(int64(inst.c))
			ip = rtype.Add(ip, instrSize)
			inst = rtype.As[instr](ip)
			fallthrough
		case opIndexLoad64:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = *rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*wordSize))
		case opIndexLoadI32:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = uint64(*rtype.As[int32](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*4)))
		case opIndexLoadU8:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = uint64(*rtype.As[uint8](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index))))
		case opIndexLoadPtr:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = *rtype.As[rtype.Pointer](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*wordSize))
		case chainMulFIndexStore:
			*rtype.At[float64](numRegs, inst.a) = *rtype.At[float64](numRegs, inst.b) * *rtype.At[float64](numRegs, inst.c)
			ip = rtype.Add(ip, instrSize)
			inst = rtype.As[instr](ip)
			fallthrough
		case opIndexStore64:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*wordSize)) = *rtype.At[uint64](numRegs, inst.a)
		case opIndexStore8:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint8](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index))) = uint8(*rtype.At[uint64](numRegs, inst.a))
		case opIndexLoadI8:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = uint64(*rtype.As[int8](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index))))
		case opIndexLoadU32:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = uint64(*rtype.As[uint32](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*4)))
		case opIndexStore32:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint32](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*4)) = uint32(*rtype.At[uint64](numRegs, inst.a))
		case opIndexAdd:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*wordSize)) += *rtype.At[uint64](numRegs, inst.a)
		case opIndexAddF:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.As[float64](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*wordSize)) += *rtype.At[float64](numRegs, inst.a)
		case opIndexField64:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = *rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*int(inst.e)+int(inst.x>>fieldOffsetShift)))
		case opArrayLoad64:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= uint64(inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = *rtype.As[uint64](rtype.Add(addr, int(inst.e)+int(index)*wordSize))
		case opArrayStore64:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= uint64(inst.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint64](rtype.Add(addr, int(inst.e)+int(index)*wordSize)) = *rtype.At[uint64](numRegs, inst.a)
		case opRegisterLoad:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= uint64(inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b+int32(index)*regSize)
		case opRegisterStore:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= uint64(inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.b+int32(index)*regSize) = *rtype.At[uint64](numRegs, inst.a)
		case opIndexLoadStr:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = uint64(*rtype.As[uint8](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index))))
		case opIndex2Load64:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			row := rtype.As[sliceHeader](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*sliceHeaderSize))
			innerIndex := *rtype.At[uint64](numRegs, inst.e)
			if innerIndex >= row.len {
				goto rowIndexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = *rtype.As[uint64](rtype.Add(row.data, int(innerIndex)*wordSize))
		case opIndexLoadSlice:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			s := rtype.As[sliceHeader](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*sliceHeaderSize))
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = s.data
			*rtype.At[[2]uint64](numRegs, inst.e) = [2]uint64{s.len, s.cap}
		case opAppend8:
			n := *rtype.At[uint64](numRegs, inst.c)
			capacity := *rtype.At[uint64](numRegs, inst.c+regSize)
			if n == capacity {
				goto growSlice
			}
			p := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			*rtype.As[uint8](rtype.Add(p, int(n))) = uint8(*rtype.At[uint64](numRegs, inst.d))
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = p
			*rtype.At[uint64](numRegs, inst.e) = n + 1
			*rtype.At[uint64](numRegs, inst.e+regSize) = capacity
		case opAppend64:
			n := *rtype.At[uint64](numRegs, inst.c)
			capacity := *rtype.At[uint64](numRegs, inst.c+regSize)
			if n == capacity {
				goto growSlice
			}
			p := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			*rtype.As[uint64](rtype.Add(p, int(n)*wordSize)) = *rtype.At[uint64](numRegs, inst.d)
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = p
			*rtype.At[uint64](numRegs, inst.e) = n + 1
			*rtype.At[uint64](numRegs, inst.e+regSize) = capacity
		case opAppendPtr:
			n := *rtype.At[uint64](numRegs, inst.c)
			capacity := *rtype.At[uint64](numRegs, inst.c+regSize)
			if n == capacity {
				goto growSlice
			}
			p := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			*rtype.As[rtype.Pointer](rtype.Add(p, int(n)*wordSize)) = *rtype.At[rtype.Pointer](ptrRegs, inst.d)
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = p
			*rtype.At[uint64](numRegs, inst.e) = n + 1
			*rtype.At[uint64](numRegs, inst.e+regSize) = capacity

		case opAdd:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) + *rtype.At[uint64](numRegs, inst.c)
		case opSub:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) - *rtype.At[uint64](numRegs, inst.c)
		case opMul:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) * *rtype.At[uint64](numRegs, inst.c)
		case opAnd:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) & *rtype.At[uint64](numRegs, inst.c)
		case opOr:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) | *rtype.At[uint64](numRegs, inst.c)
		case opXor:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) ^ *rtype.At[uint64](numRegs, inst.c)
		case opAndNot:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) &^ *rtype.At[uint64](numRegs, inst.c)
		case opAddK:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) + uint64(int64(inst.c))
		case opMulK:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) * uint64(int64(inst.c))
		case opAndK:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) & uint64(int64(inst.c))
		case opShlK: // the mask 63 saves the Go compiler's test for a long shift
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) << uint(inst.c&63)
		case opShrK:
			*rtype.At[int64](numRegs, inst.a) = *rtype.At[int64](numRegs, inst.b) >> uint(inst.c&63)
		case opShrUK:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) >> uint(inst.c&63)
		case opDivK: // the constant is never 0, so this cannot panic and need not set t.pc
			*rtype.At[int64](numRegs, inst.a) = *rtype.At[int64](numRegs, inst.b) / int64(inst.c)
		case opRemK:
			*rtype.At[int64](numRegs, inst.a) = *rtype.At[int64](numRegs, inst.b) % int64(inst.c)
		case opDivPow2:
			v := *rtype.At[int64](numRegs, inst.b)
			bias := v >> 63 & int64(inst.c) // the divisor minus 1 if v is negative, to round towards zero
			*rtype.At[int64](numRegs, inst.a) = (v + bias) >> uint(inst.d&63)
		case opRemPow2:
			v := *rtype.At[int64](numRegs, inst.b)
			bias := v >> 63 & int64(inst.c)
			*rtype.At[int64](numRegs, inst.a) = v - (v+bias)&^int64(inst.c)
		case opMulAdd:
			*rtype.At[int64](numRegs, inst.a) = *rtype.At[int64](numRegs, inst.b) + *rtype.At[int64](numRegs, inst.c)**rtype.At[int64](numRegs, inst.d) + int64(inst.e)
		case opMulKAdd:
			*rtype.At[int64](numRegs, inst.a) = *rtype.At[int64](numRegs, inst.b) + *rtype.At[int64](numRegs, inst.c)*int64(inst.d) + int64(inst.e)
		case opMin:
			*rtype.At[int64](numRegs, inst.a) = min(*rtype.At[int64](numRegs, inst.b), *rtype.At[int64](numRegs, inst.c))
		case opMax:
			*rtype.At[int64](numRegs, inst.a) = max(*rtype.At[int64](numRegs, inst.b), *rtype.At[int64](numRegs, inst.c))
		case opDiv:
			t.pc = rtype.Address(ip)
			*rtype.At[int64](numRegs, inst.a) = *rtype.At[int64](numRegs, inst.b) / *rtype.At[int64](numRegs, inst.c)
		case opDivU:
			t.pc = rtype.Address(ip)
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) / *rtype.At[uint64](numRegs, inst.c)
		case opRem:
			t.pc = rtype.Address(ip)
			*rtype.At[int64](numRegs, inst.a) = *rtype.At[int64](numRegs, inst.b) % *rtype.At[int64](numRegs, inst.c)
		case opRemU:
			t.pc = rtype.Address(ip)
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) % *rtype.At[uint64](numRegs, inst.c)
		case opShl:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) << *rtype.At[uint64](numRegs, inst.c)
		case opShr:
			*rtype.At[int64](numRegs, inst.a) = *rtype.At[int64](numRegs, inst.b) >> *rtype.At[uint64](numRegs, inst.c)
		case opShrU:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) >> *rtype.At[uint64](numRegs, inst.c)
		case opNeg:
			*rtype.At[uint64](numRegs, inst.a) = -*rtype.At[uint64](numRegs, inst.b)
		case opNot:
			*rtype.At[uint64](numRegs, inst.a) = ^*rtype.At[uint64](numRegs, inst.b)
		case opNotBool:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) ^ 1
		case opExtI8:
			*rtype.At[uint64](numRegs, inst.a) = uint64(int8(*rtype.At[uint64](numRegs, inst.b)))
		case opExtI16:
			*rtype.At[uint64](numRegs, inst.a) = uint64(int16(*rtype.At[uint64](numRegs, inst.b)))
		case opExtI32:
			*rtype.At[uint64](numRegs, inst.a) = uint64(int32(*rtype.At[uint64](numRegs, inst.b)))
		case opExtU8:
			*rtype.At[uint64](numRegs, inst.a) = uint64(uint8(*rtype.At[uint64](numRegs, inst.b)))
		case opExtU16:
			*rtype.At[uint64](numRegs, inst.a) = uint64(uint16(*rtype.At[uint64](numRegs, inst.b)))
		case opExtU32:
			*rtype.At[uint64](numRegs, inst.a) = uint64(uint32(*rtype.At[uint64](numRegs, inst.b)))
		case opCheckShift:
			if *rtype.At[int64](numRegs, inst.a) < 0 {
				goto negativeShift
			}

		case chainAddKIndexLoadAddF:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) + uint64(int64(inst.c))
			ip = rtype.Add(ip, instrSize)
			inst = rtype.As[instr](ip)
			fallthrough
		case chainIndexLoadAddF:
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](numRegs, inst.a) = *rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](ptrRegs, inst.b), int(index)*wordSize))
			ip = rtype.Add(ip, instrSize)
			inst = rtype.As[instr](ip)
			fallthrough
		case opAddF:
			*rtype.At[float64](numRegs, inst.a) = *rtype.At[float64](numRegs, inst.b) + *rtype.At[float64](numRegs, inst.c)
		case opSubF:
			*rtype.At[float64](numRegs, inst.a) = *rtype.At[float64](numRegs, inst.b) - *rtype.At[float64](numRegs, inst.c)
		case opMulF:
			*rtype.At[float64](numRegs, inst.a) = *rtype.At[float64](numRegs, inst.b) * *rtype.At[float64](numRegs, inst.c)
		case opDivF:
			*rtype.At[float64](numRegs, inst.a) = *rtype.At[float64](numRegs, inst.b) / *rtype.At[float64](numRegs, inst.c)
		case opNegF:
			*rtype.At[float64](numRegs, inst.a) = -*rtype.At[float64](numRegs, inst.b)
		case opMinF:
			*rtype.At[float64](numRegs, inst.a) = min(*rtype.At[float64](numRegs, inst.b), *rtype.At[float64](numRegs, inst.c))
		case opMaxF:
			*rtype.At[float64](numRegs, inst.a) = max(*rtype.At[float64](numRegs, inst.b), *rtype.At[float64](numRegs, inst.c))
		case opSqrtF:
			*rtype.At[float64](numRegs, inst.a) = math.Sqrt(*rtype.At[float64](numRegs, inst.b))
		case opAbsF:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) &^ (1 << 63) // the sign bit
		case opAddF32:
			setFloat32(numRegs, inst.a, float32At(numRegs, inst.b)+float32At(numRegs, inst.c))
		case opSubF32:
			setFloat32(numRegs, inst.a, float32At(numRegs, inst.b)-float32At(numRegs, inst.c))
		case opMulF32:
			setFloat32(numRegs, inst.a, float32At(numRegs, inst.b)*float32At(numRegs, inst.c))
		case opDivF32:
			setFloat32(numRegs, inst.a, float32At(numRegs, inst.b)/float32At(numRegs, inst.c))
		case opNegF32:
			setFloat32(numRegs, inst.a, -float32At(numRegs, inst.b))
		case opIntToFloat:
			*rtype.At[float64](numRegs, inst.a) = float64(*rtype.At[int64](numRegs, inst.b))
		case opUintToFloat:
			*rtype.At[float64](numRegs, inst.a) = float64(*rtype.At[uint64](numRegs, inst.b))
		case opFloatToInt:
			*rtype.At[int64](numRegs, inst.a) = int64(*rtype.At[float64](numRegs, inst.b))
		case opFloatToUint:
			*rtype.At[uint64](numRegs, inst.a) = uint64(*rtype.At[float64](numRegs, inst.b))
		case opFloat64To32:
			setFloat32(numRegs, inst.a, float32(*rtype.At[float64](numRegs, inst.b)))
		case opFloat32To64:
			*rtype.At[float64](numRegs, inst.a) = float64(float32At(numRegs, inst.b))

		// In the next cases, float64(…) rounds each product, so that the processor cannot fuse it
		// with a sum.
		case opMulAddF:
			*rtype.At[float64](numRegs, inst.a) = *rtype.At[float64](numRegs, inst.b) + float64(*rtype.At[float64](numRegs, inst.c)**rtype.At[float64](numRegs, inst.d))
		case opMulSubF:
			*rtype.At[float64](numRegs, inst.a) = float64(*rtype.At[float64](numRegs, inst.b)**rtype.At[float64](numRegs, inst.c)) - *rtype.At[float64](numRegs, inst.d)
		case opSubMulF:
			*rtype.At[float64](numRegs, inst.a) = *rtype.At[float64](numRegs, inst.b) - float64(*rtype.At[float64](numRegs, inst.c)**rtype.At[float64](numRegs, inst.d))
		case opMul3F:
			*rtype.At[float64](numRegs, inst.a) = float64(*rtype.At[float64](numRegs, inst.b)**rtype.At[float64](numRegs, inst.c)) * *rtype.At[float64](numRegs, inst.d)
		case opMul3AddF:
			product1 := float64(*rtype.At[float64](numRegs, inst.c)**rtype.At[float64](numRegs, inst.d)) * *rtype.At[float64](numRegs, inst.e)
			*rtype.At[float64](numRegs, inst.a) = *rtype.At[float64](numRegs, inst.b) + float64(product1)
		case opMulMulAddF:
			product1 := *rtype.At[float64](numRegs, inst.b) * *rtype.At[float64](numRegs, inst.c)
			product2 := *rtype.At[float64](numRegs, inst.d) * *rtype.At[float64](numRegs, inst.e)
			*rtype.At[float64](numRegs, inst.a) = float64(product1) + float64(product2)
		case opMulMulSubF:
			product1 := *rtype.At[float64](numRegs, inst.b) * *rtype.At[float64](numRegs, inst.c)
			product2 := *rtype.At[float64](numRegs, inst.d) * *rtype.At[float64](numRegs, inst.e)
			*rtype.At[float64](numRegs, inst.a) = float64(product1) - float64(product2)
		case opMulMulSubAddF:
			product1 := *rtype.At[float64](numRegs, inst.b) * *rtype.At[float64](numRegs, inst.c)
			product2 := *rtype.At[float64](numRegs, inst.d) * *rtype.At[float64](numRegs, inst.e)
			*rtype.At[float64](numRegs, inst.a) = float64(product1) - float64(product2) + *rtype.At[float64](numRegs, int32(inst.x)*regSize)
		case opMulAdd11F, opMulAdd12F, opMulAdd21F, opMulAdd22F:
			// sum + a[i]*b[j]. This instruction locates the first factor, and the next one has the
			// second factor and the sum.
			index := *rtype.At[uint64](numRegs, inst.c)
			if index >= *rtype.At[uint64](numRegs, inst.d) {
				goto indexOutOfRange
			}
			p := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if inst.op >= opMulAdd21F { // the first factor is in an inner slice
				row := rtype.As[sliceHeader](rtype.Add(p, int(index)*sliceHeaderSize))
				index = *rtype.At[uint64](numRegs, inst.e)
				if index >= row.len {
					goto rowIndexOutOfRange
				}
				p = row.data
			}
			factor := *rtype.As[float64](rtype.Add(p, int(index)*wordSize))
			ip = rtype.Add(ip, instrSize)
			second := rtype.As[instr](ip)
			index = *rtype.At[uint64](numRegs, second.c)
			if index >= *rtype.At[uint64](numRegs, second.d) {
				goto indexOutOfRange
			}
			p = *rtype.At[rtype.Pointer](ptrRegs, second.b)
			if second.op == opIndex2Load64 { // the second factor is in an inner slice
				row := rtype.As[sliceHeader](rtype.Add(p, int(index)*sliceHeaderSize))
				index = *rtype.At[uint64](numRegs, second.e)
				if index >= row.len {
					goto rowIndexOutOfRange
				}
				p = row.data
			}
			*rtype.At[float64](numRegs, inst.a) = *rtype.At[float64](numRegs, second.a) + float64(factor**rtype.As[float64](rtype.Add(p, int(index)*wordSize)))

		case opEq:
			var v uint64
			if *rtype.At[uint64](numRegs, inst.b) == *rtype.At[uint64](numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opNe:
			var v uint64
			if *rtype.At[uint64](numRegs, inst.b) != *rtype.At[uint64](numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opLt:
			var v uint64
			if *rtype.At[int64](numRegs, inst.b) < *rtype.At[int64](numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opLe:
			var v uint64
			if *rtype.At[int64](numRegs, inst.b) <= *rtype.At[int64](numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opLtU:
			var v uint64
			if *rtype.At[uint64](numRegs, inst.b) < *rtype.At[uint64](numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opLeU:
			var v uint64
			if *rtype.At[uint64](numRegs, inst.b) <= *rtype.At[uint64](numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opEqF:
			var v uint64
			if *rtype.At[float64](numRegs, inst.b) == *rtype.At[float64](numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opLtF:
			var v uint64
			if *rtype.At[float64](numRegs, inst.b) < *rtype.At[float64](numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opLeF:
			var v uint64
			if *rtype.At[float64](numRegs, inst.b) <= *rtype.At[float64](numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opEqF32:
			var v uint64
			if float32At(numRegs, inst.b) == float32At(numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opLtF32:
			var v uint64
			if float32At(numRegs, inst.b) < float32At(numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opLeF32:
			var v uint64
			if float32At(numRegs, inst.b) <= float32At(numRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opEqPtr:
			var v uint64
			if *rtype.At[rtype.Pointer](ptrRegs, inst.b) == *rtype.At[rtype.Pointer](ptrRegs, inst.c) {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opIsNil:
			var v uint64
			if *rtype.At[rtype.Pointer](ptrRegs, inst.b) == nil {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opNotNil:
			var v uint64
			if *rtype.At[rtype.Pointer](ptrRegs, inst.b) != nil {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opEqStr, opLtStr, opLeStr:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, ptrRegs, numRegs, code
			compareStrings(inst, ptrRegs, numRegs)
			goto afterGoCall

		// Jumps by operand a.
		case opJump:
			ip = rtype.Add(ip, int(inst.a))
			goto next
		case opJumpBack:
			if t.run.stop.Load() {
				goto stopRun
			}
			ip = rtype.Add(ip, int(inst.a))
			goto next
		case opIf:
			if *rtype.At[uint64](numRegs, inst.b) != 0 {
				goto takeJump
			}
		case opIfNot:
			if *rtype.At[uint64](numRegs, inst.b) == 0 {
				goto takeJump
			}
		case opIfEq:
			if *rtype.At[uint64](numRegs, inst.b) == *rtype.At[uint64](numRegs, inst.c) {
				goto takeJump
			}
		case opIfNe:
			if *rtype.At[uint64](numRegs, inst.b) != *rtype.At[uint64](numRegs, inst.c) {
				goto takeJump
			}
		case opIfLt:
			if *rtype.At[int64](numRegs, inst.b) < *rtype.At[int64](numRegs, inst.c) {
				goto takeJump
			}
		case opIfLe:
			if *rtype.At[int64](numRegs, inst.b) <= *rtype.At[int64](numRegs, inst.c) {
				goto takeJump
			}
		case opIfLtU:
			if *rtype.At[uint64](numRegs, inst.b) < *rtype.At[uint64](numRegs, inst.c) {
				goto takeJump
			}
		case opIfLeU:
			if *rtype.At[uint64](numRegs, inst.b) <= *rtype.At[uint64](numRegs, inst.c) {
				goto takeJump
			}
		case opIfEqK:
			if *rtype.At[int64](numRegs, inst.b) == int64(inst.c) {
				goto takeJump
			}
		case opIfNeK:
			if *rtype.At[int64](numRegs, inst.b) != int64(inst.c) {
				goto takeJump
			}
		case opIfLtK:
			if *rtype.At[int64](numRegs, inst.b) < int64(inst.c) {
				goto takeJump
			}
		case opIfLeK:
			if *rtype.At[int64](numRegs, inst.b) <= int64(inst.c) {
				goto takeJump
			}
		case opIfGtK:
			if *rtype.At[int64](numRegs, inst.b) > int64(inst.c) {
				goto takeJump
			}
		case opIfGeK:
			if *rtype.At[int64](numRegs, inst.b) >= int64(inst.c) {
				goto takeJump
			}
		case opIfLtF:
			if *rtype.At[float64](numRegs, inst.b) < *rtype.At[float64](numRegs, inst.c) {
				goto takeJump
			}
		case opIfLeF:
			if *rtype.At[float64](numRegs, inst.b) <= *rtype.At[float64](numRegs, inst.c) {
				goto takeJump
			}
		case opIfNotLtF:
			if !(*rtype.At[float64](numRegs, inst.b) < *rtype.At[float64](numRegs, inst.c)) {
				goto takeJump
			}
		case opIfNotLeF:
			if !(*rtype.At[float64](numRegs, inst.b) <= *rtype.At[float64](numRegs, inst.c)) {
				goto takeJump
			}
		case opIfNormLe:
			product1 := *rtype.At[float64](numRegs, inst.b) * *rtype.At[float64](numRegs, inst.c)
			product2 := *rtype.At[float64](numRegs, inst.d) * *rtype.At[float64](numRegs, inst.e)
			if float64(product1)+float64(product2) <= *rtype.At[float64](numRegs, int32(inst.x)*regSize) {
				goto takeJump
			}
		case opIfNormNotLe:
			product1 := *rtype.At[float64](numRegs, inst.b) * *rtype.At[float64](numRegs, inst.c)
			product2 := *rtype.At[float64](numRegs, inst.d) * *rtype.At[float64](numRegs, inst.e)
			if !(float64(product1)+float64(product2) <= *rtype.At[float64](numRegs, int32(inst.x)*regSize)) {
				goto takeJump
			}
		case opIfNormLt:
			product1 := *rtype.At[float64](numRegs, inst.b) * *rtype.At[float64](numRegs, inst.c)
			product2 := *rtype.At[float64](numRegs, inst.d) * *rtype.At[float64](numRegs, inst.e)
			if float64(product1)+float64(product2) < *rtype.At[float64](numRegs, int32(inst.x)*regSize) {
				goto takeJump
			}
		case opIfNormNotLt:
			product1 := *rtype.At[float64](numRegs, inst.b) * *rtype.At[float64](numRegs, inst.c)
			product2 := *rtype.At[float64](numRegs, inst.d) * *rtype.At[float64](numRegs, inst.e)
			if !(float64(product1)+float64(product2) < *rtype.At[float64](numRegs, int32(inst.x)*regSize)) {
				goto takeJump
			}
		case opIfNil:
			if *rtype.At[rtype.Pointer](ptrRegs, inst.b) == nil {
				goto takeJump
			}
		case opIfCaptured:
			if *rtype.As[uint64](*rtype.At[rtype.Pointer](ptrRegs, inst.b)) != 0 {
				goto takeJump
			}
		case opIfNotNil:
			if *rtype.At[rtype.Pointer](ptrRegs, inst.b) != nil {
				goto takeJump
			}

		case opAddKIfLt:
			v := *rtype.At[int64](numRegs, inst.e) + int64(inst.c)
			*rtype.At[int64](numRegs, inst.b) = v
			if v < *rtype.At[int64](numRegs, inst.d) {
				goto takeJump
			}
		case opAddKIfLe:
			v := *rtype.At[int64](numRegs, inst.e) + int64(inst.c)
			*rtype.At[int64](numRegs, inst.b) = v
			if v <= *rtype.At[int64](numRegs, inst.d) {
				goto takeJump
			}
		case opAddIfLt:
			v := *rtype.At[int64](numRegs, inst.e) + *rtype.At[int64](numRegs, inst.c)
			*rtype.At[int64](numRegs, inst.b) = v
			if v < *rtype.At[int64](numRegs, inst.d) {
				goto takeJump
			}
		case opAddIfLe:
			v := *rtype.At[int64](numRegs, inst.e) + *rtype.At[int64](numRegs, inst.c)
			*rtype.At[int64](numRegs, inst.b) = v
			if v <= *rtype.At[int64](numRegs, inst.d) {
				goto takeJump
			}
		case opAddKIfLtK:
			v := *rtype.At[int64](numRegs, inst.e) + int64(inst.c)
			*rtype.At[int64](numRegs, inst.b) = v
			if v < int64(inst.d) {
				goto takeJump
			}
		case opAddKIfLeK:
			v := *rtype.At[int64](numRegs, inst.e) + int64(inst.c)
			*rtype.At[int64](numRegs, inst.b) = v
			if v <= int64(inst.d) {
				goto takeJump
			}
		case opAddKIfGtK:
			v := *rtype.At[int64](numRegs, inst.e) + int64(inst.c)
			*rtype.At[int64](numRegs, inst.b) = v
			if v > int64(inst.d) {
				goto takeJump
			}
		case opAddKIfGeK:
			v := *rtype.At[int64](numRegs, inst.e) + int64(inst.c)
			*rtype.At[int64](numRegs, inst.b) = v
			if v >= int64(inst.d) {
				goto takeJump
			}

		case chainAddKCall:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b) + uint64(int64(inst.c))
			ip = rtype.Add(ip, instrSize)
			inst = rtype.As[instr](ip)
			fallthrough
		case opCall:
			callee, closure = code.callees[inst.c], nil
			if callee.ready.Load() {
				goto enterCallee
			}
			t.pc = rtype.Address(ip)
			callee.compileOnce()
			goto reload
		case opInvoke: // the fast way, for a method that the site has cached and a simple receiver
			{
				iface := rtype.At[[2]rtype.Pointer](ptrRegs, inst.d) // the type word and the data word
				site := code.invokeSites[inst.c]
				cached := site.cached.Load()
				if cached == nil {
					goto dynamicCall
				}
				var method *invokeTarget
				for k := range *cached {
					if (*cached)[k].typeWord == iface[0] {
						method = &(*cached)[k]
						break
					}
				}
				if method == nil {
					goto dynamicCall
				}
				// Copy the receiver behind the arguments, to pointer register e and the numbers.
				switch method.recv {
				case recvPointer:
					*rtype.At[rtype.Pointer](ptrRegs, inst.e) = iface[1]
				case recvNumber:
					*rtype.At[uint64](numRegs, (inst.b+site.argSize.num)*regSize) = *rtype.As[uint64](iface[1])
				case recvPointerFirst:
					*rtype.At[rtype.Pointer](ptrRegs, inst.e) = *rtype.As[rtype.Pointer](iface[1])
					for k := range method.shape.size.num {
						*rtype.At[uint64](numRegs, (inst.b+site.argSize.num+k)*regSize) = *rtype.At[uint64](iface[1], wordSize+k*wordSize)
					}
				case recvWords:
					for k := range method.shape.size.num {
						*rtype.At[uint64](numRegs, (inst.b+site.argSize.num+k)*regSize) = *rtype.At[uint64](iface[1], k*wordSize)
					}
				case recvEmpty: // nothing to copy
				default:
					goto dynamicCall
				}
				callee, closure = method.code, nil
				goto enterCallee
			}
		case chainLoadMoveCallValue:
			addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if addr == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = *rtype.At[rtype.Pointer](addr, inst.c)
			ip = rtype.Add(ip, instrSize)
			inst = rtype.As[instr](ip)
			fallthrough
		case chainMoveCallValue:
			*rtype.At[uint64](numRegs, inst.a) = *rtype.At[uint64](numRegs, inst.b)
			ip = rtype.Add(ip, instrSize)
			inst = rtype.As[instr](ip)
			fallthrough
		case opCallValue: // the fast way, for a function of the VM that is compiled already
			{
				value := *rtype.At[rtype.Pointer](ptrRegs, inst.c)
				if value == nil {
					goto dynamicCall
				}
				if !rtype.IsWordFunc(value) && !rtype.IsReflectFunc(value) { // native code has made the value
					goto dynamicCall
				}
				closure = rtype.As[rtype.Func](value)
				body, ok := closure.Body.(*closureBody)
				if !ok {
					goto dynamicCall
				}
				callee = body.code()
				if !callee.ready.Load() || callee.native != nil {
					goto dynamicCall
				}
				goto enterCallee
			}
		case chainLeaveBody: // opStoreCaptured, at the end of the body of a loop over an iterator
			*rtype.As[int64](*rtype.At[rtype.Pointer](ptrRegs, inst.a)) = int64(inst.b)
			ip = rtype.Add(ip, instrSize)
			inst = rtype.As[instr](ip)
			fallthrough
		case chainConstReturn:
			*rtype.At[uint64](numRegs, inst.a) = uint64(int64(inst.b))
			fallthrough // opReturn does not use ip
		case opReturn:
			if fr.flags != 0 { // most frames have no flags
				goto leaveFlaggedFrame
			}
			t.top--
			fr = rtype.Neighbor(fr, -1)
			code = fr.code
			ip = rtype.Add(code.start, fr.pc)
			ptrRegs = rtype.PointerTo(rtype.Element(t.ptrs, fr.firstPtr))
			numRegs = rtype.PointerTo(rtype.Element(t.nums, fr.firstNum))
			goto next
		case opRunDefers:
			t.pc = rtype.Address(ip)
			switch t.startNextDefer(code) {
			case noDefer:
				goto nextInstr
			case deferFramePushed:
				goto enterFrame
			}
			goto reload // nativeDeferDone: the same instruction starts the next deferred call
		case opGoFunc:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, ptrRegs, numRegs, code
			code.goFuncs[inst.a](t, ptrRegs, numRegs)
			goto afterGoCall
		case opCallMath, opCallRandom:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, ptrRegs, numRegs, code
			v := code.numerics[inst.e](*rtype.At[rtype.Pointer](ptrRegs, inst.d), *rtype.At[uint64](numRegs, inst.b), *rtype.At[uint64](numRegs, inst.c))
			// After the call, numRegs (saved[2]) and ip (saved[0]) must come from memory.
			*rtype.At[uint64](saved[2], rtype.As[instr](saved[0]).a) = v
			goto afterGoCall
		case opConcat:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, ptrRegs, numRegs, code
			concat(t, inst, int32(inst.x), ptrRegs, numRegs)
			goto afterGoCall
		case opIsType:
			dynType := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
			if inst.x != 0 { // the type word is an itab
				dynType = rtype.ItabType(dynType)
			}
			var v uint64
			if dynType == code.types[inst.d].runtimeType {
				v = 1
			}
			*rtype.At[uint64](numRegs, inst.a) = v
		case opItabType:
			*rtype.At[rtype.Pointer](ptrRegs, inst.a) = rtype.ItabType(*rtype.At[rtype.Pointer](ptrRegs, inst.b))
		case opLenMap:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, ptrRegs, numRegs, code
			mapLen(inst, ptrRegs, numRegs)
			goto afterGoCall
		default:
			goto unknownOp
		}
		goto advance
	}
enterCallee: // call callee, whose arguments are in place
	{
		if t.run.stop.Load() {
			goto stopRun
		}
		inst, top := rtype.As[instr](ip), t.top
		firstPtr, firstNum := fr.firstPtr+int(inst.a), fr.firstNum+int(inst.b)
		// Deep in a recursion, a function whose frame has grown through inlining runs its fallback,
		// a second compilation with a small frame.
		if top >= deepStack && callee.isWideRecursion {
			compact := callee.fallback.Load()
			if compact == nil {
				goto prepareCallee
			}
			callee = compact.code
		}
		if firstPtr+callee.needPtrs > t.ptrEnd || firstNum+callee.needNums > t.numEnd || top+2 > len(t.frames) { // !t.hasRoom, written out
			goto prepareCallee
		}
		// A panic runs this wrapper as a deferred call, and the wrapped function must be able to
		// recover that panic.
		if fr.deferPanic != nil && fr.code.isWrapper {
			goto prepareCallee
		}
		fr.pc = int(rtype.Address(ip)-fr.code.startAddr) + instrSize
		t.top = top + 1
		fr = rtype.Neighbor(fr, 1)
		fr.code, fr.firstPtr, fr.firstNum = callee, firstPtr, firstNum
		ptrRegs, numRegs = rtype.Add(ptrRegs, int(inst.a)*regSize), rtype.Add(numRegs, int(inst.b)*regSize)
		code, ip = callee, callee.start
		if closure != nil { // the captured variables follow the parameters
			captured := rtype.Add(ptrRegs, int(code.paramSize.ptr)*regSize)
			for k, p := range closure.Ptrs {
				*rtype.As[rtype.Pointer](rtype.Add(captured, k*regSize)) = p
			}
			for k, n := range closure.Nums {
				*rtype.At[uint64](numRegs, (code.paramSize.num+int32(k))*regSize) = n
			}
		}
		goto next
	}
prepareCallee: // the slow form of enterCallee, if the callee needs more registers, other code or a panic to recover
	{
		inst := rtype.As[instr](ip)
		t.pc = rtype.Address(ip)
		t.pushCallee(callTarget{code: callee, closure: closure}, fr.firstPtr+int(inst.a), fr.firstNum+int(inst.b))
		goto enterFrame
	}
leaveFlaggedFrame: // return from a frame that has flags
	{
		flags := fr.flags
		t.pop()
		if flags&flagReturnsToGo != 0 {
			return exitReturned
		}
		if flags&flagUnwinding != 0 {
			return exitDeferReturned
		}
		goto resumeFrame
	}
dynamicCall: // call a function value or a method in the general way
	t.pc = rtype.Address(ip)
	if t.callDynamic(fr.code, rtype.As[instr](ip), ptrRegs, numRegs) {
		goto enterFrame
	}
	goto nextInstr
takeJump: // jump to the target of the current instruction
	{
		distance := rtype.As[instr](ip).a
		// A loop must notice that its run is stopped. A single condition with && would compile to
		// more instructions.
		if distance <= 0 {
			if t.run.stop.Load() {
				goto stopRun
			}
		}
		ip = rtype.Add(ip, int(distance))
		goto next
	}
stopRun:
	t.pc = rtype.Address(ip)
	panic(stopPanic{})
afterGoCall: // continue after an instruction that has called a Go function
	if t.registersMoved {
		goto nextInstr
	}
	ip, ptrRegs, numRegs, code = saved[0], saved[1], saved[2], savedCode[0]
	fr = rtype.Element(t.frames, t.top)
advance: // continue with the instruction after ip
	// This must be the last jump to next in the source. The Go compiler then puts it directly
	// before that label, and each instruction takes one jump less.
	ip = rtype.Add(ip, instrSize)
	goto next
nextInstr: // continue after the instruction at t.pc
	t.pc += instrSize
	goto reload
enterFrame: // start with the first instruction of the frame that has just been pushed
	t.pc = t.frames[t.top].code.startAddr
	goto reload
nilPointer:
	t.pc = rtype.Address(ip)
	panicNilDereference()
	return exitPanicked
indexOutOfRange:
	t.pc = rtype.Address(ip)
	panicIndex(rtype.As[instr](ip), numRegs)
	return exitPanicked
rowIndexOutOfRange:
	t.pc = rtype.Address(ip)
	panicRowIndex(rtype.As[instr](ip), ptrRegs, numRegs)
	return exitPanicked
growSlice: // append to a slice without free capacity
	t.pc = rtype.Address(ip)
	saved[0], saved[1], saved[2], savedCode[0] = ip, ptrRegs, numRegs, code
	t.growAndAppend(code, rtype.As[instr](ip), ptrRegs, numRegs)
	goto afterGoCall
negativeShift:
	t.pc = rtype.Address(ip)
	panic(runtimeError("runtime error: negative shift amount"))
unknownOp:
	panic(&compileError{msg: "unknown instruction of the vm engine; this is a bug in farm"})
}

// panicIndex panics like the Go runtime if the index of an instruction is out of range.
func panicIndex(inst *instr, numRegs rtype.Pointer) {
	length := uint64(inst.d)
	if !inst.indexesArray() {
		length = *rtype.At[uint64](numRegs, inst.d)
	}
	signed := inst.x&flagUnsignedIndex == 0
	panic(rtype.BoundsError(*rtype.At[uint64](numRegs, inst.c), signed, int(length), rtype.BoundsIndex))
}

// panicRowIndex is panicIndex for j in m[i][j].
func panicRowIndex(inst *instr, ptrRegs, numRegs rtype.Pointer) {
	rows, rowIndex := *rtype.At[rtype.Pointer](ptrRegs, inst.b), *rtype.At[uint64](numRegs, inst.c)
	row := rtype.As[sliceHeader](rtype.Add(rows, int(rowIndex)*sliceHeaderSize))
	signed := inst.x&flagUnsignedInnerIndex == 0
	panic(rtype.BoundsError(*rtype.At[uint64](numRegs, inst.e), signed, int(row.len), rtype.BoundsIndex))
}

// newValue executes opNew.
func newValue(code *funcCode, inst *instr, ptrRegs rtype.Pointer) {
	*rtype.At[rtype.Pointer](ptrRegs, inst.a) = rtype.New(code.types[inst.b].runtimeType)
}

// mapLen executes opLenMap.
func mapLen(inst *instr, ptrRegs, numRegs rtype.Pointer) {
	*rtype.At[uint64](numRegs, inst.a) = uint64(rtype.MapLen(*rtype.At[rtype.Pointer](ptrRegs, inst.b)))
}

// compareStrings executes opEqStr, opLtStr and opLeStr.
func compareStrings(inst *instr, ptrRegs, numRegs rtype.Pointer) {
	left, right := stringAtOffsets(ptrRegs, numRegs, inst.b, inst.c), stringAtOffsets(ptrRegs, numRegs, inst.d, inst.e)
	switch inst.op {
	case opEqStr:
		setBool(numRegs, inst.a, left == right)
	case opLtStr:
		setBool(numRegs, inst.a, left < right)
	default:
		setBool(numRegs, inst.a, left <= right)
	}
}

// loadBoxed executes opLoadBoxed: it copies a value that is too large for registers to the heap.
func loadBoxed(code *funcCode, inst *instr, ptrRegs rtype.Pointer) {
	addr := *rtype.At[rtype.Pointer](ptrRegs, inst.b)
	if addr == nil {
		panicNilDereference()
	}
	typ := code.types[inst.d].runtimeType
	box := rtype.New(typ)
	rtype.Move(typ, box, rtype.Add(addr, int(inst.c)))
	*rtype.At[rtype.Pointer](ptrRegs, inst.a) = box
}

// concat executes opConcat. Number register rightLen has the length of the second string.
func concat(t *thread, inst *instr, rightLen int32, ptrRegs, numRegs rtype.Pointer) {
	left, right := stringAtOffsets(ptrRegs, numRegs, inst.b, inst.c), stringAtOffsets(ptrRegs, numRegs, inst.d, rightLen*regSize)
	if int64(len(left))+int64(len(right)) > t.machine.limits.Memory {
		panic(&ResourceError{What: "size of a string in bytes", Limit: t.machine.limits.Memory})
	}
	joined := left + right
	*rtype.At[rtype.Pointer](ptrRegs, inst.a) = rtype.StringData(joined)
	*rtype.At[uint64](numRegs, inst.e) = uint64(len(joined))
}

// callDynamic calls a function value or a method of an interface. It returns true if it has pushed
// a frame for a VM function, and false if it has called a native function.
func (t *thread) callDynamic(code *funcCode, inst *instr, ptrRegs, numRegs rtype.Pointer) (pushedFrame bool) {
	t.checkStop()
	var callee callTarget
	if inst.op == opCallValue {
		if t.callNativeValue(code, inst, ptrRegs, numRegs) {
			return false
		}
		callee = t.funcTarget(code.types[inst.d], *rtype.At[rtype.Pointer](ptrRegs, inst.c))
	} else {
		iface, args := rtype.Add(ptrRegs, int(inst.d)), regs{ptr: inst.a, num: inst.b}
		callee, _ = t.methodTarget(code.invokeSites[inst.c], iface, args.ptrAddr(ptrRegs), args.numAddr(numRegs))
	}
	fr := &t.frames[t.top]
	firstPtr, firstNum := fr.firstPtr+int(inst.a), fr.firstNum+int(inst.b)
	if callee.code.native != nil {
		t.callNative(callee, firstPtr, firstNum)
		return false
	}
	t.pushCallee(callee, firstPtr, firstNum)
	return true
}

// pushCallee adds the frame for the call instruction at t.pc.
func (t *thread) pushCallee(callee callTarget, firstPtr, firstNum int) {
	caller := &t.frames[t.top]
	caller.pc = int(t.pc-caller.code.startAddr) + instrSize
	// If a panic runs a wrapper as a deferred call, the wrapped function may recover that panic.
	// push can move the frames, so these fields are read first.
	deferPanic, inWrapper := caller.deferPanic, caller.code.isWrapper
	pushed := t.push(callee, firstPtr, firstNum)
	if deferPanic != nil && inWrapper {
		pushed.deferPanic, pushed.flags = deferPanic, flagMustClear
	}
}

// Results of startNextDefer.
const (
	noDefer          = iota // the frame has no more deferred calls
	deferFramePushed        // a VM function has a new frame
	nativeDeferDone         // a native function has returned
)

// startNextDefer starts the next deferred call of the innermost frame.
func (t *thread) startNextDefer(code *funcCode) int {
	fr := &t.frames[t.top]
	call := fr.popDefer()
	if call == nil {
		return noDefer
	}
	fr.pc = int(t.pc - code.startAddr) // the same instruction runs the next deferred call
	firstPtr, firstNum := t.placeArguments(call)
	if call.target.code.native != nil {
		t.callNative(call.target, firstPtr, firstNum)
		return nativeDeferDone
	}
	t.push(call.target, firstPtr, firstNum).flags = flagDeferred // the caller's pc stays at opRunDefers
	return deferFramePushed
}
