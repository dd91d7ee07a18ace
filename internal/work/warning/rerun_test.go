package warning

import (
	"errors"
	"testing"
)

func TestAdviceToBeginAnew(t *testing.T) {
	const again = ", and start the script again"
	for want, e := range map[string]RerunError{
		"farm ns remove 'c{0..1},tally'" + again:                          {Remove: []string{"c0", "c1", "tally"}},
		"farm task cancel a && farm ns remove --cancel c" + again:         {Stop: []string{"a"}, Remove: []string{"c"}, CancelTimers: true},
		"farm task remove --force a && farm ns remove c" + again:          {Loop: "a", KeepsID: true, Remove: []string{"c"}},
		"farm ns remove c" + again + " with a new ID for this command":    {KeepsID: true, Remove: []string{"c"}},
		"farm ns remove c" + again + " with new IDs for all its commands": {Loop: "a", KeepsID: true, NeedsNewIDs: true, Remove: []string{"c"}},
		"start the script again with a new ID for this command":           {},
	} {
		if got := e.Advice()[0]; got != "to begin anew: "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestConflictOfSetsRemovesAllTheirNamespaces(t *testing.T) {
	sets := &NamedSets{ID: "setup", Variable: "rate"}
	for _, name := range []string{"c10", "c9"} {
		_ = sets.Refuse(name, &RerunError{Err: errors.ErrUnsupported, Remove: []string{name, "tally"}, Edited: true}, errors.ErrUnsupported)
	}
	const want = "conflict: the ID setup has already set rate in c9, c10 to another value\n" +
		"to begin anew: farm ns remove 'c{9..10},tally', and start the script again"
	if got := sets.Conflict(errors.New("conflict")).Error(); got != want {
		t.Errorf("got %q", got)
	}
}
