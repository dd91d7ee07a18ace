package value

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/wire/changes"
)

// Tracker encodes the same variables repeatedly, and of large variables only the parts that may have changed.
// It serves farm's engines; package internal/wire/changes explains it. The zero value is ready for use. It is
// not safe for concurrent use.
type Tracker struct {
	// Journal must get all writes to the maps of the variables. Without it, maps are always encoded.
	Journal *changes.Journal
	// Notes gets the large variables that Encode has encoded as a whole.
	Notes changes.Notes

	outlines map[string]*outline // by each of their names
	weight   int
}

// revision is the present value of a unit: its Data with the patch applied.
type revision struct {
	Unit
	patch   changes.Patch
	outline *outline // can be nil
}

// Encode is like c.Encode, but passes each unit to store. If the patch is not empty, the unit has its earlier
// Data, to which store must apply the patch. store returns bytes that end with the present data, and that stay the same
// until the next store of that unit.
// The roots must include all variables that code could reach since the last call. c must not clip slices.
func (t *Tracker) Encode(c Codec, roots []Root, store func(Unit, changes.Patch) []byte) error {
	if units, ok := t.encodeSmall(c, roots); ok {
		t.takeDoubt()
		for _, u := range units {
			store(u, nil)
		}
		return nil
	}
	roots, err := sortRoots(roots)
	if err != nil {
		return err
	}
	before := maps.Clone(t.outlines)
	list, err := t.addOthers(c, roots, t.updateOutlines(c, roots))
	if err != nil {
		for _, r := range roots {
			t.Forget(r.Name)
		}
		_, exact := c.Encode(roots)
		return cmp.Or(exact, err)
	}
	if changes.Verifying {
		verifyRevisions(c, roots, list)
	}
	for i, r := range list {
		list[i] = revision{} // frees its data as soon as that is stored
		size := len(r.Data) + r.patch.Growth()
		if cause := r.cause(before[r.Names[0]]); cause != "" {
			t.Notes.Encoded(r.Names[0], size, cause)
		}
		stored := store(r.Unit, r.patch)
		if r.outline != nil {
			r.outline.Data = stored[len(stored)-size:]
			t.keep(r.outline)
		}
	}
	return nil
}

// cause returns why all of a revision was encoded, or "" if it was not. before is the earlier outline of its first name, or nil.
func (r revision) cause(before *outline) changes.Cause {
	const manyObjects = 1000
	switch {
	case r.outline == nil:
		return changes.Untracked
	case r.outline == before && before.rewrittenMaps > len(r.Data)/2:
		return changes.UntrackedMap
	case r.outline == before:
		return ""
	case before != nil && before.weight >= manyObjects:
		return changes.Reshaped
	}
	return changes.Fresh
}

// encodeSmall is a fast path for variables that are too small for an outline.
func (t *Tracker) encodeSmall(c Codec, roots []Root) ([]Unit, bool) {
	if slices.ContainsFunc(roots, func(r Root) bool { return t.outlines[r.Name] != nil }) {
		return nil, false
	}
	c.Limits = c.Limits.withDefaults()
	c.Limits.MaxBytes = min(c.Limits.MaxBytes, changes.BlockBytes)
	c.Limits.MaxNodes = min(c.Limits.MaxNodes, changes.BlockBytes)
	units, err := c.Encode(roots)
	return units, err == nil
}

// Unchanged returns the names of those roots that certainly have the values of the last Encode, and forgets the
// others. The roots are as for Encode. The caller must not use the values of the others again.
func (t *Tracker) Unchanged(c Codec, roots []Root) (names []string) {
	roots, err := sortRoots(roots)
	if err != nil {
		return nil
	}
	for _, r := range t.updateOutlines(c, roots) {
		if len(r.patch) > 0 {
			t.Forget(r.Names[0])
			continue
		}
		if changes.Verifying {
			verifyRevisions(c, r.outline.rootsAmong(roots), []revision{r})
		}
		names = append(names, r.Names...)
	}
	return names
}

// Forget releases what the tracker knows about a variable, and about those that share its memory.
func (t *Tracker) Forget(name string) {
	o := t.outlines[name]
	if o == nil {
		return
	}
	t.weight -= o.weight
	for _, n := range o.Names {
		delete(t.outlines, n)
	}
	for _, s := range o.sections {
		if s.watched != nil && t.Journal != nil {
			t.Journal.Unwatch(s.watched.addr, &s.watched.log)
		}
	}
}

// keep adds an outline if it is new.
func (t *Tracker) keep(o *outline) {
	if t.outlines[o.Names[0]] == o {
		return
	}
	if t.outlines == nil {
		t.outlines = map[string]*outline{}
	}
	t.weight += o.weight
	for _, n := range o.Names {
		t.outlines[n] = o
	}
	for _, s := range o.sections {
		if s.watched != nil && t.Journal != nil {
			s.limitLog()
			t.Journal.Watch(s.watched.addr, &s.watched.log)
		}
	}
}

