package live

import (
	"bytes"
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

// tx is one run: a cell, function calls, or both. It changes the namespace completely or
// not at all.
type tx struct {
	live    *Loaded
	inst    *instance
	run     ns.Run
	env     *cell.Env           // the declarations after the run
	touched map[string]cell.Var // variables that the run can have changed
	// The old variables of names that the cell would have declared again, if it had not ended
	// earlier.
	undeclared map[string]reflect.Value
	// moved means that the old values of redeclared variables were decoded into memory of the unit,
	// which the unit's next run overwrites.
	moved       bool
	delta       ns.Delta
	overwrites  []overwrite // patches that change their items in place when the run commits
	submissions *submissions
	unfit       []string // variables that the code cannot reach, and whose values do not fit their new types
	warnings    string   // about those variables; printed if the run commits

	keeps    bool // the changes can stay in the engine as a working copy, without being encoded
	literals bool // the delta adds or removes function literals
	broken   bool // the engine instance must not be used again
	failed   bool // a unit failed before its end
}

// do runs the cell main and then the calls, and commits the changes. Each of the two units can be
// nil.
func (t *tx) do(ctx context.Context, main, call *unit) (ns.RunResult, error) {
	began := time.Now()
	var res ns.RunResult
	if err := t.live.importedNamespaces.loadVars(); err != nil {
		return res, err
	}
	if main != nil {
		input := 0
		if call != nil {
			input = noInput // only the calls have checkpoints
		}
		err := t.runUnit(ctx, main, input, nil)
		exited := errors.Is(err, errExited)
		if exited && call == nil {
			err = nil
		}
		if err != nil {
			return res, exitError(err)
		}
		t.keepUndeclared(main, call != nil)
		if !exited {
			if err := t.setResult(ctx, main, &res); err != nil {
				return res, err
			}
		}
	}
	if call != nil {
		var err error
		if outs := valueResults(call); t.run.Fold && len(outs) == 1 {
			res.ResultType = plainType(outs[0])
		}
		if res.Results, err = t.callEach(ctx, call, began); err != nil {
			return res, err
		}
	}
	if err := t.submissions.firstError(); err != nil { // from a call that failed alone, or from a panic that the code recovered
		return res, err
	}
	if err := t.addImported(&res); err != nil || t.run.Discard {
		return res, err
	}
	if t.keeps && !t.showsTexts(main, &res) { // only decoding can undo what a method String changes
		t.keep()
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

// store encodes and commits the changes of the units, together with the working copy.
func (t *tx) store(units ...*unit) error {
	if d := t.live.workingCopy; d != nil {
		maps.Copy(t.touched, d.touched)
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

// addImported adds the changes of the imported namespaces to a result. They cannot be told apart by
// input, so one failed call fails the whole run.
func (t *tx) addImported(res *ns.RunResult) (err error) {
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

// runUnit brings the variables of a unit up to date, calls args to set the parameters, and
// runs the unit once. input selects its checkpoint.
func (t *tx) runUnit(ctx context.Context, u *unit, input int, args func() error) error {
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
	if args != nil {
		if err := args(); err != nil {
			return err
		}
	}
	t.submissions.setScope(checkpointScope{t, ctx, input, t.submissions.mark(), t.live.engine == ns.EngineYaegi})
	end := t.inst.eng.Run(ctx, u.Unit, &t.run.Task, t.submissions)
	t.submissions.setScope(checkpointScope{})
	// An invalid submission makes the code panic. Report its error instead, unless the code has
	// exited.
	if e := t.submissions.firstError(); e != nil && ctx.Err() == nil {
		if _, exited := errors.AsType[*ns.ExitError](end.err); !exited && !errors.Is(end.err, errExited) {
			end.err = e
		}
	}
	if t.submissions.waits.Load() && ctx.Err() == nil {
		end.err = ns.ErrWait
	}
	if end.err == nil || errors.Is(end.err, errExited) {
		t.env = u.Env
	}
	t.broken, t.failed = t.broken || end.broken, t.failed || end.err != nil
	t.live.spent = t.live.spent || end.spent
	return end.err
}

// exitError returns err. It replaces errExited by an ExitError, for runs that had to
// continue after the code.
func exitError(err error) error {
	if errors.Is(err, errExited) {
		return &ns.ExitError{}
	}
	return err
}

// loadVars decodes the variables that a unit can access, unless the engine holds their
// current values.
func (t *tx) loadVars(u *unit) error {
	needed, err := t.prepareOldVars(u)
	if err != nil {
		return err
	}
	for _, v := range u.Vars {
		if _, again := t.touched[v.Name]; again && !u.newVars[v.Name] {
			continue
		}
		if u.bystanders[v.Name] && slices.Contains(t.unfit, v.Name) {
			continue
		}
		s := t.inst.vars[v.Name]
		if s == nil {
			return bug("variable %s is not loaded", v.Name)
		}
		t.touched[v.Name] = v
		// A new variable starts as zero. If it replaces an old one that is still in use, the stored
		// value goes into the separate variable u.old.
		if u.newVars[v.Name] {
			t.inst.tracker.Forget(v.Name)
			s.clear()
			if !needed[v.Name] {
				continue
			}
			s = t.inst.vars[u.old[v.Name].Name]
		}
		if b := t.live.items[item.VarPrefix+v.Name]; !sameItem(s.item, b) {
			if err := t.decode(v.Name, u); err != nil {
				return err
			}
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
	for i, n := range names {
		v := u.storage(n)
		s := t.inst.vars[v.Name]
		if s == nil || v.Type == nil {
			return bug("variable %s is not loaded", n)
		}
		s.clear()
		t.inst.tracker.Forget(n)
		roots[i] = codec.Root{Name: n, Type: v.Type, Value: s.v}
	}
	t.live.opt.Storing.Gauge.BeforeLoading(len(owner.Data))
	coder := t.codec(u.Env, t.live.lim.variable)
	// A stored function that uses a redeclared variable must keep the old variable.
	if m, ok := coder.Engine.(*vmEngine); ok && len(u.Recaptured) > 0 {
		coder.Engine = recapturer{m, u, t.inst}
	}
	began := time.Now()
	decode := t.inst.tracker.Decode
	isRedeclared := func(n string) bool { return u.storage(n).Name != n }
	changesCode := len(u.Recaptured)+len(u.TypeChanges) > 0
	if changesCode || slices.ContainsFunc(names, isRedeclared) || t.run.Discard { // no later encoding can be a patch of this item, so the tracker is not needed
		decode = codec.Codec.Decode
	}
	if err := decode(coder, owner.Data, roots); err != nil {
		return t.resetUnfit(names, u, fmt.Errorf("%w: value of %s: %w", ns.ErrCorrupt, strings.Join(names, ", "), err))
	}
	t.live.opt.Storing.Notes.Decoded(names[0], len(owner.Data), began)
	for _, n := range names {
		t.inst.vars[u.storage(n).Name].item = t.live.items[item.VarPrefix+n]
	}
	return nil
}

// codec returns a codec for values of the namespace env.
func (t *tx) codec(env *cell.Env, maxBytes int) codec.Codec {
	return codec.Codec{Limits: codec.Limits{MaxBytes: maxBytes}, Engine: t.inst.eng.Codec(env), Host: t.inst.eng.Host()}
}

func limitError(what string, err error) error {
	if e, ok := errors.AsType[*codec.LimitError](err); ok {
		if e.What == "MaxNodes" {
			what += ", counted in pointers, slices, maps and interfaces"
		}
		return &ns.LimitError{What: what, Limit: int64(e.Limit), Got: int64(e.Got)}
	}
	return err
}

// adviseOnSize is limitError for variables. append leaves spare capacity, so a list can exceed the
// limit with fewer elements.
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
		place = t.inst.vars[name].v
	}
	return codec.Root{Name: name, Type: t.touched[name].Type, Value: place}
}

// touchedRoots returns the variables that the run can have changed, sorted by name.
func (t *tx) touchedRoots() []codec.Root {
	roots := make([]codec.Root, 0, len(t.touched))
	for n := range t.touched {
		if _, still := t.env.Vars[n]; still {
			roots = append(roots, t.rootOf(n))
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
	if err := t.inst.tracker.Encode(t.codec(t.env, t.live.lim.variable), roots, t.storeUnit); err != nil {
		return adviseOnSize(err)
	}
	t.addLiterals()
	if t.inst.eng.Aliased() || t.moved { // memory differs from the encoded value, so decode it before the next use
		t.invalidateVars()
	}
	return nil
}

// storeUnit stores the variables of a unit, and returns the item with their data. It is the
// callback of track.Tracker.Encode: if the patch is not empty, u has the earlier data, and
// storeUnit applies the patch.
func (t *tx) storeUnit(u codec.Unit, patch changes.Patch) []byte {
	t.addRecaptured(u.Decls)
	owner, shares := u.Names[0], u.Names[1:]
	for _, n := range shares {
		t.storeVar(n, item.Var{Owner: owner}, nil)
	}
	return t.storeVar(owner, item.Var{Shares: shares, Data: u.Data, Funcs: u.Decls}, patch)
}

// storeVar returns the item of a variable with a patch applied to its data. It adds a changed item
// to the delta.
func (t *tx) storeVar(name string, v item.Var, patch changes.Patch) []byte {
	v.Type = t.touched[name].Expr
	key := item.VarPrefix + name
	b := t.live.items[key]
	// With a patch, v still has the earlier data. The worker can use the patch only if v equals the
	// stored item.
	if !v.EncodesTo(b) {
		b = v.Encode()
		t.put(key, b)
	} else if len(patch) > 0 {
		if t.live.patches == nil {
			t.live.patches = map[string]changes.Patch{}
		}
		t.live.patches[key] = patch
	}
	if len(patch) > 0 {
		patch.Shift(len(b) - len(v.Data)) // its offsets must count from the start of the item
		b = t.patched(name, b, patch)
		t.put(key, b)
	}
	t.inst.vars[name].item = b
	return b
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
		t.literals = true
	}
}

// removeUnusedLiterals removes the declarations of function literals that no variable
// holds.
func (t *tx) removeUnusedLiterals() error {
	if !t.literals && !slices.ContainsFunc(t.env.Decls, func(d *cell.Decl) bool { return cell.IsLiteral(d.Key) }) {
		return nil
	}
	unused, err := ns.UnusedLiterals(t.live.items, t.delta)
	if err != nil || len(unused) == 0 {
		return err
	}
	t.delta.Delete = append(t.delta.Delete, unused...)
	t.literals = true
	return nil
}

// checkDeclLimit returns an error if the function literals exceed the limit of
// declarations.
func (t *tx) checkDeclLimit() error {
	if !t.literals {
		return nil
	}
	n := 0
	for k := range t.live.items {
		if strings.HasPrefix(k, item.DeclPrefix) {
			n++
		}
	}
	for k := range t.delta.Put {
		if strings.HasPrefix(k, item.DeclPrefix) && t.live.items[k] == nil {
			n++
		}
	}
	for _, k := range t.delta.Delete {
		if strings.HasPrefix(k, item.DeclPrefix) && t.live.items[k] != nil {
			n--
		}
	}
	if lim := t.live.lim.Decls; n > lim {
		return &ns.LimitError{What: "declarations, with function literals in variables", Limit: int64(lim), Got: int64(n)}
	}
	return nil
}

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

// commit applies the complete delta to the live namespace.
func (t *tx) commit(units ...*unit) error {
	for _, u := range units {
		if u == nil {
			continue
		}
		for k, b := range u.declDelta.Put {
			t.put(k, b)
		}
		t.delta.Delete = append(t.delta.Delete, u.declDelta.Delete...)
		t.literals = t.literals || u.changesLiterals()
	}
	if _, named := t.live.items[item.EngineKey]; !named {
		t.put(item.EngineKey, item.Engine(t.live.engine))
	}
	if err := t.finishDelta(); err != nil {
		return err
	}
	t.overwriteItems()
	t.live.apply(t.delta)
	if t.literals { // env does not contain the changed literals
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
	if !t.mayStillRun() && !t.moved {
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
		if v := t.inst.vars[n]; v.item == nil && v.v.Kind() != reflect.Array {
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
	t.broken, t.failed, t.touched = false, false, map[string]cell.Var{}
	if main == nil {
		return nil
	}
	mark := t.submissions.mark()
	defer t.submissions.truncate(mark)
	return t.runUnit(ctx, main, noInput, nil)
}

// callResults converts the values that a function has returned.
func (t *tx) callResults(ctx context.Context, outs []cell.Var) (ns.CallResult, error) {
	var list []json.RawMessage
	for _, v := range outs {
		r, err := t.callResult(ctx, v)
		if err != nil {
			return ns.CallResult{}, err
		}
		out := ns.CallResult{JSON: r.json, Missing: r.noJSON}
		switch {
		case len(outs) > 1: // several results travel only as JSON
		case !t.run.Fold:
			out.Exact = t.exactForm(&r)
		case !r.exact:
			out.Encoded = r.encoded
		}
		if len(outs) == 1 || r.noJSON != "" {
			return out, nil
		}
		list = append(list, r.json)
	}
	return ns.CallResult{JSON: jsonArray(list)}, nil
}

// valueResults returns the results of a function without a final error.
func valueResults(u *unit) []cell.Var {
	if n := len(u.Out); n > 0 && isError(u.Out[n-1]) {
		return u.Out[:n-1]
	}
	return u.Out
}

func isError(v cell.Var) bool { return v.Expr == "error" }
