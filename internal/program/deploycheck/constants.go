package deploycheck

import (
	"fmt"
	"slices"
	"strings"

	"farm/internal/value/schema"
)

// farm stores the value of a constant, not its name. So a new line in a list with iota changes the
// meaning of stored values, although all types agree. The check refuses that for labels: constants
// that name the cases of an enumeration, such as Shipped. An amount such as a fee is meant to
// change. Package gobuild tells the two kinds apart.

const (
	// maxConstants limits the constants of a description, which must fit into a deployment.
	maxConstants = 5000
	// maxShownConstants limits the changes that the text about a type names.
	maxShownConstants = 10
)

// compareConstants compares the constants of the types that a comparison has paired.
func (v *Verdict) compareConstants(c *comparison) {
	const remedy = "keep the value of each constant, and give new constants unused values, as at the end of a list with iota"
	for _, s := range c.withConstants {
		old, now := c.Types[s.old], &c.Types[s.now]
		changes := changedConstants(old.Constants, now.Constants)
		subject := s.path
		if now.Package != "" { // a named type of the user or a library
			subject = now.Text
		}
		isSharedType := now.Package == "" && len(now.Constants) == 0 // such as the int of all other fields
		// Keep the removed constants, because a later version could give their values to other
		// names.
		if now.ID == old.ID && !isSharedType {
			now.Constants = slices.Concat(now.Constants, changes.removed)
		}
		if len(changes.shifted) > 0 {
			v.refuseUnlessUndone(subject+": objects and waiting messages keep their values, but "+listChanges(changes.shifted), remedy)
		} else if len(changes.renamed) > 0 {
			v.Warnings = appendNew(v.Warnings, subject+": stored values get new names: "+listChanges(changes.renamed))
		}
	}
}

func listChanges(changes []string) string {
	if more := len(changes) - maxShownConstants; more > 0 {
		changes = append(changes[:maxShownConstants], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(changes, "; ")
}

// constantChanges is the difference between two versions of a list.
type constantChanges struct {
	shifted []string          // a stored value would get another meaning
	renamed []string          // a new name has replaced the name of a value
	removed []schema.Constant // neither the name nor the value is left
}

// changedConstants compares two versions of the constants of one type. For each old constant, it
// looks at the new constant with the same name, and at the new constant with the same value.
func changedConstants(old, now []schema.Constant) (changes constantChanges) {
	before, byName := constantsByName(old), constantsByName(now)
	byValue := map[string]schema.Constant{}
	for _, c := range now {
		isBetter := byValue[c.Value].Name == "" || before[c.Name].Value == c.Value
		if isBetter && !c.Removed && c.Role != schema.Derived {
			byValue[c.Value] = c
		}
	}
	for _, c := range old {
		// namesake is the new constant with the same name, and heir the new constant with the same
		// value.
		namesake, isKept := byName[c.Name]
		heir, hasHeir := byValue[c.Value]
		hasNewName := hasHeir && before[heir.Name].Value != c.Value
		_, heirIsOld := before[heir.Name]
		isLabel := c.Role == schema.Label || namesake.Role == schema.Label || (!isKept && heir.Role == schema.Label)
		switch {
		// The constant is derived from others, or is unchanged.
		case c.Role == schema.Derived, namesake.Value == c.Value:
		case !isKept && !hasHeir:
			c.Removed = true
			changes.removed = append(changes.removed, c)
		case !isLabel: // an amount may change
		case hasNewName && !isKept && !c.Removed && !heirIsOld:
			changes.renamed = append(changes.renamed, fmt.Sprintf("%s is now %s", c.Name, heir.Name))
		case hasNewName:
			changes.shifted = append(changes.shifted, fmt.Sprintf("%s was %s and is now %s", c.Value, c.Name, heir.Name))
		case isKept:
			changes.shifted = append(changes.shifted, fmt.Sprintf("%s was %s and is now %s", c.Name, c.Value, namesake.Value))
		}
	}
	return changes
}

func constantsByName(list []schema.Constant) map[string]schema.Constant {
	byName := map[string]schema.Constant{}
	for _, c := range list {
		byName[c.Name] = c
	}
	return byName
}

// limitConstants drops the lists for which the description has no space, and names their types.
func (v *Verdict) limitConstants() {
	var dropped []string
	remaining := maxConstants
	for i := range v.Description.Types {
		t := &v.Description.Types[i]
		// No check reads the constants of a spare type, which the code never stores. One field of
		// the type any brings all types of a module.
		if t.Use == schema.Spare {
			t.Constants = nil
		}
		if len(t.Constants) > remaining {
			t.Constants = nil
			dropped = append(dropped, t.Text)
		}
		remaining -= len(t.Constants)
	}
	if len(dropped) > 0 {
		const text = "a deployment records %d constants, so the next check misses changes in those of %.500s"
		v.Warnings = append(v.Warnings, fmt.Sprintf(text, maxConstants, strings.Join(dropped, ", ")))
	}
}
