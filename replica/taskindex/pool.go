package taskindex

import (
	"math"
	"strings"

	"farm/scheduler/record"
)

// Finished tasks with the same traits share a class, and the traits include the namespaces. If a
// shop has a namespace for each customer order, each finished task would have a class of its own,
// which needs ten times the memory of a row in the table. So only a limited number of classes name
// namespaces. Further tasks share pooled classes, and their rows have the names. A query for a
// namespace, or by a token with patterns, must then check each of these rows.

// maxNamedClasses is the number of classes of finished tasks that name namespaces.
const maxNamedClasses = 10_000

// rowCheckWork is the work of checking the namespaces of a row, in rows of the table.
const rowCheckWork = 32

// namesNamespaces reports whether a scope from scopeOf has the names of namespaces.
func (tr *traits) namesNamespaces() bool {
	hasNames := tr.scope.Namespace != "" || len(tr.scope.Imports) > 0
	return hasNames && !tr.pooled && !tr.scope.PrivateCell()
}

// pool replaces the names of the namespaces by "*", and returns them for the row: the task's own
// namespace and then its imports, separated by spaces. A token that sees the new scope sees all
// tasks of its class.
func (tr *traits) pool() (namespaces string) {
	namespaces = strings.Join(append([]string{tr.scope.Namespace}, tr.scope.Imports...), " ")
	tr.pooled = true
	if tr.scope.Namespace != "" {
		tr.scope.Namespace = anyNamespace[0]
	}
	if len(tr.scope.Imports) > 0 {
		tr.scope.Imports = anyNamespace
	}
	return namespaces
}

// unpooled returns the scope of a row in a pooled class.
func unpooled(scope record.Scope, namespaces []byte) record.Scope {
	names := strings.Split(string(namespaces), " ")
	scope.Namespace, scope.Imports = names[0], names[1:]
	return scope
}

// classify counts a finished task in its class, and returns that class. If the class is pooled, it
// also returns the namespaces that the row must have.
func (d *contents) classify(tr *traits) (c *class, namespaces string) {
	atLimit := d.classes.named >= d.maxNamed
	if tr.namesNamespaces() && atLimit && d.classes.find(tr) == nil {
		namespaces = tr.pool()
	}
	return d.classes.add(tr), namespaces
}

// eachVisible calls fn with numbers of finished tasks that the reader sees, and their class. A
// class can occur several times.
func (r *reader) eachVisible(fn func(c *class, tasks uint64)) {
	partlyVisible := &selection{byRow: true} // pooled classes, of which the token may see some tasks
	r.eachClass(func(c *class) {
		if r.sees(&c.scope) {
			fn(c, c.tasks)
		} else if c.pooled {
			partlyVisible.add(c)
		}
	})
	// Check the rows of those classes one by one.
	sc := scan{filter: &filter{token: r.token, until: math.MaxInt64}, selection: partlyVisible, below: endOfTable}
	sc.counted = func(c *class) { fn(c, 1) }
	sc.run(r)
}
