package value

// Without a declaration, exported data travels as a tree, as it would in JSON. So two rows that begin with the same slice
// can change independently. The mode Loose copies slices, and the mode Plain also copies pointers and maps. A value with
// a cycle has no tree, and unexported fields have no JSON, so both keep their references.

// copiesForm reports whether each reference to an object of some form gets its own copy.
func (m Mode) copiesForm(f form) bool { return m == Plain || (m == Loose && f == formArray) }

// needsCopies reports whether the exported data of a part has no cycle, and reaches an object twice.
func (m Mode) needsCopies(p part) bool {
	if !m.copiesForm(formArray) || len(p.objs) == 1 {
		return false
	}
	w := sharingWalk{mode: m, reached: map[identity]bool{}, used: make([]bool, len(p.objs))}
	return w.isAcyclic(p, 0) && w.shares
}

type sharingWalk struct {
	mode    Mode
	reached map[identity]bool // true after the walk has left the target
	used    []bool            // by the numbers of the objects
	shares  bool
}

func (w *sharingWalk) isAcyclic(p part, depth int) bool {
	p = p.content()
	switch {
	case depth > maxMarshalDepth:
		return false
	case p.kind() == kStruct:
		for i, x := range p.structFields() {
			if f := p.desc().fields[i]; !isPrivateField(f.name, f.embedded) && !w.isAcyclic(x, depth+1) {
				return false
			}
		}
	case p.kind() == kArray:
		return w.areAcyclic(p, depth)
	case (p.kind() == kPointer || p.kind() == kSlice || p.kind() == kMap) && !p.isNil():
		return w.follow(p, depth)
	}
	return true
}

// areAcyclic is isAcyclic for the content of a list or map, or for the target of a pointer.
func (w *sharingWalk) areAcyclic(p part, depth int) bool {
	switch {
	case !p.part(p.desc().elem, 0).mayRefer():
	case p.kind() == kPointer:
		return w.isAcyclic(p.pointee(), depth+1)
	case p.kind() == kMap:
		for _, x := range p.entries() {
			if !w.isAcyclic(x, depth+1) {
				return false
			}
		}
	default:
		first, n := p.span()
		for _, x := range first.run(n) {
			if !w.isAcyclic(x, depth+1) {
				return false
			}
		}
	}
	return true
}

// follow is isAcyclic for a reference that is not nil.
func (w *sharingWalk) follow(p part, depth int) bool {
	r := p.ref()
	if r.tag != tagWhole && r.tag != tagInterior {
		return true
	}
	w.shares = w.shares || (w.used[r.object] && w.mode.copiesForm(p.objs[r.object].form))
	w.used[r.object] = true
	id := p.identityAs(nil)
	switch {
	case !p.part(p.desc().elem, 0).mayRefer():
		return true
	case p.kind() == kPointer:
		id.part = p.pointee()
	case p.kind() == kSlice:
		id.part, id.len = p.span()
	}
	if hasLeft, known := w.reached[id]; known {
		return hasLeft
	}
	w.reached[id] = false
	w.reached[id] = w.areAcyclic(p, depth)
	return w.reached[id]
}

// mayRefer reports whether the type of a part has references.
func (p part) mayRefer() bool { return p.kind() != kOpaque && !p.copiesTo(p.plan()) }
