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
	n := len(fn.Blocks)
	o := &blockOrder{position: make([]int, n), loopDepth: make([]int, n)}
	if n == 1 {
		o.blocks = fn.Blocks
		return o
	}
	o.countLoops(fn)
	seen := make([]bool, n)
	for _, b := range fn.Blocks { // begin with the entry block; unreachable blocks come last
		if !seen[b.Index] {
			from := len(o.blocks)
			o.visit(b, seen)
			slices.Reverse(o.blocks[from:])
		}
	}
	for i, b := range o.blocks {
		o.position[b.Index] = i
	}
	return o
}

// countLoops counts the loops that contain each block. A loop consists of the blocks from which a
// jump back to its first block can be reached without passing that block.
func (o *blockOrder) countLoops(fn *ssa.Function) {
	for _, head := range fn.Blocks {
		in := map[*ssa.BasicBlock]bool{head: true}
		var todo []*ssa.BasicBlock
		for _, p := range head.Preds {
			if head.Dominates(p) { // the jump from p to head closes a loop
				todo = append(todo, p)
			}
		}
		if len(todo) == 0 {
			continue
		}
		for len(todo) > 0 {
			b := todo[len(todo)-1]
			todo = todo[:len(todo)-1]
			if !in[b] {
				in[b] = true
				todo = append(todo, b.Preds...)
			}
		}
		for b := range in {
			o.loopDepth[b.Index]++
		}
	}
}

// visit appends the blocks that can be reached from b in postorder, which the caller reverses. It
// visits the blocks outside of a loop first, so that they end up after the loop.
func (o *blockOrder) visit(b *ssa.BasicBlock, seen []bool) {
	seen[b.Index] = true
	next := slices.Clone(b.Succs)
	slices.Reverse(next)
	slices.SortStableFunc(next, func(x, y *ssa.BasicBlock) int { return o.loopDepth[x.Index] - o.loopDepth[y.Index] })
	for _, s := range next {
		if !seen[s.Index] {
			o.visit(s, seen)
		}
	}
	o.blocks = append(o.blocks, b)
}

func (o *blockOrder) hasLoop() bool { return slices.Max(o.loopDepth) > 0 }

// isBackEdge reports whether a jump from one block to another goes backwards.
func (o *blockOrder) isBackEdge(from, to *ssa.BasicBlock) bool {
	return o.position[to.Index] <= o.position[from.Index]
}
