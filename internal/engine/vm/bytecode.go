package vm

import (
	"sync/atomic"

	"golang.org/x/tools/go/ssa"

	"farm/internal/engine/vm/rtype"
)

// This file defines the instructions of the VM. They work on the registers of a call's frame, which
// are of two kinds: pointer registers, which the garbage collector sees, and number registers. A
// value that is too large for registers is boxed: a register holds the address of a copy.

// instr is one instruction of the VM. Each operand is a register or an immediate number, depending
// on the operation. A register operand is its byte offset from the first register of the frame, in
// the pointer registers or in the number registers. Most operations write their result to
// operand a.
type instr struct {
	op            op
	entry         op     // selects the interpreter's case: op itself, or a sequence that begins here (chains.go)
	x             uint16 // a sixth, short operand, or flags
	a, b, c, d, e int32
}

// Flags in operand x of the operations with an index. They matter only for the text of a panic.
const (
	flagUnsignedIndex      = 1 << iota // the index has an unsigned type
	flagUnsignedInnerIndex             // the same for j in m[i][j]
)

// fieldOffsetShift is the position of the field's offset in operand x of opIndexField64.
const fieldOffsetShift = 1

type op uint8

// The operations. In their comments, "P a" is the pointer register at operand a, "N a" is the
// number register at operand a, and "K a" is operand a itself, as an immediate number. Suffixes of
// the names: K for an immediate second operand, U for unsigned integers, F for float64, F32 for
// float32, and Ptr for pointers. "N d+8" is the register after N d. The tables nums, ptrs, types,
// callees, invokeSites, numerics and goFuncs are fields of funcCode.
const (
	opLabel      op = iota // the target of jumps; exists only in the optimiser
	opMoveP                // P a = P b
	opMoveN                // N a = N b
	opConstInt32           // N a = K b
	opConstNum             // N a = nums[b]
	opConstPtr             // P a = ptrs[b]
	opNil                  // P a = nil

	// Loads from the address P b + K c.
	opLoadI8
	opLoadI16
	opLoadI32
	opLoad64
	opLoadU8
	opLoadU16
	opLoadU32
	opLoadPtr
	opLoadStr   // P a, N d = data, length
	opLoadSlice // P a, N d, N d+8 = data, length, capacity
	opLoadIface // P a, P a+8 = type word, data word
	opLoadBoxed // P a = the address of a copy of the value, whose type is types[d]

	// Stores to the address P a + K c.
	opStore8  // N b
	opStore16 // N b
	opStore32 // N b
	opStore64 // N b
	opStorePtr
	opStoreStr   // data P b, length N d
	opStoreSlice // data P b, length N d, capacity N d+8
	opStoreIface // type word P b, data word P b+8
	opStoreBoxed // the value of type types[d] at the address P b

	opStoreCaptured // the captured variable at the address P a = K b; it has 64 bits

	opNew       // P a = new(types[b])
	opFieldAddr // P a = P b + K c; panics if P b is nil

	// Addresses of elements of size K e: P a = P b + K e*N c. They panic unless N c < the length.
	opIndexAddr      // the length is N d
	opIndexAddrArray // the length is K d; panics if P b is nil
	// Loads and stores of element N c of the slice with data P b and length N d.
	opIndexLoad64  // N a = element
	opIndexLoadI32 // N a = element
	opIndexLoadU8  // N a = element
	opIndexLoadI8  // N a = element
	opIndexLoadU32 // N a = element
	opIndexLoadPtr // P a = element
	opIndexStore64 // element = N a
	opIndexStore8  // element = N a
	opIndexStore32 // element = N a
	opIndexAdd     // element += N a
	opIndexAddF    // element += N a
	opIndexField64 // N a = the word at byte x>>fieldOffsetShift of the element, whose size is K e
	opIndexLoadStr // N a = byte N c of the string P b, N d
	opIndex2Load64 // N a = element N e of the inner slice at element N c of the slice P b, N d
	// Loads and stores of element N c of an array with K d words.
	opArrayLoad64   // N a = element; the array is at the address P b + K e
	opArrayStore64  // element = N a
	opRegisterLoad  // N a = element; the array is in the registers from N b
	opRegisterStore // element = N a
	// Appends of one element: (P a, N e, N e+8) = append((P b, N c, N c+8), register d). The type
	// of the elements is types[x].
	opAppend8
	opAppend64
	opAppendPtr

	opIndexLoadSlice // (P a, N e, N e+8) = the inner slice at element N c of the slice P b, N d

	// Integer arithmetic: N a = N b op N c.
	opAdd
	opSub
	opMul
	opAnd
	opOr
	opXor
	opAndNot
	opAddK // N a = N b + K c
	opMulK
	opAndK
	opShlK
	opShrK  // signed
	opShrUK // unsigned
	opDivK  // signed; K c is neither 0 nor -1
	opRemK
	opDivPow2 // signed; the divisor is K c + 1, which is 1 << K d
	opRemPow2
	opMulAdd  // N a = N b + N c * N d + K e
	opMulKAdd // N a = N b + N c * K d + K e
	opMin     // signed
	opMax
	opDiv
	opDivU
	opRem
	opRemU
	opShl
	opShr
	opShrU
	opNeg
	opNot     // bitwise complement
	opNotBool // logical negation
	opExtI8   // N a = the low 8 bits of N b, extended to 64 bits; the next five do the same for their types
	opExtI16
	opExtI32
	opExtU8
	opExtU16
	opExtU32
	opCheckShift // panics if N a is negative

	// Floating-point arithmetic: N a = N b op N c.
	opAddF
	opSubF
	opMulF
	opDivF
	opNegF
	opMinF
	opMaxF
	opSqrtF
	opAbsF
	opAddF32
	opSubF32
	opMulF32
	opDivF32
	opNegF32
	opIntToFloat
	opUintToFloat
	opFloatToInt
	opFloatToUint
	opFloat64To32
	opFloat32To64

	// Several operations of float64 in one instruction. Each intermediate result is rounded.
	opMulAddF       // N a = N b + N c * N d
	opMulSubF       // N a = N b * N c - N d
	opSubMulF       // N a = N b - N c * N d
	opMul3F         // N a = N b * N c * N d
	opMul3AddF      // N a = N b + N c * N d * N e
	opMulMulAddF    // N a = N b * N c + N d * N e
	opMulMulSubF    // N a = N b * N c - N d * N e
	opMulMulSubAddF // N a = N b * N c - N d * N e + the number register at offset x*8
	// Products of two slice elements, added to a number. Each operation takes two instructions. The
	// first one has the result register N a, and it locates the first factor. The second one has
	// the summand N a, and it locates the second factor. A 1 in the name is an element of a slice,
	// located like opIndexLoad64. A 2 is an element of an inner slice, located like opIndex2Load64.
	opMulAdd11F
	opMulAdd12F
	opMulAdd21F
	opMulAdd22F

	// Comparisons: N a = 1 if N b op N c, else 0.
	opEq
	opNe
	opLt
	opLe
	opLtU
	opLeU
	opEqF
	opLtF
	opLeF
	opEqF32
	opLtF32
	opLeF32
	opEqPtr
	opIsNil  // N a = P b == nil
	opNotNil // N a = P b != nil
	opEqStr  // the strings are (P b, N c) and (P d, N e), also in the next two operations
	opLtStr
	opLeStr

	// Jumps to the instruction that is K a bytes away, if the condition holds.
	opJump
	opJumpBack // unconditional and backwards; ends the thread if the run has been stopped
	opIf       // N b != 0
	opIfNot
	opIfEq // N b op N c
	opIfNe
	opIfLt
	opIfLe
	opIfLtU
	opIfLeU
	opIfEqK // N b op K c
	opIfNeK
	opIfLtK
	opIfLeK
	opIfGtK
	opIfGeK
	opIfLtF
	opIfLeF
	opIfNotLtF
	opIfNotLeF
	opIfNormLe // tests a sum of two products, such as a squared norm: N b * N c + N d * N e <= the number register at offset x*8
	opIfNormNotLe
	opIfNormLt
	opIfNormNotLt
	opIfNil
	opIfNotNil
	opIfCaptured // the captured variable at the address P b != 0; it has 64 bits

	// An addition and a jump that tests its result, as at the end of a loop. The addition is N b =
	// N e + K c if the name begins with opAddK, and else N b = N e + N c.
	opAddKIfLt  // N b < N d
	opAddKIfLe  // N b <= N d
	opAddIfLt   // N b < N d
	opAddIfLe   // N b <= N d
	opAddKIfLtK // N b < K d
	opAddKIfLeK
	opAddKIfGtK
	opAddKIfGeK

	// Calls. Here a and b are register numbers, not offsets: the arguments and results begin at
	// pointer register a and number register b of the caller's frame.
	opCall      // calls callees[c]
	opCallValue // calls the function value P c of type types[d]
	opInvoke    // calls the method of invokeSites[c] on the interface at P d
	opReturn    // the results are already in place
	opRunDefers // runs the deferred calls of the frame
	opGoFunc    // calls goFuncs[a] with the registers of the frame
	opConcat    // (P a, N e) = the string (P b, N c) + the string (P d, number register at offset x*8)
	opIsType    // N a = 1 if the dynamic type of the interface at P b is types[d]; x is 1 if its type word is an itab
	opItabType  // P a = the type of the itab P b
	opLenMap    // N a = the length of the map P b

	// Calls without a frame: N a = numerics[e](P d, N b, N c).
	opCallMath   // the result depends only on the two numbers
	opCallRandom // P d is the generator

	opCount // the number of operations
)

