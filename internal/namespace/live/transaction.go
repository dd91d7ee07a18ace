package live

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"farm/internal/base/wire/changes"
	"farm/internal/engine/cell"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
	"farm/internal/value/codec"
)

// This file carries out a run, in tx.execute:
//
//  1. loadVars decodes the variables that the code can reach, unless the engine still has them.
//  2. runUnit runs the cell, and then each call.
//  3. encodeChanges encodes these variables again, and puts the changed ones into the delta.
//  4. commit applies the delta to the items.
//
// A unit is compiled code: the cell, or the call of a function.
//
// Nothing changes the items before the commit. So a failed run is undone by invalidating its
// variables, which makes the next run decode them again.
//
// Variables that share memory are encoded together. The item of the first, the owner, has the data,
// and the items of the others only name the owner.

// tx is one run: a cell, function calls, or both. It changes the namespace completely or
// not at all.
type tx struct {
	live    *Loaded
	inst    *instance
	run     ns.Run
	env     *cell.Env           // the declarations after the run
	touched map[string]cell.Var // variables that the run can have changed
	// undeclared has the old variable for each name that the cell would have declared again, if it
	// had not ended before the declaration. See redeclare.go.
	undeclared map[string]reflect.Value
	// hasOldVars means that the old values of redeclared variables were decoded into memory of the
	// unit, which the unit's next run overwrites.
	hasOldVars  bool
	delta       ns.Delta
	overwrites  []overwrite // patches that change their items in place when the run commits
	submissions *submissions
	unfit       []string // variables that the code cannot reach, and whose values do not fit their new types
	warnings    string   // about those variables; printed if the run commits

	skipsEncoding   bool // the changes can stay in the engine as a working copy, without being encoded
	literalsChanged bool // the delta adds or removes function literals
	broken          bool // the engine instance must not be used again
	unitFailed      bool // a unit failed before its end
}

// execute runs the cell main and then the calls, and commits the changes. Each of the two units can
// be nil.
func (t *tx) execute(ctx context.Context, main, call *unit) (ns.RunResult, error) {
	began := time.Now()
	var res ns.RunResult
	if err := t.live.importedNamespaces.loadVars(); err != nil {
		return res, err
	}
	if main != nil {
		if err := t.runCell(ctx, main, call != nil, &res); err != nil {
			return res, err
		}
	}
	if call != nil {
		var err error
		if outs := valueResults(call); t.run.Fold && len(outs) == 1 {
			res.ResultType = plainType(outs[0])
		}
		if err = t.callEach(ctx, call, began, &res); err != nil {
			return res, err
		}
	}
	// An invalid submission fails the run, also if only one call has failed with it, or if the code
	// has recovered from its panic.
	if err := t.submissions.firstError(); err != nil {
		return res, err
	}
	if err := t.addImportedChanges(&res); err != nil || t.run.Discard {
		return res, err
	}
	// A String method can change variables, and only decoding their items can undo that.
	if t.skipsEncoding && !t.displayCallsString(main, &res) {
		t.addToWorkingCopy()
		return res, nil
	}
	if err := t.store(main, call); err != nil {
		return res, err
	}
	t.reportOldVars(main)
	if t.warnings != "" {
		fmt.Fprint(t.live.opt.Stderr, t.warnings)
	}
	res.Delta = t.delta
	return res, nil
}

// runCell runs the statements of a cell, and puts its value into res. The cell may exit with the
// code 0, unless calls must follow it.
func (t *tx) runCell(ctx context.Context, main *unit, callsFollow bool, res *ns.RunResult) error {
	input := 0
	if callsFollow {
		input = noInput // only the calls have checkpoints
	}
	err := t.runUnit(ctx, main, input, nil)
	exitedEarly := errors.Is(err, errExited) && !callsFollow
	if err != nil && !exitedEarly {
		return exitError(err)
	}
	t.keepUndeclared(main, callsFollow)
	if exitedEarly { // the cell has no value
		return nil
	}
	return t.setResult(ctx, main, res)
}

// store encodes and commits the changes of the units, together with the working copy.
func (t *tx) store(units ...*unit) error {
	if wc := t.live.workingCopy; wc != nil {
		maps.Copy(t.touched, wc.touched)
	}
	if err := t.encodeChanges(); err != nil {
		return err
	}
	if err := t.commit(units...); err != nil {
		t.invalidateVars() // the tracker assumes that the items were patched, which has not happened
		return err
	}
	t.live.workingCopy = nil
	return nil
}

