package vm

import "slices"

// available is the list of available expressions: earlier instructions whose result registers still
// hold what the instruction would compute now. For example, "a = b + c" is available until an
// instruction writes a, b or c.
type available []*node

// maxAvailable bounds the time that propagate spends on one instruction.
const maxAvailable = 64

// propagate is the optimiser's pass for copy propagation and common subexpressions. It makes
// instructions read the source of a move instead of its copy, and replaces a repeated computation
// by a move. It forgets everything at the head of a loop, so it needs only one pass.
func (o *optimizer) propagate() {
	var known available
	var out []*node
	arriving := map[*node]available{} // the instructions that are available on all ways to a label
	arrive := func(label *node) {
		others, ok := arriving[label] // a second way to the label keeps only what both have
		arriving[label] = slices.DeleteFunc(slices.Clone(known), func(n *node) bool {
			return ok && !slices.Contains(others, n)
		})
	}
	for at, n := range o.nodes {
		switch {
		case at == 0 || n.isLoopHead || n == o.recovery:
			known = nil
		case n.op == opLabel:
			if o.nodes[at-1].continues() {
				arrive(n)
			}
			known = arriving[n]
		}
		o.replace(n, known.withSources(n.instr))
		// These instructions panic only for a nil pointer.
		if (n.op >= opLoadI8 && n.op <= opLoadIface) || n.op == opFieldAddr {
			n.checked = known.provesNotNil(n.reads[0])
		}
		for _, step := range o.reuse(known, n) {
			out = append(out, step)
			known = o.advance(known, step, n.live)
		}
		if n.target != nil {
			arrive(n.target)
		}
	}
	o.nodes = out
}

// advance returns the instructions that are available after n.
func (o *optimizer) advance(known available, n *node, live bitset) available {
	known = slices.DeleteFunc(known, func(old *node) bool {
		isUseless := old.isMove() && !o.anyLive(live, old.writes...)
		return isUseless || overlap(n.writes, old.writes) || overlap(n.writes, old.reads) || n.mayChange(old)
	})
	inFrame := o.inFrame(n.reads...) && o.inFrame(n.writes...)
	if !n.onlyComputes() || !inFrame || n.op == opConstInt32 || n.op == opNil || overlap(n.writes, n.reads) {
		return known
	}
	if len(known) == maxAvailable {
		known = known[1:]
	}
	return append(known, n)
}

// writer returns the available instruction that has written r, or nil.
func (known available) writer(r reg) *node {
	for _, n := range known {
		if slices.Contains(n.writes, r) {
			return n
		}
	}
	return nil
}

// withSources returns an instruction that reads originals instead of copies, and the address of a
// struct instead of the address of its field.
func (known available) withSources(i instr) instr {
	operands := opInfos[i.op].operands
	for k, letter := range operands {
		if letter != readsNum && letter != readsPtr {
			continue
		}
		w := known.writer(i.reg(k))
		if w == nil || !w.isMove() {
			continue
		}
		// A jump such as opAddKIfLt reads its limit after it has written its sum, so the limit must
		// not come from a move that involves the register of the sum.
		isLimit := k == operandD && operands[operandB] == writesNum
		movesSum := w.a == i.b || w.b == i.b
		if !isLimit || !movesSum {
			i.setReg(k, w.reads[0])
		}
	}
	if pointer, offset := i.address(); offset != nil {
		w := known.writer(i.reg(pointer))
		if w != nil && w.op == opFieldAddr && fitsOperand(int64(*offset)+int64(w.c)) {
			i.setReg(pointer, w.reads[0])
			*offset += w.c
		}
	}
	return i
}

func fitsOperand(n int64) bool { return n == int64(int32(n)) }

func (known available) provesNotNil(r reg) bool {
	return slices.ContainsFunc(known, func(n *node) bool {
		givesAddress := n.op == opIndexAddr || n.op == opIndexAddrArray || n.op == opConstPtr
		return n.dereferences(r) || (givesAddress && n.writes[0] == r)
	})
}

// reuse returns moves from an available result of the same computation, or else n itself.
func (o *optimizer) reuse(known available, n *node) []*node {
	// Three moves would be slower than the load of a slice.
	needsCapacity := len(n.writes) == 3 && o.anyLive(n.live, n.writes[2])
	if !n.onlyComputes() || n.isMove() || n.op == opLoadIface || needsCapacity {
		return []*node{n}
	}
	for _, old := range known {
		if old.op != n.op || withoutResult(old.instr) != withoutResult(n.instr) || overlap(old.writes, n.writes) {
			continue
		}
		var moves []*node
		for k, r := range n.writes {
			moves = append(moves, newNode(moveInstr(r, old.writes[k]), origin{sourcePlace: n.sourcePlace}))
		}
		o.changed = true
		return moves
	}
	return []*node{n}
}

// withoutResult returns i with its result registers set to 0, so that two instructions are equal if
// they compute the same.
func withoutResult(i instr) instr {
	for k, letter := range opInfos[i.op].operands {
		switch letter {
		case writesNum, writesPtr, writesTwoNums:
			i.setReg(k, 0)
		}
	}
	return i
}
