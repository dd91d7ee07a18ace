package scheduler

import (
	"slices"
	"strings"
)

// A loop also depends on variables that it only reads. If a script changes its interest rate and
// starts again, the loop has the result for the old rate. The scheduler does not know what a part
// reads, so from the level recordedSetups on, a mark lists all variables that other work has changed.
// No rule of these levels depends on that list.

// otherVariable is a variable that other work has changed, but that the loop had not changed then.
type otherVariable struct {
	key  string
	task string     // the first one that has changed it
	left contentSum // before that task; 0 for a new variable
}

// markOtherVariables adds the changes of another task to loopMark.others, and reports whether that
// list has changed. A variable leaves the list when it gets its content back.
func (d *namespaceStore) markOtherVariables(m *loopMark, n *NamespaceRecord, t *TaskRecord, c *Delta) (hasChanged bool) {
	if t.Order < m.serial { // a setup that nobody has waited for
		return false
	}
	mark := func(key string, it *Item) {
		if _, isOwn := m.findVariable(key); isOwn || !strings.HasPrefix(key, variablePrefix) {
			return
		}
		at, isKnown := slices.BinarySearchFunc(m.others, key, func(v otherVariable, key string) int { return strings.Compare(v.key, key) })
		switch {
		case isKnown && sumOf(it) == m.others[at].left:
			m.others = slices.Delete(m.others, at, at+1)
			hasChanged = true
		case !isKnown && len(m.others) < maxMarkedVariables:
			if left := d.sumOfItem(n.Name, key); left != sumOf(it) {
				m.others = slices.Insert(m.others, at, otherVariable{key: key, task: t.ID, left: left})
				hasChanged = true
			}
		}
	}
	for _, key := range c.Delete {
		mark(key, nil)
	}
	for i := range c.Put {
		mark(c.Put[i].Key, &c.Put[i])
	}
	return hasChanged
}

// isNew reports whether the variable did not exist, so that the earlier rounds cannot have read it.
func (v otherVariable) isNew() bool { return v.left == 0 }
