// Package deploycheck compares two versions of a deployed program, before the farm switches from
// one to the other. It works on their descriptions (package schema), and runs none of their code.
//
// A version passes if the decoder in package codec converts every value that the present version
// can store. Objects convert only when they are next used, so the version must also read the values
// of all earlier ones. Most edits keep that true by themselves: a wider number stays wider. The
// exceptions are the fields that a version discards or moves. Compare records them in the new
// description (schema.Type.Former), so it never needs more than the present one.
//
// A receiver is a struct whose methods the deployment serves, and an object is the stored state of
// a receiver in one namespace. A description has one table of types, and a schema.Ref is an index
// into it. In this package, "old" and "present" mean the deployed version, and "now" and "next" the
// new one.
//
// The check also refuses a version that reads all values, but would compute wrong results with them
// (constants.go, hazards.go). A user who knows better accepts one refusal by its name (accept.go).
package deploycheck

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// noType is the reference to no type. It is the Fields of a struct that stores nothing.
const noType schema.Ref = 0

// Verdict is the result of Compare.
type Verdict struct {
	// Refusals are the changes that make stored state unreadable or cause wrong results, each with
	// its subject and its remedy.
	Refusals []string
	// Warnings are facts about changes that cause no wrong result.
	Warnings []string
	// Changed has the sorted methods that cannot take all arguments of the present version.
	Changed []string
	// Description is the new description, with the fields that stored objects of earlier versions
	// can still have.
	Description *schema.Description

	isRollback bool // the new version is a rollback to older code
}

// Compare checks whether a version can follow the present one, which is nil for a first deployment.
// It changes neither.
func Compare(present, next *schema.Description) Verdict { return compare(present, next, false) }

func compare(present, next *schema.Description, isRollback bool) Verdict {
	if present == nil {
		present = &schema.Description{}
	}
	joined, oldStructs := join(next, present) // joined has the types of both versions
	v := Verdict{isRollback: isRollback}
	for _, old := range oldStructs {
		v.compareStruct(joined, old, successor(old, oldStructs, joined.Structs))
		v.compareMethods(joined, old, structNamed(joined.Structs, old.Name))
		v.compareResults(joined, old, structNamed(joined.Structs, old.Name))
	}
	v.Refusals = append(v.Refusals, newHazards(present, next)...)
	for _, s := range joined.Structs {
		// Obstacle is the reason why no namespace can keep its fields.
		if s.Obstacle != "" && !s.Nested {
			v.Warnings = append(v.Warnings, fmt.Sprintf("%s cannot be a receiver, so the deployment lacks its methods: %s", s.Name, s.Obstacle))
		}
	}
	slices.Sort(v.Changed)
	v.Description = compact(joined)
	v.limitConstants()
	return v
}

// refuseUnlessRollback refuses a change of meaning. If a rollback undoes such a change, the user
// only learns the fact.
func (v *Verdict) refuseUnlessRollback(fact, remedy string) {
	if v.isRollback {
		v.Warnings = appendNew(v.Warnings, fact)
	} else {
		v.Refusals = appendNew(v.Refusals, fact+": "+remedy)
	}
}