// addImportedChanges adds the changes of the imported namespaces to a result. They cannot be told
// apart by input, so one failed call fails the whole run.
func (t *tx) addImportedChanges(res *ns.RunResult) (err error) {
	res.Imported, err = t.live.importedNamespaces.changes()
	if len(res.Imported) == 0 {
		return err
	}
	for i, r := range res.Results {
		if r.Error != "" {
			return &ns.CallError{Func: t.run.Call, Input: i, Err: errors.New(r.Error)}
		}
	}
	return nil
}

// runUnit brings the variables of a unit up to date, calls setArgs unless it is nil, and
// runs the unit once. input selects its checkpoint.
func (t *tx) runUnit(ctx context.Context, u *unit, input int, setArgs func() error) error {
	if err := t.loadVars(u); err != nil {
		return err
	}
	if err := t.checkOldForms(u); err != nil {
		return err
	}
	t.live.opt.Storing.Gauge.BeforeRunning()
	for _, v := range u.Out {
		t.inst.vars[v.Name].clear()
	}
	if setArgs != nil {
		if err := setArgs(); err != nil {
			return err
		}
	}
	t.submissions.setScope(checkpointScope{tx: t, ctx: ctx, input: input, submitted: t.submissions.count(), yaegi: t.live.engine == ns.EngineYaegi})
	status := t.inst.eng.Run(ctx, u.Unit, &t.run.Task, t.submissions)
	t.submissions.setScope(checkpointScope{})
	// An invalid submission makes the code panic. Report its error instead, unless the code has
	// exited.
	if submitErr := t.submissions.firstError(); submitErr != nil && ctx.Err() == nil {
		if _, exited := errors.AsType[*ns.ExitError](status.err); !exited && !errors.Is(status.err, errExited) {
			status.err = submitErr
		}
	}
	if t.submissions.waits.Load() && ctx.Err() == nil { // it has called Wait with a false condition
		status.err = ns.ErrWait
	}
	if status.err == nil || errors.Is(status.err, errExited) {
		t.env = u.Env
	}
	t.broken = t.broken || status.broken
	t.unitFailed = t.unitFailed || status.err != nil
	t.live.spent = t.live.spent || status.spent
	return status.err
}

// exitError returns err, but an ExitError in place of errExited. It is for places where even an
// exit with the code 0 is a failure, because work remains.
func exitError(err error) error {
	if errors.Is(err, errExited) {
		return &ns.ExitError{}
	}
	return err
}

// loadVars decodes the variables that a unit can access, unless the engine holds their
// current values.
func (t *tx) loadVars(u *unit) error {
	neededOld, err := t.prepareOldVars(u)
	if err != nil {
		return err
	}
	for _, v := range u.Vars {
		if _, isLoaded := t.touched[v.Name]; isLoaded && !u.newVars[v.Name] {
			continue
		}
		if u.bystanders[v.Name] && slices.Contains(t.unfit, v.Name) { // see retype.go
			continue
		}
		variable := t.inst.vars[v.Name]
		if variable == nil {
			return bug("variable %s is not loaded", v.Name)
		}
		t.touched[v.Name] = v
		// A new variable starts as zero. If it replaces an old one that is still in use, the stored
		// value goes into a separate variable in u.oldVars.
		if u.newVars[v.Name] {
			t.inst.tracker.Forget(v.Name)
			variable.clear()
			if !neededOld[v.Name] {
				continue
			}
			variable = t.inst.vars[u.oldVars[v.Name].Name]
		}
		stored := t.live.items[item.VarPrefix+v.Name]
		if sameItem(variable.item, stored) {
			// The item can be an equal one of an earlier namespace, which must not stay in memory.
			t.inst.tracker.Rebase(v.Name, variable.item, stored)
			variable.item = stored
		} else if err := t.decode(v.Name, u); err != nil {
			return err
		}
	}
	return nil
}

// sameItem reports whether two items are equal. Identical memory is the fast case.
func sameItem(a, b []byte) bool {
	return a != nil && len(a) == len(b) && (&a[0] == &b[0] || bytes.Equal(a, b))
}

