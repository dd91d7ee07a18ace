package deploycheck

import (
	"fmt"
	"go/token"
	"slices"

	"farm/internal/value/schema"
)

// farm copies the private fields of any library. Their meaning can depend on the process, as with a
// pointer to a package-level variable, and on the library's version. No check can see that, so the
// user must wrap such a type, or accept the refusal.

// proved lists the modules whose types are known to survive being stored. TestTypesOfLibraries
// checks that.
var proved = []string{
	"github.com/DataDog/sketches-go",
	"github.com/Masterminds/semver/v3",
	"github.com/RoaringBitmap/roaring/v2",
	"github.com/axiomhq/hyperloglog",
	"github.com/bits-and-blooms/bitset",
	"github.com/bits-and-blooms/bloom/v3",
	"github.com/deckarep/golang-set/v2",
	"github.com/elliotchance/orderedmap/v2",
	"github.com/emirpasic/gods",
	"github.com/kamstrup/intmap", // in hyperloglog
	"github.com/quagmt/udecimal",
	"github.com/shopspring/decimal",
	"golang.org/x/text",
	"gonum.org/v1/gonum",
	"google.golang.org/protobuf",
}

// remedyUpgrade keeps the data of a library whose fields change.
const remedyUpgrade = "keep the old version of the module, add a field with plain data or with a wrapper that has MarshalBinary and the tag `farm:\"binary\"`, " +
	"and call a method that moves the value in every object. Then replace the old field by struct{} with the tag `farm:\"-\"`, and upgrade"

// libraryUse says where a stored value lies in the types of libraries. path leads from the receiver
// to the outermost such type, which the user can replace. module has the innermost one, which may
// be of another library. The zero value stands for the user's own types.
type libraryUse struct{ path, module string }

// privateFields returns the sorted names of a struct's unexported fields with data. It returns none
// for a protobuf message, which has rules of its own.
func privateFields(d *schema.Description, t schema.Type) (names []string) {
	for _, f := range t.Fields {
		if !token.IsExported(f.Name) && d.Types[f.Type].Kind != schema.KindLock && !t.Message {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	return names
}

// hasPrivatePointer reports whether an unexported field of a struct can lead to memory outside the
// value.
func hasPrivatePointer(d *schema.Description, t schema.Type) bool {
	return slices.ContainsFunc(privateFields(d, t), func(name string) bool {
		inner := d.Types[fieldNamed(t, name).Type]
		// The number of types limits the loop, because a slice can contain itself.
		for range d.Types {
			if inner.Kind == schema.KindPointer || inner.Kind == schema.KindInterface {
				return true
			}
			if inner.Elem == noType {
				break
			}
			inner = d.Types[inner.Elem]
		}
		return false
	})
}

// libraryHazards returns a hazard for each unproved module whose private pointers the objects
// store.
func libraryHazards(d *schema.Description) (list []hazard) {
	const text = "%s: farm copies the private pointers of the module %s, and cannot tell whether they mean the same in another process: %s"
	known := slices.Clone(proved)
	for t, path := range storedTypes(d) {
		if t.Module != "" && !slices.Contains(known, t.Module) && hasPrivatePointer(d, t) {
			known = append(known, t.Module)
			list = append(list, hazard{causes: []string{"module " + t.Module}, refusal: fmt.Sprintf(text, path, t.Module, remedyWrap)})
		}
	}
	return list
}

func usesModule(uses []libraryUse, module string) bool {
	return slices.ContainsFunc(uses, func(u libraryUse) bool { return u.module == module })
}

// libraryAt returns the library to which the types of a pair belong, or the zero value if the user
// controls them. If a library's type has kept its name and its type arguments, only an upgrade can
// have changed it.
func (c *comparison) libraryAt(p pathPair) libraryUse {
	old, now := c.Types[p.old], c.Types[p.now]
	isSameNamedType := now.ID != "" && old.Text == now.Text
	switch {
	case c.forArguments: // the rules for libraries concern only stored fields
		return libraryUse{}
	case old.Message, now.Message: // protobuf messages have rules of their own
		return libraryUse{}
	case !isSameNamedType: // an unnamed or renamed type belongs to the type that contains it
		return p.library
	case now.Module == "": // it is not from a library
		return libraryUse{}
	case now.Kind == schema.KindInterface && old.Version == now.Version:
		// The library was not upgraded, so a change comes from the user's types in the interface.
		return libraryUse{}
	case p.library.module == "": // the outermost type of a library
		return libraryUse{path: p.path, module: now.Module}
	default: // inside another type of a library
		return libraryUse{path: p.library.path, module: now.Module}
	}
}

// compareWithLibraries calls comparePair. For a type of a library, which the user cannot edit, it
// replaces the refusals by advice on upgrading, and also refuses new private fields. Any change of
// their names counts as that, unless comparePair has refused the pair already.
func (c *comparison) compareWithLibraries(p pathPair) {
	refusalsBefore, queuedBefore := len(c.refusals), len(c.queue)
	c.comparePair(p)
	use := c.libraryAt(p)
	if use.module == "" {
		return
	}
	// The components that comparePair has queued lie inside the library's type.
	for i := queuedBefore; i < len(c.queue); i++ {
		c.queue[i].library = use
	}
	privateFieldsChanged := !slices.Equal(privateFields(c.Description, c.Types[p.old]), privateFields(c.Description, c.Types[p.now]))
	switch {
	case len(c.refusals) > refusalsBefore:
		c.refusals = c.refusals[:refusalsBefore]
		c.refuse(use.path, "this version of the module %s cannot hold the stored fields of its types: %s", use.module, remedyUpgrade)
	case privateFieldsChanged && !usesModule(c.upgraded, use.module):
		c.upgraded = append(c.upgraded, use)
		c.refuse(use.path, "this version of the module %s has new private fields in %s. They are zero in stored values, which the module may not expect: %s",
			use.module, c.Types[p.now].Text, remedyUpgrade)
	}
}
