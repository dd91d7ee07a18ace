package vm

import "slices"

// This file has the optimiser's pass for copy propagation and common subexpressions. A node is a
// label or an instruction. operands.go says which operands are registers that it reads or writes.

// availableExprs is the list of available expressions: earlier instructions whose result registers
// still hold what the instruction would compute now. For example, "a = b + c" is available until an
// instruction writes a, b or c.
type availableExprs []*node

// maxAvailable bounds the time that propagate spends on one instruction.
const maxAvailable = 64

// propagate makes instructions read the source of a move instead of its copy, and replaces a
// repeated computation by a move. It forgets everything at the head of a loop, so one sweep is
// enough.
func (o *optimizer) propagate() {
	var known availableExprs
	var nodes []*node
	availableAt := map[*node]availableExprs{} // the instructions that are available on all ways to a label
	mergeInto := func(label *node) {
		earlier, hasEarlierWay := availableAt[label] // a further way keeps only what both have
		availableAt[label] = slices.DeleteFunc(slices.Clone(known), func(n *node) bool {
			return hasEarlierWay && !slices.Contains(earlier, n)
		})
	}
	for index, n := range o.nodes {
		switch {
		case index == 0 || n.isLoopHead || n == o.recovery:
			known = nil
		case n.op == opLabel:
			if o.nodes[index-1].fallsThrough() {
				mergeInto(n)
			}
			known = availableAt[n]
		}
		o.replace(n, known.withSources(n.instr))
		// These instructions panic only for a nil pointer.
		isPlainLoad := n.op >= opLoadI8 && n.op <= opLoadIface
		if isPlainLoad || n.op == opFieldAddr {
			n.cannotPanic = known.provesNotNil(n.reads[0])
		}
		for _, replacement := range o.reuseResult(known, n) {
			nodes = append(nodes, replacement)
			known = o.availableAfter(known, replacement, n.liveAfter)
		}
		if n.target != nil {
			mergeInto(n.target)
		}
	}
	o.nodes = nodes
}

// availableAfter returns the instructions that are available after n.
func (o *optimizer) availableAfter(known availableExprs, n *node, live bitset) availableExprs {
	known = slices.DeleteFunc(known, func(old *node) bool {
		isUseless := old.isMove() && !o.anyLive(live, old.writes...)
		return isUseless || overlap(n.writes, old.writes) || overlap(n.writes, old.reads) || n.mayChange(old)
	})
	inFrame := o.inFrame(n.reads...) && o.inFrame(n.writes...)
	isAsCheapAsMove := n.op == opConstInt32 || n.op == opNil
	overwritesInput := overlap(n.writes, n.reads)
	if !n.onlyComputes() || !inFrame || isAsCheapAsMove || overwritesInput {
		return known
	}
	if len(known) == maxAvailable {
		known = known[1:] // forgets the oldest
	}
	return append(known, n)
}

// writer returns the available instruction that has written r, or nil.
func (known availableExprs) writer(r reg) *node {
	for _, n := range known {
		if slices.Contains(n.writes, r) {
			return n
		}
	}
	return nil
}

// withSources returns an instruction that reads originals instead of copies, and the address of a
// struct instead of the address of its field.
func (known availableExprs) withSources(inst instr) instr {
	operands := opInfos[inst.op].operands
	for operand, letter := range operands {
		if letter != readsNum && letter != readsPtr {
			continue
		}
		writer := known.writer(inst.reg(operand))
		if writer == nil || !writer.isMove() {
			continue
		}
		// A jump such as opAddKIfLt reads its limit after it has written its sum, so the limit must
		// not come from a move that involves the register of the sum.
		isLimit := operand == operandD && operands[operandB] == writesNum
		movesSum := writer.a == inst.b || writer.b == inst.b
		if !isLimit || !movesSum {
			inst.setReg(operand, writer.reads[0])
		}
	}
	if pointer, offset := inst.addressOperands(); offset != nil {
		writer := known.writer(inst.reg(pointer))
		if writer != nil && writer.op == opFieldAddr && fitsOperand(int64(*offset)+int64(writer.c)) {
			inst.setReg(pointer, writer.reads[0])
			*offset += writer.c
		}
	}
	return inst
}

// provesNotNil reports whether an available instruction has checked r, or set it to an address.
func (known availableExprs) provesNotNil(r reg) bool {
	return slices.ContainsFunc(known, func(n *node) bool {
		givesAddress := n.op == opIndexAddr || n.op == opIndexAddrArray || n.op == opConstPtr
		return n.dereferences(r) || (givesAddress && n.writes[0] == r)
	})
}

// reuseResult returns moves from an available result of the same computation, or else n itself.
func (o *optimizer) reuseResult(known availableExprs, n *node) []*node {
	// Only the load of a slice writes three registers, and three moves would be slower than that
	// load. The same holds for the two moves of an interface.
	needsCapacity := len(n.writes) == 3 && o.anyLive(n.liveAfter, n.writes[2])
	if !n.onlyComputes() || n.isMove() || n.op == opLoadIface || needsCapacity {
		return []*node{n}
	}
	for _, old := range known {
		if old.op != n.op || withoutResult(old.instr) != withoutResult(n.instr) || overlap(old.writes, n.writes) {
			continue
		}
		var moves []*node
		for i, r := range n.writes {
			moves = append(moves, newNode(moveInstr(r, old.writes[i]), origin{sourcePlace: n.sourcePlace}))
		}
		o.changed = true
		return moves
	}
	return []*node{n}
}

// withoutResult returns an instruction with its result registers set to 0, so that two instructions
// are equal if they compute the same.
func withoutResult(inst instr) instr {
	for operand, letter := range opInfos[inst.op].operands {
		switch letter {
		case writesNum, writesPtr, writesTwoNums:
			inst.setReg(operand, 0)
		}
	}
	return inst
}
