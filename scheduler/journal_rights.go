package scheduler

import (
	"slices"
	"strings"

	"farm/internal/base/wire"
)

// A token that applies to the group of a loop need not apply to all its tasks. A message can leave the
// group, and a stored function can import another namespace, whose data it may then print or return.
// So each entry and each value has the scope of its task, and a token sees it only if it would see that task.
//
// A value from below the level scopedValues has no scope. But a part can use only the imports of its
// namespace, and these stay there as items. So a token sees such a value if it applies to all of them.
// If items were removed since the loop began, nobody knows the earlier imports. The token then sees only
// the newest value, and only while the farm has its part.

// hidesEntry reports whether an entry stems from a task beyond the patterns of a token, which can be
// nil. The messages of a loop can leave its group.
func (t *Token) hidesEntry(e JournalEntry) bool {
	isNote := e.Kind == entryDropped || e.Kind == entryMoreWarnings || e.Kind == EntryChanged
	return t.hasPatterns() && !isNote && !t.Sees(e.Scope)
}

func (t *Token) hasPatterns() bool { return t != nil && !t.Unrestricted() }

// scopeOfValue returns roundValue.scope for a part.
func (t *TaskRecord) scopeOfValue(level uint64) string {
	if level < scopedValues {
		return ""
	}
	return string(t.Scope().AppendKey(nil))
}

// valueFilter decides which values of one loop a token sees.
type valueFilter struct {
	token        *Token // can be nil
	newestRound  uint64
	seesNewest   bool // the value of that round, if it has no scope
	seesUnscoped bool // all other values without a scope
}

func newValueFilter(token *Token, x *stepRecord, j *journal, namespaces *namespaceStore, tasks taskTable) *valueFilter {
	f := &valueFilter{token: token, newestRound: j.value.round}
	if !token.hasPatterns() {
		return f
	}
	widest := scopeOf(x.by, Run, x.group[0], x.task.Options)
	if x.shared {
		widest.By = ""
	}
	widest.Imports = append(widest.Imports, namespaces.importsOf(x.group[0])...)
	seesAnyImport := widest.By == token.ID || matchesAll(token.Namespaces)
	f.seesUnscoped = token.Sees(widest) && (seesAnyImport || namespaces.keepsImportsOf(x))
	f.seesNewest = f.seesUnscoped
	if part := tasks.find(x.partID(j.value.round, 0)); part != nil && part.isPart() && part.State == Succeeded {
		f.seesNewest = token.Sees(part.Scope())
		f.seesUnscoped = f.seesUnscoped && f.seesNewest
	}
	return f
}

func (f *valueFilter) hides(v roundValue) bool {
	switch {
	case !f.token.hasPatterns():
		return false
	case v.scope != "":
		return !f.token.Sees(readScopeKey(wire.NewReader([]byte(v.scope))))
	case v.round == f.newestRound:
		return !f.seesNewest
	}
	return !f.seesUnscoped
}

// importsOf returns the namespaces that the code in a namespace can use. The item of an import has
// a byte for its format, and then the path.
func (d *namespaceStore) importsOf(namespace string) (names []string) {
	d.rec.Scan(itemKey(namespace, "i/"), "", func(_ string, record []byte) bool {
		it, _ := readItem(record)
		r := wire.NewReader(d.joinChunks(&it))
		r.Byte()
		if name, isNamespace := strings.CutPrefix(r.String(), "ns/"); isNamespace {
			names = append(names, name)
		}
		return true
	})
	return names
}

// keepsImportsOf reports whether the first namespace of a loop surely has all imports that the
// parts of the loop have used.
func (d *namespaceStore) keepsImportsOf(x *stepRecord) bool {
	if leadsToMachineCode(x.task.Options) { // a method cannot import
		return true
	}
	n := d.get(x.group[0])
	if n == nil || !n.Exists() || n.Created > x.began {
		return false
	}
	var versionBefore uint64 // of the loop, or a lower one
	steps := d.trailOf(n).steps
	if i := slices.IndexFunc(steps, func(step trailStep) bool { return step.serial == x.serial }); i >= 0 {
		versionBefore = steps[i].base
	}
	return n.Cleared <= versionBefore
}