func appendNew(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

// Methods returns the sorted methods that a deployment serves, such as Account.Deposit.
func Methods(d *schema.Description) (names []string) {
	for _, s := range d.Structs {
		for _, m := range s.Methods {
			if s.Obstacle == "" {
				names = append(names, s.Name+"."+m.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// CheckReceivers returns an error if no struct of a program stores anything, and at least one has
// an obstacle that prevents it.
func CheckReceivers(d *schema.Description) error {
	keepsState := slices.ContainsFunc(d.Structs, func(s schema.Struct) bool { return s.Fields != noType })
	i := slices.IndexFunc(d.Structs, func(s schema.Struct) bool { return s.Obstacle != "" })
	if keepsState || i < 0 {
		return nil
	}
	const remedyCache = "A cache that your code rebuilds can have the tag `farm:\"-\"`"
	return fmt.Errorf("%s cannot be a receiver, because %s: %s. %s", d.Structs[i].Name, d.Structs[i].Obstacle, remedyWrap, remedyCache)
}

func structNamed(list []schema.Struct, name string) *schema.Struct {
	if i := slices.IndexFunc(list, func(s schema.Struct) bool { return s.Name == name }); i >= 0 {
		return &list[i]
	}
	return nil
}

func methodNamed(s *schema.Struct, name string) *schema.Method {
	if i := slices.IndexFunc(s.Methods, func(m schema.Method) bool { return m.Name == name }); i >= 0 {
		return &s.Methods[i]
	}
	return nil
}

// successor returns the struct that takes over the namespaces of an old one, or nil. That is the
// struct with the same name, or else the only added struct that has all methods of the old one.
func successor(old schema.Struct, oldStructs, newStructs []schema.Struct) *schema.Struct {
	if same := structNamed(newStructs, old.Name); same != nil {
		return same
	}
	var candidates []*schema.Struct
	for i := range newStructs {
		lacks := func(m schema.Method) bool { return methodNamed(&newStructs[i], m.Name) == nil }
		if structNamed(oldStructs, newStructs[i].Name) == nil && !slices.ContainsFunc(old.Methods, lacks) {
			candidates = append(candidates, &newStructs[i])
		}
	}
	if len(candidates) != 1 {
		return nil
	}
	return candidates[0]
}

// compareStruct compares the variables of a struct with its successor, which can be nil.
func (v *Verdict) compareStruct(d *schema.Description, old schema.Struct, now *schema.Struct) {
	if old.Fields == noType || len(d.Types[old.Fields].Fields)+len(d.Types[old.Fields].Former) == 0 {
		return // the old struct has stored nothing
	}
	c := newComparison(d)
	switch {
	case old.Nested && (now == nil || now.Fields == noType):
		// The struct was a part of another receiver, and probably had no objects of its own.
	case now == nil:
		c.refuse(old.Name, "the receiver is gone, so no call would reach its objects: keep the struct and its methods")
	case now.Obstacle != "":
		c.refuse(old.Name, "the receiver cannot be kept, because %s: %s", now.Obstacle, remedyWrap)
	case now.Fields == noType:
		c.refuse(old.Name, "no method can change its objects: keep a method with a pointer receiver, and give the struct no method Error")
	default:
		c.compareReceivers(old, now)
		if now.Name != old.Name && !old.Nested {
			c.warn(old.Name, "%s takes over its objects, so callers must use that name", now.Name)
		}
	}
	v.compareConstants(c)
	if !old.Nested {
		v.Refusals = append(v.Refusals, c.refusals...)
		v.Warnings = append(v.Warnings, c.warnings...)
		return
	}
	// The struct is nested in a receiver, whose check has covered these stored values. Only the
	// user knows whether the struct is also the receiver of some namespaces.
	if len(c.refusals) > 0 {
		const text = "%s: if namespaces have this struct as their receiver, they lose data in %s: " +
			"if it is only a part of other structs, name the receiver, as in --ns 'PATTERN=TYPE'"
		v.Refusals = append(v.Refusals, fmt.Sprintf(text, old.Name, strings.Join(c.refusedPaths, ", ")))
	}
}

// isOfRelease07 reports whether release 0.7 has described a struct. That release has recorded no
// signatures.
func isOfRelease07(s schema.Struct) bool {
	return !slices.ContainsFunc(s.Methods, func(m schema.Method) bool { return m.Signature != "" })
}

// packagePrefix returns the beginning of a named type's text, such as "shop." for shop.State.
func packagePrefix(t schema.Type) string { return strings.SplitAfter(t.Text, ".")[0] }

// compareReceivers compares the stored fields of two versions of a receiver, and all types that
// these fields reach. It adds the names that the old version has declared to now.Declared.
func (c *comparison) compareReceivers(old schema.Struct, now *schema.Struct) {
	if isOfRelease07(*now) && !isOfRelease07(old) { // a rollback
		c.onlyLinkedPrefix = packagePrefix(c.Types[now.Fields])
	}
	c.oldPackagePrefix = packagePrefix(c.Types[old.Fields])
	c.oldLinksAll = !isOfRelease07(old)
	c.compareDeep(pathPair{pair: pair{old: old.Fields, now: now.Fields}, path: now.Name, isReceiver: true})
	c.compareSpare(now.Name)
	// Each field becomes a variable of the namespace, so its name must be free there.
	for _, f := range c.Types[now.Fields].Fields {
		isNew := fieldNamed(c.Types[old.Fields], f.Name) == nil
		if isNew && !old.Nested && slices.Contains(old.Declared, f.Name) {
			c.refuse(now.Name+"."+f.Name, "the namespaces have a type or an import with the name of this new field: give the field another name")
		}
	}
	now.Declared = slices.Compact(slices.Sorted(slices.Values(slices.Concat(old.Declared, now.Declared))))
}

// compareMethods compares the parameters of the methods that both structs have. now can be nil.
func (v *Verdict) compareMethods(d *schema.Description, old schema.Struct, now *schema.Struct) {
	if now == nil || old.Obstacle != "" || now.Obstacle != "" {
		return
	}
	for _, oldMethod := range old.Methods {
		c := newComparison(d)
		if m := methodNamed(now, oldMethod.Name); m != nil && !c.takesArguments(oldMethod, *m) {
			v.Changed = append(v.Changed, old.Name+"."+oldMethod.Name)
		}
		v.compareConstants(c)
	}
}

// takesArguments reports whether the new version of a method accepts all arguments of the old one.
func (c *comparison) takesArguments(old, now schema.Method) bool {
	if len(old.Params) != len(now.Params) || old.Variadic != now.Variadic {
		return false
	}
	c.forArguments = true
	for i := range old.Params {
		c.compareDeep(pathPair{pair: pair{old: old.Params[i], now: now.Params[i]}})
	}
	return len(c.refusals) == 0
}
