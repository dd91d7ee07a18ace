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
	for _, p := range c.withConstants {
		old, now := c.Types[p.old], &c.Types[p.now]
		changes := changedConstants(old.Constants, now.Constants)
		subject := p.path
		if now.Package != "" { // a named type of the user or a library
			subject = now.Text
		}
		// All plain int fields, for example, share one entry in the table, which must get no
		// constants.
		isSharedType := now.Package == "" && len(now.Constants) == 0
		// Keep the removed constants, because a later version could give their values to other
		// names.
		if now.ID == old.ID && !isSharedType {
			now.Constants = slices.Concat(now.Constants, changes.removed)
		}
		if len(changes.shifted) > 0 {
			v.refuseUnlessRollback(subject+": objects and waiting messages keep their values, but "+listChanges(changes.shifted), remedy)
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
	oldByName, newByName := constantsByName(old), constantsByName(now)
	newByValue := map[string]schema.Constant{}
	for _, c := range now {
		// Among constants with the same value, prefer one that had this value before.
		isBetter := newByValue[c.Value].Name == "" || oldByName[c.Name].Value == c.Value
		if isBetter && !c.Removed && c.Role != schema.Derived {
			newByValue[c.Value] = c
		}
	}
	for _, c := range old {
		sameName, nameRemains := newByName[c.Name]
		sameValue, valueRemains := newByValue[c.Value]
		hasNewName := valueRemains && oldByName[sameValue.Name].Value != c.Value
		_, newNameExisted := oldByName[sameValue.Name]
		isLabel := c.Role == schema.Label || sameName.Role == schema.Label || (!nameRemains && sameValue.Role == schema.Label)
		switch {
		case c.Role == schema.Derived, sameName.Value == c.Value: // computed from others, or unchanged
			continue
		case !nameRemains && !valueRemains:
			c.Removed = true
			changes.removed = append(changes.removed, c)
		case !isLabel: // an amount may change
			continue
		case hasNewName && !nameRemains && !c.Removed && !newNameExisted: // only renamed
			changes.renamed = append(changes.renamed, fmt.Sprintf("%s is now %s", c.Name, sameValue.Name))
		case hasNewName: // the value now means another label
			changes.shifted = append(changes.shifted, fmt.Sprintf("%s was %s and is now %s", c.Value, c.Name, sameValue.Name))
		case nameRemains: // the label now has another value
			changes.shifted = append(changes.shifted, fmt.Sprintf("%s was %s and is now %s", c.Name, c.Value, sameName.Value))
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
		// No check reads the constants of a spare type, which the code never stores. There can be
		// many: one field of the type any brings in all types of a module.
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
