package loops

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"farm/scheduler/record"
)

// Users can change the group of a running loop (see steering.go). The history of the loop has one
// entry for each such change, however many tasks the change has:
//
//	before round 41, a set has changed rate in all namespaces
//
// recordChange collects the deltas of these tasks, and flushChanges writes the entries. An entry is
// a part of the output, and the newest such entries are also kept beside the warnings.

// groupChange has the effects of one change so far.
type groupChange struct {
	author    string   // the work that makes the change, such as "a set"
	when      string   // such as "before round 41"
	variables []string // the first namedChanges names, including declarations, and one more if there are others
	members   []byte   // a bit for each position, set if that member has changed
}

// maxGroupChanges is the number of changes that a loop collects at once, and that it keeps beside
// its warnings.
const maxGroupChanges = 8

// namedChanges is the number of variables that the text of a change names.
const namedChanges = 5

// recordChange adds the delta of other work in a member to the changes of a loop.
func (s *Store) recordChange(loop *Step, member string, task *record.Task, delta *record.Delta, level uint64) {
	author, names := authorOf(task), NamesIn(delta)
	if author == "" || len(names) == 0 {
		return
	}
	steering := &loop.steering
	// All sets have the same author, so their variable tells them apart.
	i := slices.IndexFunc(steering.changes, func(earlier groupChange) bool {
		return earlier.author == author && (!task.IsSet() || earlier.variables[0] == names[0])
	})
	if i < 0 {
		if len(steering.changes) == maxGroupChanges {
			s.flushChanges(loop, level)
		}
		when := fmt.Sprint("before round ", loop.Done+1)
		// A round is under way if it has begun, is not committed, and has got a part.
		if loop.Round > loop.Done && loop.Created > 0 {
			when = fmt.Sprint("during round ", loop.Round)
		}
		i = len(steering.changes)
		steering.changes = append(steering.changes, groupChange{author: author, when: when, members: make([]byte, (len(loop.Group)+7)/8)})
	}
	change := &steering.changes[i]
	position := loop.Positions[member]
	change.members[position/8] |= 1 << (position % 8)
	for _, name := range names {
		if len(change.variables) <= namedChanges && !slices.Contains(change.variables, name) {
			change.variables = append(change.variables, name)
		}
	}
}

// authorOf returns the words for the work to which a task belongs. It returns "" for timers and for
// the messages of single tasks, which can come in every round.
func authorOf(task *record.Task) string {
	switch link := task.Link(); {
	case link != nil && link.InLoop:
		return ""
	case link != nil:
		return "step " + link.ID
	case task.Parent != "":
		return ""
	case task.IsSet():
		return "a set"
	}
	return "task " + task.ID
}

// NamesIn returns the variables and declarations that a delta changes.
func NamesIn(delta *record.Delta) (names []string) {
	add := func(key string) {
		// "d/" begins the key of a declaration, and is as long as VariablePrefix.
		if strings.HasPrefix(key, record.VariablePrefix) || strings.HasPrefix(key, "d/") {
			names = append(names, key[len(record.VariablePrefix):])
		}
	}
	for i := range delta.Put {
		add(delta.Put[i].Key)
	}
	for _, key := range delta.Delete {
		add(key)
	}
	return names
}

// flushChanges moves the changes that a loop has collected to its history.
func (s *Store) flushChanges(loop *Step, level uint64) {
	changes := loop.steering.changes
	loop.steering.changes = nil
	if len(changes) == 0 || s.open[loop.ID] != loop {
		return
	}
	history := s.Histories.Ensure(loop, level)
	kept := history.Warnings()
	for i := range changes {
		entry := record.LoopHistoryEntry{Round: loop.Done, Kind: record.EntryChanged, Text: changes[i].describe(loop.Group)}
		history.addEntry(entry)
		if CountKind(kept, record.EntryChanged) == maxGroupChanges {
			oldest := slices.IndexFunc(kept, func(e record.LoopHistoryEntry) bool { return e.Kind == record.EntryChanged })
			kept = slices.Delete(kept, oldest, oldest+1)
		}
		kept = append(kept, entry)
	}
	history.setWarnings(kept)
	history.Save()
}

// describe returns the text of a change in a group.
func (c *groupChange) describe(group []string) string {
	names := strings.Join(c.variables[:min(len(c.variables), namedChanges)], ", ")
	if len(c.variables) > namedChanges {
		names += " and more"
	}
	var members []string
	for i, mask := range c.members {
		// Each pass takes the lowest bit that is set, and then clears it.
		for ; mask != 0; mask &= mask - 1 {
			members = append(members, group[8*i+bits.TrailingZeros8(mask)])
		}
	}
	place := record.SomeOf(members, " and ")
	if len(members) == len(group) && len(group) > 1 {
		place = "all namespaces"
	}
	return fmt.Sprintf("%s, %s has changed %s in %s", c.when, c.author, names, place)
}
