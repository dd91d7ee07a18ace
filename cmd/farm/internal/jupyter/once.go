package jupyter

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"

	"farm/internal/engine/cell"
	"farm/internal/work/warning"
	"farm/tasks"
)

// With --id, %scatter and %push set their variable only once, so that a notebook can run again from
// the top. Usually that is one set with the ID. But a target can also need cells: a declaration
// before the set, or in place of the set a cell that assigns to a variable with shared memory.
//
// These cells have IDs that follow from the user's, and each later run submits those that have run.
// The farm skips them. Without their IDs it would take them for other work, and without their
// repetition for commands that the notebook has lost.

func onceFlags(f *flag.FlagSet, o *magicOptions) { f.StringVar(&o.onceID, "id", "", "") }

// onceMagic is a %scatter or %push with --id.
type onceMagic struct {
	*warning.NamedSets
	parts map[string][]byte // the value for each target
}

// storeInTargets calls store for each target. With --id, it says in one line where the magic is
// skipped, and returns one error for all conflicts.
func (r *run) storeInTargets(s step, targets []string, parts [][]byte, store func(i int) error) (isSkipped bool, _ error) {
	if s.options.onceID == "" {
		return false, r.forEachTogether(targets, store)
	}
	once := &onceMagic{NamedSets: &warning.NamedSets{ID: s.options.onceID, Variable: s.args[0]}, parts: map[string][]byte{}}
	for i, target := range targets {
		once.parts[target] = parts[i]
	}
	r.once = once
	defer func() { r.once = nil }()
	err := r.forEachTogether(targets, func(i int) error {
		if err := store(i); !once.Refuses(targets[i]) {
			return err
		}
		return nil
	})
	notice := once.Notice()
	if notice != "" {
		r.io.Message("%s", notice)
	}
	return notice != "", errors.Join(err, once.Conflict(tasks.ErrConflict))
}

// storeOnce is storeEncoded for a magic with --id.
func (r *run) storeOnce(before *scope, name, typ string, encoded []byte) error {
	ns, once := before.namespace, r.once
	hash := fmt.Sprintf("%.12x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q", once.ID, ns, name)))
	value := fmt.Sprintf(`"%x"`, sha256.Sum256(once.parts[ns]))
	sealID, moveID := "set-"+hash, "assign-"+hash // release 0.11 has recorded the magic as a seal
	declareID := fmt.Sprintf("declare-%s-%.4x", hash, sha256.Sum256([]byte(typ)))
	hasRun := map[string]bool{}
	setID := once.ID + "=" + name
	for _, id := range []string{sealID, moveID, declareID, setID} {
		found, err := r.conn.Namespace(ns).HasRun(r.work, id)
		if err != nil {
			return err
		}
		hasRun[id] = found
	}
	isNew := !hasRun[setID] && !hasRun[moveID]
	switch {
	case hasRun[sealID]:
		return r.runOnce(ns, sealID, value, true)
	case hasRun[declareID], isNew && !before.hasType(name, typ):
		if err := r.runOnce(ns, declareID, cell.Replacing(fmt.Sprintf("var %s %s", name, typ)), false); err != nil {
			return err
		}
	case hasRun[moveID], isNew && before.sharesMemory(name):
		next := name + nextSuffix + hash
		if isNew {
			if err := r.runDeclaration(ns, fmt.Sprintf("var %s %s", next, typ)); err != nil {
				return err
			}
			if err := r.setList(r.setterOf(ns), next, encoded); err != nil {
				return err
			}
		}
		if err := r.runOnce(ns, moveID, moveCell(name, next, typ)+" // "+value, !isNew); err != nil {
			return err
		}
		return r.runOnce(ns, moveID+"-end", cell.Replacing("", next), false)
	}
	return r.setterOf(ns).WithID(once.ID).SetJSON(once.Gather(r.wait), name, encoded)
}

// runOnce runs a cell of a magic with --id. isSkipped means that the cell stands for the value, and
// has run before.
func (r *run) runOnce(ns, id, source string, isSkipped bool) error {
	info, err := r.conn.Run(r.wait, tasks.Task{ID: id, Namespace: ns, Source: source, Timeout: r.timeout})
	switch {
	case info == nil && isSkipped && errors.Is(err, tasks.ErrConflict):
		return r.once.Refuse(ns, err, tasks.ErrConflict)
	case info == nil:
		return err
	case info.State != tasks.Succeeded: // the next run needs the ID
		return errors.Join(r.explain(err, ns, source), r.conn.Drop(r.wait, id))
	case isSkipped:
		r.once.Skip(ns, cmp.Or(info.RanAt, info.Finished))
	}
	r.showRemoved(ns, info)
	return nil
}

// emptyOldParts is removeOldParts for a %scatter with --id. It empties the lists, because only a
// set can have an ID.
func (r *run) emptyOldParts(id string, targets, engines []string, name string, isRepeated bool) error {
	others, err := r.othersWithVariable(targets, engines, name)
	if err != nil {
		return err
	}
	silent := (&warning.NamedSets{ID: id, Variable: name}).Gather(r.wait)
	return r.forEach(others, func(i int) error {
		in, id := r.conn.Namespace(others[i]), id+".rest"
		hasRun, err := in.HasRun(r.work, id+"="+name)
		if isOfLaterCell := isRepeated && !hasRun; err != nil || isOfLaterCell {
			return err
		}
		return in.WithID(id).SetJSON(silent, name, []byte("[]"))
	})
}
