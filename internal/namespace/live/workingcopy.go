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
	spoilt  bool // a run has failed in it, so its variables can have half of a change
}

// RunKeeping is like Run, but can leave the changes in the engine, and then returns no delta. It
// does so on the vm, unless the run declares something. If it fails after its code has begun, the
// changes of the earlier runs are lost too, and all runs fail until Restore.
func (l *Loaded) RunKeeping(ctx context.Context, r ns.Run) (ns.RunResult, error) {
	l.keeps = true
	defer func() { l.keeps = false }()
	return l.Run(ctx, r)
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
		l.workingCopy.spoilt = true
		return ns.Delta{}, err
	}
	return t.delta, nil
}

// isIntact reports whether the engine still has all changes of the working copy, and would run on
// them.
func (d *workingCopy) isIntact(l *Loaded) bool {
	if d.spoilt || len(l.instances) == 0 || l.instances[0] != d.inst {
		return false
	}
	for name := range d.touched {
		if !sameItem(d.inst.vars[name].item, l.items[item.VarPrefix+name]) {
			return false
		}
	}
	return true
}

// dropWorkingCopy makes later runs decode the variables of the working copy again.
func (l *Loaded) dropWorkingCopy() {
	if d := l.workingCopy; d != nil {
		(&tx{inst: d.inst, touched: d.touched}).invalidateVars()
		l.workingCopy = nil
	}
}

// mayKeep reports whether the changes of a prepared run can stay in the engine. Yaegi can alias
// variables in a way that only decoding repairs. A declaration changes the items in any case.
func (l *Loaded) mayKeep(r ns.Run, units ...*unit) bool {
	_, hasEngine := l.items[item.EngineKey]
	usesVM := hasEngine && l.engine == ns.EngineVM
	wantsToKeep := l.keeps && !r.Discard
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

// instanceWithWorkingCopy is instanceFor for a run that must see the working copy. keeps reports
// whether the changes of this run can stay in the engine too.
func (l *Loaded) instanceWithWorkingCopy(keeps bool, units ...*unit) (*instance, error) {
	d := l.workingCopy
	if !d.isIntact(l) {
		return nil, errWorkingCopyDestroyed
	}
	if !keeps || !l.fits(d.inst, units) {
		return nil, ErrWorkingCopy
	}
	if err := d.inst.loadAll(units); err != nil {
		l.closeInstance(d.inst)
		return nil, errWorkingCopyDestroyed
	}
	return d.inst, nil
}

// keep adds the variables of a successful run to the working copy.
func (t *tx) keep() {
	if d := t.live.workingCopy; d != nil {
		maps.Copy(d.touched, t.touched)
	} else if len(t.touched) > 0 {
		t.live.workingCopy = &workingCopy{inst: t.inst, touched: t.touched}
	}
	if d := t.live.workingCopy; d != nil {
		t.live.opt.Storing.Gauge.Keep(d.forgetOutlines) // lets the worker free the tracker's records
	}
}

// forgetOutlines drops the tracker's records of the variables in the working copy.
// EncodeWorkingCopy then encodes these variables as a whole.
func (d *workingCopy) forgetOutlines() {
	for name := range d.touched {
		d.inst.tracker.Forget(name)
	}
}
