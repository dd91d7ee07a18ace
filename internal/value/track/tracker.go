package track

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"farm/internal/base/wire/changes"
	"farm/internal/value/codec"
)

// Tracker encodes the same variables repeatedly, and of large variables only the parts that may
// have changed. The zero value is ready for use. It is not safe for concurrent use.
type Tracker struct {
	// Notes gets the large variables that Encode has encoded as a whole.
	Notes changes.Notes

	outlines map[string]*outline // by the names of their variables
}

// revision is the present value of a unit: its Data with the patch applied.
type revision struct {
	codec.Unit
	patch     changes.Patch
	outline   *outline       // can be nil
	added     []codec.Object // the objects that the patch adds
	wholeMaps int            // bytes of the maps that were encoded as a whole
}

// Decode is like c.Decode, and lets the next Encode begin with the data instead of encoding the
// variables again. The data must stay the same until the next store of that unit.
func (t *Tracker) Decode(c codec.Codec, data []byte, roots []codec.Root) error {
	for _, r := range roots {
		t.Forget(r.Name)
	}
	placed, err := codec.DecodeAndPlace(c, data, roots)
	if placed != nil {
		t.addOutline(decodedOutline(c, data, roots, *placed))
	}
	return err
}

// Encode is like c.Encode, but passes each unit to store, and its objects can have other numbers.
// If the patch is not empty, the unit has its earlier Data, to which store must apply the patch.
// store returns bytes that end with the present data, and that stay the same until the next store
// of that unit. The roots must include all variables that code could reach since the last call. c
// must not clip slices.
func (t *Tracker) Encode(c codec.Codec, roots []codec.Root, store func(codec.Unit, changes.Patch) []byte) error {
	if units, ok := t.encodeSmall(c, roots); ok {
		for _, u := range units {
			store(u, nil)
		}
		return nil
	}
	roots, err := codec.SortRoots(roots)
	if err != nil {
		return err
	}
	reshaped := causes{}
	updated := t.updateOutlines(c, roots, reshaped)
	revisions, err := t.encodeWithoutOutline(c, roots, updated, reshaped)
	if err != nil {
		for _, root := range roots {
			t.Forget(root.Name)
		}
		// Prefer the error that a complete encoding of all roots reports.
		_, wholeErr := c.Encode(roots)
		return cmp.Or(wholeErr, err)
	}
	if changes.Verifying {
		verifyRevisions(c, roots, revisions)
	}
	for i, rev := range revisions {
		revisions[i] = revision{} // frees its data as soon as that is stored
		size := len(rev.Data) + rev.patch.Growth()
		t.reportWhole(rev, reshaped.firstOf(rev.Names))
		stored := store(rev.Unit, rev.patch)
		if rev.outline != nil {
			rev.outline.Data = stored[len(stored)-size:]
			t.addOutline(rev.outline)
		}
	}
	return nil
}

// causes records by name why variables get no patch. It has an entry for each variable of a unit,
// because units can join and split in the same step.
type causes map[string]changes.Cause

func (c causes) set(names []string, cause changes.Cause) {
	for _, name := range names {
		c[name] = cause
	}
}

// firstOf returns the first cause that some variables have, or "".
func (c causes) firstOf(names []string) (cause changes.Cause) {
	for _, name := range names {
		cause = cmp.Or(cause, c[name])
	}
	return cause
}

// reportWhole tells Notes why all of a revision or a large part of it was encoded. Call it before
// addOutline, because it compares the revision's outline with the previous one.
func (t *Tracker) reportWhole(r revision, reshaped changes.Cause) {
	switch name := r.Names[0]; {
	case r.outline == nil:
		t.Notes.Encoded(name, len(r.Data), changes.Untracked)
	case r.outline != t.outlines[name]:
		t.Notes.Encoded(name, len(r.Data), cmp.Or(reshaped, changes.Fresh))
	case r.wholeMaps >= changes.WholeBytes:
		t.Notes.Encoded(name, r.wholeMaps, changes.UntrackedMap)
	default:
		t.Notes.Encoded(name, r.outline.volatileBytes(), changes.HiddenState)
	}
}

