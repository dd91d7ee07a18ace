package vm

import (
	"go/types"
	"slices"

	"golang.org/x/tools/go/ssa"
)

// maxLocalRegisters is the greatest size of a variable that can move from the heap to registers.
const maxLocalRegisters = 32

// local has the registers that are reserved for a variable, in case its address does not escape.
type local struct {
	shape
	first regs
}

// reserveLocal returns registers for a variable, or nil if it must be on the heap.
func (f *funcCompiler) reserveLocal(x *ssa.Alloc) *local {
	for _, user := range *x.Referrers() {
		switch user.(type) {
		case *ssa.MakeClosure, *ssa.MakeInterface, *ssa.Slice, *ssa.Return:
			return nil
		}
	}
	l := &local{first: f.nextFree}
	t := deref(x.Type())
	if sizes.Sizeof(t) > maxLocalRegisters*8 {
		return nil
	}
	f.flatten(&l.shape, t, 0)
	if l.size.ptr+l.size.num > maxLocalRegisters || !f.reserve(x, l.size) {
		return nil
	}
	f.nextFree = f.nextFree.plus(l.size)
	return l
}

// flatten appends all scalars of a value to s, even if the value is boxed.
func (f *funcCompiler) flatten(s *shape, t types.Type, offset int32) {
	if x := f.typeOf(t); !x.boxed {
		s.appendField(x.shape, offset)
		return
	}
	switch u := t.Underlying().(type) {
	case *types.Struct:
		for i, at := range fieldOffsets(u) {
			f.flatten(s, u.Field(i).Type(), offset+int32(at))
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
		// n is an opNew with reserved registers, and nothing can read the address before n has run.
		if n.local != nil && !o.anyLive(o.nodes[0].live, n.writes...) {
			for user, list := range o.inRegisters(n, users[n.writes[0]]) {
				replacements[user], o.changed = list, true
			}
		}
	}
	var out []*node
	for _, n := range o.nodes {
		list, ok := replacements[n]
		if !ok {
			out = append(out, n)
		}
		for _, i := range list {
			out = append(out, newNode(i, origin{sourcePlace: n.sourcePlace}))
		}
	}
	o.nodes = out
}

// inRegisters returns new instructions for all users of a variable's address, or nil if the address
// may escape.
func (o *optimizer) inRegisters(alloc *node, users []*node) map[*node][]instr {
	l, address := alloc.local, alloc.writes[0]
	replacements := map[*node][]instr{}
	for _, n := range users {
		_, usesTwice := replacements[n]
		var list []instr
		switch {
		case n == alloc:
			list = l.zeroes()
		case usesTwice || !n.dereferences(address) || n.op == opLoadBoxed:
			return nil
		case n.op == opFieldAddr: // only a nil check if nobody uses the result; it is dropped
			if o.anyLive(n.live, n.writes...) {
				return nil
			}
		case n.op == opStoreBoxed:
			list = l.loadsFromBox(n.instr, sizes.Sizeof(o.code.types[n.d].goType))
		default:
			list = l.access(n)
			if list == nil {
				return nil
			}
		}
		replacements[n] = list
	}
	return replacements
}

func (l *local) zeroes() []instr {
	var list []instr
	for _, r := range appendRegs(nil, l.first, l.size) {
		i := instr{op: opConstInt32, a: r.offset()}
		if r.isPtr() {
			i.op = opNil
		}
		list = append(list, i)
	}
	return list
}

// loadsFromBox returns the replacement for the store of a boxed value with the given size.
func (l *local) loadsFromBox(store instr, size int64) []instr {
	var list []instr
	for _, x := range l.scalars {
		if x.offset >= store.c && int64(x.offset-store.c) < size {
			list = append(list, x.loadInstr(l.first, store.b/8, -store.c))
		}
	}
	return list
}

// access returns the moves that replace the load or store n of one scalar of the variable. It
// returns nil if no scalar has that offset, or the operation does not fit the scalar.
func (l *local) access(n *node) []instr {
	_, offset := n.address()
	index := slices.IndexFunc(l.scalars, func(x scalar) bool { return x.offset == *offset })
	if index < 0 {
		return nil
	}
	x := l.scalars[index]
	at := l.first.plus(x.regs)
	var list []instr
	for k, r := range appendRegs(nil, at, scalarShape(x.kind).size) {
		switch n.op {
		case loadOps[x.kind]:
			list = append(list, moveInstr(n.writes[k], r))
		case storeOps[x.kind]:
			list = append(list, moveInstr(r, n.reads[k+1])) // reads[0] is the address
		case opArrayLoad64:
			return []instr{{op: opRegisterLoad, x: n.x, a: n.a, b: at.num * 8, c: n.c, d: n.d}}
		case opArrayStore64:
			return []instr{{op: opRegisterStore, x: n.x, a: n.a, b: at.num * 8, c: n.c, d: n.d}}
		}
	}
	return list
}
