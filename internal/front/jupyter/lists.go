package jupyter

import (
	"errors"
	"fmt"
	"sync"

	"farm/namespace"
	"farm/namespace/live"
	"farm/tasks"
)

// The lists of %map, %scatter and %gather travel in the encoding of namespaces. The kernel divides and joins them
// with a copy of the namespace, in which no code runs.

// copies lets one copy of a namespace exist at a time, because each can be large.
var copies sync.Mutex

// withCopy calls use with a copy of the namespace.
func (s *scope) withCopy(use func(*live.Loaded) error) error {
	copies.Lock()
	defer copies.Unlock()
	loaded := live.New(live.LoadOptions{})
	defer loaded.Close()
	if err := loaded.Restore(s.items); err != nil {
		return err
	}
	return use(loaded)
}

// split returns n parts of a list, or one for each element if n is 0.
func (s *scope) split(name string, n int) (parts [][]byte, err error) {
	err = s.withCopy(func(l *live.Loaded) error {
		parts, err = l.Split(name, n)
		return err
	})
	return parts, err
}

// join returns the value of a variable with the elements of all parts.
func (s *scope) join(listType string, parts [][]byte) (list []byte, err error) {
	err = s.withCopy(func(l *live.Loaded) error {
		list, err = l.Join(listType, parts)
		return err
	})
	if errors.Is(err, namespace.ErrBadValue) {
		err = fmt.Errorf("%w; both namespaces must declare the types of the list in the same way", err)
	}
	return list, err
}

// storeParts sets a variable of a namespace to the elements of the parts. It declares the variable, unless that has the type of the list.
func (r *run) storeParts(ns, name, listType string, parts [][]byte) error {
	before, err := r.scope(ns)
	if err != nil {
		return err
	}
	list, err := before.join(listType, parts)
	if err != nil {
		return err
	}
	declaration := ""
	if t := before.typeOf(name); t == nil || before.source(t) != listType {
		declaration = fmt.Sprintf("var %s %s", name, listType)
	}
	return r.assign(before, name, declaration, func(variable string) error { return r.setList(r.conn.Namespace(ns), variable, list) })
}

// setList stores an encoded list. See namespace.Given for this use of SetJSON.
func (r *run) setList(in *tasks.Namespace, name string, list []byte) error {
	err := in.SetJSON(r.wait, name, list)
	if errors.Is(err, tasks.ErrInvalid) {
		return fmt.Errorf("%w; nodes of an older version of farm cannot store the lists of a notebook, so upgrade them", err)
	}
	return err
}
