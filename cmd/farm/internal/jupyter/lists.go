package jupyter

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"farm/internal/namespace"
	"farm/internal/namespace/live"
	"farm/tasks"
)

// The lists of %map, %scatter and %gather travel in the encoding of namespaces. The kernel divides
// and joins them with a copy of the namespace, in which no code runs.

// copyMu lets one copy of a namespace exist at a time, because each can be large.
var copyMu sync.Mutex

// withCopy calls use with a copy of the namespace.
func (s *scope) withCopy(use func(*live.Loaded) error) error {
	copyMu.Lock()
	defer copyMu.Unlock()
	loaded := live.New(live.LoadOptions{})
	defer loaded.Close()
	if err := loaded.Restore(s.items); err != nil {
		return err
	}
	return use(loaded)
}

// split divides a list into n parts, or into one part for each element if n is 0.
func (s *scope) split(name string, n int) (parts [][]byte, err error) {
	err = s.withCopy(func(l *live.Loaded) error {
		parts, err = l.Split(name, n)
		return err
	})
	return parts, err
}

// join returns one encoded list of the given type with the elements of all parts.
func (s *scope) join(listType string, parts [][]byte) (list []byte, err error) {
	err = s.withCopy(func(l *live.Loaded) error {
		list, err = l.Join(listType, parts)
		return err
	})
	if errors.Is(err, namespace.ErrBadValue) {
		err = fmt.Errorf("%w; both namespaces must declare the types of the value in the same way", err)
	}
	return list, err
}

// collect joins a part of each target into a list of the notebook. read returns the type of the
// elements and the part for one target. variable is the name in the targets, for errors.
func (r *run) collect(targets []string, list, variable string, read func(*scope) (element string, part []byte, err error)) error {
	if err := r.warnOfMessages(targets); err != nil {
		return err
	}
	elementTypes := make([]string, len(targets))
	parts := make([][]byte, len(targets))
	// If a loop runs in the targets, the handles of Frozen show all of them after the same round.
	frozen, err := r.conn.View(targets...).Frozen(r.workCtx)
	if err != nil {
		return err
	}
	sources := map[string]*tasks.Namespace{}
	for _, ns := range frozen {
		sources[ns.Name()] = ns
	}
	var firstScope *scope
	err = r.forEachTarget(targets, func(i int) error {
		from, err := r.scopeIn(sources[targets[i]], "")
		if err != nil {
			return err
		}
		if i == 0 {
			firstScope = from
		}
		elementTypes[i], parts[i], err = read(from)
		return err
	})
	if err != nil {
		return err
	}
	if different := slices.Compact(elementTypes); len(different) > 1 {
		return fmt.Errorf("%s holds the type %s in one namespace, and %s in another", variable, different[0], different[1])
	}
	// The notebook can lack the type of the elements.
	_, declarations, err := r.missingTypes(firstScope, r.currentNamespace, elementTypes[0], "a cell")
	if err != nil {
		return err
	}
	if err := r.declareTypes(r.currentNamespace, declarations); err != nil {
		return err
	}
	return r.storeParts(r.currentNamespace, list, "[]"+elementTypes[0], parts)
}

// storeParts sets a variable of a namespace to the elements of the parts.
func (r *run) storeParts(ns, name, listType string, parts [][]byte) error {
	before, err := r.scope(ns)
	if err != nil {
		return err
	}
	list, err := before.join(listType, parts)
	if err != nil {
		return err
	}
	return r.storeEncoded(before, name, listType, list)
}

// storeEncoded sets a variable to an encoded value. It declares the variable, unless that has the
// given type.
func (r *run) storeEncoded(before *scope, name, typ string, encoded []byte) error {
	if r.once != nil { // the magic has --id
		return r.storeOnce(before, name, typ, encoded)
	}
	declaration := ""
	if !before.hasType(name, typ) {
		declaration = fmt.Sprintf("var %s %s", name, typ)
	}
	return r.assign(before, name, declaration, func(variable string) error { return r.setList(r.handleForSet(before.namespace), variable, encoded) })
}

// hasType reports whether a variable exists with a type.
func (s *scope) hasType(name, typ string) bool {
	t := s.typeOf(name)
	return t != nil && s.source(t) == typ
}

// setList stores an encoded list. SetJSON also accepts the binary encoding of namespaces in place
// of JSON.
func (r *run) setList(ns *tasks.Namespace, name string, list []byte) error {
	return ns.SetJSON(r.waitCtx, name, list)
}
