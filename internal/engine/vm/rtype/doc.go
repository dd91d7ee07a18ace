// Package rtype contains all unsafe code of the virtual machine: access to memory, run-time types
// and function values. No other package of the VM imports unsafe. It is not meant for users.
//
// The package depends on the memory layout of run-time types, interfaces and function values, which
// packages internal/abi and reflect define. It measures the sizes of run-time types in the running
// program. Supported checks all other assumptions, so a Go version that breaks one causes an error
// and no wrong result.
//
// Native code is compiled Go, and the program is the code that the VM runs. A run-time type is the
// descriptor behind a reflect.Type. The Go runtime expects each method of such a type to be machine
// code, so the binary contains a fixed number of method entries: assembly stubs, each of which
// jumps to the function value that a type has assigned to it.
//
// The VM keeps values in registers of its own, which are memory: pointer registers for the words
// that are pointers, and number registers for all other words.
//
// The package and its users maintain these invariants:
//
//  1. Pointers are always stored where the garbage collector sees them. That is why pointer
//     registers and number registers are separate memory, and why a pointer never becomes a number
//     and then a pointer again. Only a Signature holds pointers in the registers of the processor
//     as numbers, and explains why that is safe.
//  2. Memory that a program can access has a run-time type that describes it exactly. Each write
//     has the width of the scalar, and pointers are written as pointers, so that the Go compiler
//     adds write barriers.
//  3. A run-time type never changes after it is complete, and it is never freed, because caches of
//     the Go runtime store its address as a number. Its method entries can be released when no
//     values of the type exist any more.
//  4. A function value begins with the address of machine code that native code can call. The VM
//     reads the data after this address only if the address is one that it knows.
//  5. Only the thread that executes on some registers has pointers to them.
//
// The package supports amd64 and arm64; see Supported.
package rtype
