package vm

import (
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// The optimiser turns the finished instructions of a function into a list of nodes, runs its passes
// (combine.go, propagate.go, locals.go, hoist.go) on them, and writes them back. This file also
// computes the live registers, which a later instruction may read, and removes dead code.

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
	for _, block := range fn.Blocks {
		for _, ssaInstr := range block.Instrs {
			if conversion, ok := ssaInstr.(*ssa.Convert); ok && conversion.X.Type().Underlying() == types.Typ[types.UnsafePointer] {
				return false // any store could change any variable
			}
		}
	}
	return countInstrs(fn) <= maxOptimizedInstrs
}

func countInstrs(fn *ssa.Function) int {
	n := 0
	for _, block := range fn.Blocks {
		n += len(block.Instrs)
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
	isLoopHead    bool   // a label for backward jumps; all other labels are for forward jumps
	cannotPanic   bool   // an earlier instruction has proved that this one does not panic
	removed       bool   // updateLiveness will drop the node
	liveAfter     bitset // registers whose values are needed after the node
}

func newNode(inst instr, source origin) *node {
	n := &node{sourcePlace: source.sourcePlace}
	if source.facts != nil {
		n.facts = *source.facts
	}
	n.setInstr(inst)
	return n
}

// setInstr replaces the instruction of n. An opaque instruction, such as the call of a Go closure,
// does not name its registers in its operands, so the compiler has recorded them in n.uses.
func (n *node) setInstr(inst instr) {
	n.instr = inst
	if inst.isOpaque() {
		n.reads, n.writes = n.uses.reads, n.uses.writes
		return
	}
	n.reads, n.writes = inst.registers()
}

func (n *node) class() opClass {
	if n.isOpaque() && n.storesOnlyParts { // a closure that changes only fields and elements
		return classStores
	}
	return opInfos[n.op].class
}

// onlyComputes reports whether a node does nothing but write its result or panic.
func (n *node) onlyComputes() bool {
	c := n.class()
	return c == classPure || c == classChecks || c == classLoads
}

// isSafeAnywhere reports whether a node only writes its result and cannot panic, wherever it runs.
// The load of a named variable (facts.variable) qualifies, because its address is never nil.
func (n *node) isSafeAnywhere() bool {
	return n.class() == classPure || (n.class() == classLoads && n.variable != nil)
}

// mayChange reports whether n may change memory that another node loads.
func (n *node) mayChange(load *node) bool {
	if load.class() != classLoads {
		return false
	}
	class := n.class()
	if isStore := class == classStores || class == classStoresNumber; !isStore {
		return class == classAnything
	}
	if class == classStoresNumber && load.writes[0].isPtr() { // a number never replaces a pointer
		return false
	}
	// A named variable changes only through a store that names it, or through a pointer. It is
	// never a field or an element.
	if load.variable != nil {
		storesThroughPointer := n.variable == nil && !n.storesOnlyParts
		return n.variable == load.variable || storesThroughPointer
	}
	return true
}

// takeOverPanic lets n raise the panic of a node that is removed, with that node's source position.
func (n *node) takeOverPanic(removed *node) {
	n.sourcePlace = removed.sourcePlace
	n.cannotPanic = false
}

// optimizer rewrites the instructions of one function. No pass changes the order of stores, calls
// and possible panics.
type optimizer struct {
	code     *funcCode
	nodes    []*node // the first one is a label
	recovery *node   // the label at funcCode.recoverIndex
	changed  bool    // the current pass has changed the code, so updateLiveness must run
}

func optimize(code *funcCode) {
	o := &optimizer{code: code}
	o.buildNodes()
	o.updateLiveness()
	o.simplify()
	for range maxRounds { // a variable may have held the only pointer to another one
		if !o.runPass(o.promoteLocals) {
			break
		}
		o.simplify()
	}
	if o.runPass(o.hoist) {
		o.simplify()
	}
	if slices.ContainsFunc(o.nodes, func(n *node) bool { return n.isLoopHead }) {
		o.fuseElementProducts()
	}
	o.fuseCapturedFlags()
	o.writeInstrs()
}

func (o *optimizer) simplify() {
	for range maxRounds {
		changed := false
		for _, pass := range []func(){o.combine, o.propagate, o.removeDead} {
			changed = o.runPass(pass) || changed
		}
		if !changed {
			return
		}
	}
}

// runPass runs a pass, and reports whether it has changed the code.
func (o *optimizer) runPass(pass func()) bool {
	o.changed = false
	pass()
	if o.changed {
		o.updateLiveness()
	}
	return o.changed
}

func (o *optimizer) remove(n *node) { n.removed, o.changed = true, true }

func (o *optimizer) replace(n *node, inst instr) {
	if inst != n.instr {
		n.setInstr(inst)
		o.changed = true
	}
}

// buildNodes creates the nodes. An instruction has separate labels for forward and backward jumps,
// so code between the two runs once before a loop.
func (o *optimizer) buildNodes() {
	code := o.code
	// These slices have an entry for each instruction: its two labels, if needed, and its own node.
	count := len(code.instrs)
	forwardLabels, backwardLabels, nodes := make([]*node, count), make([]*node, count), make([]*node, count)
	o.recovery = &node{} // a zero node is a label
	forwardLabels[0] = &node{}
	forwardLabels[code.recoverIndex] = o.recovery
	for index, inst := range code.instrs {
		n := newNode(inst, code.origins[index])
		nodes[index] = n
		if inst.op == opReturn { // the caller reads the results
			n.reads = appendRegs(nil, regs{}, code.resultSize)
		}
		if n.class() != classJumps {
			continue
		}
		target := index + int(inst.a/instrSize) // operand a is the distance in bytes
		isBackward := target <= index
		labels := forwardLabels
		if isBackward {
			labels = backwardLabels
		}
		if labels[target] == nil {
			labels[target] = &node{isLoopHead: isBackward}
		}
		n.target = labels[target]
	}
	for index := range nodes {
		for _, n := range []*node{forwardLabels[index], backwardLabels[index], nodes[index]} {
			if n != nil {
				o.nodes = append(o.nodes, n)
			}
		}
	}
}

func (o *optimizer) writeInstrs() {
	code := o.code
	code.instrs, code.origins = nil, nil
	index := map[*node]int{} // of a node's instruction, or of the instruction after a label
	for _, n := range o.nodes {
		index[n] = len(code.instrs)
		if n.op != opLabel {
			kept := &facts{variable: n.variable, storesOnlyParts: n.storesOnlyParts} // for inlined copies
			code.instrs = append(code.instrs, n.instr)
			code.origins = append(code.origins, origin{sourcePlace: n.sourcePlace, facts: kept})
		}
	}
	for _, n := range o.nodes {
		if n.target != nil {
			code.instrs[index[n]].a = int32(index[n.target]-index[n]) * instrSize
		}
	}
	code.recoverIndex = index[o.recovery]
}

// inFrame reports whether all given registers belong to the function's frame. The other registers
// hold arguments and results of calls. They count as always live, and their values as unknown.
func (o *optimizer) inFrame(registers ...reg) bool {
	for _, r := range registers {
		size := o.code.frameSize.num
		if r.isPtr() {
			size = o.code.frameSize.ptr
		}
		if r.offset() >= size*regSize {
			return false
		}
	}
	return true
}

// anyLive reports whether one of the registers is in a set of live registers.
func (o *optimizer) anyLive(live bitset, registers ...reg) bool {
	return slices.ContainsFunc(registers, func(r reg) bool { return !o.inFrame(r) || live.has(int(r)) })
}

// updateLiveness drops the removed nodes, and computes the live registers of the others.
func (o *optimizer) updateLiveness() {
	o.nodes = slices.DeleteFunc(o.nodes, func(n *node) bool { return n.removed })
	// A reg numbers the registers of both kinds alternately.
	regLimit := int(2 * max(o.code.frameSize.ptr, o.code.frameSize.num))
	for _, n := range o.nodes {
		if n.liveAfter == nil {
			n.liveAfter = newBitset(regLimit)
		}
		clear(n.liveAfter)
	}
	// A backward sweep sees a jump back before its target. So it must be repeated as long as the
	// set of a loop's head changes.
	live := newBitset(regLimit)
	for loopChanged := true; loopChanged; {
		loopChanged = false
		for _, n := range slices.Backward(o.nodes) {
			o.addSuccessors(live, n)
			if n.isLoopHead && !slices.Equal(live, n.liveAfter) {
				loopChanged = true
			}
			copy(n.liveAfter, live)
			o.stepBack(live, n)
		}
	}
}

// addSuccessors turns the live registers before the next node into those after n.
func (o *optimizer) addSuccessors(live bitset, n *node) {
	if !n.fallsThrough() {
		clear(live)
	}
	if n.target != nil {
		live.addAll(n.target.liveAfter)
	}
	live.addAll(o.recovery.liveAfter) // a panic may lead there from anywhere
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
	live := make(bitset, len(o.recovery.liveAfter))
	next := o.recovery // the node after n; a label for the last one
	for _, n := range slices.Backward(o.nodes) {
		o.addSuccessors(live, n)
		unused := n.onlyComputes() && !o.anyLive(live, n.writes...)
		movesToItself := n.isMove() && n.a == n.b
		isOnlyNilCheck := unused && n.op == opFieldAddr
		switch {
		case unused && (n.cannotPanic || n.isSafeAnywhere()), movesToItself:
			o.remove(n)
		// The next node can take over a nil check. An access to an array also checks its index, and
		// that panic must keep its own source position.
		case isOnlyNilCheck && next.dereferences(n.reads[0]) && !next.indexesArray():
			next.takeOverPanic(n) // it checks the same pointer
			o.remove(n)
		default:
			o.stepBack(live, n)
			next = n
		}
	}
}
