package jupyter

import (
	"errors"
	"fmt"

	"farm/internal/namespace"
	"farm/tasks"
)

// nextSuffix follows the name of a variable in the name of the temporary variable that receives its
// next value. An ID ends that name, because another kernel can assign to the same variable at the
// same time.
const nextSuffix = "Next_"

// assign gives a value to a variable, as a cell would. before describes the namespace before the
// assignment. declaration is the source that gives the variable a new type, or empty if the type
// stays. The function set stores the value in the named variable, which has the right type and
// shares no memory with others. After a failure, the variable has its old type and value.
func (r *run) assign(before *scope, name, declaration string, set func(variable string) error) error {
	switch {
	case declaration != "":
		return r.declareAndSet(before.namespace, name, declaration, set)
	case before.sharesMemory(name):
		return r.assignByCell(before, name, set)
	}
	return set(name)
}

// sharesMemory reports whether a variable shares memory with others, so that only a cell can change
// it.
func (s *scope) sharesMemory(name string) bool {
	// This trial stores nothing: only the kind of its error matters. ErrReadsItself wraps
	// ErrNeedsEngine, but is about a JSON method of the type, and not about shared memory.
	_, err := namespace.SetJSON(s.items, name, []byte("null"))
	return errors.Is(err, namespace.ErrNeedsEngine) && !errors.Is(err, namespace.ErrReadsItself)
}

// declareAndSet is assign for a variable that gets a new type.
func (r *run) declareAndSet(ns, name, declaration string, set func(variable string) error) error {
	target := r.conn.Namespace(ns)
	old, err := target.Show(r.workCtx)
	if err != nil && !errors.Is(err, tasks.ErrNotFound) {
		return err
	}
	declared, err := r.runTask(ns, declaration, ignoreEvent)
	if err != nil {
		return r.explainTask(err, ns, declaration)
	}
	if err = set(name); err != nil {
		// Take the declaration back, unless other changes have followed it.
		if old == nil { // the declaration has created the namespace
			return errors.Join(err, target.Delete(r.waitCtx, name))
		}
		if current, _ := target.Show(r.waitCtx); current != nil && current.Version == old.Version+1 {
			return errors.Join(err, target.Restore(r.waitCtx, old.Version))
		}
	}
	r.showRemoved(ns, declared)
	return err
}

// assignByCell is assign for a variable that shares memory. The value passes through a temporary
// variable, because a new declaration would leave pointers and closures with the old variable.
func (r *run) assignByCell(before *scope, name string, set func(variable string) error) error {
	ns, typ := before.namespace, before.source(before.typeOf(name))
	temporary := name + nextSuffix + tasks.NewID()
	if err := r.runDeclaration(ns, fmt.Sprintf("var %s %s", temporary, typ)); err != nil {
		return err
	}
	err := set(temporary)
	if err == nil {
		move := moveCell(name, temporary, typ)
		if _, err = r.runTask(ns, move, ignoreEvent); err != nil {
			err = r.explainTask(err, ns, move)
		}
	}
	return errors.Join(err, r.conn.Namespace(ns).Delete(r.waitCtx, temporary))
}

// moveCell returns the cell that moves the value of a temporary variable into another variable. The
// cell zeroes the temporary variable, so that the two share no memory afterwards.
func moveCell(to, from, typ string) string {
	zero := from + "Zero"
	return fmt.Sprintf("{ var %s %s; %s = %s; %s = %s }", zero, typ, to, from, from, zero)
}
