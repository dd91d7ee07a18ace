package codec

import (
	"cmp"
	"fmt"
	"go/types"
)

// ChangedLength returns an error if an array in the type t has another length than in the type of
// a unit's first root. It reads only the header. For an invalid header it returns nil.
func ChangedLength(data []byte, t types.Type) (changed *ChangedError) {
	_ = Caught(func() { // the code that reads the value reports such errors
		r := Reader{Data: data}
		if r.Byte() != formatVersion || r.Count(1) == 0 {
			return
		}
		c := lengthCheck{descs: r.ReadTypes(nil, r.Int()), seen: map[comparedTypes]bool{}}
		r.checkTypes(c.descs, len(r.Data))
		if root := r.Int(); root < len(c.descs) {
			changed = c.compare(root, t, "")
		}
	})
	return changed
}

type lengthCheck struct {
	descs []TypeDesc
	seen  map[comparedTypes]bool
}

type comparedTypes struct {
	described int
	now       types.Type
}

// compare is ChangedLength for a described type, which has the given number. owner names the
// enclosing declared type, for the error.
func (c *lengthCheck) compare(number int, t types.Type, owner string) *ChangedError {
	d := &c.descs[number]
	pair, isOfLibrary := comparedTypes{number, t}, d.Name != "" && d.Pkg != DeclaredPath
	if isOfLibrary || c.seen[pair] {
		return nil
	}
	c.seen[pair], owner = true, cmp.Or(d.Name, owner)
	switch u := t.Underlying().(type) {
	case *types.Struct:
		return c.compareFields(d, u, owner)
	case *types.Array:
		if d.Kind == Array && int64(d.Len) != u.Len() {
			return &ChangedError{owner, fmt.Sprintf("an array had %d elements and has %d", d.Len, u.Len())}
		}
	}
	hasElem := d.Kind == Array || d.Kind == Slice || d.Kind == Pointer || d.Kind == Map
	if u, ok := t.Underlying().(interface{ Elem() types.Type }); ok && hasElem {
		return c.compare(d.Elem, u.Elem(), owner)
	}
	return nil
}

func (c *lengthCheck) compareFields(d *TypeDesc, now *types.Struct, owner string) *ChangedError {
	for _, old := range d.Fields {
		for f := range now.Fields() {
			if f.Name() != old.Name || f.Name() == "_" {
				continue
			}
			if changed := c.compare(old.Type, f.Type(), owner); changed != nil {
				return changed
			}
		}
	}
	return nil
}
