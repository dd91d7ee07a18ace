package codec

import (
	"errors"
	"slices"
	"unsafe"
)

// PartWriter encodes some objects of a unit again, or parts of them, and keeps the numbers of all
// others. Package track uses it to encode only what has changed. A writer relies on a walk that has
// refused all values that cannot be stored. So the caller first passes all the memory to Walk, then
// calls EndWalk, and then passes the same memory to Write.
type PartWriter struct {
	w writer
}

// ObjectIndex finds the objects of a unit by their addresses.
type ObjectIndex interface {
	// ObjectAt returns the object that contains an address, or nil.
	ObjectAt(p unsafe.Pointer) (object *Object, number int)
}

// NewPartWriter returns a writer for the unit of the named variables. It adds new types to the
// table of the placement.
func NewPartWriter(c Codec, names []string, placed Placement, index ObjectIndex) *PartWriter {
	g := &Graph{
		engine: c.Engine, host: c.Host, lim: WithDefaults(c.Limits),
		names: names, index: index,
		// The graph has no roots, and all its regions have the owner 0.
		groups: NewGroups(1), extended: []bool{placed.extended},
	}
	return &PartWriter{writer{g: g, lim: g.lim, dynamic: placed.Types, firstNumber: len(placed.Objects)}}
}

var errKeysWithObjects = errors.New("the order of a map's keys depends on the whole unit")

// Walk visits an object or a part of it, and the new objects that it leads to. depth is an upper
// bound for the nesting of the part in its object. Walk calls the function admit before it visits a
// new object, and stops if that returns an error.
func (p *PartWriter) Walk(object *Object, depth int, admit func(Object) error) (err error) {
	if object.Form != FormMap && !object.Plan.HasRefs {
		return nil
	}
	g := p.w.g
	g.current = object.region()
	if object.Form == FormMap {
		err = g.walkMap(g.current)
	} else {
		// Walk the elements as one array.
		err = g.walkValue(&Plan{Kind: Array, Elem: object.Plan, Len: object.Count, HasRefs: true}, object.Addr, depth)
	}
	// Stop at a map whose keys refer to objects: only a writer of the whole unit can order them.
	for err == nil && !g.current.hasRefKeys && len(g.stack) > 0 {
		next := g.stack[len(g.stack)-1]
		g.stack = g.stack[:len(g.stack)-1]
		if err := admit(next.region.object()); err != nil {
			return err
		}
		err = g.walkRegion(next)
	}
	if g.current.hasRefKeys {
		return errKeysWithObjects
	}
	return err
}

// EndWalk returns the new objects that the walks have found.
func (p *PartWriter) EndWalk() ([]Object, error) {
	if err := p.w.g.mergeRegions(); err != nil {
		return nil, err
	}
	return p.w.g.Objects(), nil
}

// Reset begins a new output with the given capacity.
func (p *PartWriter) Reset(capacity int) { p.w.out = make([]byte, 0, capacity) }

// Write adds the body of an object or of a part of it to the output. It sets the count of a map to
// its present length.
func (p *PartWriter) Write(object *Object) error {
	r := object.region()
	p.w.g.current = r
	err := p.w.objectBody(r)
	object.Count = r.count
	return err
}

// Bytes returns the output since the last Reset.
func (p *PartWriter) Bytes() []byte { return p.w.out }

// AppendMentioned extends the list of the unit's objects by the new objects that Write has
// numbered.
func (p *PartWriter) AppendMentioned(objects []Object) []Object {
	for _, mentioned := range p.w.objects[len(objects)-p.w.firstNumber:] {
		objects = append(objects, mentioned.object())
	}
	return objects
}

// Decls returns the sorted names of the declarations that the written functions need.
func (p *PartWriter) Decls() []string { return slices.Sorted(slices.Values(p.w.decls)) }

// MaxEntries returns the greatest length of a map of the given type.
func (p *PartWriter) MaxEntries(pl *Plan) int { return p.w.g.maxEntries(pl) }

// isIndexed reports whether one object of the index has all of the given memory.
func (g *Graph) isIndexed(p unsafe.Pointer, size uintptr) bool {
	if g.index == nil {
		return false
	}
	object, _ := g.index.ObjectAt(p)
	return object != nil && uintptr(p)+size <= uintptr(object.Addr)+object.Size()
}

// indexedRegion returns the object of the index that contains p, or nil. The next call overwrites
// the result.
func (g *Graph) indexedRegion(p unsafe.Pointer) *region {
	object, number := g.index.ObjectAt(p)
	if object == nil {
		return nil
	}
	g.scratchRegion = region{addr: object.Addr, plan: object.Plan, form: object.Form, count: object.Count, id: int32(number)}
	return &g.scratchRegion
}
