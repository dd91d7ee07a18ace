package jupyter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"farm/cmd/farm/internal/view/console"
	"farm/tasks"
)

// This file has what the magics with targets share, and then %scatter and %gather.

// label returns the text before the output of a target.
func (r *run) label(target string) string {
	if isEngineOf(r.currentNamespace, target) {
		target = strings.TrimPrefix(target, r.currentNamespace+engineInfix)
	}
	return "[" + target + "]"
}

// forEachTarget calls do for all targets concurrently. It returns one error, in which targets with
// the same failure are listed together.
func (r *run) forEachTarget(targets []string, do func(i int) error) error {
	errs := make([]error, len(targets))
	var wg sync.WaitGroup
	for i := range targets {
		wg.Go(func() { errs[i] = do(i) })
	}
	wg.Wait()
	return r.joinFailures(targets, errs)
}

// joinFailures returns one error for the errors of all targets, or nil if there are none.
func (r *run) joinFailures(targets []string, errs []error) error {
	var texts []string              // the different failures, in the order of the targets
	labels := map[string][]string{} // of the targets with each text
	failed := 0
	for i, err := range errs {
		if err == nil {
			continue
		}
		failure := asCellError(err)
		text := strings.TrimRight(cmp.Or(failure.text, failure.Error()), "\n")
		if labels[text] == nil {
			texts = append(texts, text)
		}
		labels[text] = append(labels[text], r.label(targets[i]))
		failed++
	}
	if failed == 0 {
		return nil
	}
	first := asCellError(cmp.Or(errs...))
	joined := &cellError{kind: first.kind, message: fmt.Sprintf("failed in %d of %d namespaces", failed, len(targets))}
	for _, text := range texts {
		joined.text += strings.Join(labels[text], " ") + "\n" + text + "\n"
	}
	joined.text += "The cell " + joined.message + "."
	return joined
}

// forEachTogether is like forEachTarget, for a function that sets a variable in each target. The
// function must get the namespace from handleForSet. If a loop runs in the targets, all these
// changes take effect between the same two rounds.
func (r *run) forEachTogether(targets []string, do func(i int) error) error {
	defer r.jointHandles.Clear()
	err := r.conn.View(targets...).Together(r.waitCtx, func(_ context.Context, ns *tasks.Namespace) error {
		r.jointHandles.Store(ns.Name(), ns)
		return do(slices.Index(targets, ns.Name()))
	})
	failed, ok := errors.AsType[*tasks.ViewError](err)
	if !ok {
		return err
	}
	errs := map[string]error{}
	for _, f := range failed.Failed {
		errs[f.Namespace] = f.Err
	}
	return r.forEachTarget(targets, func(i int) error { return errs[targets[i]] })
}

// handleForSet returns the handle through which a magic sets a variable in a namespace. During
// forEachTogether, that handle belongs to the joint change.
func (r *run) handleForSet(name string) *tasks.Namespace {
	if n, ok := r.jointHandles.Load(name); ok {
		return n.(*tasks.Namespace)
	}
	return r.conn.Namespace(name)
}

// showLabelled shows the output and the value of a task after the label of its namespace.
func (r *run) showLabelled(label string, info *tasks.Info) {
	console.Prefixed(r.io.Out, label+" ", info.Stdout)
	console.Prefixed(r.io.Err, label+" ", info.Stderr)
	if warning := console.SlowWarning(info); warning != "" {
		r.io.Message("%s", warning)
	}
	if info.StdoutCut || info.StderrCut {
		r.io.Message("%s printed more than farm keeps", label)
	}
	data := valueBundle(info)
	if data == nil {
		return
	}
	text, _ := data["text/plain"].(string)
	if len(data) == 1 { // the value has only a text form
		console.Prefixed(r.io.Out, label+" ", text)
		return
	}
	fmt.Fprintln(r.io.Out, label)
	r.out.display(data)
}

// scatter runs %scatter. The parts have the type of the list.
func (r *run) scatter(s step) error {
	name := s.args[0]
	targets, choice, err := r.findTargets(r.workCtx, r.conn, s.args[1:])
	if err != nil {
		return err
	}
	scope, err := r.scope(r.currentNamespace)
	if err != nil {
		return err
	}
	element, err := scope.elementType(name)
	if err != nil {
		return err
	}
	if err := r.fetchValues(scope, name); err != nil {
		return err
	}
	parts, err := scope.split(name, len(targets))
	if err != nil {
		return err
	}
	listType := "[]" + scope.source(element)
	if err := r.prepareTargets(s, targets, choice, scope, parts, scope.source(element)); err != nil {
		return err
	}
	isRepeated, err := r.storeInTargets(s, targets, parts, func(i int) error { return r.storeParts(targets[i], name, listType, parts[i:i+1]) })
	if err != nil {
		return err
	}
	if err := r.removeOldParts(targets, name, s.options.onceID, isRepeated); err != nil {
		return err
	}
	// This entry marks the %scatter as finished, and lets %gather find the parts.
	return r.changeMemos(r.waitCtx, func(memos *memos) { memos.Scattered[name] = choice })
}

// gatherTargets returns the namespaces of a %gather.
func (r *run) gatherTargets(s step) ([]string, error) {
	if len(s.args) == 1 { // no TARGETS
		return r.findParts(s.args[0])
	}
	targets, choice, err := r.findTargets(r.workCtx, r.conn, s.args[1:])
	if err != nil {
		return nil, err
	}
	return targets, r.recordChoice(choice)
}

// gather runs %gather.
func (r *run) gather(s step) error {
	if s.options.out != "" {
		return r.gatherToFile(s)
	}
	name := s.args[0]
	targets, err := r.gatherTargets(s)
	if err != nil {
		return err
	}
	return r.collect(targets, name, name, func(from *scope) (string, []byte, error) {
		element, err := from.elementType(name)
		if err != nil { // a single value, or an error that wrapInPart reports too
			return r.wrapInPart(from, name)
		}
		if err := r.fetchValues(from, name); err != nil {
			return "", nil, err
		}
		whole, err := from.split(name, 1) // one part with the whole list
		if err != nil {
			return "", nil, err
		}
		return from.source(element), whole[0], nil
	})
}