// decode sets the variable name, and all variables that share memory with it, from their
// item.
func (t *tx) decode(name string, u *unit) error {
	names, err := t.live.sharingVars(name)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return bug("no item of variable %s", name)
	}
	owner, err := item.ParseVar(names[0], t.live.items[item.VarPrefix+names[0]])
	if err != nil {
		return err
	}
	roots := make([]codec.Root, len(names))
	for i, sharer := range names {
		target := u.decodeTarget(sharer)
		variable := t.inst.vars[target.Name]
		if variable == nil || target.Type == nil {
			return bug("variable %s is not loaded", sharer)
		}
		variable.clear()
		t.inst.tracker.Forget(sharer)
		roots[i] = codec.Root{Name: sharer, Type: target.Type, Value: variable.value}
	}
	t.live.opt.Storing.Gauge.BeforeLoading(len(owner.Data))
	coder := t.codec(u.Env, t.live.lim.variable)
	// A stored function that uses a redeclared variable must keep the old variable.
	if engine, ok := coder.Engine.(*vmEngine); ok && len(u.Recaptured) > 0 {
		coder.Engine = recapturer{vmEngine: engine, unit: u, inst: t.inst}
	}
	began := time.Now()
	// The tracker records what it decodes, so that the next encoding can be a patch of the item.
	// Bypass the tracker where no such patch is possible.
	decode := t.inst.tracker.Decode
	isRedeclared := func(sharer string) bool { return u.decodeTarget(sharer).Name != sharer }
	changesCode := len(u.Recaptured)+len(u.TypeChanges) > 0
	if changesCode || slices.ContainsFunc(names, isRedeclared) || t.run.Discard {
		decode = codec.Codec.Decode
	}
	if err := decode(coder, owner.Data, roots); err != nil {
		return t.handleUnfit(names, u, fmt.Errorf("%w: value of %s: %w", ns.ErrCorrupt, strings.Join(names, ", "), err))
	}
	t.live.opt.Storing.Notes.Decoded(names[0], len(owner.Data), began)
	for _, sharer := range names {
		t.inst.vars[u.decodeTarget(sharer).Name].item = t.live.items[item.VarPrefix+sharer]
	}
	return nil
}

// codec returns a codec for values of the namespace env.
func (t *tx) codec(env *cell.Env, maxBytes int) codec.Codec {
	return codec.Codec{Limits: codec.Limits{MaxBytes: maxBytes}, Engine: t.inst.eng.Codec(env), Host: t.inst.eng.Host()}
}

// limitError converts a *codec.LimitError into the error for users, and returns other errors
// unchanged.
func limitError(what string, err error) error {
	if e, ok := errors.AsType[*codec.LimitError](err); ok {
		if e.What == "MaxNodes" {
			what += ", counted in pointers, slices, maps and interfaces"
		}
		return &ns.LimitError{What: what, Limit: int64(e.Limit), Got: int64(e.Got)}
	}
	return err
}

// adviseOnSize is limitError for variables. It adds advice, because the spare capacity that append
// leaves can take a short list over the limit.
func adviseOnSize(err error) error {
	refusal := limitError("value of a variable", err)
	if e, ok := errors.AsType[*codec.LimitError](err); ok && e.What == "MaxBytes" {
		return fmt.Errorf("%w: divide the data among more variables or namespaces; a slice counts with its capacity, which slices.Clip reduces", refusal)
	}
	return refusal
}

// rootOf returns a variable that the run can have changed, for the codec.
func (t *tx) rootOf(name string) codec.Root {
	place, ok := t.undeclared[name]
	if !ok {
		place = t.inst.vars[name].value
	}
	return codec.Root{Name: name, Type: t.touched[name].Type, Value: place}
}

// touchedRoots returns the variables that the run can have changed, sorted by name.
func (t *tx) touchedRoots() []codec.Root {
	roots := make([]codec.Root, 0, len(t.touched))
	for name := range t.touched {
		if _, exists := t.env.Vars[name]; exists {
			roots = append(roots, t.rootOf(name))
		}
	}
	slices.SortFunc(roots, func(a, b codec.Root) int { return strings.Compare(a.Name, b.Name) })
	return roots
}

// encodeChanges adds the variables that the run has changed to the delta.
func (t *tx) encodeChanges() error {
	roots := t.touchedRoots()
	if len(roots) == 0 {
		return nil
	}
	t.live.opt.Storing.Gauge.BeforeStoring()
	// The first call of Aliased only clears its flag, so that the second reports on this encoding.
	t.inst.eng.Aliased()
	if err := t.inst.tracker.Encode(t.codec(t.env, t.live.lim.variable), roots, t.storeEncoded); err != nil {
		return adviseOnSize(err)
	}
	t.addLiterals()
	// In these cases the memory differs from the encoded value, so decode it before the next use.
	if t.inst.eng.Aliased() || t.hasOldVars {
		t.invalidateVars()
	}
	return nil
}

