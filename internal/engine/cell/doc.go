// Package cell is the front end: it parses, checks and compiles a cell for one of the engines. It
// is not meant for users.
//
// A cell consists of imports, declarations and statements in any order. If it ends with an
// expression, the value of that expression is the result. The front end checks a cell with go/types
// against the declarations and variables of its namespace (Env) before anything runs. So errors are
// those of Go, with positions in the cell, and a cell that does not compile changes nothing. The
// steps are:
//
//  1. Split the source at top-level semicolons into imports, declarations and statements.
//  2. Turn the variables that top-level statements define into package variables. If one takes the
//     name of an existing variable, let the code that means the old one keep it.
//  3. Type-check the package as it will be after the cell. When the cell redefines a name, check
//     the bodies of all functions, so that an incompatible change shows at the callers.
//  4. Refuse packages and members that cells may not use.
//  5. Emit the declarations that the cell reaches, and one function with its statements. The vm
//     gets their syntax trees. For yaegi, package internal/engine/internal/lower rewrites
//     ("lowers") code that yaegi executes wrongly, or refuses it.
//
// The front end finds the declarations and variables that a cell reaches by comparing identifiers,
// so the set can be too large but never too small. Engines load nothing else, and variables outside
// the set cannot change during a run.
//
// The result is a [Unit]. Besides the variables of the namespace, a unit can have variables of its
// own, with reserved names, which are not stored. The types parsedCell, resolvedCell and
// checkedCell are the cell after steps 1, 2 and 3. The key of a declaration is "f", "T", "T.M", or
// "A,B" for a group. The host is the compiled code that an engine provides to cells, such as
// package farm.
//
// Package cell never runs code, links no engine and reads no files. It treats source as hostile:
// MaxNesting limits the depth of brackets, and the caller must limit the size.
package cell
