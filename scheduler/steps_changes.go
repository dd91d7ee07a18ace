package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"farm/internal/work/group"
)

// A loop also depends on variables that it only reads. If a script changes its interest rate and
// starts again, the loop has the result for the old rate. The scheduler does not know what a part
// reads, so from the level recordedSetups on, a mark lists all variables that other work has changed.
// No rule depends on that list. The command of the loop shows it.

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

// namedChanges is the number of variables that describeChanges names.
const namedChanges = 5

// variableChange describes the changes of the variables with one name in the group of a loop.
type variableChange struct {
	key             string
	namespace, task string // of the first change
	last            string // the last of the namespaces
	further         int    // namespaces besides the first
}

// describeChanges returns StepDetails.Changes and StepDetails.SetupRepeated.
func (l *stepStore) describeChanges(x *stepRecord) (text string, isSetupRepeated bool) {
	if !x.isLoop() {
		return "", false
	}
	var changes []*variableChange
	byKey := map[string]*variableChange{}
	add := func(key, namespace, task string) {
		switch c := byKey[key]; {
		case c == nil:
			byKey[key] = &variableChange{key: key, namespace: namespace, task: task, last: namespace}
			changes = append(changes, byKey[key])
		case c.last != namespace:
			c.last = namespace
			c.further++
		}
	}
	for _, name := range x.group {
		m := markOf(l.marksIn(name), x)
		if m == nil {
			continue
		}
		for _, v := range m.overwritten() {
			task := cmp.Or(v.repeatedBy, v.culprit())
			add(v.key, name, task)
			mayBeSetup := v.repeatedBy != "" || v.resetAt != 0 || !m.knowsSetups
			isSetupRepeated = isSetupRepeated || (mayBeSetup && group.LacksName(task))
		}
		for _, v := range m.others {
			if !v.isNew() {
				add(v.key, name, v.task)
			}
		}
	}
	var named []string
	for _, c := range changes[:min(len(changes), namedChanges)] {
		named = append(named, c.String())
	}
	if more := len(changes) - len(named); more > 0 {
		named = append(named, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(named, ", "), isSetupRepeated
}

// knowsSetups returns StepDetails.KnowsSetups.
func (l *stepStore) knowsSetups(x *stepRecord) bool {
	hasSuchMark := func(namespace string) bool {
		m := markOf(l.marksIn(namespace), x)
		return m != nil && m.knowsSetups
	}
	return x.isLoop() && slices.ContainsFunc(x.group, hasSuchMark)
}

func (c *variableChange) String() string {
	text := fmt.Sprintf("%s in %s by task %s", strings.TrimPrefix(c.key, variablePrefix), c.namespace, c.task)
	switch c.further {
	case 0:
		return text
	case 1:
		return fmt.Sprintf("%s (also in %s)", text, c.last)
	}
	return fmt.Sprintf("%s (also in %d other namespaces)", text, c.further)
}

// LoopsIn returns the IDs of the loops that have marked a namespace and that a token sees, the oldest
// first. A nil token sees all.
func (s *State) LoopsIn(namespace string, token *Token) (ids []string) {
	for _, m := range s.steps.marksIn(namespace) {
		if x := s.steps.find(m.id); x != nil && token.seesStep(x) {
			ids = append(ids, m.id)
		}
	}
	return ids
}
