package vm

import "slices"

// For a simple instruction, most of the time goes into the dispatch, the jump to its case in the
// interpreter. So the interpreter has cases for chains (superinstructions): frequent sequences
// around calls, returns and elements of slices, which need only one dispatch. The field entry of an
// instruction selects the case. For example, "return true" is opConstInt32 and opReturn. The first
// instruction gets the entry chainConstReturn, whose case stores the constant and falls through to
// opReturn.
//
// A chain changes nothing but the entry of its first instruction. So a jump may lead into its
// middle, a panic has the usual position, and the optimiser and the inliner can ignore chains.

// The entries of chains. Their numbers follow those of the operations, and most names list the
// operations of the chain.
const (
	chainConstReturn = opCount + iota
	chainAddKCall
	chainMoveCallValue
	chainLoadMoveCallValue // calls a captured function, such as yield
	chainEnterBody         // begins the body of a loop over an iterator; see fuseCapturedFlags
	chainLeaveBody         // ends such a body
	chainAddKIndexLoad     // u[i+1]
	chainIndexLoadAddF     // x + u[i]
	chainAddKIndexLoadAddF // x + u[i+1]
	chainMulFIndexStore    // u[i] = x * y
)

// chainOf returns the entry of an instruction, given its operation and the entry of the next
// instruction. If no chain begins there, the entry is the operation itself.
func chainOf(first, next op) op {
	switch [2]op{first, next} {
	case [2]op{opConstInt32, opReturn}:
		return chainConstReturn
	case [2]op{opAddK, opCall}:
		return chainAddKCall
	case [2]op{opMoveN, opCallValue}:
		return chainMoveCallValue
	case [2]op{opLoadPtr, chainMoveCallValue}:
		return chainLoadMoveCallValue
	case [2]op{opIfCaptured, opStoreCaptured}:
		return chainEnterBody
	case [2]op{opStoreCaptured, chainConstReturn}:
		return chainLeaveBody
	case [2]op{opAddK, opIndexLoad64}:
		return chainAddKIndexLoad
	case [2]op{opIndexLoad64, opAddF}:
		return chainIndexLoadAddF
	case [2]op{opAddK, chainIndexLoadAddF}:
		return chainAddKIndexLoadAddF
	case [2]op{opMulF, opIndexStore64}:
		return chainMulFIndexStore
	}
	return first
}

// setEntries sets the entries of the finished instructions of a function. It goes backwards, so
// that a chain can continue with a shorter chain.
func setEntries(instrs []instr) {
	nextEntry := opLabel // no chain continues with a label
	for index, inst := range slices.Backward(instrs) {
		nextEntry = chainOf(inst.op, nextEntry)
		instrs[index].entry = nextEntry
	}
}
