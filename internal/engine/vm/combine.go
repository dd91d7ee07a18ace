package vm

import (
	"math"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// This file has the optimiser's peephole passes, which merge two or three instructions into one.
// The producer of a register is the instruction that computes it, and a user is an instruction that
// reads it.

// maxDistance is the greatest number of nodes between two instructions that combine merges.
const maxDistance = 32

// combine merges an instruction with the only user of its result. A merge invalidates the live
// registers of the nodes before that user, so the pass goes forwards.
func (o *optimizer) combine() {
	for at, n := range o.nodes {
		switch {
		case n.isOpaque() || n.op == opReturn: // their operands do not name their registers
		case n.isMove():
			o.writeDirectly(at)
		case n.op == opIndexStore64:
			o.addInPlace(at)
		case n.op == opLoadBoxed:
			o.readInPlace(at)
		case n.target != nil: // a jump
			o.addAndJump(at)
		default:
			o.mergeOperand(at)
		}
	}
}

// isLastUse reports whether n reads r exactly once, and no later instruction needs that value.
func (o *optimizer) isLastUse(n *node, r reg) bool {
	once := !slices.Contains(n.reads[slices.Index(n.reads, r)+1:], r)
	if !once || !o.inFrame(r) {
		return false
	}
	return !o.anyLive(n.live, r) || slices.Contains(n.writes, r)
}

// producer returns the instruction that computes r only for the node with the given index, and the
// instructions between the two, which contain no label, jump or call. Otherwise it returns nil.
func (o *optimizer) producer(at int, r reg) (p *node, between []*node) {
	if !o.isLastUse(o.nodes[at], r) {
		return nil, nil
	}
	for k := at - 1; k >= max(0, at-maxDistance); k-- {
		n := o.nodes[k]
		switch {
		case n.removed:
		case n.op == opLabel || n.op == opReturn || n.target != nil || n.isOpaque():
			return nil, nil
		case len(n.writes) == 1 && n.writes[0] == r && n.op != opRegisterStore:
			return n, o.nodes[k+1 : at]
		case n.class() == classAnything || slices.Contains(n.reads, r) || slices.Contains(n.writes, r):
			return nil, nil
		}
	}
	return nil, nil
}

// delayedProducer returns the producer of r if it can also run at the place of its user, else nil.
func (o *optimizer) delayedProducer(at int, r reg) *node {
	p, between := o.producer(at, r)
	for _, n := range between {
		changesOrder := p.class() != classPure && n.class() != classPure
		if !n.removed && (changesOrder || overlap(n.writes, p.reads)) {
			return nil
		}
	}
	return p
}

// writeDirectly turns "t = x + y; v = t" into "v = x + y".
func (o *optimizer) writeDirectly(at int) {
	move := o.nodes[at]
	p, between := o.producer(at, move.reads[0])
	usesTarget := func(n *node) bool {
		return !n.removed && (overlap(n.reads, move.writes) || overlap(n.writes, move.writes))
	}
	if p == nil || slices.ContainsFunc(between, usesTarget) {
		return
	}
	i := p.instr
	i.a = move.a
	o.replace(p, i)
	o.remove(move)
}

// readInPlace saves the copy of a boxed value if the following instructions read all that they need
// before any memory changes, as in "for _, b := range bodies".
func (o *optimizer) readInPlace(at int) {
	load := o.nodes[at]
	box := load.writes[0]
	for _, n := range o.nodes[at+1:] {
		isLoad := n.class() == classLoads && n.dereferences(box)
		if slices.Contains(n.reads, box) && !isLoad && n.op != opStoreBoxed {
			return
		}
		if !o.anyLive(n.live, box) {
			o.replace(load, instr{op: opFieldAddr, a: load.a, b: load.b, c: load.c})
			return
		}
		if !n.onlyComputes() && n.op != opNew && n.op != opLoadBoxed {
			return
		}
	}
}

// addAndJump merges an addition with the conditional jump that tests the sum, as at the end of "for
// i := 0; i < n; i++". The two become neighbours when other passes remove the load of n.
func (o *optimizer) addAndJump(at int) {
	add, jump := o.nodes[at-1], o.nodes[at]
	if both, ok := addJumps[[2]op{add.op, jump.op}]; ok && !add.removed && add.a == jump.b {
		o.replace(jump, instr{op: both, b: add.a, c: add.c, d: jump.c, e: add.b})
		o.remove(add)
	}
}

var inPlaceOps = map[op]op{opAdd: opIndexAdd, opAddF: opIndexAddF}

// addInPlace merges the three instructions of "s[i] += x".
func (o *optimizer) addInPlace(at int) {
	add, store := o.nodes[at-1], o.nodes[at]
	inPlace, ok := inPlaceOps[add.op]
	if !ok || o.delayedProducer(at, numReg(store.a)) != add {
		return
	}
	load := o.delayedProducer(at-1, numReg(add.b))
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
func (o *optimizer) mergeOperand(at int) {
	n := o.nodes[at]
	for _, r := range n.reads {
		p := o.delayedProducer(at, r)
		if p == nil {
			continue
		}
		i, ok := mergedArithmetic(p.instr, n.instr)
		if n.dereferences(r) {
			i, ok = mergedAccess(p.instr, n.instr)
		}
		if ok {
			o.replace(n, i)
			n.sourcePlace, n.checked = p.sourcePlace, false // only the producer could panic
			o.remove(p)
			return
		}
	}
}

// mergedArithmetic returns a single instruction that does the work of the producer p and of its
// user n, and whether there is such an instruction.
func mergedArithmetic(p, n instr) (instr, bool) {
	other := n.b // the operand of n that p does not compute
	if other == p.a {
		other = n.c
	}
	switch [2]op{p.op, n.op} {
	case [2]op{opMulF, opAddF}:
		return instr{op: opMulAddF, a: n.a, b: other, c: p.b, d: p.c}, true
	case [2]op{opMulF, opSubF}:
		if n.b == p.a {
			return instr{op: opMulSubF, a: n.a, b: p.b, c: p.c, d: other}, true
		}
		return instr{op: opSubMulF, a: n.a, b: other, c: p.b, d: p.c}, true
	case [2]op{opMulF, opMulAddF}:
		return instr{op: opMulMulAddF, a: n.a, b: p.b, c: p.c, d: n.c, e: n.d}, n.b == p.a
	case [2]op{opMul, opAdd}:
		return instr{op: opMulAdd, a: n.a, b: other, c: p.b, d: p.c}, true
	case [2]op{opMulK, opAdd}:
		return instr{op: opMulKAdd, a: n.a, b: other, c: p.b, d: p.c}, true
	case [2]op{opMulKAdd, opAddK}, [2]op{opMulAdd, opAddK}:
		return instr{op: p.op, a: n.a, b: p.b, c: p.c, d: p.d, e: n.c}, p.e == 0
	case [2]op{opAddK, opAddK}:
		return instr{op: opAddK, a: n.a, b: p.b, c: p.c + n.c}, fitsOperand(int64(p.c) + int64(n.c))
	}
	return instr{}, false
}

// elementAccess is the computation of an element's address, followed by a load or store.
type elementAccess struct {
	address, access op
	size            int32
}

var elementOps = map[elementAccess]op{
	{opIndexAddr, opLoadI8, 1}:       opIndexLoadI8,
	{opIndexAddr, opLoadU32, 4}:      opIndexLoadU32,
	{opIndexAddr, opStore8, 1}:       opIndexStore8,
	{opIndexAddr, opStore32, 4}:      opIndexStore32,
	{opIndexAddrArray, opLoad64, 8}:  opArrayLoad64,
	{opIndexAddrArray, opStore64, 8}: opArrayStore64,
}

// mergedAccess is like mergedArithmetic, for an address and its use.
func mergedAccess(p, n instr) (instr, bool) {
	i := instr{x: p.x, a: n.a, b: p.b, c: p.c, d: p.d}
	if p.op == opIndexAddr && n.op == opLoad64 {
		// The lowest bit of x keeps the flag for an unsigned index, and the others get the field's
		// offset.
		i.op, i.e, i.x = opIndexField64, p.e, p.x|uint16(n.c)<<1
		return i, n.c <= math.MaxInt16
	}
	if opInfos[n.op].class == classStoresNumber {
		i.a = n.b // the stored number
	}
	var ok bool
	i.op, ok = elementOps[elementAccess{p.op, n.op, p.e}]
	return i, ok
}

// elementProducts maps the operations that load two factors to the operation that also multiplies
// and adds them.
var elementProducts = map[[2]op]op{
	{opIndexLoad64, opIndexLoad64}: opMulAdd11F, {opIndexLoad64, opIndex2Load64}: opMulAdd12F,
	{opIndex2Load64, opIndexLoad64}: opMulAdd21F, {opIndex2Load64, opIndex2Load64}: opMulAdd22F,
}

// fuseElementProducts merges the instructions of "s + a[i]*b[j]". The result is one operation of
// two instructions, which other passes do not understand. So this pass must be the last one.
func (o *optimizer) fuseElementProducts() {
	for at := 2; at < len(o.nodes); at++ {
		first, second, sum := o.nodes[at-2], o.nodes[at-1], o.nodes[at]
		product, ok := elementProducts[[2]op{first.op, second.op}]
		if !ok || sum.op != opMulAddF {
			continue
		}
		left, _ := o.producer(at, numReg(sum.c))
		right, _ := o.producer(at, numReg(sum.d))
		if left == first && right == second {
			first.op, first.a, second.a = product, sum.a, sum.b
			sum.op = opLabel // emits nothing
		}
	}
}

// fuseCapturedFlags merges the test of a captured variable against zero, and the store of a
// constant to such a variable. The body of a loop over an iterator is a closure that keeps its
// state in this way, with one test and two stores for each element. Other passes do not understand
// the results.
func (o *optimizer) fuseCapturedFlags() {
	for at := 1; at < len(o.nodes); at++ {
		first, second := o.nodes[at-1], o.nodes[at]
		storesConstant := first.op == opConstInt32 && second.op == opStore64
		jumpsUnlessZero := second.op == opIfNeK && second.c == 0
		testsLoad := first.op == opLoad64 && jumpsUnlessZero
		var both instr
		switch {
		case storesConstant && isCaptured(second.variable):
			both = instr{op: opStoreCaptured, a: second.a, b: first.b}
		case testsLoad && isCaptured(first.variable):
			both = instr{op: opIfCaptured, b: first.b}
		default:
			continue
		}
		if first.a == second.b && o.isLastUse(second, numReg(first.a)) {
			second.set(both)
			first.op = opLabel // emits nothing
		}
	}
}

// isCaptured reports whether the variable that a load or store names is a captured variable of 8
// bytes. The argument is nil if the instruction names no variable.
func isCaptured(variable ssa.Value) bool {
	x, ok := variable.(*ssa.FreeVar)
	return ok && sizes.Sizeof(deref(x.Type())) == 8
}