// storeEncoded stores variables that were encoded together, and returns the item of their owner. It
// is the callback of track.Tracker.Encode: if the patch is not empty, encoded has the earlier data,
// and storeEncoded applies the patch.
func (t *tx) storeEncoded(encoded codec.Unit, patch changes.Patch) []byte {
	t.addRecaptured(encoded.Decls)
	owner, shares := encoded.Names[0], encoded.Names[1:]
	for _, n := range shares {
		t.storeVar(n, item.Var{Owner: owner}, nil)
	}
	return t.storeVar(owner, item.Var{Shares: shares, Data: encoded.Data, Funcs: encoded.Decls}, patch)
}

// storeVar returns the item of a variable with a patch applied to its data. It adds a changed item
// to the delta.
func (t *tx) storeVar(name string, v item.Var, patch changes.Patch) []byte {
	v.Type = t.touched[name].Expr
	key := item.VarPrefix + name
	stored := t.live.items[key]
	// With a patch, v still has the earlier data. If v then equals the stored item, the patch alone
	// describes the change, so the worker can get it through Loaded.Patches.
	if !v.EncodesTo(stored) {
		stored = v.Encode()
		t.put(key, stored)
	} else if len(patch) > 0 {
		if t.live.patches == nil {
			t.live.patches = map[string]changes.Patch{}
		}
		t.live.patches[key] = patch
	}
	if len(patch) > 0 {
		patch.Shift(len(stored) - len(v.Data)) // its offsets must count from the start of the item
		stored = t.applyPatch(name, stored, patch)
		t.put(key, stored)
	}
	t.inst.vars[name].item = stored
	return stored
}

// addLiterals adds declarations for the function literals that variables now hold.
func (t *tx) addLiterals() {
	for name, lit := range t.inst.eng.Literals() {
		key := item.DeclPrefix + name
		if t.live.items[key] != nil {
			continue
		}
		d := lit.Decl()
		t.put(key, item.Decl{Kind: byte(d.Kind), Source: d.Source}.Encode())
		for n, path := range lit.Imports {
			t.put(item.ImportPrefix+n, item.Import(path))
		}
		t.literalsChanged = true
	}
}

// removeUnusedLiterals removes the declarations of function literals that no variable
// holds.
func (t *tx) removeUnusedLiterals() error {
	if !t.literalsChanged && !slices.ContainsFunc(t.env.Decls, func(d *cell.Decl) bool { return cell.IsLiteral(d.Key) }) {
		return nil
	}
	unused, err := ns.UnusedLiterals(t.live.items, t.delta)
	if err != nil || len(unused) == 0 {
		return err
	}
	t.delta.Delete = append(t.delta.Delete, unused...)
	t.literalsChanged = true
	return nil
}

// checkDeclLimit returns an error if the function literals exceed the limit of
// declarations.
func (t *tx) checkDeclLimit() error {
	if !t.literalsChanged {
		return nil
	}
	count := 0
	for key := range t.live.items {
		if strings.HasPrefix(key, item.DeclPrefix) {
			count++
		}
	}
	for key := range t.delta.Put {
		if strings.HasPrefix(key, item.DeclPrefix) && t.live.items[key] == nil {
			count++
		}
	}
	for _, key := range t.delta.Delete {
		if strings.HasPrefix(key, item.DeclPrefix) && t.live.items[key] != nil {
			count--
		}
	}
	if lim := t.live.lim.Decls; count > lim {
		return &ns.LimitError{What: "declarations, with function literals in variables", Limit: int64(lim), Got: int64(count)}
	}
	return nil
}

// put adds an item to the delta.
func (t *tx) put(key string, b []byte) {
	if t.delta.Put == nil {
		t.delta.Put = map[string][]byte{}
	}
	t.delta.Put[key] = b
}

// finishDelta removes unused function literals, and checks the limits of the delta.
func (t *tx) finishDelta() error {
	if err := t.removeUnusedLiterals(); err != nil {
		return err
	}
	slices.Sort(t.delta.Delete)
	t.delta.Delete = slices.Compact(t.delta.Delete)
	if err := t.checkDeclLimit(); err != nil {
		return err
	}
	if n, lim := t.delta.Size(), t.live.lim.changes; n > lim {
		return &ns.LimitError{What: "delta", Limit: int64(lim), Got: int64(n)}
	}
	return nil
}

