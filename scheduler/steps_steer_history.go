package scheduler

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// The journal of a loop has one line for each change of its group, however many tasks that change has:
//
//	before round 41, a set has changed rate in all namespaces
//
// The line is a part of the output, and the newest lines are also kept beside the warnings.

// EntryChanged is the kind of these entries. Their Round is the last complete one, so no loss drops them.
const EntryChanged = "changed"

// maxGroupChanges is the number of changes that a loop collects at once, and that it keeps beside its warnings.
const maxGroupChanges = 8

// namedChanges is the number of variables that the line of a change names.
const namedChanges = 5

// groupChange has the effects of one change so far.
type groupChange struct {
	author    string   // as the text names it
	when      string   // likewise
	variables []string // the first ones, including declarations; one more than namedChanges stands for all others
	members   []byte   // a bit for each position
}

func (c *groupChange) append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(b, c.author), c.when)
	return wire.AppendBytes(appendStrings(b, c.variables), c.members)
}

func readGroupChange(r *wire.Reader) groupChange {
	return groupChange{author: r.String(), when: r.String(), variables: readStrings(r), members: slices.Clone(r.Bytes())}
}

// authorOf returns the words for the work to which a task belongs. It returns "" for timers and for the
// messages of single tasks, which can come in every round.
func authorOf(t *TaskRecord) string {
	switch k := t.link(); {
	case k != nil && k.inLoop:
		return ""
	case k != nil:
		return "step " + k.id
	case t.Parent != "":
		return ""
	case t.isSet():
		return "a set"
	}
	return "task " + t.ID
}

// namesIn returns the variables and declarations that a delta changes.
func namesIn(c *Delta) (names []string) {
	add := func(key string) {
		if strings.HasPrefix(key, variablePrefix) || strings.HasPrefix(key, "d/") {
			names = append(names, key[len(variablePrefix):])
		}
	}
	for i := range c.Put {
		add(c.Put[i].Key)
	}
	for _, key := range c.Delete {
		add(key)
	}
	return names
}

// recordChange adds the delta of other work in a member to the changes of a loop.
func (l *stepStore) recordChange(x *stepRecord, member string, t *TaskRecord, c *Delta, level uint64) {
	author, names := authorOf(t), namesIn(c)
	if author == "" || len(names) == 0 {
		return
	}
	h := &x.steering
	at := slices.IndexFunc(h.changes, func(earlier groupChange) bool {
		return earlier.author == author && (!t.isSet() || earlier.variables[0] == names[0])
	})
	if at < 0 {
		if len(h.changes) == maxGroupChanges {
			l.journalChanges(x, level)
		}
		when := fmt.Sprint("before round ", x.done+1)
		if x.round > x.done && x.created > 0 {
			when = fmt.Sprint("during round ", x.round)
		}
		at = len(h.changes)
		h.changes = append(h.changes, groupChange{author: author, when: when, members: make([]byte, (len(x.group)+7)/8)})
	}
	change, position := &h.changes[at], x.positions[member]
	change.members[position/8] |= 1 << (position % 8)
	for _, name := range names {
		if len(change.variables) <= namedChanges && !slices.Contains(change.variables, name) {
			change.variables = append(change.variables, name)
		}
	}
}

// describe returns the line of a change in a group.
func (c *groupChange) describe(group []string) string {
	names := strings.Join(c.variables[:min(len(c.variables), namedChanges)], ", ")
	if len(c.variables) > namedChanges {
		names += " and more"
	}
	var members []string
	for i, mask := range c.members {
		for ; mask != 0; mask &= mask - 1 {
			members = append(members, group[8*i+bits.TrailingZeros8(mask)])
		}
	}
	place := someOf(members, " and ")
	if len(members) == len(group) && len(group) > 1 {
		place = "all namespaces"
	}
	return fmt.Sprintf("%s, %s has changed %s in %s", c.when, c.author, names, place)
}

// journalChanges moves the changes that a loop has collected to its journal.
func (l *stepStore) journalChanges(x *stepRecord, level uint64) {
	changes := x.steering.changes
	x.steering.changes = nil
	if len(changes) == 0 || l.open[x.id] != x {
		return
	}
	j := l.journals.of(x, level)
	kept := j.warnings()
	for i := range changes {
		e := JournalEntry{Round: x.done, Kind: EntryChanged, Text: changes[i].describe(x.group)}
		j.addEntry(e)
		if countKind(kept, EntryChanged) == maxGroupChanges {
			oldest := slices.IndexFunc(kept, func(e JournalEntry) bool { return e.Kind == EntryChanged })
			kept = slices.Delete(kept, oldest, oldest+1)
		}
		kept = append(kept, e)
	}
	j.setWarnings(kept)
	j.save()
}