// encodeSmall is a fast path for variables that are too small for an outline. It encodes them with
// low limits, and reports false if a root has an outline or the encoding fails.
func (t *Tracker) encodeSmall(c codec.Codec, roots []codec.Root) ([]codec.Unit, bool) {
	if slices.ContainsFunc(roots, func(r codec.Root) bool { return t.outlines[r.Name] != nil }) {
		return nil, false
	}
	c.Limits = codec.WithDefaults(c.Limits)
	c.Limits.MaxBytes = min(c.Limits.MaxBytes, changes.BlockBytes)
	c.Limits.MaxNodes = min(c.Limits.MaxNodes, changes.BlockBytes)
	units, err := c.Encode(roots)
	return units, err == nil
}

// Unchanged returns the names of those roots that certainly have the values of the last Encode or
// Decode, and forgets the others. The roots are as for Encode. The caller must not use the values
// of the others again.
func (t *Tracker) Unchanged(c codec.Codec, roots []codec.Root) (names []string) {
	roots, err := codec.SortRoots(roots)
	if err != nil {
		return nil
	}
	for _, r := range t.updateOutlines(c, roots, causes{}) {
		if len(r.patch) > 0 || len(r.added) > 0 { // a new object with the old bytes can belong to another variable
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
	if o := t.outlines[name]; o != nil {
		for _, n := range o.Names {
			delete(t.outlines, n)
		}
	}
}

// Rebase tells the tracker that the stored bytes of a variable have moved from old to an equal
// copy. The tracker then no longer keeps old in memory.
func (t *Tracker) Rebase(name string, old, equal []byte) {
	o := t.outlines[name]
	if o == nil {
		return
	}
	// Of the variables that share memory, only one has stored bytes that end with the data.
	if start := len(old) - len(o.Data); start >= 0 && &old[start] == &o.Data[0] {
		o.Data = equal[start:]
	}
}

// addOutline adds an outline, which can be nil.
func (t *Tracker) addOutline(o *outline) {
	if o == nil {
		return
	}
	if t.outlines == nil {
		t.outlines = map[string]*outline{}
	}
	for _, n := range o.Names {
		t.outlines[n] = o
	}
}

// updateOutlines returns the revisions of the sorted roots whose outlines still fit, and forgets
// the other roots. If no patch can describe the change of a unit, it adds the cause to reshaped.
func (t *Tracker) updateOutlines(c codec.Codec, roots []codec.Root, reshaped causes) (revisions []revision) {
	updated := map[*outline]bool{}
	for _, root := range roots {
		o := t.outlines[root.Name]
		if o == nil || updated[o] {
			continue
		}
		updated[o] = true
		// A unit that has lost a variable, or whose variable has moved, counts as new.
		var rev revision
		err := errMostlyNew
		if len(o.rootsAmong(roots)) == len(o.Names) {
			rev, err = o.update(c)
		}
		if err == nil {
			revisions = append(revisions, rev)
			continue
		}
		t.Forget(root.Name)
		if !errors.Is(err, errMostlyNew) {
			reshaped.set(o.Names, changes.Reshaped)
		}
	}
	return revisions
}

// rootsAmong returns the roots that are variables of the outline, at the same place in memory. The
// roots must be sorted.
func (o *outline) rootsAmong(roots []codec.Root) (matching []codec.Root) {
	for n, name := range o.Names {
		i, found := slices.BinarySearchFunc(roots, name, func(r codec.Root, name string) int { return strings.Compare(r.Name, name) })
		if found && roots[i].Value.Addr().UnsafePointer() == o.Objects[n].Addr {
			matching = append(matching, roots[i])
		}
	}
	return matching
}

// encodeWithoutOutline encodes the roots that have no outline, and adds their revisions to the
// list. Outlines that have begun to share memory with other variables are forgotten, and their
// roots join the others.
func (t *Tracker) encodeWithoutOutline(c codec.Codec, roots []codec.Root, revisions []revision, reshaped causes) ([]revision, error) {
	// forgetOverlapping drops each revision whose outline overlaps the objects, except for that of
	// their owner.
	forgetOverlapping := func(objects []codec.Object, owner *outline) {
		revisions = slices.DeleteFunc(revisions, func(rev revision) bool {
			shares := rev.outline != owner && rev.outline.overlaps(objects)
			if shares {
				t.Forget(rev.Names[0])
				reshaped.set(rev.Names, changes.Reshaped)
			}
			return shares
		})
	}
	for _, rev := range slices.Clone(revisions) {
		forgetOverlapping(rev.added, rev.outline)
	}
	for {
		others := slices.DeleteFunc(slices.Clone(roots), func(r codec.Root) bool { return t.outlines[r.Name] != nil })
		var fresh []revision
		// If forgetOverlapping shortens the list during the walk, the walk is repeated with more
		// roots.
		outlined := len(revisions)
		err := codec.WalkRoots(c, others, func(g *codec.Graph) (err error) {
			if len(revisions) > 0 {
				forgetOverlapping(g.Objects(), nil)
			}
			if len(revisions) == outlined && len(others) > 0 {
				fresh = nil // of an earlier attempt
				err = g.EachUnit(func(u codec.Unit, placed codec.Placement) {
					fresh = append(fresh, revision{Unit: u, outline: newOutline(u, c.Engine, placed)})
				})
			}
			return err
		})
		if err != nil || len(revisions) == outlined {
			return append(revisions, fresh...), err
		}
	}
}

// verifyRevisions panics unless the revisions have the same values, objects and types as the
// complete encoding of the roots.
func verifyRevisions(c codec.Codec, roots []codec.Root, revisions []revision) {
	units, err := c.Encode(roots)
	if err != nil {
		roots, revisions = withoutReadOnly(c, roots, revisions)
		units, err = c.Encode(roots)
	}
	if err != nil || len(units) != len(revisions) {
		panic(fmt.Sprintf("value: the tracker has %d units, but a complete encoding has %d, and the error %v", len(revisions), len(units), err))
	}
	slices.SortFunc(revisions, func(a, b revision) int { return strings.Compare(a.Names[0], b.Names[0]) })
	for i, u := range units {
		rev := revisions[i]
		if !slices.Equal(rev.Names, u.Names) || !slices.Equal(rev.Decls, u.Decls) {
			panic(fmt.Sprintf("value: the tracker has the unit %v with %v instead of %v with %v", rev.Names, rev.Decls, u.Names, u.Decls))
		}
		patched := rev.patch.Apply(rev.Data)
		if bytes.Equal(patched, u.Data) {
			continue
		}
		// The objects can have other numbers, so compare the complete encodings.
		unitRoots := slices.DeleteFunc(slices.Clone(roots), func(root codec.Root) bool { return !slices.Contains(u.Names, root.Name) })
		got, err := encodeAgain(c, patched, unitRoots)
		if err != nil { // an engine cannot decode a new function literal before the cell has ended
			if _, wholeErr := encodeAgain(c, u.Data, unitRoots); wholeErr == nil {
				panic(fmt.Sprintf("value: the patched unit of %v is invalid: %v", u.Names, err))
			}
		} else if !bytes.Equal(got, u.Data) {
			panic(fmt.Sprintf("value: the tracker has missed a change of %v", u.Names))
		}
		if got, want := countParts(patched), countParts(u.Data); got != want {
			panic(fmt.Sprintf("value: %v has %v instead of %v objects and types", u.Names, got, want))
		}
	}
}

// withoutReadOnly removes the unpatched units that this engine can decode but not encode, and their
// roots. Such a unit has an interface whose unnamed type only the code of an earlier process has
// mentioned.
func withoutReadOnly(c codec.Codec, roots []codec.Root, revisions []revision) (keptRoots []codec.Root, keptRevisions []revision) {
	for _, rev := range revisions {
		unitRoots := slices.DeleteFunc(slices.Clone(roots), func(root codec.Root) bool { return !slices.Contains(rev.Names, root.Name) })
		_, err := encodeAgain(c, rev.Data, slices.Clone(unitRoots))
		if _, refused := errors.AsType[*codec.UnserializableError](err); !refused || len(rev.patch) > 0 {
			keptRoots = append(keptRoots, unitRoots...)
			keptRevisions = append(keptRevisions, rev)
		}
	}
	return keptRoots, keptRevisions
}

// encodeAgain decodes a unit into new variables, and returns their complete encoding.
func encodeAgain(c codec.Codec, data []byte, roots []codec.Root) ([]byte, error) {
	for i := range roots {
		roots[i].Value = reflect.New(roots[i].Value.Type()).Elem()
	}
	if err := c.Decode(data, roots); err != nil {
		return nil, err
	}
	units, err := c.Encode(roots)
	if err != nil {
		return nil, err
	}
	return units[0].Data, nil
}

// countParts returns the numbers of objects and of types in a unit.
func countParts(data []byte) [2]int {
	r := codec.UnitReader{Reader: codec.Reader{Data: data}}
	r.IndexObjects()
	return [2]int{len(r.Objects), len(r.Descs)}
}
