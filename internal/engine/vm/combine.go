package vm

import (
	"math"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file has the optimiser's peephole passes, which merge two or three instructions into one. A
// node is an instruction or a label. The producer of a register is the instruction that computes
// it, and a user is an instruction that reads it. bytecode.go defines the operands a to e and x.

// maxDistance is the greatest number of nodes between two instructions that combine merges.
const maxDistance = 32

// combine merges an instruction with the only user of its result. A merge invalidates the live
// registers of the nodes before that user, so the pass goes forwards.
func (o *optimizer) combine() {
	for index, n := range o.nodes {
		switch {
		case n.isOpaque() || n.op == opReturn: // skipped, because their operands do not name their registers
		case n.isMove():
			o.writeDirectly(index)
		case n.op == opIndexStore64:
			o.addInPlace(index)
		case n.op == opLoadBoxed:
			o.readInPlace(index)
		case n.target != nil: // a jump
			o.addAndJump(index)
		default:
			o.mergeOperand(index)
		}
	}
}

// isLastUse reports whether n reads r exactly once, and no later instruction needs that value.
func (o *optimizer) isLastUse(n *node, r reg) bool {
	once := !slices.Contains(n.reads[slices.Index(n.reads, r)+1:], r)
	if !once || !o.inFrame(r) {
		return false
	}
	return !o.anyLive(n.liveAfter, r) || slices.Contains(n.writes, r)
}

// producer returns the instruction that computes r only for the node at userIndex, and the
// instructions between the two, which contain no label, jump or call. Otherwise it returns nil.
func (o *optimizer) producer(userIndex int, r reg) (producer *node, between []*node) {
	if !o.isLastUse(o.nodes[userIndex], r) {
		return nil, nil
	}
	for i := userIndex - 1; i >= max(0, userIndex-maxDistance); i-- {
		n := o.nodes[i]
		if n.removed {
			continue
		}
		isControlFlow := n.op == opLabel || n.op == opReturn || n.target != nil
		if isControlFlow || n.isOpaque() {
			return nil, nil
		}
		// opRegisterStore writes an element of an array, and has no result in operand a.
		if len(n.writes) == 1 && n.writes[0] == r && n.op != opRegisterStore {
			return n, o.nodes[i+1 : userIndex]
		}
		if n.class() == classAnything || slices.Contains(n.reads, r) || slices.Contains(n.writes, r) {
			return nil, nil
		}
	}
	return nil, nil
}

// delayedProducer returns the producer of r if it can also run at the place of its user, else nil.
func (o *optimizer) delayedProducer(userIndex int, r reg) *node {
	producer, between := o.producer(userIndex, r)
	for _, n := range between {
		// Only a pure instruction may pass a load, a store or a possible panic.
		changesOrder := producer.class() != classPure && n.class() != classPure
		if !n.removed && (changesOrder || overlap(n.writes, producer.reads)) {
			return nil
		}
	}
	return producer
}

// writeDirectly turns "t = x + y; v = t" into "v = x + y".
func (o *optimizer) writeDirectly(index int) {
	move := o.nodes[index]
	producer, between := o.producer(index, move.reads[0])
	usesTarget := func(n *node) bool {
		return !n.removed && (overlap(n.reads, move.writes) || overlap(n.writes, move.writes))
	}
	if producer == nil || slices.ContainsFunc(between, usesTarget) {
		return
	}
	inst := producer.instr
	inst.a = move.a
	o.replace(producer, inst)
	o.remove(move)
}

// readInPlace saves the copy that opLoadBoxed makes of a large value, its box. The following
// instructions can use the original if they read all that they need before any memory changes, as
// in "for _, b := range bodies".
func (o *optimizer) readInPlace(index int) {
	load := o.nodes[index]
	box := load.writes[0]
	for _, n := range o.nodes[index+1:] {
		loadsFromBox := n.class() == classLoads && n.dereferences(box)
		mayKeepBox := slices.Contains(n.reads, box) && !loadsFromBox && n.op != opStoreBoxed
		if mayKeepBox {
			return
		}
		if !o.anyLive(n.liveAfter, box) { // n was the last user, so the address of the original will do
			o.replace(load, instr{op: opFieldAddr, a: load.a, b: load.b, c: load.c})
			return
		}
		leavesMemoryAlone := n.onlyComputes() || n.op == opNew || n.op == opLoadBoxed
		if !leavesMemoryAlone {
			return
		}
	}
}

// addAndJump merges an addition with the conditional jump that tests the sum, as at the end of "for
// i := 0; i < n; i++". The two become neighbours when other passes remove the load of n.
func (o *optimizer) addAndJump(index int) {
	add, jump := o.nodes[index-1], o.nodes[index]
	if merged, ok := addJumps[[2]op{add.op, jump.op}]; ok && !add.removed && add.a == jump.b {
		// The merged operation computes b = e + c, and compares b with d.
		o.replace(jump, instr{op: merged, b: add.a, c: add.c, d: jump.c, e: add.b})
		o.remove(add)
	}
}

var inPlaceOps = map[op]op{opAdd: opIndexAdd, opAddF: opIndexAddF}

// addInPlace merges the three instructions of "s[i] += x".
func (o *optimizer) addInPlace(index int) {
	add, store := o.nodes[index-1], o.nodes[index]
	inPlace, ok := inPlaceOps[add.op]
	if !ok || o.delayedProducer(index, numReg(store.a)) != add {
		return
	}
	load := o.delayedProducer(index-1, numReg(add.b))
	if load == nil || load.op != opIndexLoad64 || overlap(load.writes, load.reads) {
		return
	}
	// Both must name the same element. The first register that a store reads is its value.
	if slices.Equal(load.reads, store.reads[1:]) {
		o.replace(store, instr{op: inPlace, x: load.x, a: add.c, b: load.b, c: load.c, d: load.d})
		store.sourcePlace = load.sourcePlace
		o.remove(load)
		o.remove(add)
	}
}

// mergeOperand merges a node with the producer of one of its operands.
func (o *optimizer) mergeOperand(index int) {
	user := o.nodes[index]
	for _, r := range user.reads {
		producer := o.delayedProducer(index, r)
		if producer == nil {
			continue
		}
		merged, ok := mergedArithmetic(producer.instr, user.instr)
		if user.dereferences(r) {
			merged, ok = mergedAccess(producer.instr, user.instr)
		}
		if ok {
			o.replace(user, merged)
			user.takeOverPanic(producer) // only the producer could panic
			o.remove(producer)
			return
		}
	}
}

// mergedArithmetic returns a single instruction that does the work of a producer and its user, and
// whether there is such an instruction.
func mergedArithmetic(producer, user instr) (merged instr, ok bool) {
	isLeftOperand := user.b == producer.a
	other := user.b // the operand of the user that the producer does not compute
	if isLeftOperand {
		other = user.c
	}
	switch [2]op{producer.op, user.op} {
	case [2]op{opMulF, opAddF}: // other + x*y
		return instr{op: opMulAddF, a: user.a, b: other, c: producer.b, d: producer.c}, true
	case [2]op{opMulF, opSubF}:
		if isLeftOperand { // x*y - other
			return instr{op: opMulSubF, a: user.a, b: producer.b, c: producer.c, d: other}, true
		}
		return instr{op: opSubMulF, a: user.a, b: other, c: producer.b, d: producer.c}, true // other - x*y
	case [2]op{opMulF, opMulAddF}: // x*y + z*w
		return instr{op: opMulMulAddF, a: user.a, b: producer.b, c: producer.c, d: user.c, e: user.d}, isLeftOperand
	case [2]op{opMul, opAdd}: // other + x*y
		return instr{op: opMulAdd, a: user.a, b: other, c: producer.b, d: producer.c}, true
	case [2]op{opMulK, opAdd}: // other + x*constant
		return instr{op: opMulKAdd, a: user.a, b: other, c: producer.b, d: producer.c}, true
	case [2]op{opMulKAdd, opAddK}, [2]op{opMulAdd, opAddK}: // z + x*y + constant
		hasNoConstant := producer.e == 0
		return instr{op: producer.op, a: user.a, b: producer.b, c: producer.c, d: producer.d, e: user.c}, hasNoConstant
	case [2]op{opAddK, opAddK}: // x + constant + constant
		sumFits := fitsOperand(int64(producer.c) + int64(user.c))
		return instr{op: opAddK, a: user.a, b: producer.b, c: producer.c + user.c}, sumFits
	}
	return instr{}, false
}

// elementAccess is the computation of an element's address, followed by a load or store.
type elementAccess struct {
	address, access op
	size            int32 // of the element, in bytes
}

var elementOps = map[elementAccess]op{
	{opIndexAddr, opLoadI8, 1}:       opIndexLoadI8,
	{opIndexAddr, opLoadU32, 4}:      opIndexLoadU32,
	{opIndexAddr, opStore8, 1}:       opIndexStore8,
	{opIndexAddr, opStore32, 4}:      opIndexStore32,
	{opIndexAddrArray, opLoad64, 8}:  opArrayLoad64,
	{opIndexAddrArray, opStore64, 8}: opArrayStore64,
}

// mergedAccess is like mergedArithmetic, for the address of an element and its load or store.
func mergedAccess(address, access instr) (merged instr, ok bool) {
	merged = instr{x: address.x, a: access.a, b: address.b, c: address.c, d: address.d}
	elemSize := address.e
	if address.op == opIndexAddr && access.op == opLoad64 { // s[i].field
		fieldOffset := access.c
		merged.op, merged.e = opIndexField64, elemSize
		merged.x |= uint16(fieldOffset) << fieldOffsetShift
		return merged, fieldOffset <= math.MaxInt16
	}
	if opInfos[access.op].class == classStoresNumber {
		merged.a = access.b // the stored number
	}
	// Each access in elementOps covers the whole element, so its offset is 0.
	merged.op, ok = elementOps[elementAccess{address: address.op, access: access.op, size: elemSize}]
	return merged, ok
}

// elementProducts maps the operations that load two factors to the operation that also multiplies
// and adds them.
var elementProducts = map[[2]op]op{
	{opIndexLoad64, opIndexLoad64}: opMulAdd11F, {opIndexLoad64, opIndex2Load64}: opMulAdd12F,
	{opIndex2Load64, opIndexLoad64}: opMulAdd21F, {opIndex2Load64, opIndex2Load64}: opMulAdd22F,
}

// fuseElementProducts merges the instructions of "s + a[i]*b[j]". The result is one operation of
// two instructions, which the general passes do not understand. So this pass must run after them.
func (o *optimizer) fuseElementProducts() {
	for index := 2; index < len(o.nodes); index++ {
		first, second, sum := o.nodes[index-2], o.nodes[index-1], o.nodes[index]
		product, ok := elementProducts[[2]op{first.op, second.op}]
		if !ok || sum.op != opMulAddF {
			continue
		}
		left, _ := o.producer(index, numReg(sum.c))
		right, _ := o.producer(index, numReg(sum.d))
		if left == first && right == second {
			first.op = product
			first.a = sum.a  // the result
			second.a = sum.b // the summand
			sum.op = opLabel // emits nothing
		}
	}
}

// fuseCapturedFlags merges the test of a captured variable against zero, and the store of a
// constant to such a variable. The body of a loop over an iterator is a closure that keeps its
// state in this way, with one test and two stores for each element. The general passes do not
// understand the results, so this pass runs after them too.
func (o *optimizer) fuseCapturedFlags() {
	for index := 1; index < len(o.nodes); index++ {
		first, second := o.nodes[index-1], o.nodes[index]
		storesConstant := first.op == opConstInt32 && second.op == opStore64
		jumpsUnlessZero := second.op == opIfNeK && second.c == 0
		testsLoad := first.op == opLoad64 && jumpsUnlessZero
		var merged instr
		switch {
		case storesConstant && isCaptured(second.variable):
			merged = instr{op: opStoreCaptured, a: second.a, b: first.b}
		case testsLoad && isCaptured(first.variable):
			merged = instr{op: opIfCaptured, b: first.b}
		default:
			continue
		}
		// The second instruction must be the only user of the first one's result.
		if first.a == second.b && o.isLastUse(second, numReg(first.a)) {
			second.setInstr(merged)
			first.op = opLabel // emits nothing
		}
	}
}

// isCaptured reports whether the variable that a load or store names is a captured variable of 8
// bytes. The argument is nil if the instruction names no variable.
func isCaptured(variable ssa.Value) bool {
	x, ok := variable.(*ssa.FreeVar)
	return ok && sizes.Sizeof(deref(x.Type())) == wordSize
}
