// Package vm is farm's virtual machine for Go. It executes programs in the form of package
// golang.org/x/tools/go/ssa. It is not meant for users.
//
// Two kinds of Go code work together here. The program is the code of a user, which the VM
// compiles to its own instructions. Native code is everything that is compiled into the farm
// binary, such as the standard library.
//
// # Values
//
// The VM uses ordinary Go memory with ordinary run-time types. Package rtype creates run-time types
// for the types that a program declares. So native code and the program share values without any
// conversion, including their methods, interfaces, maps and channels.
//
// A function works on registers. There are two kinds: pointer registers, which the garbage
// collector sees, and number registers. A value needs as many registers as it has scalars. For
// example, a string needs one pointer register and one number register. Most arrays and large
// structs are boxed: a pointer register holds the address of a copy that nobody changes. The shape
// of a type describes which registers its values need.
//
// An interface value needs two pointer registers, as in compiled Go: the type word and the data
// word. If the interface type has methods, the type word is an itab, which leads to the dynamic
// type.
//
// Functions that work on registers get the addresses ptrRegs and numRegs. These are the first
// pointer register and the first number register of a frame, or of a value.
//
// # Execution
//
// The VM compiles a function when the program first calls it. The interpreter then executes its
// instructions. Each goroutine of the program is a goroutine of the process, and a thread is the
// interpreter's state for it. A run is one call into the machine with all goroutines that it
// starts.
//
// A run can be stopped at any time. Its goroutines notice this at the next loop iteration, call or
// wait. A panic that nobody recovers, in any goroutine, ends the run and becomes its error.
//
// # Reading the compiler
//
// The compile methods of funcCompiler emit the code for one ssa instruction, such as
//
//	instr{op: opAdd, a: dst.num * regSize, b: x.num * regSize, c: y.num * regSize}
//
// Operand a is usually the result, and b to e are the inputs. The list of the operations gives
// their meaning for each one. An operand is the byte offset of a register in the frame, hence the
// factor regSize. A name that ends in K, such as opAddK, takes a constant. The method operand
// returns the registers that hold an ssa value, and resultOf those that receive it.
//
// Work that has no operation of its own is a Go closure, which emitGoFunc adds to the code. The
// code around the closure runs once, at compile time. The closure runs each time that the program
// gets there, and reaches a register with rtype.At[T](numRegs, offset).
//
// An ssa instruction is fused if it gets no code of its own, because the code of its user includes
// it. The optimiser then works on the finished instructions, which it calls nodes.
//
// # Files
//
//   - machine.go, run.go and thread.go: the machine, its runs and their goroutines
//   - stack.go: the growth of a goroutine's stack, and its limit
//   - importer.go, layouts.go and incremental.go: type checking and loading of programs
//   - types.go, shape.go, localtypes.go and unexportedtypes.go: types and the shape of their values
//   - registers.go: the reading and writing of values in registers
//   - compile.go, compileinstr.go and the files named after kinds of instructions (arithmetic.go,
//     builtins.go, calls.go, channels.go, constants.go, conversions.go, interfaces.go, maps.go,
//     moves.go, slices.go): the compiler
//   - evalorder.go and syntax.go: what compiled Go does differently from package ssa
//   - methodexprs.go: method expressions that package ssa cannot build
//   - blockorder.go, branches.go, fuse.go, fusefloat.go, liveness.go and regalloc.go: the choice of
//     instructions and registers
//   - inline.go: copies of small functions in their callers
//   - boxes.go: boxed values that need no copy
//   - optimize.go with the passes combine.go, propagate.go, locals.go and hoist.go: the optimiser,
//     which rewrites finished instructions; operands.go and origins.go describe these for it
//   - bytecode.go and interpreter.go: the instructions and their execution
//   - chains.go: sequences of instructions that the interpreter executes in one step
//   - panics.go, deadlock.go and mapraces.go: panics, deadlocks and unsynchronised maps
//   - nativecalls.go, directcalls.go, typedcalls.go, numericcalls.go and callbacks.go: calls
//     between the program and native code
//   - funcvalues.go and snippets.go: the names under which a namespace stores function values
//   - intrinsics.go, locks.go, runtimefuncs.go, sortfuncs.go and syncfuncs.go: native functions
//     that the VM replaces by its own
//
// The package reads no files and does not know namespaces.
package vm
