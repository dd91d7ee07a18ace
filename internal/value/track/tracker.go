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

	outlines map[string]*outline // by each of their names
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
		t.keep(decodedOutline(c, data, roots, *placed))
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
	list, err := t.addOthers(c, roots, t.updateOutlines(c, roots, reshaped), reshaped)
	if err != nil {
		for _, r := range roots {
			t.Forget(r.Name)
		}
		// Prefer the error that a complete encoding of all roots reports.
		_, exact := c.Encode(roots)
		return cmp.Or(exact, err)
	}
	if changes.Verifying {
		verifyRevisions(c, roots, list)
	}
	for i, r := range list {
		list[i] = revision{} // frees its data as soon as that is stored
		size := len(r.Data) + r.patch.Growth()
		t.reportWhole(r, reshaped.of(r.Names))
		stored := store(r.Unit, r.patch)
		if r.outline != nil {
			r.outline.Data = stored[len(stored)-size:]
			t.keep(r.outline)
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

// of returns the first cause that some variables have, or "".
func (c causes) of(names []string) (cause changes.Cause) {
	for _, name := range names {
		cause = cmp.Or(cause, c[name])
	}
	return cause
}

// reportWhole tells Notes why all of a revision or a large part of it was encoded. Call it before
// keep, because it compares the revision's outline with the previous one.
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

// encodeSmall is a fast path for variables that are too small for an outline.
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

// keep adds an outline, which can be nil.
func (t *Tracker) keep(o *outline) {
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
func (t *Tracker) updateOutlines(c codec.Codec, roots []codec.Root, reshaped causes) (list []revision) {
	updated := map[*outline]bool{}
	for _, root := range roots {
		o := t.outlines[root.Name]
		if o == nil || updated[o] {
			continue
		}
		updated[o] = true
		// A unit that has lost a variable, or whose variable has moved, counts as new.
		r, err := revision{}, errMostlyNew
		if len(o.rootsAmong(roots)) == len(o.Names) {
			r, err = o.update(c)
		}
		if err == nil {
			list = append(list, r)
			continue
		}
		t.Forget(root.Name)
		if !errors.Is(err, errMostlyNew) {
			reshaped.set(o.Names, changes.Reshaped)
		}
	}
	return list
}

// rootsAmong returns the roots that are variables of the outline, at the same place in memory. The
// roots must be sorted.
func (o *outline) rootsAmong(roots []codec.Root) (own []codec.Root) {
	for n, name := range o.Names {
		i, found := slices.BinarySearchFunc(roots, name, func(r codec.Root, name string) int { return strings.Compare(r.Name, name) })
		if found && roots[i].Value.Addr().UnsafePointer() == o.Objects[n].Addr {
			own = append(own, roots[i])
		}
	}
	return own
}

// addOthers encodes the roots that have no outline, and adds their revisions to the list. Outlines
// that have begun to share memory with other variables are forgotten, and their roots join the
// others.
func (t *Tracker) addOthers(c codec.Codec, roots []codec.Root, list []revision, reshaped causes) ([]revision, error) {
	keepApart := func(objects []codec.Object, owner *outline) {
		list = slices.DeleteFunc(list, func(r revision) bool {
			shares := r.outline != owner && r.outline.overlaps(objects)
			if shares {
				t.Forget(r.Names[0])
				reshaped.set(r.Names, changes.Reshaped)
			}
			return shares
		})
	}
	for _, r := range slices.Clone(list) {
		keepApart(r.added, r.outline)
	}
	for {
		others := slices.DeleteFunc(slices.Clone(roots), func(r codec.Root) bool { return t.outlines[r.Name] != nil })
		var fresh []revision
		// If keepApart shortens the list during the walk, the walk is repeated with more roots.
		outlined := len(list)
		err := codec.WalkRoots(c, others, func(g *codec.Graph) (err error) {
			if len(list) > 0 {
				keepApart(g.Objects(), nil)
			}
			if len(list) == outlined && len(others) > 0 {
				fresh = nil // of an earlier attempt
				err = g.EachUnit(func(u codec.Unit, placed codec.Placement) {
					fresh = append(fresh, revision{Unit: u, outline: newOutline(u, c.Engine, placed)})
				})
			}
			return err
		})
		if err != nil || len(list) == outlined {
			return append(list, fresh...), err
		}
	}
}

// verifyRevisions panics unless the revisions have the same values, objects and types as the
// complete encoding of the roots.
func verifyRevisions(c codec.Codec, roots []codec.Root, list []revision) {
	units, err := c.Encode(roots)
	if err != nil {
		roots, list = withoutReadOnly(c, roots, list)
		units, err = c.Encode(roots)
	}
	if err != nil || len(units) != len(list) {
		panic(fmt.Sprintf("value: the tracker has %d units, but a complete encoding has %d, and the error %v", len(list), len(units), err))
	}
	slices.SortFunc(list, func(a, b revision) int { return strings.Compare(a.Names[0], b.Names[0]) })
	for i, u := range units {
		r := list[i]
		if !slices.Equal(r.Names, u.Names) || !slices.Equal(r.Decls, u.Decls) {
			panic(fmt.Sprintf("value: the tracker has the unit %v with %v instead of %v with %v", r.Names, r.Decls, u.Names, u.Decls))
		}
		patched := r.patch.Apply(r.Data)
		if bytes.Equal(patched, u.Data) {
			continue
		}
		own := slices.DeleteFunc(slices.Clone(roots), func(root codec.Root) bool { return !slices.Contains(u.Names, root.Name) })
		got, err := encodeAgain(c, patched, own)
		if err != nil { // an engine cannot decode a new function literal before the cell has ended
			if _, also := encodeAgain(c, u.Data, own); also == nil {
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
func withoutReadOnly(c codec.Codec, roots []codec.Root, list []revision) (rest []codec.Root, others []revision) {
	for _, r := range list {
		own := slices.DeleteFunc(slices.Clone(roots), func(root codec.Root) bool { return !slices.Contains(r.Names, root.Name) })
		_, err := encodeAgain(c, r.Data, slices.Clone(own))
		if _, refused := errors.AsType[*codec.UnserializableError](err); !refused || len(r.patch) > 0 {
			rest, others = append(rest, own...), append(others, r)
		}
	}
	return rest, others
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
