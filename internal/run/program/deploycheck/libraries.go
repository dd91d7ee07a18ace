package deploycheck

import (
	"fmt"
	"go/token"
	"slices"
	"strings"

	"farm/internal/program/schema"
)

// farm copies the private fields of any library. Their meaning can depend on the process, as with a pointer to a
// package-level variable, and on the library's version. No check can see that, so this file names the doubt.

// proved has the modules whose types keep their behaviour in TestTypesOfLibraries of package chaos/methods.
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

// libraryUse is the outermost type of a library on a path. The zero value stands for the user's own types.
type libraryUse struct{ path, module string }

// privateFields returns the sorted names of a struct's unexported fields with data. Messages have rules of their own.
func privateFields(d *schema.Description, t schema.Type) (names []string) {
	for _, f := range t.Fields {
		if !token.IsExported(f.Name) && d.Types[f.Type].Kind != schema.KindLock && !t.Message {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	return names
}

// storedLibraries returns the shortest path to the private fields of each module.
func storedLibraries(d *schema.Description, structs []schema.Struct) (uses []libraryUse) {
	var queue []schema.Ref
	paths := map[schema.Ref]string{0: ""}
	add := func(r schema.Ref, path string) {
		if _, known := paths[r]; !known {
			queue, paths[r] = append(queue, r), path
		}
	}
	for _, s := range structs {
		if !s.Nested {
			add(s.Fields, s.Name)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		t, path := d.Types[queue[0]], paths[queue[0]]
		if t.Module != "" && len(privateFields(d, t)) > 0 && !usesModule(uses, t.Module) {
			uses = append(uses, libraryUse{path, t.Module})
		}
		for _, f := range t.Fields {
			add(f.Type, path+"."+f.Name)
		}
		for _, inner := range append([]schema.Ref{t.Key, t.Elem}, t.Holds...) {
			if d.Types[d.Held(inner)].Use != schema.Spare {
				add(inner, path)
			}
		}
	}
	return uses
}

func usesModule(uses []libraryUse, module string) bool {
	return slices.ContainsFunc(uses, func(u libraryUse) bool { return u.module == module })
}

// newLibraryWarnings returns at most one warning, which lists the unproved modules whose private
// fields the earlier structs have not stored.
func newLibraryWarnings(d *schema.Description, before []schema.Struct) []string {
	const text = "farm copies private fields of these modules, and cannot tell whether they mean the same in another process: %s. " +
		"To be safe, move each value to a new field with plain data, or with a wrapper that has MarshalBinary, UnmarshalBinary and the tag `farm:\"binary\"`"
	var list []string
	known := storedLibraries(d, before)
	for _, u := range storedLibraries(d, d.Structs) {
		if !slices.Contains(proved, u.module) && !usesModule(known, u.module) {
			list = append(list, u.module+" ("+u.path+")")
		}
	}
	if len(list) == 0 {
		return nil
	}
	return []string{fmt.Sprintf(text, strings.Join(list, ", "))}
}

// libraryAt returns the library that decides the types of a step. If a library's type has kept its name and its type
// arguments, only an upgrade can have changed it.
func (c *comparison) libraryAt(s step) libraryUse {
	old, now := c.Types[s.old], c.Types[s.now]
	hasSameName := now.ID != "" && old.Text == now.Text
	switch {
	case c.forArguments, now.Message, hasSameName && now.Module == "":
		return libraryUse{}
	case now.Kind == schema.KindInterface && hasSameName && old.Version == now.Version: // it can hold the user's types
		return libraryUse{}
	case hasSameName && s.library.module == "":
		return libraryUse{s.path, now.Module}
	case hasSameName:
		return libraryUse{s.library.path, now.Module}
	}
	return s.library
}

// compareWithLibraries is compare with other advice for the types of libraries, which the user cannot edit.
func (c *comparison) compareWithLibraries(s step) {
	refused, queued := len(c.refusals), len(c.queue)
	c.compare(s)
	use := c.libraryAt(s)
	if use.module == "" {
		return
	}
	for i := queued; i < len(c.queue); i++ {
		c.queue[i].library = use
	}
	changed := !slices.Equal(privateFields(c.Description, c.Types[s.old]), privateFields(c.Description, c.Types[s.now]))
	switch {
	case len(c.refusals) > refused:
		c.refusals = c.refusals[:refused]
		c.refuse(use.path, "this version of the module %s cannot hold the stored fields of its types: %s", use.module, remedyUpgrade)
	case changed && !usesModule(c.upgraded, use.module):
		c.upgraded = append(c.upgraded, use)
		c.warn(use.path, "this version of the module %s has new private fields in %s. They are zero in stored values, which the module may not expect, "+
			"so try an old object now. If it fails, roll back with --force, %s", use.module, c.Types[s.now].Text, remedyUpgrade)
	}
}
