package vm

import "slices"

// hoist is the optimiser's pass for loop-invariant code motion. It moves instructions before a loop
// if they have the same result in each iteration. It begins with the inner loops, so an instruction
// can leave several loops.
func (o *optimizer) hoist() {
	jumps := map[*node]int{}  // the number of jumps to each label
	last := map[*node]*node{} // the last one
	for _, n := range o.nodes {
		if n.target != nil {
			jumps[n.target]++
			last[n.target] = n
		}
	}
	for first, head := range slices.Backward(o.nodes) {
		if !head.isLoopHead {
			continue
		}
		// A loop that repeats its condition at the end has two heads if a branch also jumps to the
		// first condition. The outer range must then grow to the end of the inner one.
		end := slices.Index(o.nodes, last[head])
		for at := first; at < end; at++ {
			if o.nodes[at].isLoopHead {
				end = max(end, slices.Index(o.nodes, last[o.nodes[at]]))
			}
		}
		loop := o.nodes[first : end+1]
		if hasOneEntry(loop, jumps) && !slices.Contains(loop, o.recovery) {
			o.hoistFrom(loop)
		}
	}
}

// hasOneEntry reports whether all jumps to the labels of a loop come from the loop itself.
func hasOneEntry(loop []*node, jumps map[*node]int) bool {
	inside := map[*node]int{}
	for _, n := range loop {
		inside[n.target]++
	}
	return !slices.ContainsFunc(loop, func(n *node) bool { return inside[n] != jumps[n] })
}

// isCounted reports whether the condition of a loop tests a counter. Loads stay inside all other
// loops: "for len(queue) == 0 {}" is a data race, but its author expects that it ends.
func isCounted(loop []*node) bool {
	first := loop[slices.IndexFunc(loop, func(n *node) bool { return n.target != nil })]
	return testsCounter(loop, loop[len(loop)-1]) || (!slices.Contains(loop, first.target) && testsCounter(loop, first))
}

// testsCounter reports whether jump reads a register that the loop changes as in "i += k". A jump
// such as opAddKIfLt can do that addition itself.
func testsCounter(loop []*node, jump *node) bool {
	return slices.ContainsFunc(loop, func(n *node) bool {
		adds := n.op == opAddK || n.op == opAdd || n == jump
		return adds && overlap(n.writes, n.reads) && overlap(n.writes, jump.reads)
	})
}

// hoistFrom reorders the nodes from the head of a loop to its last jump.
//
// A harmless instruction only writes its result, and can move from anywhere. An instruction that
// may panic must not overtake a jump, a store or another possible panic. So in "for j := range n {
// s += a[i][j] * b[i][j] }" the row a[i] can leave the loop, but b[i] cannot.
func (o *optimizer) hoistFrom(loop []*node) {
	head, counted := loop[0], isCounted(loop)
	writers := map[reg]int{}
	for _, n := range loop {
		for _, r := range n.writes {
			writers[r]++
		}
	}
	isInvariant := func(n *node) bool {
		varies := !o.inFrame(n.reads...) || slices.ContainsFunc(n.reads, func(r reg) bool { return writers[r] > 0 })
		sharesResult := slices.ContainsFunc(n.writes, func(r reg) bool { return writers[r] > 1 })
		// If a result register is live at the head, the loop still reads its earlier value.
		if varies || sharesResult || o.anyLive(head.live, n.writes...) {
			return false
		}
		if n.class() != classLoads {
			return true
		}
		// A loop may poll a flag that another goroutine sets, and a bool is loaded as a byte.
		mayBeFlag := !counted || n.op == opLoadU8
		return !mayBeFlag && !slices.ContainsFunc(loop, func(other *node) bool { return other.mayChange(n) })
	}
	var before []*node
	inside := []*node{head}
	isFirst := true // only harmless instructions precede this one
	for _, n := range loop[1:] {
		canMove := n.isHarmless() || (isFirst && n.onlyComputes())
		if !canMove || !isInvariant(n) {
			inside = append(inside, n)
			isFirst = isFirst && n.isHarmless()
			continue
		}
		before, o.changed = append(before, n), true
		for _, r := range n.writes {
			writers[r] = 0 // its readers may now be invariant too
		}
	}
	copy(loop, append(before, inside...))
}
