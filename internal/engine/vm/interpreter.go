package vm

import (
	"math"

	"farm/internal/engine/vm/rtype"
)

// instrSize is the size of an instr in bytes.
const instrSize = 24

// execute runs the innermost frame and the functions that it calls. It returns when a frame with
// flagReturnsToGo returns, when a deferred function returns to a panic, or when something panics.
//
// It is one large function so that the Go compiler keeps the variables that every instruction needs
// (ip, pregs, nregs, c and f) in processor registers. This works only if none of them is used after
// a function call. So an operation that calls a Go function has two possibilities. It can set t.pc
// to the address of its instruction and jump to reload or nextInstr, which load all variables
// again. Or it can save the variables in memory and jump to afterGoCall. An operation that may
// panic must also set t.pc. Functions that the Go compiler does not inline here are written out.
//
// There are barely enough processor registers for a call. So the code of calls uses f.code instead
// of c, which the Go compiler would otherwise store on the stack before every instruction.
//
//nolint:gocyclo,funlen // one case for each operation
func (t *thread) execute() (how loopExit) {
	defer func() {
		if how != exitPanicked { // saves the call of recover
			return
		}
		if r := recover(); r != nil {
			t.startPanic(r)
		}
	}()
	var (
		c       *funcCode
		f       *frame // the innermost frame
		callee  *funcCode
		closure *rtype.Func // has the captured variables of callee, or is nil
		// These arrays save the variables below during a call of a Go function. They are arrays
		// because the Go compiler keeps arrays in memory, never in processor registers.
		saved        [3]rtype.Pointer
		savedCode    [2]*funcCode
		ip           rtype.Pointer // address of the current instruction
		pregs, nregs rtype.Pointer // addresses of the first registers of the frame
	)
	how = exitPanicked // until a return statement replaces it
resumeFrame: // continue where the innermost frame has stopped
	t.pc = t.frames[t.top].code.base + uint64(t.frames[t.top].pc)
reload: // continue with the instruction at t.pc
	{
		t.registersMoved = false
		f = &t.frames[t.top]
		c = f.code
		ip = rtype.Add(c.start, int(t.pc-c.base))
		pregs, nregs = rtype.PointerTo(&t.ptrs[f.firstPtr]), rtype.PointerTo(&t.nums[f.firstNum])
	}
next: // execute the instruction at ip
	{
		i := rtype.As[instr](ip)
		switch i.entry { // cases for the least and the greatest byte save a check of the range
		case opLabel, math.MaxUint8: // neither occurs in finished code
			goto unknownOp
		case opMoveP:
			*rtype.At[rtype.Pointer](pregs, i.a) = *rtype.At[rtype.Pointer](pregs, i.b)
		case opMoveN:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b)
		case opConstInt32:
			*rtype.At[uint64](nregs, i.a) = uint64(int64(i.b))
		case opConstNum:
			*rtype.At[uint64](nregs, i.a) = c.nums[i.b]
		case opConstPtr:
			*rtype.At[rtype.Pointer](pregs, i.a) = c.ptrs[i.b]
		case opNil:
			*rtype.At[rtype.Pointer](pregs, i.a) = nil

		case opLoadI8, opLoadI16, opLoadI32, opLoadU8, opLoadU16, opLoadU32:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			v := rtype.At[uint64](nregs, i.a)
			switch i.op {
			case opLoadI8:
				*v = uint64(*rtype.At[int8](m, i.c))
			case opLoadI16:
				*v = uint64(*rtype.At[int16](m, i.c))
			case opLoadI32:
				*v = uint64(*rtype.At[int32](m, i.c))
			case opLoadU8:
				*v = uint64(*rtype.At[uint8](m, i.c))
			case opLoadU16:
				*v = uint64(*rtype.At[uint16](m, i.c))
			default:
				*v = uint64(*rtype.At[uint32](m, i.c))
			}
		case opLoad64:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](m, i.c)
		case opLoadPtr:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](pregs, i.a) = *rtype.At[rtype.Pointer](m, i.c)
		case opLoadStr:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			s := *rtype.At[string](m, i.c)
			*rtype.At[rtype.Pointer](pregs, i.a) = rtype.StringData(s)
			*rtype.At[uint64](nregs, i.d) = uint64(len(s))
		case opLoadSlice:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			s := rtype.At[sliceHeader](m, i.c)
			*rtype.At[rtype.Pointer](pregs, i.a) = s.data
			*rtype.At[[2]uint64](nregs, i.d) = [2]uint64{s.len, s.cap}
		case opLoadIface:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			// The Go compiler would call a function to copy both words at once.
			*rtype.At[rtype.Pointer](pregs, i.a) = *rtype.At[rtype.Pointer](m, i.c)
			*rtype.At[rtype.Pointer](pregs, i.a+8) = *rtype.At[rtype.Pointer](m, i.c+8)
		case opLoadBoxed:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, pregs, nregs, c
			loadBoxed(c, i, pregs)
			goto afterGoCall

		case opStore8, opStore16, opStore32:
			m := *rtype.At[rtype.Pointer](pregs, i.a)
			if m == nil {
				goto nilPointer
			}
			v := *rtype.At[uint64](nregs, i.b)
			switch i.op {
			case opStore8:
				*rtype.At[uint8](m, i.c) = uint8(v)
			case opStore16:
				*rtype.At[uint16](m, i.c) = uint16(v)
			default:
				*rtype.At[uint32](m, i.c) = uint32(v)
			}
		case opStore64:
			m := *rtype.At[rtype.Pointer](pregs, i.a)
			if m == nil {
				goto nilPointer
			}
			*rtype.At[uint64](m, i.c) = *rtype.At[uint64](nregs, i.b)
		case opStorePtr:
			m := *rtype.At[rtype.Pointer](pregs, i.a)
			if m == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](m, i.c) = *rtype.At[rtype.Pointer](pregs, i.b)
		case opStoreStr:
			m := *rtype.At[rtype.Pointer](pregs, i.a)
			if m == nil {
				goto nilPointer
			}
			h := rtype.At[stringHeader](m, i.c)
			h.data, h.len = *rtype.At[rtype.Pointer](pregs, i.b), *rtype.At[uint64](nregs, i.d)
		case opStoreSlice:
			m := *rtype.At[rtype.Pointer](pregs, i.a)
			if m == nil {
				goto nilPointer
			}
			w := *rtype.At[[2]uint64](nregs, i.d)
			*rtype.At[sliceHeader](m, i.c) = sliceHeader{*rtype.At[rtype.Pointer](pregs, i.b), w[0], w[1]}
		case opStoreIface:
			m := *rtype.At[rtype.Pointer](pregs, i.a)
			if m == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](m, i.c) = *rtype.At[rtype.Pointer](pregs, i.b)
			*rtype.At[rtype.Pointer](m, i.c+8) = *rtype.At[rtype.Pointer](pregs, i.b+8)
		case opStoreBoxed:
			m := *rtype.At[rtype.Pointer](pregs, i.a)
			if m == nil {
				goto nilPointer
			}
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, pregs, nregs, c
			rtype.Move(c.types[i.d].runtimeType, rtype.Add(m, int(i.c)), *rtype.At[rtype.Pointer](pregs, i.b))
			goto afterGoCall

		case chainEnterBody:
			if *rtype.As[uint64](*rtype.At[rtype.Pointer](pregs, i.b)) != 0 {
				goto takeJump
			}
			ip = rtype.Add(ip, instrSize)
			i = rtype.As[instr](ip)
			fallthrough
		case opStoreCaptured:
			*rtype.As[int64](*rtype.At[rtype.Pointer](pregs, i.a)) = int64(i.b)

		case opNew:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, pregs, nregs, c
			newValue(c, i, pregs)
			goto afterGoCall
		case opFieldAddr:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](pregs, i.a) = rtype.Add(m, int(i.c))

		case opIndexAddr:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[rtype.Pointer](pregs, i.a) = rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*int(i.e))
		case opIndexAddrArray:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			x := *rtype.At[uint64](nregs, i.c)
			if x >= uint64(i.d) {
				goto indexOutOfRange
			}
			*rtype.At[rtype.Pointer](pregs, i.a) = rtype.Add(m, int(x)*int(i.e))
		case chainAddKIndexLoad:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) + uint64(int64(i.c))
			ip = rtype.Add(ip, instrSize)
			i = rtype.As[instr](ip)
			fallthrough
		case opIndexLoad64:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = *rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*8))
		case opIndexLoadI32:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = uint64(*rtype.As[int32](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*4)))
		case opIndexLoadU8:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = uint64(*rtype.As[uint8](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x))))
		case opIndexLoadPtr:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[rtype.Pointer](pregs, i.a) = *rtype.As[rtype.Pointer](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*8))
		case chainMulFIndexStore:
			*rtype.At[float64](nregs, i.a) = *rtype.At[float64](nregs, i.b) * *rtype.At[float64](nregs, i.c)
			ip = rtype.Add(ip, instrSize)
			i = rtype.As[instr](ip)
			fallthrough
		case opIndexStore64:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*8)) = *rtype.At[uint64](nregs, i.a)
		case opIndexStore8:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint8](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x))) = uint8(*rtype.At[uint64](nregs, i.a))
		case opIndexLoadI8:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = uint64(*rtype.As[int8](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x))))
		case opIndexLoadU32:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = uint64(*rtype.As[uint32](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*4)))
		case opIndexStore32:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint32](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*4)) = uint32(*rtype.At[uint64](nregs, i.a))
		case opIndexAdd:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*8)) += *rtype.At[uint64](nregs, i.a)
		case opIndexAddF:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.As[float64](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*8)) += *rtype.At[float64](nregs, i.a)
		case opIndexField64:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = *rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*int(i.e)+int(i.x>>1)))
		case opArrayLoad64:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			x := *rtype.At[uint64](nregs, i.c)
			if x >= uint64(i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = *rtype.As[uint64](rtype.Add(m, int(i.e)+int(x)*8))
		case opArrayStore64:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			x := *rtype.At[uint64](nregs, i.c)
			if x >= uint64(i.d) {
				goto indexOutOfRange
			}
			*rtype.As[uint64](rtype.Add(m, int(i.e)+int(x)*8)) = *rtype.At[uint64](nregs, i.a)
		case opRegisterLoad:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= uint64(i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b+int32(x)*8)
		case opRegisterStore:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= uint64(i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.b+int32(x)*8) = *rtype.At[uint64](nregs, i.a)
		case opIndexLoadStr:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = uint64(*rtype.As[uint8](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x))))
		case opIndex2Load64:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			// A slice header has 24 bytes.
			row := rtype.As[sliceHeader](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*24))
			y := *rtype.At[uint64](nregs, i.e)
			if y >= row.len {
				goto rowIndexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = *rtype.As[uint64](rtype.Add(row.data, int(y)*8))
		case opIndexLoadSlice:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			s := rtype.As[sliceHeader](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*24))
			*rtype.At[rtype.Pointer](pregs, i.a) = s.data
			*rtype.At[[2]uint64](nregs, i.e) = [2]uint64{s.len, s.cap}
		case opAppend8:
			n := *rtype.At[uint64](nregs, i.c)
			capacity := *rtype.At[uint64](nregs, i.c+8)
			if n == capacity {
				goto growSlice
			}
			p := *rtype.At[rtype.Pointer](pregs, i.b)
			*rtype.As[uint8](rtype.Add(p, int(n))) = uint8(*rtype.At[uint64](nregs, i.d))
			*rtype.At[rtype.Pointer](pregs, i.a) = p
			*rtype.At[uint64](nregs, i.e) = n + 1
			*rtype.At[uint64](nregs, i.e+8) = capacity
		case opAppend64:
			n := *rtype.At[uint64](nregs, i.c)
			capacity := *rtype.At[uint64](nregs, i.c+8)
			if n == capacity {
				goto growSlice
			}
			p := *rtype.At[rtype.Pointer](pregs, i.b)
			*rtype.As[uint64](rtype.Add(p, int(n)*8)) = *rtype.At[uint64](nregs, i.d)
			*rtype.At[rtype.Pointer](pregs, i.a) = p
			*rtype.At[uint64](nregs, i.e) = n + 1
			*rtype.At[uint64](nregs, i.e+8) = capacity
		case opAppendPtr:
			n := *rtype.At[uint64](nregs, i.c)
			capacity := *rtype.At[uint64](nregs, i.c+8)
			if n == capacity {
				goto growSlice
			}
			p := *rtype.At[rtype.Pointer](pregs, i.b)
			*rtype.As[rtype.Pointer](rtype.Add(p, int(n)*8)) = *rtype.At[rtype.Pointer](pregs, i.d)
			*rtype.At[rtype.Pointer](pregs, i.a) = p
			*rtype.At[uint64](nregs, i.e) = n + 1
			*rtype.At[uint64](nregs, i.e+8) = capacity

		case opAdd:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) + *rtype.At[uint64](nregs, i.c)
		case opSub:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) - *rtype.At[uint64](nregs, i.c)
		case opMul:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) * *rtype.At[uint64](nregs, i.c)
		case opAnd:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) & *rtype.At[uint64](nregs, i.c)
		case opOr:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) | *rtype.At[uint64](nregs, i.c)
		case opXor:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) ^ *rtype.At[uint64](nregs, i.c)
		case opAndNot:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) &^ *rtype.At[uint64](nregs, i.c)
		case opAddK:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) + uint64(int64(i.c))
		case opMulK:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) * uint64(int64(i.c))
		case opAndK:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) & uint64(int64(i.c))
		case opShlK:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) << uint(i.c&63)
		case opShrK:
			*rtype.At[int64](nregs, i.a) = *rtype.At[int64](nregs, i.b) >> uint(i.c&63)
		case opShrUK:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) >> uint(i.c&63)
		case opDivK:
			*rtype.At[int64](nregs, i.a) = *rtype.At[int64](nregs, i.b) / int64(i.c)
		case opRemK:
			*rtype.At[int64](nregs, i.a) = *rtype.At[int64](nregs, i.b) % int64(i.c)
		case opDivPow2:
			v := *rtype.At[int64](nregs, i.b)
			*rtype.At[int64](nregs, i.a) = (v + v>>63&int64(i.c)) >> uint(i.d&63) // rounds towards zero
		case opRemPow2:
			v := *rtype.At[int64](nregs, i.b)
			*rtype.At[int64](nregs, i.a) = v - (v+v>>63&int64(i.c))&^int64(i.c)
		case opMulAdd:
			*rtype.At[int64](nregs, i.a) = *rtype.At[int64](nregs, i.b) + *rtype.At[int64](nregs, i.c)**rtype.At[int64](nregs, i.d) + int64(i.e)
		case opMulKAdd:
			*rtype.At[int64](nregs, i.a) = *rtype.At[int64](nregs, i.b) + *rtype.At[int64](nregs, i.c)*int64(i.d) + int64(i.e)
		case opMin:
			*rtype.At[int64](nregs, i.a) = min(*rtype.At[int64](nregs, i.b), *rtype.At[int64](nregs, i.c))
		case opMax:
			*rtype.At[int64](nregs, i.a) = max(*rtype.At[int64](nregs, i.b), *rtype.At[int64](nregs, i.c))
		case opDiv:
			t.pc = rtype.Address(ip)
			*rtype.At[int64](nregs, i.a) = *rtype.At[int64](nregs, i.b) / *rtype.At[int64](nregs, i.c)
		case opDivU:
			t.pc = rtype.Address(ip)
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) / *rtype.At[uint64](nregs, i.c)
		case opRem:
			t.pc = rtype.Address(ip)
			*rtype.At[int64](nregs, i.a) = *rtype.At[int64](nregs, i.b) % *rtype.At[int64](nregs, i.c)
		case opRemU:
			t.pc = rtype.Address(ip)
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) % *rtype.At[uint64](nregs, i.c)
		case opShl:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) << *rtype.At[uint64](nregs, i.c)
		case opShr:
			*rtype.At[int64](nregs, i.a) = *rtype.At[int64](nregs, i.b) >> *rtype.At[uint64](nregs, i.c)
		case opShrU:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) >> *rtype.At[uint64](nregs, i.c)
		case opNeg:
			*rtype.At[uint64](nregs, i.a) = -*rtype.At[uint64](nregs, i.b)
		case opNot:
			*rtype.At[uint64](nregs, i.a) = ^*rtype.At[uint64](nregs, i.b)
		case opNotBool:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) ^ 1
		case opExtI8:
			*rtype.At[uint64](nregs, i.a) = uint64(int8(*rtype.At[uint64](nregs, i.b)))
		case opExtI16:
			*rtype.At[uint64](nregs, i.a) = uint64(int16(*rtype.At[uint64](nregs, i.b)))
		case opExtI32:
			*rtype.At[uint64](nregs, i.a) = uint64(int32(*rtype.At[uint64](nregs, i.b)))
		case opExtU8:
			*rtype.At[uint64](nregs, i.a) = uint64(uint8(*rtype.At[uint64](nregs, i.b)))
		case opExtU16:
			*rtype.At[uint64](nregs, i.a) = uint64(uint16(*rtype.At[uint64](nregs, i.b)))
		case opExtU32:
			*rtype.At[uint64](nregs, i.a) = uint64(uint32(*rtype.At[uint64](nregs, i.b)))
		case opCheckShift:
			if *rtype.At[int64](nregs, i.a) < 0 {
				goto negativeShift
			}

		case chainAddKIndexLoadAddF:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) + uint64(int64(i.c))
			ip = rtype.Add(ip, instrSize)
			i = rtype.As[instr](ip)
			fallthrough
		case chainIndexLoadAddF:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			*rtype.At[uint64](nregs, i.a) = *rtype.As[uint64](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(x)*8))
			ip = rtype.Add(ip, instrSize)
			i = rtype.As[instr](ip)
			fallthrough
		case opAddF:
			*rtype.At[float64](nregs, i.a) = *rtype.At[float64](nregs, i.b) + *rtype.At[float64](nregs, i.c)
		case opSubF:
			*rtype.At[float64](nregs, i.a) = *rtype.At[float64](nregs, i.b) - *rtype.At[float64](nregs, i.c)
		case opMulF:
			*rtype.At[float64](nregs, i.a) = *rtype.At[float64](nregs, i.b) * *rtype.At[float64](nregs, i.c)
		case opDivF:
			*rtype.At[float64](nregs, i.a) = *rtype.At[float64](nregs, i.b) / *rtype.At[float64](nregs, i.c)
		case opNegF:
			*rtype.At[float64](nregs, i.a) = -*rtype.At[float64](nregs, i.b)
		case opMinF:
			*rtype.At[float64](nregs, i.a) = min(*rtype.At[float64](nregs, i.b), *rtype.At[float64](nregs, i.c))
		case opMaxF:
			*rtype.At[float64](nregs, i.a) = max(*rtype.At[float64](nregs, i.b), *rtype.At[float64](nregs, i.c))
		case opSqrtF:
			*rtype.At[float64](nregs, i.a) = math.Sqrt(*rtype.At[float64](nregs, i.b))
		case opAbsF:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) &^ (1 << 63)
		case opAddF32:
			setFloat32(nregs, i.a, float32At(nregs, i.b)+float32At(nregs, i.c))
		case opSubF32:
			setFloat32(nregs, i.a, float32At(nregs, i.b)-float32At(nregs, i.c))
		case opMulF32:
			setFloat32(nregs, i.a, float32At(nregs, i.b)*float32At(nregs, i.c))
		case opDivF32:
			setFloat32(nregs, i.a, float32At(nregs, i.b)/float32At(nregs, i.c))
		case opNegF32:
			setFloat32(nregs, i.a, -float32At(nregs, i.b))
		case opIntToFloat:
			*rtype.At[float64](nregs, i.a) = float64(*rtype.At[int64](nregs, i.b))
		case opUintToFloat:
			*rtype.At[float64](nregs, i.a) = float64(*rtype.At[uint64](nregs, i.b))
		case opFloatToInt:
			*rtype.At[int64](nregs, i.a) = int64(*rtype.At[float64](nregs, i.b))
		case opFloatToUint:
			*rtype.At[uint64](nregs, i.a) = uint64(*rtype.At[float64](nregs, i.b))
		case opFloat64To32:
			setFloat32(nregs, i.a, float32(*rtype.At[float64](nregs, i.b)))
		case opFloat32To64:
			*rtype.At[float64](nregs, i.a) = float64(float32At(nregs, i.b))
		case opMulAddF:
			*rtype.At[float64](nregs, i.a) = *rtype.At[float64](nregs, i.b) + float64(*rtype.At[float64](nregs, i.c)**rtype.At[float64](nregs, i.d))
		case opMulSubF:
			*rtype.At[float64](nregs, i.a) = float64(*rtype.At[float64](nregs, i.b)**rtype.At[float64](nregs, i.c)) - *rtype.At[float64](nregs, i.d)
		case opSubMulF:
			*rtype.At[float64](nregs, i.a) = *rtype.At[float64](nregs, i.b) - float64(*rtype.At[float64](nregs, i.c)**rtype.At[float64](nregs, i.d))
		case opMul3F:
			*rtype.At[float64](nregs, i.a) = float64(*rtype.At[float64](nregs, i.b)**rtype.At[float64](nregs, i.c)) * *rtype.At[float64](nregs, i.d)
		case opMul3AddF:
			x := float64(*rtype.At[float64](nregs, i.c)**rtype.At[float64](nregs, i.d)) * *rtype.At[float64](nregs, i.e)
			*rtype.At[float64](nregs, i.a) = *rtype.At[float64](nregs, i.b) + float64(x)
		case opMulMulAddF:
			x, y := *rtype.At[float64](nregs, i.b)**rtype.At[float64](nregs, i.c), *rtype.At[float64](nregs, i.d)**rtype.At[float64](nregs, i.e)
			*rtype.At[float64](nregs, i.a) = float64(x) + float64(y)
		case opMulMulSubF:
			x, y := *rtype.At[float64](nregs, i.b)**rtype.At[float64](nregs, i.c), *rtype.At[float64](nregs, i.d)**rtype.At[float64](nregs, i.e)
			*rtype.At[float64](nregs, i.a) = float64(x) - float64(y)
		case opMulMulSubAddF:
			x, y := *rtype.At[float64](nregs, i.b)**rtype.At[float64](nregs, i.c), *rtype.At[float64](nregs, i.d)**rtype.At[float64](nregs, i.e)
			*rtype.At[float64](nregs, i.a) = float64(x) - float64(y) + *rtype.At[float64](nregs, int32(i.x)*8)
		case opMulAdd11F, opMulAdd12F, opMulAdd21F, opMulAdd22F:
			x := *rtype.At[uint64](nregs, i.c)
			if x >= *rtype.At[uint64](nregs, i.d) {
				goto indexOutOfRange
			}
			p := *rtype.At[rtype.Pointer](pregs, i.b)
			if i.op >= opMulAdd21F { // the first factor is in an inner slice
				row := rtype.As[sliceHeader](rtype.Add(p, int(x)*24))
				x = *rtype.At[uint64](nregs, i.e)
				if x >= row.len {
					goto rowIndexOutOfRange
				}
				p = row.data
			}
			v := *rtype.As[float64](rtype.Add(p, int(x)*8))
			ip = rtype.Add(ip, instrSize)
			j := rtype.As[instr](ip)
			x = *rtype.At[uint64](nregs, j.c)
			if x >= *rtype.At[uint64](nregs, j.d) {
				goto indexOutOfRange
			}
			p = *rtype.At[rtype.Pointer](pregs, j.b)
			if j.op == opIndex2Load64 {
				row := rtype.As[sliceHeader](rtype.Add(p, int(x)*24))
				x = *rtype.At[uint64](nregs, j.e)
				if x >= row.len {
					goto rowIndexOutOfRange
				}
				p = row.data
			}
			*rtype.At[float64](nregs, i.a) = *rtype.At[float64](nregs, j.a) + float64(v**rtype.As[float64](rtype.Add(p, int(x)*8)))

		case opEq:
			var v uint64
			if *rtype.At[uint64](nregs, i.b) == *rtype.At[uint64](nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opNe:
			var v uint64
			if *rtype.At[uint64](nregs, i.b) != *rtype.At[uint64](nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opLt:
			var v uint64
			if *rtype.At[int64](nregs, i.b) < *rtype.At[int64](nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opLe:
			var v uint64
			if *rtype.At[int64](nregs, i.b) <= *rtype.At[int64](nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opLtU:
			var v uint64
			if *rtype.At[uint64](nregs, i.b) < *rtype.At[uint64](nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opLeU:
			var v uint64
			if *rtype.At[uint64](nregs, i.b) <= *rtype.At[uint64](nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opEqF:
			var v uint64
			if *rtype.At[float64](nregs, i.b) == *rtype.At[float64](nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opLtF:
			var v uint64
			if *rtype.At[float64](nregs, i.b) < *rtype.At[float64](nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opLeF:
			var v uint64
			if *rtype.At[float64](nregs, i.b) <= *rtype.At[float64](nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opEqF32:
			var v uint64
			if float32At(nregs, i.b) == float32At(nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opLtF32:
			var v uint64
			if float32At(nregs, i.b) < float32At(nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opLeF32:
			var v uint64
			if float32At(nregs, i.b) <= float32At(nregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opEqPtr:
			var v uint64
			if *rtype.At[rtype.Pointer](pregs, i.b) == *rtype.At[rtype.Pointer](pregs, i.c) {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opIsNil:
			var v uint64
			if *rtype.At[rtype.Pointer](pregs, i.b) == nil {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opNotNil:
			var v uint64
			if *rtype.At[rtype.Pointer](pregs, i.b) != nil {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opEqStr, opLtStr, opLeStr:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, pregs, nregs, c
			compareStrings(i, pregs, nregs)
			goto afterGoCall

		// Jumps by operand a.
		case opJump:
			ip = rtype.Add(ip, int(i.a))
			goto next
		case opJumpBack:
			if t.run.stop.Load() {
				goto stopRun
			}
			ip = rtype.Add(ip, int(i.a))
			goto next
		case opIf:
			if *rtype.At[uint64](nregs, i.b) != 0 {
				goto takeJump
			}
		case opIfNot:
			if *rtype.At[uint64](nregs, i.b) == 0 {
				goto takeJump
			}
		case opIfEq:
			if *rtype.At[uint64](nregs, i.b) == *rtype.At[uint64](nregs, i.c) {
				goto takeJump
			}
		case opIfNe:
			if *rtype.At[uint64](nregs, i.b) != *rtype.At[uint64](nregs, i.c) {
				goto takeJump
			}
		case opIfLt:
			if *rtype.At[int64](nregs, i.b) < *rtype.At[int64](nregs, i.c) {
				goto takeJump
			}
		case opIfLe:
			if *rtype.At[int64](nregs, i.b) <= *rtype.At[int64](nregs, i.c) {
				goto takeJump
			}
		case opIfLtU:
			if *rtype.At[uint64](nregs, i.b) < *rtype.At[uint64](nregs, i.c) {
				goto takeJump
			}
		case opIfLeU:
			if *rtype.At[uint64](nregs, i.b) <= *rtype.At[uint64](nregs, i.c) {
				goto takeJump
			}
		case opIfEqK:
			if *rtype.At[int64](nregs, i.b) == int64(i.c) {
				goto takeJump
			}
		case opIfNeK:
			if *rtype.At[int64](nregs, i.b) != int64(i.c) {
				goto takeJump
			}
		case opIfLtK:
			if *rtype.At[int64](nregs, i.b) < int64(i.c) {
				goto takeJump
			}
		case opIfLeK:
			if *rtype.At[int64](nregs, i.b) <= int64(i.c) {
				goto takeJump
			}
		case opIfGtK:
			if *rtype.At[int64](nregs, i.b) > int64(i.c) {
				goto takeJump
			}
		case opIfGeK:
			if *rtype.At[int64](nregs, i.b) >= int64(i.c) {
				goto takeJump
			}
		case opIfLtF:
			if *rtype.At[float64](nregs, i.b) < *rtype.At[float64](nregs, i.c) {
				goto takeJump
			}
		case opIfLeF:
			if *rtype.At[float64](nregs, i.b) <= *rtype.At[float64](nregs, i.c) {
				goto takeJump
			}
		case opIfNotLtF:
			if !(*rtype.At[float64](nregs, i.b) < *rtype.At[float64](nregs, i.c)) {
				goto takeJump
			}
		case opIfNotLeF:
			if !(*rtype.At[float64](nregs, i.b) <= *rtype.At[float64](nregs, i.c)) {
				goto takeJump
			}
		case opIfNormLe:
			x, y := *rtype.At[float64](nregs, i.b)**rtype.At[float64](nregs, i.c), *rtype.At[float64](nregs, i.d)**rtype.At[float64](nregs, i.e)
			if float64(x)+float64(y) <= *rtype.At[float64](nregs, int32(i.x)*8) {
				goto takeJump
			}
		case opIfNormNotLe:
			x, y := *rtype.At[float64](nregs, i.b)**rtype.At[float64](nregs, i.c), *rtype.At[float64](nregs, i.d)**rtype.At[float64](nregs, i.e)
			if !(float64(x)+float64(y) <= *rtype.At[float64](nregs, int32(i.x)*8)) {
				goto takeJump
			}
		case opIfNormLt:
			x, y := *rtype.At[float64](nregs, i.b)**rtype.At[float64](nregs, i.c), *rtype.At[float64](nregs, i.d)**rtype.At[float64](nregs, i.e)
			if float64(x)+float64(y) < *rtype.At[float64](nregs, int32(i.x)*8) {
				goto takeJump
			}
		case opIfNormNotLt:
			x, y := *rtype.At[float64](nregs, i.b)**rtype.At[float64](nregs, i.c), *rtype.At[float64](nregs, i.d)**rtype.At[float64](nregs, i.e)
			if !(float64(x)+float64(y) < *rtype.At[float64](nregs, int32(i.x)*8)) {
				goto takeJump
			}
		case opIfNil:
			if *rtype.At[rtype.Pointer](pregs, i.b) == nil {
				goto takeJump
			}
		case opIfCaptured:
			if *rtype.As[uint64](*rtype.At[rtype.Pointer](pregs, i.b)) != 0 {
				goto takeJump
			}
		case opIfNotNil:
			if *rtype.At[rtype.Pointer](pregs, i.b) != nil {
				goto takeJump
			}

		case opAddKIfLt:
			v := *rtype.At[int64](nregs, i.e) + int64(i.c)
			*rtype.At[int64](nregs, i.b) = v
			if v < *rtype.At[int64](nregs, i.d) {
				goto takeJump
			}
		case opAddKIfLe:
			v := *rtype.At[int64](nregs, i.e) + int64(i.c)
			*rtype.At[int64](nregs, i.b) = v
			if v <= *rtype.At[int64](nregs, i.d) {
				goto takeJump
			}
		case opAddIfLt:
			v := *rtype.At[int64](nregs, i.e) + *rtype.At[int64](nregs, i.c)
			*rtype.At[int64](nregs, i.b) = v
			if v < *rtype.At[int64](nregs, i.d) {
				goto takeJump
			}
		case opAddIfLe:
			v := *rtype.At[int64](nregs, i.e) + *rtype.At[int64](nregs, i.c)
			*rtype.At[int64](nregs, i.b) = v
			if v <= *rtype.At[int64](nregs, i.d) {
				goto takeJump
			}
		case opAddKIfLtK:
			v := *rtype.At[int64](nregs, i.e) + int64(i.c)
			*rtype.At[int64](nregs, i.b) = v
			if v < int64(i.d) {
				goto takeJump
			}
		case opAddKIfLeK:
			v := *rtype.At[int64](nregs, i.e) + int64(i.c)
			*rtype.At[int64](nregs, i.b) = v
			if v <= int64(i.d) {
				goto takeJump
			}
		case opAddKIfGtK:
			v := *rtype.At[int64](nregs, i.e) + int64(i.c)
			*rtype.At[int64](nregs, i.b) = v
			if v > int64(i.d) {
				goto takeJump
			}
		case opAddKIfGeK:
			v := *rtype.At[int64](nregs, i.e) + int64(i.c)
			*rtype.At[int64](nregs, i.b) = v
			if v >= int64(i.d) {
				goto takeJump
			}

		case chainAddKCall:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b) + uint64(int64(i.c))
			ip = rtype.Add(ip, instrSize)
			i = rtype.As[instr](ip)
			fallthrough
		case opCall:
			callee, closure = c.callees[i.c], nil
			if callee.ready.Load() {
				goto enterCallee
			}
			t.pc = rtype.Address(ip)
			callee.compileOnce()
			goto reload
		case opInvoke:
			{
				w := rtype.At[[2]rtype.Pointer](pregs, i.d)
				s := c.invokeSites[i.c]
				known := s.cached.Load()
				if known == nil {
					goto dynamicCall
				}
				var x *invokeTarget
				for k := range *known {
					if (*known)[k].typeWord == w[0] {
						x = &(*known)[k]
						break
					}
				}
				if x == nil {
					goto dynamicCall
				}
				switch x.recv {
				case recvPointer:
					*rtype.At[rtype.Pointer](pregs, i.e) = w[1]
				case recvNumber:
					*rtype.At[uint64](nregs, (i.b+s.argSize.num)*8) = *rtype.As[uint64](w[1])
				case recvPointerFirst:
					*rtype.At[rtype.Pointer](pregs, i.e) = *rtype.As[rtype.Pointer](w[1])
					for k := range x.shape.size.num {
						*rtype.At[uint64](nregs, (i.b+s.argSize.num+k)*8) = *rtype.At[uint64](w[1], 8+k*8)
					}
				case recvWords:
					for k := range x.shape.size.num {
						*rtype.At[uint64](nregs, (i.b+s.argSize.num+k)*8) = *rtype.At[uint64](w[1], k*8)
					}
				case recvEmpty: // nothing to copy
				default:
					goto dynamicCall
				}
				callee, closure = x.code, nil
				goto enterCallee
			}
		case chainLoadMoveCallValue:
			m := *rtype.At[rtype.Pointer](pregs, i.b)
			if m == nil {
				goto nilPointer
			}
			*rtype.At[rtype.Pointer](pregs, i.a) = *rtype.At[rtype.Pointer](m, i.c)
			ip = rtype.Add(ip, instrSize)
			i = rtype.As[instr](ip)
			fallthrough
		case chainMoveCallValue:
			*rtype.At[uint64](nregs, i.a) = *rtype.At[uint64](nregs, i.b)
			ip = rtype.Add(ip, instrSize)
			i = rtype.As[instr](ip)
			fallthrough
		case opCallValue:
			{
				value := *rtype.At[rtype.Pointer](pregs, i.c)
				if value == nil {
					goto dynamicCall
				}
				if !rtype.IsWordFunc(value) && !rtype.IsReflectFunc(value) {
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
		case chainLeaveBody:
			*rtype.As[int64](*rtype.At[rtype.Pointer](pregs, i.a)) = int64(i.b)
			ip = rtype.Add(ip, instrSize)
			i = rtype.As[instr](ip)
			fallthrough
		case chainConstReturn:
			*rtype.At[uint64](nregs, i.a) = uint64(int64(i.b))
			fallthrough // opReturn does not use ip
		case opReturn:
			if f.flags != 0 { // most frames have no flags
				goto leaveFlaggedFrame
			}
			t.top--
			f = rtype.Neighbor(f, -1)
			c = f.code
			ip = rtype.Add(c.start, f.pc)
			pregs = rtype.PointerTo(rtype.Element(t.ptrs, f.firstPtr))
			nregs = rtype.PointerTo(rtype.Element(t.nums, f.firstNum))
			goto next
		case opRunDefers:
			t.pc = rtype.Address(ip)
			switch t.startNextDefer(c) {
			case noDefer:
				goto nextInstr
			case deferFramePushed:
				goto enterFrame
			}
			goto reload
		case opGoFunc:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, pregs, nregs, c
			c.goFuncs[i.a](t, pregs, nregs)
			goto afterGoCall
		case opCallMath, opCallRandom:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, pregs, nregs, c
			v := c.numerics[i.e](*rtype.At[rtype.Pointer](pregs, i.d), *rtype.At[uint64](nregs, i.b), *rtype.At[uint64](nregs, i.c))
			// N a = v, with nregs and ip read from memory, because a call has come in between.
			*rtype.At[uint64](saved[2], rtype.As[instr](saved[0]).a) = v
			goto afterGoCall
		case opConcat:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, pregs, nregs, c
			concat(t, i, int32(i.x), pregs, nregs)
			goto afterGoCall
		case opIsType:
			ty := *rtype.At[rtype.Pointer](pregs, i.b)
			if i.x != 0 {
				ty = rtype.ItabType(ty)
			}
			var v uint64
			if ty == c.types[i.d].runtimeType {
				v = 1
			}
			*rtype.At[uint64](nregs, i.a) = v
		case opItabType:
			*rtype.At[rtype.Pointer](pregs, i.a) = rtype.ItabType(*rtype.At[rtype.Pointer](pregs, i.b))
		case opLenMap:
			t.pc = rtype.Address(ip)
			saved[0], saved[1], saved[2], savedCode[0] = ip, pregs, nregs, c
			mapLen(i, pregs, nregs)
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
		i, top := rtype.As[instr](ip), t.top
		p, n := f.firstPtr+int(i.a), f.firstNum+int(i.b)
		// Deep in a recursion, a function whose frame has grown through inlining runs its fallback,
		// a second compilation with a small frame.
		if top >= deepStack && callee.isWideRecursion {
			compact := callee.fallback.Load()
			if compact == nil {
				goto prepareCallee
			}
			callee = compact.code
		}
		if p+callee.needPtrs > t.ptrEnd || n+callee.needNums > t.numEnd || top+2 > len(t.frames) { // !t.hasRoom
			goto prepareCallee
		}
		// A panic runs this wrapper as a deferred call, and the wrapped function must be able to
		// recover that panic.
		if f.deferPanic != nil && f.code.isWrapper {
			goto prepareCallee
		}
		f.pc = int(rtype.Address(ip)-f.code.base) + instrSize
		t.top = top + 1
		f = rtype.Neighbor(f, 1)
		f.code, f.firstPtr, f.firstNum = callee, p, n
		pregs, nregs = rtype.Add(pregs, int(i.a)*8), rtype.Add(nregs, int(i.b)*8)
		c, ip = callee, callee.start
		if closure != nil {
			captured := rtype.Add(pregs, int(c.paramSize.ptr)*8)
			for k, p := range closure.Ptrs {
				*rtype.As[rtype.Pointer](rtype.Add(captured, k*8)) = p
			}
			for k, n := range closure.Nums {
				*rtype.At[uint64](nregs, (c.paramSize.num+int32(k))*8) = n
			}
		}
		goto next
	}
prepareCallee: // the same, if the callee needs more registers, other code or a panic to recover
	{
		i := rtype.As[instr](ip)
		t.pc = rtype.Address(ip)
		t.pushCallee(target{callee, closure}, f.firstPtr+int(i.a), f.firstNum+int(i.b))
		goto enterFrame
	}
leaveFlaggedFrame: // return from a frame that has flags
	{
		flags := f.flags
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
	if t.callDynamic(f.code, rtype.As[instr](ip), pregs, nregs) {
		goto enterFrame
	}
	goto nextInstr
takeJump: // jump to the target of the current instruction
	{
		d := rtype.As[instr](ip).a
		if d <= 0 { // a single condition with && would compile to more instructions
			if t.run.stop.Load() {
				goto stopRun
			}
		}
		ip = rtype.Add(ip, int(d))
		goto next
	}
stopRun:
	t.pc = rtype.Address(ip)
	panic(stopPanic{})
afterGoCall: // continue after an instruction that has called a Go function
	if t.registersMoved {
		goto nextInstr
	}
	ip, pregs, nregs, c = saved[0], saved[1], saved[2], savedCode[0]
	f = rtype.Element(t.frames, t.top)
advance: // continue with the instruction after ip
	// This must be the last jump to next in the source. The Go compiler then puts it directly
	// before that label, and each instruction takes one jump less.
	ip = rtype.Add(ip, instrSize)
	goto next
nextInstr: // continue after the instruction at t.pc
	t.pc += instrSize
	goto reload
enterFrame: // start with the first instruction of the frame that has just been pushed
	t.pc = t.frames[t.top].code.base
	goto reload
nilPointer:
	t.pc = rtype.Address(ip)
	panicNilDereference()
	return exitPanicked
indexOutOfRange:
	t.pc = rtype.Address(ip)
	panicIndex(rtype.As[instr](ip), nregs)
	return exitPanicked
rowIndexOutOfRange:
	t.pc = rtype.Address(ip)
	panicRowIndex(rtype.As[instr](ip), pregs, nregs)
	return exitPanicked
growSlice:
	t.pc = rtype.Address(ip)
	saved[0], saved[1], saved[2], savedCode[0] = ip, pregs, nregs, c
	t.growAndAppend(c, rtype.As[instr](ip), pregs, nregs)
	goto afterGoCall
negativeShift:
	t.pc = rtype.Address(ip)
	panic(runtimeError("runtime error: negative shift amount"))
unknownOp:
	panic(&compileError{msg: "unknown instruction of the vm engine; this is a bug in farm"})
}

// panicIndex panics like the Go runtime if the index of an instruction is out of range.
func panicIndex(i *instr, nregs rtype.Pointer) {
	l := uint64(i.d)
	if !i.indexesArray() {
		l = *rtype.At[uint64](nregs, i.d)
	}
	// Bit 0 of operand x is set if the index is unsigned. Bit 1 is the same for a second index.
	panic(rtype.BoundsError(*rtype.At[uint64](nregs, i.c), i.x&1 == 0, int(l), rtype.BoundsIndex))
}

// panicRowIndex does the same for the second index of an instruction.
func panicRowIndex(i *instr, pregs, nregs rtype.Pointer) {
	row := rtype.As[sliceHeader](rtype.Add(*rtype.At[rtype.Pointer](pregs, i.b), int(*rtype.At[uint64](nregs, i.c))*24))
	panic(rtype.BoundsError(*rtype.At[uint64](nregs, i.e), i.x&2 == 0, int(row.len), rtype.BoundsIndex))
}

func newValue(c *funcCode, i *instr, pregs rtype.Pointer) {
	*rtype.At[rtype.Pointer](pregs, i.a) = rtype.New(c.types[i.b].runtimeType)
}

func mapLen(i *instr, pregs, nregs rtype.Pointer) {
	*rtype.At[uint64](nregs, i.a) = uint64(rtype.MapLen(*rtype.At[rtype.Pointer](pregs, i.b)))
}

func compareStrings(i *instr, pregs, nregs rtype.Pointer) {
	a, b := stringAtOffsets(pregs, nregs, i.b, i.c), stringAtOffsets(pregs, nregs, i.d, i.e)
	switch i.op {
	case opEqStr:
		setBool(nregs, i.a, a == b)
	case opLtStr:
		setBool(nregs, i.a, a < b)
	default:
		setBool(nregs, i.a, a <= b)
	}
}

// loadBoxed copies a boxed value from memory.
func loadBoxed(c *funcCode, i *instr, pregs rtype.Pointer) {
	m := *rtype.At[rtype.Pointer](pregs, i.b)
	if m == nil {
		panicNilDereference()
	}
	ty := c.types[i.d].runtimeType
	box := rtype.New(ty)
	rtype.Move(ty, box, rtype.Add(m, int(i.c)))
	*rtype.At[rtype.Pointer](pregs, i.a) = box
}

// concat executes opConcat. Number register rightLen has the length of the second string.
func concat(t *thread, i *instr, rightLen int32, pregs, nregs rtype.Pointer) {
	a, b := stringAtOffsets(pregs, nregs, i.b, i.c), stringAtOffsets(pregs, nregs, i.d, rightLen*8)
	if int64(len(a))+int64(len(b)) > t.machine.limits.Memory {
		panic(&ResourceError{What: "size of a string in bytes", Limit: t.machine.limits.Memory})
	}
	s := a + b
	*rtype.At[rtype.Pointer](pregs, i.a), *rtype.At[uint64](nregs, i.e) = rtype.StringData(s), uint64(len(s))
}

// callDynamic calls a function value or a method of an interface. It returns true if it has pushed
// a frame for a VM function, and false if it has called a native function.
func (t *thread) callDynamic(c *funcCode, i *instr, pregs, nregs rtype.Pointer) bool {
	t.checkStop()
	var callee target
	if i.op == opCallValue {
		if t.callNativeValue(c, i, pregs, nregs) {
			return false
		}
		callee = t.funcTarget(c.types[i.d], *rtype.At[rtype.Pointer](pregs, i.c))
	} else {
		callee, _ = t.methodTarget(c.invokeSites[i.c], rtype.Add(pregs, int(i.d)), rtype.Add(pregs, int(i.a)*8), rtype.Add(nregs, int(i.b)*8))
	}
	f := &t.frames[t.top]
	p, n := f.firstPtr+int(i.a), f.firstNum+int(i.b)
	if callee.code.native != nil {
		t.callNative(callee, p, n)
		return false
	}
	t.pushCallee(callee, p, n)
	return true
}

// pushCallee adds the frame for the call instruction at t.pc.
func (t *thread) pushCallee(callee target, p, n int) {
	f := &t.frames[t.top]
	f.pc = int(t.pc-f.code.base) + instrSize
	pan, inWrapper := f.deferPanic, f.code.isWrapper
	g := t.push(callee, p, n)
	if pan != nil && inWrapper {
		g.deferPanic, g.flags = pan, flagMustClear
	}
}

// Results of startNextDefer.
const (
	noDefer          = iota // the frame has no more deferred calls
	deferFramePushed        // a VM function has a new frame
	nativeDeferDone         // a native function has returned
)

// startNextDefer starts the next deferred call of the innermost frame.
func (t *thread) startNextDefer(c *funcCode) int {
	f := &t.frames[t.top]
	d := f.popDefer()
	if d == nil {
		return noDefer
	}
	f.pc = int(t.pc - c.base) // the same instruction runs the next deferred call
	p, n := t.placeArguments(d)
	if d.target.code.native != nil {
		t.callNative(d.target, p, n)
		return nativeDeferDone
	}
	t.push(d.target, p, n).flags = flagDeferred // the caller's pc stays at opRunDefers
	return deferFramePushed
}

// stringHeader is the layout of a string in memory.
type stringHeader struct {
	data rtype.Pointer
	len  uint64
}

func float32At(nregs rtype.Pointer, off int32) float32 { return *rtype.At[float32](nregs, off) }

// setFloat32 stores the bits of a float32 in a number register. The upper half is zero.
func setFloat32(nregs rtype.Pointer, off int32, v float32) {
	*rtype.At[uint64](nregs, off) = uint64(math.Float32bits(v))
}

func setBool(nregs rtype.Pointer, off int32, v bool) {
	var x uint64
	if v {
		x = 1
	}
	*rtype.At[uint64](nregs, off) = x
}

func stringAtOffsets(pregs, nregs rtype.Pointer, p, n int32) string {
	return rtype.String(*rtype.At[rtype.Pointer](pregs, p), *rtype.At[uint64](nregs, n))
}
