package codec

import (
	"cmp"
	"fmt"
	"go/types"
)

// ChangedLength returns an error if an array inside the type t has another length than the matching
// array in the stored type of a unit's first root. It reads only the header. For an invalid header
// it returns nil.
func ChangedLength(data []byte, t types.Type) (changed *ChangedError) {
	_ = Caught(func() { // the code that reads the value reports such errors
		r := Reader{Data: data}
		if r.Byte() != formatVersion || r.Count(1) == 0 { // the number of roots
			return
		}
		c := lengthComparer{descs: r.ReadTypes(nil, r.Int()), seen: map[comparedTypes]bool{}}
		r.checkTypes(c.descs, len(r.Data))
		if root := r.Int(); root < len(c.descs) {
			changed = c.compare(root, t, "")
		}
	})
	return changed
}

// lengthComparer walks a stored type and a current type side by side.
type lengthComparer struct {
	descs []TypeDesc
	seen  map[comparedTypes]bool // ends the walk of recursive types
}

type comparedTypes struct {
	number  int // of the stored type
	current types.Type
}

// compare is ChangedLength for a described type, which has the given number. owner names the
// enclosing declared type, for the error.
func (c *lengthComparer) compare(number int, t types.Type, owner string) *ChangedError {
	desc := &c.descs[number]
	pair := comparedTypes{number: number, current: t}
	isOfLibrary := desc.Name != "" && desc.Pkg != DeclaredPath
	if isOfLibrary || c.seen[pair] {
		return nil
	}
	c.seen[pair] = true
	owner = cmp.Or(desc.Name, owner)
	switch u := t.Underlying().(type) {
	case *types.Struct:
		return c.compareFields(desc, u, owner)
	case *types.Array:
		if desc.Kind == Array && int64(desc.Len) != u.Len() {
			return &ChangedError{Type: owner, Reason: fmt.Sprintf("an array had %d elements and has %d", desc.Len, u.Len())}
		}
	}
	hasElem := desc.Kind == Array || desc.Kind == Slice || desc.Kind == Pointer || desc.Kind == Map
	if u, ok := t.Underlying().(interface{ Elem() types.Type }); ok && hasElem {
		return c.compare(desc.Elem, u.Elem(), owner)
	}
	return nil
}

func (c *lengthComparer) compareFields(desc *TypeDesc, current *types.Struct, owner string) *ChangedError {
	for _, old := range desc.Fields {
		for f := range current.Fields() {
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
