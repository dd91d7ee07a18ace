package vm

import "slices"

// This file has the optimiser's pass for loop-invariant code motion. A node is an instruction or a
// label. A loop reaches from its head, a label for backward jumps, to the last jump there. Forward
// jumps have their own label before the head, so code between the two runs once before the loop.

// hoist moves instructions before a loop if they have the same result in each iteration. It begins
// with the inner loops, so an instruction can leave several loops.
func (o *optimizer) hoist() {
	jumpCounts := map[*node]int{} // by label
	lastJump := map[*node]*node{} // by label
	for _, n := range o.nodes {
		if n.target != nil {
			jumpCounts[n.target]++
			lastJump[n.target] = n
		}
	}
	for start, head := range slices.Backward(o.nodes) {
		if !head.isLoopHead {
			continue
		}
		// The range must include each loop that begins inside it. A loop whose condition the
		// compiler has repeated at its end can have two heads, of which the second reaches further.
		end := slices.Index(o.nodes, lastJump[head])
		for i := start; i < end; i++ {
			if inner := o.nodes[i]; inner.isLoopHead {
				end = max(end, slices.Index(o.nodes, lastJump[inner]))
			}
		}
		loop := o.nodes[start : end+1]
		// A recovered panic enters the code at o.recovery, without a jump.
		if hasOneEntry(loop, jumpCounts) && !slices.Contains(loop, o.recovery) {
			o.hoistFrom(loop)
		}
	}
}

// hasOneEntry reports whether all jumps to the labels of a loop come from the loop itself.
func hasOneEntry(loop []*node, jumpCounts map[*node]int) bool {
	fromInside := map[*node]int{}
	for _, n := range loop {
		fromInside[n.target]++
	}
	return !slices.ContainsFunc(loop, func(n *node) bool { return fromInside[n] != jumpCounts[n] })
}

// isCountedLoop reports whether the condition of a loop tests a counter. Only such a loop may have
// its loads hoisted: "for len(queue) == 0 {}" is a data race, but its author expects that it ends.
func isCountedLoop(loop []*node) bool {
	// The condition is the last jump, or the first one if that leaves the loop.
	firstJump := loop[slices.IndexFunc(loop, func(n *node) bool { return n.target != nil })]
	firstJumpExits := !slices.Contains(loop, firstJump.target)
	return testsCounter(loop, loop[len(loop)-1]) || (firstJumpExits && testsCounter(loop, firstJump))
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
// An instruction that only writes its result can move from anywhere in the loop. An instruction
// that may panic must not overtake a jump, a store or another possible panic. So in "for j := range
// n { s += a[i][j] * b[i][j] }" the row a[i] can leave the loop, but b[i] cannot.
func (o *optimizer) hoistFrom(loop []*node) {
	head := loop[0]
	counted := isCountedLoop(loop)
	writeCounts := map[reg]int{}
	for _, n := range loop {
		for _, r := range n.writes {
			writeCounts[r]++
		}
	}
	isInvariant := func(n *node) bool {
		// Any call can overwrite the registers outside the frame.
		varies := !o.inFrame(n.reads...) || slices.ContainsFunc(n.reads, func(r reg) bool { return writeCounts[r] > 0 })
		sharesResult := slices.ContainsFunc(n.writes, func(r reg) bool { return writeCounts[r] > 1 })
		// If a result register is live at the head, the loop still reads its earlier value.
		if varies || sharesResult || o.anyLive(head.liveAfter, n.writes...) {
			return false
		}
		if n.class() != classLoads {
			return true
		}
		// A loop may poll a flag that another goroutine sets, and a bool is loaded as a byte.
		mayBeFlag := !counted || n.op == opLoadU8
		return !mayBeFlag && !slices.ContainsFunc(loop, func(other *node) bool { return other.mayChange(n) })
	}
	var hoisted []*node
	kept := []*node{head}
	onlySafeBefore := true // all instructions that stay before this one are safe anywhere
	for _, n := range loop[1:] {
		canMove := n.isSafeAnywhere() || (onlySafeBefore && n.onlyComputes())
		if !canMove || !isInvariant(n) {
			kept = append(kept, n)
			onlySafeBefore = onlySafeBefore && n.isSafeAnywhere()
			continue
		}
		hoisted = append(hoisted, n)
		o.changed = true
		for _, r := range n.writes {
			writeCounts[r] = 0 // its readers may now be invariant too
		}
	}
	copy(loop, append(hoisted, kept...))
}
