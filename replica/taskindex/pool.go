package taskindex

import (
	"math"
	"strings"

	"farm/scheduler/record"
)

// With a namespace for each order, each finished task would have a class of its own, which needs
// ten times the memory of a row. So only a limited number of classes name namespaces. Further tasks
// share pooled classes, and their rows have the names. A query for a namespace, or by a token with
// patterns, must then check each of these rows.

// maxNamedClasses is the number of classes of finished tasks that name namespaces.
const maxNamedClasses = 10_000

// rowCheckWork is the work of checking the namespaces of a row, in rows of the table.
const rowCheckWork = 32

// namesNamespaces reports whether a scope from scopeOf has the names of namespaces.
func (x *traits) namesNamespaces() bool {
	hasNames := x.scope.Namespace != "" || len(x.scope.Imports) > 0
	return hasNames && !x.pooled && !x.scope.PrivateCell()
}

// pool replaces the names of the namespaces, and returns them for a row. A token that sees the new
// scope sees all tasks of its class.
func (x *traits) pool() (namespaces string) {
	namespaces = strings.Join(append([]string{x.scope.Namespace}, x.scope.Imports...), " ")
	x.pooled = true
	if x.scope.Namespace != "" {
		x.scope.Namespace = anyNamespace[0]
	}
	if len(x.scope.Imports) > 0 {
		x.scope.Imports = anyNamespace
	}
	return namespaces
}

// unpooled returns the scope of a row in a pooled class.
func unpooled(scope record.Scope, namespaces []byte) record.Scope {
	names := strings.Split(string(namespaces), " ")
	scope.Namespace, scope.Imports = names[0], names[1:]
	return scope
}

// addFinished counts a finished task. It returns its class, and the namespaces that its row must
// have.
func (d *contents) addFinished(x *traits) (c *class, namespaces string) {
	if x.namesNamespaces() && d.classes.named >= d.maxNamed && d.classes.find(x) == nil {
		namespaces = x.pool()
	}
	return d.classes.add(x), namespaces
}

// eachVisible calls fn with numbers of finished tasks that the reader sees, and their class. A
// class can occur several times.
func (r *reader) eachVisible(fn func(c *class, tasks uint64)) {
	doubtful := &selection{byRow: true} // pooled classes, of which the token may see some tasks
	r.eachClass(func(c *class) {
		if r.sees(&c.scope) {
			fn(c, c.tasks)
		} else if c.pooled {
			doubtful.add(c)
		}
	})
	sc := scan{filter: &filter{token: r.token, until: math.MaxInt64}, selection: doubtful, below: place{finished: math.MaxInt64}}
	sc.counted = func(c *class) { fn(c, 1) }
	sc.run(r)
}
