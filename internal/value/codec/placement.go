package codec

import (
	"slices"

	"farm/internal/base/wire/changes"
)

// Placement says where the objects of a unit are in memory. Package track needs that to find and
// encode only the changed pieces of the unit.
type Placement struct {
	Objects  []Object   // by number, beginning with the roots
	Types    *TypeTable // of the types in interfaces; its Base has the static types
	extended bool       // the types may include the standard types that release 0.1 refuses
}

// DecodeAndPlace is Codec.Decode that also returns the placement. The placement is nil if the unit
// must be encoded as a whole after a change: if it is smaller than a block, or if its types have
// changed.
func DecodeAndPlace(c Codec, data []byte, roots []Root) (*Placement, error) {
	d, err := c.decode(data, roots)
	if err != nil || len(data) < changes.BlockBytes || d.typesChanged {
		return nil, err
	}
	types := NewTable(d.static)
	for _, pl := range d.plans[types.First:] {
		types.Add(pl)
	}
	return &Placement{Objects: d.objects, Types: types, extended: d.extended}, nil
}

// EachUnit encodes each group of roots that share memory, and calls the given function with the
// unit and its placement.
func (g *Graph) EachUnit(use func(Unit, Placement)) error {
	sizes := g.estimateGroupSizes()
	for _, roots := range g.rootGroups() {
		w := writer{g: g, lim: g.lim, out: *getBuffer()}
		size := sizes[g.groups.First(roots[0].owner)]
		w.out = slices.Grow(w.out, min(size, g.lim.MaxBytes)) // growing step by step would leave much garbage
		u, err := w.namedUnit(roots)
		if err != nil {
			return err
		}
		use(u, w.placement())
		putBuffer(w.out)
	}
	return nil
}

// placement returns the placement of the unit that the writer has encoded.
func (w *writer) placement() Placement {
	objects := make([]Object, len(w.objects))
	extended := true // only if all roots are
	for i, r := range w.objects {
		objects[i] = r.object()
		if r.isRoot {
			extended = extended && w.g.extended[r.owner]
		}
	}
	return Placement{Objects: objects, Types: w.dynamic, extended: extended}
}

// estimateGroupSizes estimates the encoded size of each group of roots, indexed by its first root.
// The estimate suffices for floats and bytes, and is too low for most other values.
func (g *Graph) estimateGroupSizes() []int {
	const typeBytes = 4 << 10 // for the table of types
	sizes := slices.Repeat([]int{typeBytes}, len(g.roots))
	for _, r := range g.memory {
		sizes[g.groups.First(r.owner)] += r.count*r.plan.MinSize + objectOverhead
	}
	return sizes
}

// Objects returns the memory and the maps that a walk has found.
func (g *Graph) Objects() []Object {
	list := make([]Object, 0, len(g.memory)+len(g.maps))
	for _, r := range g.memory {
		list = append(list, r.object())
	}
	for _, r := range g.maps {
		list = append(list, r.object())
	}
	return list
}
