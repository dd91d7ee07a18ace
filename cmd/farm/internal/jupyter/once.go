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
// the top. The farm remembers the IDs that have run in a namespace, and skips a repetition.
//
// Usually the magic is one SetJSON with the user's ID. But a target can also need cells: one that
// declares the variable first, or one that assigns the value in place of SetJSON, if the variable
// shares memory. These cells get IDs that are derived from the user's ID. Each later run submits
// the same cells again, although the farm skips them. Otherwise the farm would conclude that
// commands have been removed from the notebook.

func onceFlags(f *flag.FlagSet, o *magicOptions) { f.StringVar(&o.onceID, "id", "", "") }

// onceMagic is a %scatter or %push with --id.
type onceMagic struct {
	*warning.NamedSets                   // collects the targets that skip the ID, or have run it with another value
	parts              map[string][]byte // the value for each target
}

// storeInTargets calls store for each target. With --id, it says in one line where the magic is
// skipped, and returns one error for all conflicts. isSkipped reports whether any target has
// skipped the magic.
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
		err := store(i)
		if once.Refuses(targets[i]) {
			return nil // once.Conflict reports this target below
		}
		return err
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
	valueHash := fmt.Sprintf(`"%x"`, sha256.Sum256(once.parts[ns]))
	setID := once.ID + "=" + name // the ID under which the farm records the SetJSON
	declareID := fmt.Sprintf("declare-%s-%.4x", hash, sha256.Sum256([]byte(typ)))
	moveID := "assign-" + hash
	legacyID := "set-" + hash // namespaces can have receipts with this ID from release 0.11
	// A repetition must take the same branch below as the first run, so find out which IDs have
	// run.
	hasRun := map[string]bool{}
	for _, id := range []string{legacyID, moveID, declareID, setID} {
		found, err := r.conn.Namespace(ns).HasRun(r.workCtx, id)
		if err != nil {
			return err
		}
		hasRun[id] = found
	}
	isNew := !hasRun[setID] && !hasRun[moveID]
	switch {
	case hasRun[legacyID]:
		return r.runWithID(ns, legacyID, valueHash, true)
	case hasRun[declareID], isNew && !before.hasType(name, typ):
		// Declare the variable, and set it below.
		if err := r.runWithID(ns, declareID, cell.Replacing(fmt.Sprintf("var %s %s", name, typ)), false); err != nil {
			return err
		}
	case hasRun[moveID], isNew && before.sharesMemory(name):
		// As in assignByCell, the value passes through a temporary variable. The comment in the
		// moving cell makes another value a conflict, and the last cell removes that variable.
		temporary := name + nextSuffix + hash
		if isNew {
			if err := r.runDeclaration(ns, fmt.Sprintf("var %s %s", temporary, typ)); err != nil {
				return err
			}
			if err := r.setList(r.handleForSet(ns), temporary, encoded); err != nil {
				return err
			}
		}
		if err := r.runWithID(ns, moveID, moveCell(name, temporary, typ)+" // "+valueHash, !isNew); err != nil {
			return err
		}
		return r.runWithID(ns, moveID+"-end", cell.Replacing("", temporary), false)
	}
	// With the context of Gather, once collects the skips and conflicts of all targets.
	return r.handleForSet(ns).WithID(once.ID).SetJSON(once.Gather(r.waitCtx), name, encoded)
}

// runWithID runs a cell of a magic with --id. isRepeated is true for a cell that has run before and
// whose source contains the hash of the value. A conflict of IDs then means that the value has
// changed.
func (r *run) runWithID(ns, id, source string, isRepeated bool) error {
	info, err := r.conn.Run(r.waitCtx, tasks.Task{ID: id, Namespace: ns, Source: source, Timeout: r.timeout})
	switch {
	case info == nil && isRepeated && errors.Is(err, tasks.ErrConflict):
		return r.once.Refuse(ns, err, tasks.ErrConflict)
	case info == nil:
		return err
	case info.State != tasks.Succeeded: // drop the failed task, because the next run needs its ID
		return errors.Join(r.explainTask(err, ns, source), r.conn.Drop(r.waitCtx, id))
	case isRepeated:
		r.once.Skip(ns, cmp.Or(info.RanAt, info.Finished))
	}
	r.showRemoved(ns, info)
	return nil
}

// emptyOldParts is removeOldParts for a %scatter with --id. It empties the lists, because SetJSON
// can have an ID, and Delete cannot.
func (r *run) emptyOldParts(id string, targets, engines []string, name string, isRepeated bool) error {
	others, err := r.othersWithVariable(targets, engines, name)
	if err != nil {
		return err
	}
	// Nobody reads these NamedSets, so the user gets no notice of a skipped set.
	silent := (&warning.NamedSets{ID: id, Variable: name}).Gather(r.waitCtx)
	return r.forEachTarget(others, func(i int) error {
		ns := r.conn.Namespace(others[i])
		restID := id + ".rest"
		hasRun, err := ns.HasRun(r.workCtx, restID+"="+name)
		if err != nil {
			return err
		}
		if isRepeated && !hasRun {
			return nil // the first run has not found this list, so a later cell has created it
		}
		return ns.WithID(restID).SetJSON(silent, name, []byte("[]"))
	})
}
