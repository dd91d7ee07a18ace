package deploycheck

import (
	"go/token"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// The description lists the types that each stored interface can hold. A program links all types of
// the user's modules, so many of these types are spare: no code puts them into an interface, and no
// object is likely to hold them. A change of a used type is refused, but a change of a spare type
// only causes a warning.

// compareHeld compares the types that an interface can hold. A stored value finds its type by name.
func (c *comparison) compareHeld(p pathPair) {
	successors := c.heldByID(p.now)
	var unlinked []string
	// Holds lists the named types that implement the interface, or else their pointers. Held
	// returns the named type in both cases. Std marks any, and the interfaces of the standard
	// library.
	for _, held := range c.Types[p.old].Holds {
		old := c.Types[c.Held(held)]
		path := p.path + ".(" + c.Types[held].Text + ")"
		now, exists := successors[old.ID]
		// A value has implemented the interface, and now only a pointer does.
		needsPointer := exists && c.Held(held) == held && c.Held(now) != now
		switch {
		case isOneofWrapper(old) && c.Types[p.old].Std:
			continue // the check of the protobuf message covers the members of its oneofs
		case !exists && c.Types[p.old].Std && c.mayBeUnlinked(old):
			unlinked = append(unlinked, old.Text)
		case (!exists || needsPointer) && c.isSpare(p, old):
			c.spareChanged = append(c.spareChanged, old.Text)
		case !exists:
			c.refuse(path, "the interface can hold this type, which is gone, has another name in the namespace, or lacks a method: "+
				"keep the type with its name and its methods, and an import of its package. "+
				"An instance of a generic type, or a type that two packages of one name declare, also needs a line such as var _ = Changed[int]{}")
		case needsPointer:
			c.refuse(path, "only a pointer to this type implements the interface: keep the value receivers of its methods")
		case c.isSpare(p, old):
			c.spare = append(c.spare, pathPair{pair: pair{old: c.Held(held), now: c.Held(now), inKey: p.inKey}, path: path})
		default:
			// The type inherits its Use, because objects keep their values after the code has
			// ceased to create them.
			if t := &c.Types[c.Held(now)]; old.Use == schema.Used || t.Use == schema.Spare {
				t.Use = old.Use
			}
			c.enqueue(path, c.Held(held), c.Held(now), p.inKey)
		}
	}
	if len(unlinked) > 0 {
		c.warn(p.path, "an older farm has built this version, without the types that it does not use. "+
			"Calls fail in an object that has got one of them since: %.500s", strings.Join(unlinked, ", "))
	}
}

// mayBeUnlinked reports whether the new program can lack a type although its source is the same.
func (c *comparison) mayBeUnlinked(t schema.Type) bool {
	isAlwaysLinked := t.Kind == schema.KindStruct && strings.HasPrefix(t.Text, c.onlyLinkedPrefix)
	return c.onlyLinkedPrefix != "" && !isAlwaysLinked
}

// isSpare reports whether the present version probably links a type of the interface p.old only
// as a precaution.
//
// Releases 0.7 and 0.8 have not recorded that. The type then counts as used if it implements an
// interface of the user, if it is an exported struct beside the receiver, or if the new version
// uses it under any name. A wrong answer only turns a refusal into a warning, or the reverse: the
// decoder still refuses each value that does not fit.
func (c *comparison) isSpare(p pathPair, old schema.Type) bool {
	if old.Use != "" {
		return old.Use == schema.Spare
	}
	name, isBesideReceiver := strings.CutPrefix(old.Text, c.oldPackagePrefix)
	switch {
	case !c.Types[p.old].Std: // an interface of the user
		return false
	case !isBesideReceiver && !c.oldLinksAll: // it was linked only because the code uses it
		return false
	case isBesideReceiver && old.Kind == schema.KindStruct && token.IsExported(name):
		return false
	}
	return !c.nextMayUse(p, old)
}

// nextMayUse reports whether the new version may use an old type, under its old name or under a new
// name with the same fields.
func (c *comparison) nextMayUse(p pathPair, old schema.Type) bool {
	before := c.heldByID(p.old)
	for id, held := range c.heldByID(p.now) {
		now := c.Types[c.Held(held)]
		hasSameFields := slices.EqualFunc(old.Fields, now.Fields, func(f, g schema.Field) bool { return f.Name == g.Name })
		isAdded := before[id] == noType
		mayBeRenamed := isAdded && old.Kind == now.Kind && hasSameFields
		if now.Use != schema.Spare && (id == old.ID || mayBeRenamed) {
			return true
		}
	}
	return false
}

// heldByID returns the elements of an interface's Holds by the IDs of their named types.
func (c *comparison) heldByID(container schema.Ref) map[string]schema.Ref {
	byID := map[string]schema.Ref{}
	for _, held := range c.Types[container].Holds {
		byID[c.Types[c.Held(held)].ID] = held
	}
	return byID
}

// compareSpare compares the spare types, and gives one warning instead of their refusals. It runs
// last, so that a component which also belongs to a used type still causes a refusal.
func (c *comparison) compareSpare(receiver string) {
	refusals, refusedPaths, withConstants := c.refusals, c.refusedPaths, c.withConstants // restored below
	for ; len(c.spare) > 0; c.spare = c.spare[1:] {
		c.refusals = nil
		c.compareDeep(c.spare[0])
		if len(c.refusals) > 0 {
			c.spareChanged = append(c.spareChanged, c.Types[c.spare[0].old].Text)
		}
	}
	c.refusals, c.refusedPaths, c.withConstants = refusals, refusedPaths, withConstants
	if len(c.spareChanged) > 0 {
		slices.Sort(c.spareChanged)
		c.warn(receiver, "these types are gone or have changed, but the program does not seem to store them: %.500s. "+
			"If an object does hold one in an interface, its calls fail until you roll back", strings.Join(slices.Compact(c.spareChanged), ", "))
	}
}
