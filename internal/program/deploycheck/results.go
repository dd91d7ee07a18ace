package deploycheck

import (
	"fmt"
	"strings"

	"farm/internal/value/schema"
)

// compareResults finds the changes of methods that affect callers which were built for the old
// version: another result, or the loss of the mark that permits reads. now can be nil.
func (v *Verdict) compareResults(d *schema.Description, old schema.Struct, now *schema.Struct) {
	// A struct with an Obstacle cannot be kept in a namespace, so its methods have no callers.
	if now == nil || old.Obstacle != "" || now.Obstacle != "" {
		return
	}
	for _, oldMethod := range old.Methods {
		newMethod := methodNamed(now, oldMethod.Name)
		if newMethod != nil && oldMethod.Read && !newMethod.Read {
			v.Warnings = append(v.Warnings, fmt.Sprintf("%s.%s has lost the line %s, so farm refuses its reads", old.Name, oldMethod.Name, schema.ReadMark))
		}
		if newMethod == nil || len(oldMethod.Results) == 0 { // a caller that expects no result ignores a new one
			continue
		}
		if newMethod.Signature == "" { // a rollback to a version of release 0.7, whose results are unknown
			continue
		}
		harm, isSilent := harmToCallers(d, oldMethod.Results, newMethod.Results)
		fact := fmt.Sprintf("%s.%s: the method has another result, so callers that were built for the last version %s", old.Name, oldMethod.Name, harm)
		if isSilent {
			v.refuseUnlessRollback(fact, "keep the field until no caller reads it, or give the new result to a new method")
		} else if harm != "" {
			v.Warnings = append(v.Warnings, fact+": rebuild them")
		}
	}
}

// harmToCallers tells what happens to callers that expect the old results, or returns "". The harm
// is silent if the callers get no error.
func harmToCallers(d *schema.Description, old, now []schema.Ref) (harm string, isSilent bool) {
	if len(old) != len(now) {
		return "get another number of values", false
	}
	for i := range old {
		if c := compareSent(d, old[i], now[i]); len(c.lostPaths) > 0 {
			return "get no value for " + strings.Join(c.lostPaths, ", "), true
		}
	}
	for i := range old {
		// A result travels against the direction of an argument, so the old type must hold the new
		// values.
		if c := compareSent(d, now[i], old[i]); len(c.refusedPaths) > 0 {
			return "may fail to read " + c.refusedPaths[0] + " after their call has taken effect", false
		}
	}
	return "", false
}

// compareSent compares the type in which a value is sent with the type in which it is received.
func compareSent(d *schema.Description, from, to schema.Ref) *comparison {
	c := newComparison(d)
	c.forArguments = true
	c.compareDeep(pathPair{pair: pair{old: from, now: to}, path: "result"})
	return c
}
