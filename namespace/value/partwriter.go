package value

import (
	"errors"
	"slices"
	"unsafe"
)

// partWriter encodes some objects of a unit again, or parts of them, and keeps the numbers of all others.
// A writer relies on a walk that has refused all values that cannot be stored. So the caller first passes all the memory
// to Walk, then calls EndWalk, and then passes the same memory to Write.
type partWriter struct {
	w writer
}

// objectIndex finds the objects of a unit by their addresses.
type objectIndex interface {
	// objectAt returns the object that contains an address, or nil.
	objectAt(p unsafe.Pointer) (x *object, number int)
}

// newPartWriter returns a writer for the unit of the named variables. It adds new types to the table of the placement.
func newPartWriter(c Codec, names []string, placed placement, index objectIndex) *partWriter {
	g := &graph{
		engine: c.Engine, host: c.Host, lim: c.Limits.withDefaults(),
		names: names, groups: newGroups(1), extended: []bool{placed.extended}, known: index,
	}
	return &partWriter{writer{g: g, lim: g.lim, dynamic: placed.types, firstNumber: len(placed.objects)}}
}

var errKeysWithObjects = errors.New("the order of a map's keys depends on the whole unit")

// walk visits an object or a part of it, and the new objects that it leads to. depth is at least the nesting of the part.
// admit gets each new object first, and its error ends the walk.
func (p *partWriter) walk(x *object, depth int, admit func(object) error) (err error) {
	if x.form != formMap && !x.plan.refs {
		return nil
	}
	g := p.w.g
	g.current = x.region()
	if x.form == formMap {
		err = g.walkMap(g.current)
	} else {
		err = g.walkValue(&plan{kind: kArray, elem: x.plan, len: x.count, refs: true}, x.addr, depth)
	}
	for err == nil && !g.current.keyRefs && len(g.work) > 0 {
		next := g.work[len(g.work)-1]
		g.work = g.work[:len(g.work)-1]
		if err := admit(next.region.object()); err != nil {
			return err
		}
		err = g.walkRegion(next)
	}
	if g.current.keyRefs {
		return errKeysWithObjects
	}
	return err
}

// endWalk returns the new objects that the walks have found.
func (p *partWriter) endWalk() ([]object, error) {
	if err := p.w.g.mergeRegions(); err != nil {
		return nil, err
	}
	return p.w.g.objects(), nil
}

// reset begins a new output with the given capacity.
func (p *partWriter) reset(capacity int) { p.w.out = make([]byte, 0, capacity) }

// write adds the body of an object or of a part of it to the output. It sets the count of a map to its present length.
func (p *partWriter) write(x *object) error {
	r := x.region()
	p.w.g.current = r
	err := p.w.objectBody(r)
	x.count = r.count
	return err
}

// bytes returns the output since the last Reset.
func (p *partWriter) bytes() []byte { return p.w.out }

// appendMentioned extends the list of the unit's objects by the new objects that Write has numbered.
func (p *partWriter) appendMentioned(objects []object) []object {
	for _, mentioned := range p.w.objs[len(objects)-p.w.firstNumber:] {
		objects = append(objects, mentioned.object())
	}
	return objects
}

// decls returns the sorted names of the declarations that the written functions need.
func (p *partWriter) decls() []string { return slices.Sorted(slices.Values(p.w.decls)) }

// maxEntries returns the greatest length of a map of the given type.
func (p *partWriter) maxEntries(pl *plan) int { return p.w.g.maxEntries(pl) }

// isKnown reports whether one object of the index has all of the given memory.
func (g *graph) isKnown(p unsafe.Pointer, size uintptr) bool {
	if g.known == nil {
		return false
	}
	x, _ := g.known.objectAt(p)
	return x != nil && uintptr(p)+size <= uintptr(x.addr)+x.size()
}

// knownRegion returns the object of the index that contains p, or nil. The next call overwrites the result.
func (g *graph) knownRegion(p unsafe.Pointer) *region {
	x, number := g.known.objectAt(p)
	if x == nil {
		return nil
	}
	g.found = region{addr: x.addr, plan: x.plan, form: x.form, count: x.count, id: int32(number)}
	return &g.found
}
