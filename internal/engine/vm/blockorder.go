package vm

import (
	"slices"

	"golang.org/x/tools/go/ssa"
)

// blockOrder is the order in which the compiler emits the blocks of a function.
type blockOrder struct {
	blocks    []*ssa.BasicBlock
	position  []int // index in blocks, by the index of the block in its function
	loopDepth []int // number of loops that contain a block, by its index in its function
}

// orderBlocks returns an order in which each block comes after the blocks that dominate it, and the
// blocks of a loop are contiguous and begin with the loop condition.
func orderBlocks(fn *ssa.Function) *blockOrder {
	count := len(fn.Blocks)
	order := &blockOrder{position: make([]int, count), loopDepth: make([]int, count)}
	if count == 1 {
		order.blocks = fn.Blocks
		return order
	}
	order.countLoops(fn)
	seen := make([]bool, count)
	for _, block := range fn.Blocks { // begin with the entry block; unreachable blocks come last
		if !seen[block.Index] {
			start := len(order.blocks)
			order.visit(block, seen)
			slices.Reverse(order.blocks[start:])
		}
	}
	for i, block := range order.blocks {
		order.position[block.Index] = i
	}
	return order
}

// countLoops counts the loops that contain each block. A loop consists of the blocks from which a
// jump back to its first block can be reached without passing that block.
func (o *blockOrder) countLoops(fn *ssa.Function) {
	for _, head := range fn.Blocks {
		inLoop := map[*ssa.BasicBlock]bool{head: true}
		var todo []*ssa.BasicBlock
		for _, pred := range head.Preds {
			if head.Dominates(pred) { // the jump from pred to head closes a loop
				todo = append(todo, pred)
			}
		}
		if len(todo) == 0 {
			continue
		}
		for len(todo) > 0 {
			block := todo[len(todo)-1]
			todo = todo[:len(todo)-1]
			if !inLoop[block] {
				inLoop[block] = true
				todo = append(todo, block.Preds...)
			}
		}
		for block := range inLoop {
			o.loopDepth[block.Index]++
		}
	}
}

// visit appends the blocks that can be reached from block in postorder, which the caller reverses.
// It visits the blocks outside of a loop first, so that they end up after the loop.
func (o *blockOrder) visit(block *ssa.BasicBlock, seen []bool) {
	seen[block.Index] = true
	succs := slices.Clone(block.Succs)
	slices.Reverse(succs) // among equals, the first successor then ends up first
	slices.SortStableFunc(succs, func(x, y *ssa.BasicBlock) int { return o.loopDepth[x.Index] - o.loopDepth[y.Index] })
	for _, succ := range succs {
		if !seen[succ.Index] {
			o.visit(succ, seen)
		}
	}
	o.blocks = append(o.blocks, block)
}

func (o *blockOrder) hasLoop() bool { return slices.Max(o.loopDepth) > 0 }

// isBackEdge reports whether a jump from one block to another goes backwards.
func (o *blockOrder) isBackEdge(from, to *ssa.BasicBlock) bool {
	return o.position[to.Index] <= o.position[from.Index]
}
