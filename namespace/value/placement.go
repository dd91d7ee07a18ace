package value

import (
	"slices"

	"farm/internal/wire/changes"
)

// placement says where the objects of a unit are in memory. Package track begins with it.
type placement struct {
	objects  []object   // by number, beginning with the roots
	types    *typeTable // of the types in interfaces; its base has the static types
	extended bool       // the types may include extendedTypes
}

// decodeAndPlace is Codec.Decode that also returns the placement. That is nil for a unit that is too small for patches, and for
// values of changed types, because their bytes must be replaced.
func decodeAndPlace(c Codec, data []byte, roots []Root) (*placement, error) {
	d, err := c.decode(data, roots)
	if err != nil || len(data) < changes.BlockBytes || d.retyped {
		return nil, err
	}
	types := newTable(d.static)
	for _, pl := range d.plans[types.first:] {
		types.add(pl)
	}
	return &placement{objects: d.objs, types: types, extended: d.extended}, nil
}

// eachUnit encodes each group of roots that share memory, and passes the unit and its placement to use.
func (g *graph) eachUnit(use func(Unit, placement)) error {
	sizes := g.leastBytes()
	for _, roots := range g.rootGroups() {
		w := writer{g: g, lim: g.lim, out: *getBuffer()}
		w.out = slices.Grow(w.out, min(sizes[g.groups.first(roots[0].owner)], g.lim.MaxBytes)) // growing step by step would leave much garbage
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
func (w *writer) placement() placement {
	objects, extended := make([]object, len(w.objs)), true
	for i, r := range w.objs {
		objects[i] = r.object()
		if r.isRoot {
			extended = extended && w.g.extended[r.owner]
		}
	}
	return placement{objects: objects, types: w.dynamic, extended: extended}
}
