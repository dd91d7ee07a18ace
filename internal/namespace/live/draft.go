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
// engine instead, as a draft. Several such runs are like one long cell, which ends with EncodeDraft.
//
// Each variable of the draft still points to its old item, so that no later run decodes it again.
// Whatever breaks that link, or closes the instance, destroys the draft. Such code need not know about
// drafts, because isIntact detects the damage before each use.

// ErrDraft is the error of a run that needs EncodeDraft first. No code has run.
var ErrDraft = errors.New("namespace/live: the run needs the draft encoded")

var errDraftDestroyed = errors.New("namespace/live: the draft is destroyed")

// draft has the variables whose values in an instance can differ from their items.
type draft struct {
	inst    *instance
	touched map[string]cell.Var
	spoilt  bool // a run has failed in it
}

// RunKeeping is like Run, but can leave the changes in the engine, and then returns no delta. It
// does so on the vm, unless the run declares something. If it fails after its code has begun, the
// changes of the earlier runs are lost too, and all runs fail until Restore.
func (l *Loaded) RunKeeping(ctx context.Context, r ns.Run) (ns.RunResult, error) {
	l.keeps = true
	defer func() { l.keeps = false }()
	return l.Run(ctx, r)
}

// HasDraft reports whether the items lack changes of RunKeeping.
func (l *Loaded) HasDraft() bool { return l.draft != nil }

// EncodeDraft applies the changes that RunKeeping has left in the engine to the items, and returns
// them. Patches works as after Run.
func (l *Loaded) EncodeDraft() (ns.Delta, error) {
	l.condition, l.patches = nsimport.Condition{}, nil
	if l.draft == nil {
		return ns.Delta{}, nil
	}
	if err := l.resolveEnv(); err != nil {
		return ns.Delta{}, err
	}
	if !l.draft.isIntact(l) {
		return ns.Delta{}, errDraftDestroyed
	}
	t := &tx{live: l, inst: l.draft.inst, touched: map[string]cell.Var{}, env: l.env}
	if err := t.store(); err != nil {
		l.draft.spoilt = true
		return ns.Delta{}, err
	}
	return t.delta, nil
}

// isIntact reports whether the engine still has all changes of the draft, and would run on them.
func (d *draft) isIntact(l *Loaded) bool {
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

// dropDraft makes later runs decode the variables of the draft again.
func (l *Loaded) dropDraft() {
	if d := l.draft; d != nil {
		(&tx{inst: d.inst, touched: d.touched}).invalidateVars()
		l.draft = nil
	}
}

// mayKeep reports whether the changes of a prepared run can stay in the engine. Yaegi can alias
// variables in a way that only decoding repairs. A declaration changes the items in any case.
func (l *Loaded) mayKeep(r ns.Run, units ...*unit) bool {
	_, hasEngine := l.items[item.EngineKey]
	usesVM := hasEngine && l.engine == ns.EngineVM
	wantsToKeep := l.keeps && !r.Discard
	if !wantsToKeep || !usesVM || len(l.guests.byName) > 0 {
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

// instanceWithDraft is instanceFor for a run that must see the draft. keeps is the result of mayKeep.
func (l *Loaded) instanceWithDraft(keeps bool, units ...*unit) (*instance, error) {
	d := l.draft
	if !d.isIntact(l) {
		return nil, errDraftDestroyed
	}
	if !keeps || !l.fits(d.inst, units) {
		return nil, ErrDraft
	}
	if err := d.inst.loadAll(units); err != nil {
		l.closeInstance(d.inst)
		return nil, errDraftDestroyed
	}
	return d.inst, nil
}

// keep adds the variables of a successful run to the draft.
func (t *tx) keep() {
	if d := t.live.draft; d != nil {
		maps.Copy(d.touched, t.touched)
	} else if len(t.touched) > 0 {
		t.live.draft = &draft{inst: t.inst, touched: t.touched}
	}
	if d := t.live.draft; d != nil {
		t.live.opt.Storing.Gauge.Keep(d.forgetOutlines)
	}
}

// forgetOutlines makes EncodeDraft encode the variables of the draft as a whole.
func (d *draft) forgetOutlines() {
	for name := range d.touched {
		d.inst.tracker.Forget(name)
	}
}