// funcCode is the code of one function: VM instructions, or a native function, which is compiled
// into the farm binary. The first call compiles or binds it.
type funcCode struct {
	machine *Machine
	fn      *ssa.Function
	name    string      // as package runtime would print it
	ready   atomic.Bool // the compilation has succeeded

	// Machine.compileMu guards these two fields.
	compileBegun bool
	failure      any // the panic of the compilation, until a call reports it

	native    nativeFunc // nil for a function with instructions
	instrs    []instr
	origins   []origin      // source positions, by the index of the instruction
	start     rtype.Pointer // address of the first instruction
	startAddr uint64        // start as a number, like thread.pc

	frameSize          regs   // registers of one frame; the frame of a callee begins after them
	callSize           regs   // registers after the frame for the arguments and results of its calls
	needPtrs, needNums int    // frameSize plus callSize: the registers that a call must find
	argSize            regs   // registers of the parameters, without the receiver of a method
	paramSize          regs   // registers of all parameters, with the receiver
	resultSize         regs   // registers of the results, which replace the parameters
	recvShape          *shape // the registers of the receiver; nil unless the function is a method

	recoverIndex int  // index of the instruction that continues after a recovered panic, or -1
	isWrapper    bool // whether package ssa made the function only to call another one
	isAdapter    bool // whether this native function only calls another function, which may be a VM function

	isWideRecursion bool // the function may call itself, and optimisations have enlarged its frame
	// fallback has the same function with a small frame; see stack.go. It is nil until a stack with
	// this function is deep or reaches its limit.
	fallback atomic.Pointer[fallback]

	// Operands that do not fit into an instruction, which contains their indexes.
	nums        []uint64
	ptrs        []rtype.Pointer
	types       []*vmType
	callees     []*funcCode
	invokeSites []*invokeSite
	numerics    []numericFunc
	goFuncs     []func(t *thread, ptrRegs, numRegs rtype.Pointer)

	funcValue  atomic.Pointer[rtype.Func] // the function as a value, once the program has used it as one
	asCallback atomic.Pointer[callback]   // nil until native code has called such a value
}

