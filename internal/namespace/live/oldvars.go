package live

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/value/codec"
)

// After a cell has declared a variable again, pointers and closures keep the old variable. That is
// Go's rule, but somebody who edits a parameter and runs its cell again expects the opposite, so
// the cell's output names the variables that keep the old one.

// maxNamedReferrers is the greatest number of variables that are examined one by one, and named,
// for an old variable.
const maxNamedReferrers = 10

// reportOldVars names the variables that refer to an old variable after a successful run, in the
// output of the cell.
func (t *tx) reportOldVars(u *unit) {
	// t.hasOldVars is set only if something can still refer to an old variable.
	if u == nil || !t.hasOldVars || t.run.Discard {
		return
	}
	for _, redeclared := range u.Redeclared {
		// redeclared.Done names a bool that the declaration sets. If it is false, the cell has not
		// reached the declaration.
		if redeclared.Done != "" && !t.inst.vars[redeclared.Done].value.Bool() {
			continue
		}
		if referrers := t.referrersOf(redeclared.Old); len(referrers) > 0 {
			fmt.Fprintf(t.live.opt.Stderr, "This cell declares a new %[1]s, and a function or pointer in %[2]s keeps the earlier one. "+
				"To use the new %[1]s there, set %[2]s again. A cell that assigns %[1]s with = changes it for all its users.\n", redeclared.Name, strings.Join(referrers, ", "))
		}
	}
}

// referrersOf returns the variables from which a pointer, slice or closure leads into the memory of
// an old variable. It asks the codec, which puts variables that share memory into one unit.
func (t *tx) referrersOf(old cell.Var) (referrers []string) {
	place := t.inst.vars[old.Name].value
	// Zero the variable meanwhile, so that only references to the variable itself count, and not
	// references to memory that its value points to.
	saved := reflect.New(place.Type()).Elem()
	saved.Set(place)
	place.SetZero()
	defer place.Set(saved)
	target := codec.Root{Name: old.Name, Type: old.Type, Value: place}
	// One encoding of all variables finds the candidates, which include those that only share
	// memory with a referrer. So each candidate is then encoded alone with the old variable.
	candidates := t.sharersOf(target, slices.Sorted(maps.Keys(t.touched)))
	for i, name := range candidates {
		if i == maxNamedReferrers {
			return append(referrers, "…")
		}
		referrers = append(referrers, t.sharersOf(target, []string{name})...)
	}
	return referrers
}

// sharersOf returns the variables among names that share memory with target, directly or through
// each other.
func (t *tx) sharersOf(target codec.Root, names []string) []string {
	roots := []codec.Root{target}
	for _, name := range names {
		if _, exists := t.env.Vars[name]; exists {
			roots = append(roots, t.rootOf(name))
		}
	}
	units, _ := t.codec(t.env, t.live.lim.variable).Encode(roots) // the run has stored these values
	for _, u := range units {
		if slices.Contains(u.Names, target.Name) {
			return slices.DeleteFunc(u.Names, func(name string) bool { return name == target.Name })
		}
	}
	return nil
}
