package jupyter

import (
	"fmt"
	"go/token"
	"go/types"
	"slices"

	"farm/internal/namespace/live"
	"farm/tasks"
)

// push runs "%push NAME [TARGETS]". The value travels as a part with one element. A part is an
// encoded slice, in which scatter and gather move lists between namespaces (see package live).
func (r *run) push(s step) error {
	name := s.args[0]
	targets, choice, err := r.findTargets(r.workCtx, r.conn, s.args[1:])
	if err != nil {
		return err
	}
	from, err := r.scope(r.currentNamespace)
	if err != nil {
		return err
	}
	typ, part, err := r.wrapInPart(from, name)
	if err != nil {
		return err
	}
	parts := slices.Repeat([][]byte{part}, len(targets))
	if err := r.prepareTargets(s, targets, choice, from, parts, typ); err != nil {
		return err
	}
	_, err = r.storeInTargets(s, targets, parts, func(i int) error { return r.storeWrapped(targets[i], name, typ, part) })
	return err
}

// pull runs "%pull LIST = NAME [TARGETS]".
func (r *run) pull(s step) error {
	list, name := s.args[0], s.args[2]
	if s.args[1] != "=" || !token.IsIdentifier(list) {
		return s.usageError("the name of the list and = must come first")
	}
	targets, choice, err := r.findTargets(r.workCtx, r.conn, s.args[3:])
	if err != nil {
		return err
	}
	if err := r.recordChoice(choice); err != nil {
		return err
	}
	return r.collect(targets, list, name, func(from *scope) (string, []byte, error) { return r.wrapInPart(from, name) })
}

// wrapInPart returns the type of a variable, and a part whose only element is its value.
func (r *run) wrapInPart(from *scope, name string) (typ string, part []byte, err error) {
	if err := checkName(name); err != nil {
		return "", nil, err
	}
	variable, ok := from.pkg.Scope().Lookup(name).(*types.Var)
	if !ok {
		return "", nil, fmt.Errorf("%w: there is no variable %s", tasks.ErrNotFound, name)
	}
	if err := r.fetchValues(from, name); err != nil {
		return "", nil, err
	}
	err = from.withCopy(func(l *live.Loaded) error {
		part, err = l.Wrap(name)
		return err
	})
	return from.source(variable.Type()), part, err
}

// storeWrapped sets a variable of a namespace to the only element of a part.
func (r *run) storeWrapped(ns, name, typ string, part []byte) error {
	before, err := r.scope(ns)
	if err != nil {
		return err
	}
	var encoded []byte
	err = before.withCopy(func(l *live.Loaded) error {
		encoded, err = l.Unwrap(typ, part)
		return err
	})
	if err != nil {
		return err
	}
	return r.storeEncoded(before, name, typ, encoded)
}