// nativeFunc executes a native function on registers of the VM. The arguments begin at ptrRegs and
// numRegs, the receiver comes last. The function overwrites them with its results.
type nativeFunc func(t *thread, ptrRegs, numRegs rtype.Pointer)

// compiled returns the code itself after compiling it if necessary.
func (c *funcCode) compiled() *funcCode {
	if !c.ready.Load() {
		c.compileOnce()
	}
	return c
}

// compileOnce compiles the function if necessary, and panics if that has failed. Only the first
// such panic has the original cause.
func (c *funcCode) compileOnce() {
	c.machine.compileMu.Lock()
	defer c.machine.compileMu.Unlock()
	c.tryCompile()
	if failure := c.failure; failure != nil {
		c.failure = nil
		panic(failure)
	}
	if !c.ready.Load() {
		panic(&compileError{msg: "the vm engine could not compile the function " + c.name})
	}
}

// tryCompile compiles a function unless that has begun already. It only records a failure, because
// inlining also compiles functions that the program never calls. The caller must hold compileMu.
func (c *funcCode) tryCompile() {
	if c.compileBegun {
		return
	}
	c.compileBegun = true
	defer func() { c.failure = recover() }()
	if c.fn.Blocks == nil { // a function without a body is native
		c.native = c.machine.bindNative(c)
	} else {
		compileFunc(c)
	}
	c.ready.Store(true)
}
