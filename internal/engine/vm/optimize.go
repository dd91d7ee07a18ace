package vm

import (
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// Limits of the optimiser, whose time grows with the product of instructions and registers.
const (
	maxOptimizedInstrs    = 2000 // ssa instructions of a function
	maxOptimizedRegisters = 8192 // registers of a frame
	maxRounds             = 4    // repetitions of the passes in simplify
)

// mayOptimize reports whether a function is worth the optimiser's time, and does not break its
// assumptions by converting an unsafe.Pointer. A function without parameters, results and loops is
// usually a cell, which runs once.
func mayOptimize(fn *ssa.Function, order *blockOrder) bool {
	if len(fn.Params) == 0 && fn.Signature.Results().Len() == 0 && !order.hasLoop() {
		return false
	}
	for _, b := range fn.Blocks {
		for _, in := range b.Instrs {
			if x, ok := in.(*ssa.Convert); ok && x.X.Type().Underlying() == types.Typ[types.UnsafePointer] {
				return false // any store could change any variable
			}
		}
	}
	return countInstrs(fn) <= maxOptimizedInstrs
}

func countInstrs(fn *ssa.Function) int {
	n := 0
	for _, b := range fn.Blocks {
		n += len(b.Instrs)
	}
	return n
}

// node is an instruction or a label in the optimiser.
type node struct {
	instr
	sourcePlace
	facts
	reads, writes []reg
	target        *node  // the label to which a jump leads
	isLoopHead    bool   // only backward jumps lead to this label; only forward jumps lead to others
	checked       bool   // an earlier instruction has proved that this one does not panic
	removed       bool   // analyze will drop the node
	live          bitset // registers whose values are needed after the node
}

func newNode(i instr, o origin) *node {
	n := &node{sourcePlace: o.sourcePlace}
	if o.facts != nil {
		n.facts = *o.facts
	}
	n.set(i)
	return n
}

// set replaces the instruction of n. An opaque instruction, such as the call of a Go closure, does
// not name its registers in its operands, so the compiler has recorded them in n.uses.
func (n *node) set(i instr) {
	n.instr = i
	if i.isOpaque() {
		n.reads, n.writes = n.uses.reads, n.uses.writes
		return
	}
	n.reads, n.writes = i.registers()
}

func (n *node) class() opClass {
	if n.isOpaque() && n.storesPart { // a closure that changes only fields and elements
		return classStores
	}
	return opInfos[n.op].class
}

// onlyComputes reports whether a node does nothing but write its result or panic.
func (n *node) onlyComputes() bool {
	c := n.class()
	return c == classPure || c == classChecks || c == classLoads
}

// isHarmless reports whether a node only writes its result and cannot panic, wherever it runs. A
// load that names its variable qualifies, because that address is never nil.
func (n *node) isHarmless() bool {
	return n.class() == classPure || (n.class() == classLoads && n.variable != nil)
}

// mayChange reports whether n may change memory that another node loads.
func (n *node) mayChange(load *node) bool {
	c := n.class()
	switch {
	case load.class() != classLoads:
		return false
	case c != classStores && c != classStoresNumber:
		return c == classAnything
	case c == classStoresNumber && load.writes[0].isPtr(): // a number never replaces a pointer
		return false
	// A named variable changes only through a store that names it, or through a pointer. It is
	// never a field or an element.
	case load.variable != nil:
		return n.variable == load.variable || (n.variable == nil && !n.storesPart)
	}
	return true
}

// optimizer rewrites the instructions of one function. No pass changes the order of stores, calls
// and possible panics.
type optimizer struct {
	code     *funcCode
	nodes    []*node // the first one is a label
	recovery *node   // the label at funcCode.recoverIndex
	changed  bool    // analyze must run again
}

func optimize(c *funcCode) {
	o := &optimizer{code: c}
	o.decode()
	o.analyze()
	o.simplify()
	for range maxRounds { // a variable may have held the only pointer to another one
		if !o.apply(o.promoteLocals) {
			break
		}
		o.simplify()
	}
	if o.apply(o.hoist) {
		o.simplify()
	}
	if slices.ContainsFunc(o.nodes, func(n *node) bool { return n.isLoopHead }) {
		o.fuseElementProducts()
	}
	o.fuseCapturedFlags()
	o.encode()
}

func (o *optimizer) simplify() {
	for range maxRounds {
		changed := false
		for _, pass := range []func(){o.combine, o.propagate, o.removeDead} {
			changed = o.apply(pass) || changed
		}
		if !changed {
			return
		}
	}
}

// apply runs a pass, and reports whether it has changed the code.
func (o *optimizer) apply(pass func()) bool {
	o.changed = false
	pass()
	if o.changed {
		o.analyze()
	}
	return o.changed
}

func (o *optimizer) remove(n *node) { n.removed, o.changed = true, true }

func (o *optimizer) replace(n *node, i instr) {
	if i != n.instr {
		n.set(i)
		o.changed = true
	}
}

// decode creates the nodes. An instruction has separate labels for forward and backward jumps, so
// code between the two runs once before a loop.
func (o *optimizer) decode() {
	c := o.code
	count := len(c.instrs)
	forward, backward, nodes := make([]*node, count), make([]*node, count), make([]*node, count)
	o.recovery = &node{} // a zero node is a label
	forward[0], forward[c.recoverIndex] = &node{}, o.recovery
	for at, i := range c.instrs {
		n := newNode(i, c.origins[at])
		nodes[at] = n
		if i.op == opReturn {
			n.reads = appendRegs(nil, regs{}, c.resultSize)
		}
		if n.class() != classJumps {
			continue
		}
		labels, to := forward, at+int(i.a/instrSize)
		if to <= at {
			labels = backward
		}
		if labels[to] == nil {
			labels[to] = &node{isLoopHead: to <= at}
		}
		n.target = labels[to]
	}
	for at := range nodes {
		for _, n := range []*node{forward[at], backward[at], nodes[at]} {
			if n != nil {
				o.nodes = append(o.nodes, n)
			}
		}
	}
}

func (o *optimizer) encode() {
	c := o.code
	c.instrs, c.origins = nil, nil
	index := map[*node]int{}
	for _, n := range o.nodes {
		index[n] = len(c.instrs)
		if n.op != opLabel {
			kept := &facts{variable: n.variable, storesPart: n.storesPart} // for inlined copies
			c.instrs, c.origins = append(c.instrs, n.instr), append(c.origins, origin{n.sourcePlace, kept})
		}
	}
	for _, n := range o.nodes {
		if n.target != nil {
			c.instrs[index[n]].a = int32(index[n.target]-index[n]) * instrSize
		}
	}
	c.recoverIndex = index[o.recovery]
}

// inFrame reports whether all given registers belong to the function's frame. The other registers
// hold arguments and results of calls. They count as always live, and their values as unknown.
func (o *optimizer) inFrame(list ...reg) bool {
	for _, r := range list {
		size := o.code.frameSize.num
		if r.isPtr() {
			size = o.code.frameSize.ptr
		}
		if r.offset() >= size*8 {
			return false
		}
	}
	return true
}

// anyLive reports whether one of the registers is in a set of live registers.
func (o *optimizer) anyLive(live bitset, list ...reg) bool {
	return slices.ContainsFunc(list, func(r reg) bool { return !o.inFrame(r) || live.has(int(r)) })
}

// analyze drops the removed nodes, and computes the live registers of the others.
func (o *optimizer) analyze() {
	o.nodes = slices.DeleteFunc(o.nodes, func(n *node) bool { return n.removed })
	// A reg numbers the registers of both kinds alternately.
	words := int(2*max(o.code.frameSize.ptr, o.code.frameSize.num))/64 + 1
	for _, n := range o.nodes {
		if n.live == nil {
			n.live = make(bitset, words)
		}
		clear(n.live)
	}
	live := make(bitset, words)
	for again := true; again; {
		again = false
		for _, n := range slices.Backward(o.nodes) {
			o.addSuccessors(live, n)
			again = again || (n.isLoopHead && !slices.Equal(live, n.live))
			copy(n.live, live)
			o.stepBack(live, n)
		}
	}
}

// addSuccessors turns the live registers before the next node into those after n.
func (o *optimizer) addSuccessors(live bitset, n *node) {
	if !n.continues() {
		clear(live)
	}
	if n.target != nil {
		live.addAll(n.target.live)
	}
	live.addAll(o.recovery.live) // a panic may lead there from anywhere
}

// stepBack turns the live registers after n into those before n.
func (o *optimizer) stepBack(live bitset, n *node) {
	for _, r := range n.writes {
		if o.inFrame(r) {
			live.remove(int(r))
		}
	}
	for _, r := range n.reads {
		if o.inFrame(r) {
			live.add(int(r))
		}
	}
}

// removeDead removes the instructions that cannot panic and whose results nobody needs.
func (o *optimizer) removeDead() {
	live := make(bitset, len(o.recovery.live))
	next := o.recovery // the node after n; a label for the last one
	for _, n := range slices.Backward(o.nodes) {
		o.addSuccessors(live, n)
		unused := n.onlyComputes() && !o.anyLive(live, n.writes...)
		switch {
		case unused && (n.checked || n.isHarmless()), n.isMove() && n.a == n.b:
			o.remove(n)
		case unused && n.op == opFieldAddr && next.dereferences(n.reads[0]) && !next.indexesArray():
			next.sourcePlace, next.checked = n.sourcePlace, false // it takes over the nil check
			o.remove(n)
		default:
			o.stepBack(live, n)
			next = n
		}
	}
}
