// Package random generates random Go programs, to compare farm's engines with the Go compiler.
//
// The input bytes determine a program. Each program is valid, terminates, prints its steps and
// always behaves the same:
//
//   - An expression changes no variable. A call that does is the only operand of its statement.
//   - A statement has at most one place that can panic. If it has one, its operands print nothing.
//   - A slice that append has grown loses its spare capacity, and maps are visited in the order of
//     their keys.
//   - The program waits for its goroutines, which share nothing.
//
// The methods of generator return or write source text. Their parameter depth says how deeply
// expressions may still nest. A place is something that a program can read or assign, such as v,
// v.f or (*p)[1]. Its guards are the conditions under which it does not panic, and they become an
// if statement around its use. The programs call helpers such as say, turn and both, which are in
// sharedCode.
//
// Each random choice consumes input, so the order of the choices determines the program. In a
// switch on intN, the numbers mean nothing, and a case with several numbers is more likely.
//
// Many programs fit into one file, so that one compiler run suffices. A program can also be split
// into cells.
//
// The package is for tests. It runs no programs itself.
package random