// commit adds the changed declarations of the units to the delta, and applies the delta to the live
// namespace. A unit can be nil.
func (t *tx) commit(units ...*unit) error {
	for _, u := range units {
		if u == nil {
			continue
		}
		for k, b := range u.declDelta.Put {
			t.put(k, b)
		}
		t.delta.Delete = append(t.delta.Delete, u.declDelta.Delete...)
		t.literalsChanged = t.literalsChanged || u.changesLiterals()
	}
	if _, hasEngine := t.live.items[item.EngineKey]; !hasEngine {
		t.put(item.EngineKey, item.Engine(t.live.engine))
	}
	if err := t.finishDelta(); err != nil {
		return err
	}
	t.overwriteItems()
	t.live.apply(t.delta)
	if t.literalsChanged { // env does not contain the changed literals
		t.live.env = nil
		return nil
	}
	t.live.env = t.env
	if len(t.live.envs) <= maxEnvs {
		t.live.envs[t.live.fingerprint] = t.env
	}
	return nil
}

// invalidateVars makes the next run decode all variables that this run can have changed.
func (t *tx) invalidateVars() {
	for n := range t.touched {
		t.invalidate(n)
	}
}

func (t *tx) invalidate(name string) {
	t.inst.vars[name].item = nil
	t.inst.tracker.Forget(name)
}

// invalidateChanged is like invalidateVars, but spares the large variables that certainly equal
// their items.
func (t *tx) invalidateChanged() {
	var unchanged []string
	if !t.mayStillRun() && !t.hasOldVars {
		unchanged = t.inst.tracker.Unchanged(t.codec(t.env, t.live.lim.variable), t.touchedRoots())
	}
	for n := range t.touched {
		if !slices.Contains(unchanged, n) || !sameItem(t.inst.vars[n].item, t.live.items[item.VarPrefix+n]) {
			t.invalidate(n)
		}
	}
}

// mayStillRun reports whether code of the run can still access its variables.
func (t *tx) mayStillRun() bool { return t.broken || t.live.spent || t.inst.eng.Broken() }

// releaseInvalid drops the values that no later run will use, so that they do not take its memory.
// Arrays stay, because zeros take as much, and an opaque value such as a big.Int can refer to them.
func (t *tx) releaseInvalid() {
	if t.mayStillRun() {
		return
	}
	for n := range t.touched {
		if v := t.inst.vars[n]; v.item == nil && v.value.Kind() != reflect.Array {
			v.clear()
		}
	}
}

// rerunCell restores the variables after a failed call, so that the remaining calls can
// continue. It runs the cell again, in a new engine instance if the old one is broken.
// Tasks that the cell submits again are ignored.
func (t *tx) rerunCell(ctx context.Context) error {
	l := t.live
	t.invalidateVars()
	if t.broken {
		l.closeInstance(t.inst)
	}
	main, call, err := l.compile(t.run)
	if err != nil {
		return err
	}
	if len(l.importedNamespaces.used) == 0 { // imported namespaces must stay in their instance
		inst, err := l.instanceFor(main, call)
		if err != nil {
			return err
		}
		t.inst = inst
	}
	t.broken, t.unitFailed = false, false
	t.touched = map[string]cell.Var{}
	if main == nil {
		return nil
	}
	submitted := t.submissions.count()
	defer t.submissions.truncate(submitted)
	return t.runUnit(ctx, main, noInput, nil)
}

// encodeCallResults encodes the results of a call, without its error. Several results become one
// JSON array.
func (t *tx) encodeCallResults(ctx context.Context, outs []cell.Var) (out ns.CallResult, err error) {
	all := result{isExact: true}
	var list []json.RawMessage
	for _, v := range outs {
		r, err := t.encodeCallResult(ctx, v)
		if err != nil {
			return ns.CallResult{}, err
		}
		if out.Missing == "" {
			out.Missing = cmp.Or(r.whyNoJSON, t.droppedField(v, &r))
		}
		list = append(list, r.json)
		r.isExact = r.isExact && all.isExact
		all = r
	}
	if len(outs) > 1 {
		all = t.joinResults(outs, list, all.isExact)
	}
	out.JSON = all.json
	if !t.run.Fold {
		out.Exact = t.exactForm(&all)
	} else if !all.isExact {
		out.Encoded = all.encoded
	}
	return out, nil
}

// valueResults returns the results of a function without a final error.
func valueResults(u *unit) []cell.Var {
	if n := len(u.Out); n > 0 && isError(u.Out[n-1]) {
		return u.Out[:n-1]
	}
	return u.Out
}

func isError(v cell.Var) bool { return v.Expr == "error" }