func (t *Tracker) takeDoubt() bool { return t.Journal == nil || t.Journal.TakeDoubt() }

// updateOutlines returns the revisions of the sorted roots whose outlines still fit, and forgets the other roots.
func (t *Tracker) updateOutlines(c Codec, roots []Root) (list []revision) {
	doubt := t.takeDoubt()
	updated := map[*outline]bool{}
	for _, r := range roots {
		o := t.outlines[r.Name]
		if o == nil || updated[o] {
			continue
		}
		updated[o] = true
		if len(o.rootsAmong(roots)) < len(o.Names) {
			t.Forget(r.Name)
		} else if patch, ok := o.update(c, doubt); ok {
			list = append(list, revision{Unit: o.Unit, patch: patch, outline: o})
		} else {
			t.Forget(r.Name)
		}
	}
	return list
}

// rootsAmong returns those of the sorted roots that are variables of the outline, at the same place in memory.
func (o *outline) rootsAmong(roots []Root) (own []Root) {
	for n, name := range o.Names {
		i, found := slices.BinarySearchFunc(roots, name, func(r Root, name string) int { return strings.Compare(r.Name, name) })
		if found && roots[i].Value.Addr().UnsafePointer() == o.graph.roots[n].addr {
			own = append(own, roots[i])
		}
	}
	return own
}

// addOthers encodes the roots that have no outline, and adds their revisions to those of the outlines. If these roots
// now share memory with an outline, its roots join them.
func (t *Tracker) addOthers(c Codec, roots []Root, list []revision) ([]revision, error) {
	for {
		others := slices.DeleteFunc(slices.Clone(roots), func(r Root) bool { return t.outlines[r.Name] != nil })
		var fresh []revision
		outlined := len(list)
		err := c.walkRoots(others, func(g *graph) (err error) {
			list = t.keepApart(g, list)
			if len(list) == outlined && len(others) > 0 {
				fresh, err = g.revisions(t.budget())
			}
			return err
		})
		if err != nil || len(list) == outlined {
			return append(list, fresh...), err
		}
	}
}

// keepApart returns the revisions that are valid beside a graph of other variables, and forgets the rest.
func (t *Tracker) keepApart(g *graph, list []revision) (apart []revision) {
	nodes := g.nodes
	for _, r := range list {
		nodes += r.outline.graph.nodes
	}
	for _, r := range list {
		if nodes > g.lim.MaxNodes || r.outline.overlaps(g) {
			t.Forget(r.Names[0])
		} else {
			apart = append(apart, r)
		}
	}
	return apart
}

// revisions is like units, but also records the outlines that fit into a budget.
func (g *graph) revisions(budget outlineCost) (list []revision, err error) {
	costs, sizes := g.outlineCosts(), g.leastBytes()
	for _, roots := range g.rootGroups() {
		w := writer{g: g, lim: g.lim, out: *getBuffer()}
		group := g.groupOf(roots[0].owner)
		w.out = slices.Grow(w.out, min(sizes[group], g.lim.MaxBytes)) // growing step by step would leave much garbage
		if budget.take(costs[group]) {
			w.rec = &recorder{sections: make([]section, 1)}
		}
		u, err := w.namedUnit(roots)
		if err != nil {
			return nil, err
		}
		list = append(list, revision{Unit: u, outline: w.outline(u)})
		putBuffer(w.out)
	}
	return list, nil
}

// leastBytes estimates the encoded size of each group of roots, indexed by groupOf. The estimate suffices for
// floats and bytes, and is too low for most other values.
func (g *graph) leastBytes() []int {
	const typeBytes, objectBytes = 4 << 10, 16 // for the table of types, and for the entry of an object and a reference to it
	sizes := slices.Repeat([]int{typeBytes}, len(g.roots))
	for _, r := range g.memory {
		sizes[g.groupOf(r.owner)] += r.count*r.plan.minSize + objectBytes
	}
	return sizes
}

// verifyRevisions panics unless the revisions equal the complete encoding of the roots.
func verifyRevisions(c Codec, roots []Root, list []revision) {
	units, err := c.Encode(roots)
	if err != nil || len(units) != len(list) {
		panic(fmt.Sprintf("value: the tracker has %d units, but a complete encoding has %d, and the error %v", len(list), len(units), err))
	}
	slices.SortFunc(list, func(a, b revision) int { return strings.Compare(a.Names[0], b.Names[0]) })
	for i, u := range units {
		r := list[i]
		if !slices.Equal(r.Names, u.Names) || !slices.Equal(r.Decls, u.Decls) || !bytes.Equal(r.patch.Apply(r.Data), u.Data) {
			panic(fmt.Sprintf("value: the tracker has missed a change of %v", u.Names))
		}
	}
}
