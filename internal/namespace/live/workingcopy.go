package live

import (
	"context"
	"errors"
	"maps"
	"slices"

	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
	"farm/internal/work/nsimport"
)

// A run usually ends by encoding the variables that it could reach. RunKeeping leaves them in the
// engine instead, as a working copy, which the error messages call a draft. Several such runs are
// like one long cell, which ends with EncodeWorkingCopy.
//
// Each variable of the working copy still points to its old item, so that no later run decodes it
// again. Whatever breaks that link, or closes the instance, destroys the working copy. Such code
// need not know about working copies, because isIntact detects the damage before each use.

// ErrWorkingCopy is the error of a run that needs EncodeWorkingCopy first. No code has run.
var ErrWorkingCopy = errors.New("namespace/live: the run needs the draft encoded")

var errWorkingCopyDestroyed = errors.New("namespace/live: the draft is destroyed")

// workingCopy has the variables whose values in an instance can differ from their items.
type workingCopy struct {
	inst    *instance
	touched map[string]cell.Var
	damaged bool // a run has failed in it, so its variables can have half of a change
}

// RunKeeping is like Run, but can leave the changes in the engine, and then returns no delta. It
// does so on the vm, unless the run declares something or imports namespaces. If it fails after its
// code has begun, the changes of the earlier runs are lost too, and all runs fail until Restore.
func (l *Loaded) RunKeeping(ctx context.Context, run ns.Run) (ns.RunResult, error) {
	l.inRunKeeping = true
	defer func() { l.inRunKeeping = false }()
	return l.Run(ctx, run)
}

// HasWorkingCopy reports whether the items lack changes of RunKeeping.
func (l *Loaded) HasWorkingCopy() bool { return l.workingCopy != nil }

// EncodeWorkingCopy applies the changes that RunKeeping has left in the engine to the items, and
// returns them. Patches works as after Run.
func (l *Loaded) EncodeWorkingCopy() (ns.Delta, error) {
	l.condition, l.patches = nsimport.Condition{}, nil
	if l.workingCopy == nil {
		return ns.Delta{}, nil
	}
	if err := l.resolveEnv(); err != nil {
		return ns.Delta{}, err
	}
	if !l.workingCopy.isIntact(l) {
		return ns.Delta{}, errWorkingCopyDestroyed
	}
	t := &tx{live: l, inst: l.workingCopy.inst, touched: map[string]cell.Var{}, env: l.env}
	if err := t.store(); err != nil {
		l.workingCopy.damaged = true
		return ns.Delta{}, err
	}
	return t.delta, nil
}

// isIntact reports whether the engine still has all changes of the working copy, and would run on
// them.
func (w *workingCopy) isIntact(l *Loaded) bool {
	isLastUsed := len(l.instances) > 0 && l.instances[0] == w.inst
	if w.damaged || !isLastUsed {
		return false
	}
	for name := range w.touched {
		if !sameItem(w.inst.vars[name].item, l.items[item.VarPrefix+name]) {
			return false
		}
	}
	return true
}

// dropWorkingCopy makes later runs decode the variables of the working copy again.
func (l *Loaded) dropWorkingCopy() {
	if wc := l.workingCopy; wc != nil {
		t := &tx{inst: wc.inst, touched: wc.touched}
		t.invalidateVars()
		l.workingCopy = nil
	}
}

// maySkipEncoding reports whether the changes of a prepared run can stay in the engine. That needs
// RunKeeping and the vm, because yaegi can alias variables in a way that only decoding repairs. The
// run must not import namespaces or discard its changes. Nor may it declare something, because a
// declaration changes the items in any case.
func (l *Loaded) maySkipEncoding(run ns.Run, units ...*unit) bool {
	_, hasEngine := l.items[item.EngineKey] // otherwise the run must store the name of the engine
	usesVM := hasEngine && l.engine == ns.EngineVM
	wantsToKeep := l.inRunKeeping && !run.Discard
	if !wantsToKeep || !usesVM || len(l.importedNamespaces.byName) > 0 {
		return false
	}
	return !slices.ContainsFunc(units, (*unit).changesDeclarations)
}

// changesDeclarations reports whether the unit, which can be nil, does more than run statements.
func (u *unit) changesDeclarations() bool {
	if u == nil {
		return false
	}
	retypes := len(u.Recaptured)+len(u.TypeChanges)+len(u.DerivedTypes) > 0
	return retypes || len(u.newVars) > 0 || !u.declDelta.Empty()
}

// instanceWithWorkingCopy is instanceFor for a run that must see the working copy. skipsEncoding
// tells whether the changes of this run can stay in the engine too.
func (l *Loaded) instanceWithWorkingCopy(skipsEncoding bool, units ...*unit) (*instance, error) {
	wc := l.workingCopy
	if !wc.isIntact(l) {
		return nil, errWorkingCopyDestroyed
	}
	if !skipsEncoding || !l.fits(wc.inst, units) {
		return nil, ErrWorkingCopy
	}
	if err := wc.inst.loadAll(units); err != nil {
		l.closeInstance(wc.inst)
		return nil, errWorkingCopyDestroyed
	}
	return wc.inst, nil
}

// addToWorkingCopy adds the variables of a successful run to the working copy.
func (t *tx) addToWorkingCopy() {
	if wc := t.live.workingCopy; wc != nil {
		maps.Copy(wc.touched, t.touched)
	} else if len(t.touched) > 0 {
		t.live.workingCopy = &workingCopy{inst: t.inst, touched: t.touched}
	}
	if wc := t.live.workingCopy; wc != nil {
		t.live.opt.Storing.Gauge.Keep(wc.dropTrackerRecords) // lets the worker free the tracker's records
	}
}

// dropTrackerRecords drops the tracker's records of the variables in the working copy.
// EncodeWorkingCopy then encodes these variables as a whole.
func (w *workingCopy) dropTrackerRecords() {
	for name := range w.touched {
		w.inst.tracker.Forget(name)
	}
}
