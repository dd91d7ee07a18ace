package vm

import (
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// The compiler allocates structs, arrays and variables whose address is taken on the heap, with
// opNew. This file moves them to registers. The compiler reserves registers for each variable that
// might qualify (reserveLocal), and the optimiser replaces its loads and stores by moves
// (promoteLocals). A node is an instruction there, with the registers that it reads and writes.

// maxLocalRegisters is the greatest size of a variable that can move from the heap to registers.
const maxLocalRegisters = 32

// localRegs has the registers reserved for a variable, in case its address does not escape.
type localRegs struct {
	shape      // has all scalars of the variable, such as its fields and elements
	first regs // the variable's first registers in the frame
}

// reserveLocal returns registers for a variable, or nil if it must be on the heap.
func (f *funcCompiler) reserveLocal(alloc *ssa.Alloc) *localRegs {
	for _, user := range *alloc.Referrers() {
		switch user.(type) {
		case *ssa.MakeClosure, *ssa.MakeInterface, *ssa.Slice, *ssa.Return:
			return nil // the address escapes
		}
	}
	reserved := &localRegs{first: f.nextFree}
	typ := deref(alloc.Type())
	if sizes.Sizeof(typ) > maxLocalRegisters*regSize {
		return nil
	}
	f.flatten(&reserved.shape, typ, 0)
	if reserved.size.ptr+reserved.size.num > maxLocalRegisters || !f.reserveRegisters(alloc, reserved.size) {
		return nil
	}
	f.nextFree = f.nextFree.plus(reserved.size)
	return reserved
}

// flatten appends all scalars of a value to s, even if the value is boxed: too large for the
// registers of an ordinary value.
func (f *funcCompiler) flatten(s *shape, t types.Type, offset int32) {
	if typ := f.typeOf(t); !typ.boxed {
		s.appendField(typ.shape, offset)
		return
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		for i, fieldOffset := range fieldOffsets(u) {
			f.flatten(s, u.Field(i).Type(), offset+int32(fieldOffset))
		}
	case *types.Array:
		for i := range int32(u.Len()) {
			f.flatten(s, u.Elem(), offset+i*f.elemSize(u.Elem()))
		}
	}
}

// promoteLocals moves variables from the heap to registers.
//
// A variable qualifies if only opNew writes the register with its address, and all readers of that
// register are loads and stores through it. Then no second pointer to the variable can exist, so no
// closure, goroutine or earlier iteration shares it. The pass runs after inlining, so v stays in
// registers in "v.Add(w)" even if the method has a pointer receiver.
func (o *optimizer) promoteLocals() {
	users := map[reg][]*node{}
	for _, n := range o.nodes {
		for _, r := range slices.Concat(n.reads, n.writes) {
			users[r] = append(users[r], n)
		}
	}
	replacements := map[*node][]instr{}
	for _, n := range o.nodes {
		if n.local == nil { // not an opNew with reserved registers
			continue
		}
		// If the address is live at the function's start, something may read it before n runs.
		if o.anyLive(o.nodes[0].liveAfter, n.writes...) {
			continue
		}
		for user, instrs := range o.rewriteUsers(n, users[n.writes[0]]) {
			replacements[user] = instrs
			o.changed = true
		}
	}
	var nodes []*node
	for _, n := range o.nodes {
		instrs, ok := replacements[n]
		if !ok {
			nodes = append(nodes, n)
		}
		for _, inst := range instrs {
			nodes = append(nodes, newNode(inst, origin{sourcePlace: n.sourcePlace}))
		}
	}
	o.nodes = nodes
}

// rewriteUsers returns new instructions for all users of a variable's address, or nil if the
// address may escape.
func (o *optimizer) rewriteUsers(alloc *node, users []*node) map[*node][]instr {
	variable, address := alloc.local, alloc.writes[0]
	replacements := map[*node][]instr{}
	for _, user := range users {
		_, usesTwice := replacements[user] // such as a store of the address through itself
		var instrs []instr
		switch {
		case user == alloc:
			instrs = variable.zeroingInstrs()
		case usesTwice || !user.dereferences(address) || user.op == opLoadBoxed:
			return nil
		case user.op == opFieldAddr:
			// If nobody uses the result, this is only a nil check, which needs no replacement.
			if o.anyLive(user.liveAfter, user.writes...) {
				return nil
			}
		case user.op == opStoreBoxed:
			storedType := o.code.types[user.d].goType
			instrs = variable.loadsFromBox(user.instr, sizes.Sizeof(storedType))
		default:
			instrs = variable.replaceAccess(user)
			if instrs == nil {
				return nil
			}
		}
		replacements[user] = instrs
	}
	return replacements
}

// zeroingInstrs returns the replacement for the allocation of the variable.
func (l *localRegs) zeroingInstrs() []instr {
	var instrs []instr
	for _, r := range appendRegs(nil, l.first, l.size) {
		inst := instr{op: opConstInt32, a: r.offset()}
		if r.isPtr() {
			inst.op = opNil
		}
		instrs = append(instrs, inst)
	}
	return instrs
}

// loadsFromBox returns the replacement for an opStoreBoxed, which copies size bytes from memory
// into the variable. The replacement loads the affected scalars from that memory.
func (l *localRegs) loadsFromBox(store instr, size int64) []instr {
	boxReg, start := store.b/regSize, store.c // start is the offset in the variable
	var loads []instr
	for _, part := range l.scalars {
		if part.offset >= start && int64(part.offset-start) < size {
			loads = append(loads, part.loadInstr(l.first, boxReg, -start))
		}
	}
	return loads
}

// replaceAccess returns the moves that replace a load or store of one scalar of the variable. An
// access to an array with a computed index gets an operation that indexes the registers.
// replaceAccess returns nil if no scalar has the offset, or the operation does not fit the scalar.
func (l *localRegs) replaceAccess(n *node) []instr {
	_, offset := n.addressOperands()
	index := slices.IndexFunc(l.scalars, func(part scalar) bool { return part.offset == *offset })
	if index < 0 {
		return nil
	}
	part := l.scalars[index]
	at := l.first.plus(part.regs)
	var moves []instr
	for i, r := range appendRegs(nil, at, scalarShape(part.kind).size) {
		switch n.op {
		case loadOps[part.kind]:
			moves = append(moves, moveInstr(n.writes[i], r))
		case storeOps[part.kind]:
			moves = append(moves, moveInstr(r, n.reads[i+1])) // reads[0] is the address
		case opArrayLoad64:
			return []instr{{op: opRegisterLoad, x: n.x, a: n.a, b: at.num * regSize, c: n.c, d: n.d}}
		case opArrayStore64:
			return []instr{{op: opRegisterStore, x: n.x, a: n.a, b: at.num * regSize, c: n.c, d: n.d}}
		}
	}
	return moves
}
