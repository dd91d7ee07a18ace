// Package live runs cells in live namespaces. A [Loaded] is a namespace that is loaded
// into an engine. It is not meant for users.
//
// A Loaded caches the items of a stored namespace. Unless it has a working copy, it can be
// discarded at any time, because the items contain everything. Run it in a process whose loss is
// acceptable: a cell can end the process (see package yaegi). The package uses neither network nor
// disk. Of the task that runs a cell, it knows only the facts that the cell can ask for.
//
// There are two engines: vm, which executes type-checked Go, and the interpreter yaegi,
// whose code package cell rewrites first. Each namespace uses one of them. Both use the
// same codec for variables.
//
// Three caches make runs fast. A checked cell is stored under its source and the
// declarations that it was checked against. An engine keeps loaded functions by their
// content. A variable is decoded only before code runs that can access it, and only if the
// engine does not hold its current value. So a switch to another namespace changes a few
// pointers. If the two namespaces give one name different meanings, another engine instance
// is used.
//
// After a run, a track.Tracker encodes the variables that the code could reach, but of a large
// variable only the parts that may have changed. The rounds of a loop can put that off: see
// [Loaded.RunKeeping].
//
// # The way of a run
//
// [Loaded.Run] compiles the source to units (unit.go), and finds an instance for them (engine.go,
// with vm.go or yaegi.go). A tx then decodes the variables, runs the units, and commits what they
// have changed (transaction.go). packages.go has the functions that cells can call.
//
// # Terms
//
// A unit is a compiled cell or call. (A codec.Unit is something else: encoded variables.) An
// instance is one running copy of an engine, with the units that it has loaded. An environment is
// the imports, declarations and variable types of a namespace. The host is the compiled code that
// provides package farm and similar functions to cells. The main unit of a run is its cell, and the
// call unit calls a function for each input.
//
// # Yaegi
//
// Yaegi differs from Go in many ways. Package cell lowers a cell for it: it rewrites the source,
// and inserts calls of the host. The host corrects a result where it can, and otherwise refuses the
// cell. Most differences arise because yaegi's run-time types have no names:
//
//   - The form of a type is its run-time type. "type ID int" and "type Age int" have the same form.
//   - A box is yaegi's struct around a value with methods in an interface.
//   - A wrapper is yaegi's struct that gives a value the methods of a standard interface.
//   - A tag is the name of a type that the host adds to a value in an empty interface.
//   - A label is such a name in a wrapper.
//   - A doubt is a check at run time that refuses the cell if its result could differ from Go's.
//
// Stored variables have no tags. They have each value in the form that yaegi would give it without
// a tag.
package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	"farm/internal/base/wire/changes"
	"farm/internal/engine/cell"
	"farm/internal/engine/vm"
	ns "farm/internal/namespace"
	"farm/internal/namespace/internal/item"
	"farm/internal/namespace/subtask"
	"farm/internal/value/codec"
	"farm/internal/work/nsimport"
)

// Limits of the caches. Everything in them can be computed again.
const (
	maxInstances = 4        // engine instances at a time
	maxLoads     = 500      // loads before an instance is replaced: instances never free code and can become slow
	maxUnits     = 2000     // checked cells
	maxEnvs      = 500      // environments
	maxParsed    = 64 << 20 // bytes of source that a compiler reads before it is replaced
	// The process has a fixed number of entries for the methods of the vm's types; with fewer free
	// ones, old instances are closed before a new one is made.
	minMethodsLeft = 2048
)

// DefaultStackBytes is the default of LoadOptions.StackBytes.
const DefaultStackBytes = 64 << 20

// LoadOptions configure a Loaded.
type LoadOptions struct {
	Stdout, Stderr io.Writer // receive the output of cells; nil discards it
	Limits         ns.Limits
	// Progress, if set, is called for each farm.Progress of a cell, from any goroutine.
	Progress func(done, total int)
	// SaveCheckpoint and LoadCheckpoint store and return the encoded checkpoint of the input with
	// the given index. Set both or none. Cells call them from any goroutine, with the context of
	// Run.
	SaveCheckpoint func(ctx context.Context, input int, data []byte) error
	LoadCheckpoint func(ctx context.Context, input int) (data []byte, err error)
	// NextInput, if set, is called by Run before each call of a function except the first.
	NextInput func()
	// StackBytes limits the stack of one goroutine in the engine vm. 0 means
	// DefaultStackBytes. Yaegi uses the stack of the process, which this option does not
	// limit.
	StackBytes int
	// Stuck, if set, makes the engine vm run cells in the goroutine that calls Run. This is
	// faster than a goroutine for each cell. If code must end but continues for a second in
	// compiled code, nothing can stop it. Run then never returns. Instead, another
	// goroutine calls Stuck with the error that Run would have returned. Set it only if the
	// process exits after that.
	Stuck func(error)
	// Storing lets farm's worker measure and tune how runs load and store variables.
	Storing changes.Storing
}

// Loaded is a live namespace. Its methods are not safe for concurrent use.
type Loaded struct {
	opt LoadOptions
	lim limits

	items              ns.Items
	fingerprint        fingerprint // identifies the declarations in items
	env                *cell.Env
	spent              bool               // code of a failed run may still be running
	sources            subtask.Sources    // checks the source of submitted tasks
	importedNamespaces importedList       // namespaces that the current run imports
	condition          nsimport.Condition // of the last run
	// patches has, by key, the patches of the items that the last run has changed.
	patches      map[string]changes.Patch
	workingCopy  *workingCopy // nil unless the engine has changes that the items lack
	inRunKeeping bool         // the current run was started by RunKeeping

	// jsonMethodCache has the JSON methods of each environment, such as "T.MarshalJSON".
	jsonMethodCache map[cell.Hash]map[string]bool

	*engineCache // cache of the current engine
	caches       map[string]*engineCache
}

// Results and arguments only pass through a run, and have lower default limits than variables.
const (
	maxPassedValue  = 64 << 20  // encoded bytes of a result or an argument
	maxPassedValues = 256 << 20 // of all messages of a run
)

// limits are the limits of a Loaded. Value and Delta apply to results, arguments and messages.
type limits struct {
	ns.Limits
	variable int // encoded bytes of one variable
	changes  int // bytes of all changes of a run
}

func limitsOf(given ns.Limits) limits {
	given = given.WithDefaults()
	l := limits{Limits: given, variable: given.Value, changes: given.Delta}
	if l.Value == ns.DefaultMaxValue {
		l.Value = maxPassedValue
	}
	l.Delta = min(l.Delta, maxPassedValues)
	return l
}

// engineCache holds everything that was computed for one engine. All of it can be computed
// again.
type engineCache struct {
	engine    string
	comp      *cell.Compiler
	envs      map[fingerprint]*cell.Env
	units     map[unitKey]*unit
	instances []*instance // most recently used first
}

// New returns an empty live namespace. It is cheap: engine instances are created on demand.
func New(opt LoadOptions) *Loaded {
	if opt.StackBytes <= 0 {
		opt.StackBytes = DefaultStackBytes
	}
	opt.Stdout, opt.Stderr = orDiscard(opt.Stdout), orDiscard(opt.Stderr)
	l := &Loaded{opt: opt, lim: limitsOf(opt.Limits), items: ns.Items{}, caches: map[string]*engineCache{}}
	l.useEngine(ns.DefaultEngine)
	return l
}

// useEngine makes engine the current engine.
func (l *Loaded) useEngine(engine string) {
	if l.engineCache != nil && l.engineCache.engine == engine {
		return
	}
	c := l.caches[engine]
	if c == nil {
		c = &engineCache{engine: engine}
		c.reset()
		l.caches[engine] = c
	}
	l.engineCache = c
	l.env = nil // an environment belongs to the compiler of one engine
}

// reset discards the cache.
func (c *engineCache) reset() {
	c.closeInstances()
	codec.ClearCache() // the types of the old compiler
	c.comp = cell.NewCompilerFor(ns.Target(c.engine))
	c.envs, c.units = map[fingerprint]*cell.Env{}, map[unitKey]*unit{}
}

// Restore replaces the content of the namespace by items. It keeps the values of the map
// but not the map itself. If items are damaged, it returns ns.ErrCorrupt and leaves an
// empty namespace.
func (l *Loaded) Restore(items ns.Items) error {
	l.dropWorkingCopy()
	l.items, l.fingerprint = maps.Clone(items), fingerprintOf(items)
	l.env = nil
	if l.items == nil {
		l.items = ns.Items{}
	}
	return l.resolveEnv()
}

// Update applies a delta that another process made. If the result is damaged, it returns
// ns.ErrCorrupt and leaves an empty namespace.
func (l *Loaded) Update(delta ns.Delta) error {
	l.apply(delta)
	for _, key := range delta.Delete {
		if name, isVar := strings.CutPrefix(key, item.VarPrefix); isVar {
			l.releaseVar(name)
		}
	}
	return l.resolveEnv()
}

// releaseVar drops the decoded value of a removed variable. An array stays, because its zeros would
// take as much memory.
func (c *engineCache) releaseVar(name string) {
	for _, inst := range c.instances {
		if v := inst.vars[name]; v != nil && v.value.Kind() != reflect.Array {
			v.clear()
		}
		inst.tracker.Forget(name)
	}
}

// resolveEnv finds the environment (the declarations) of the current items. Variables are decoded
// later, when code needs them. If the items are damaged, the namespace becomes empty.
func (l *Loaded) resolveEnv() error {
	engine, err := ns.EngineOf(l.items)
	if err == nil {
		err = l.resolveEnvFor(engine)
	}
	if err != nil {
		l.items, l.fingerprint = ns.Items{}, fingerprint{}
		l.useEngine(ns.DefaultEngine)
		l.env, _ = ns.Env(l.comp, nil)
	}
	return err
}

// resolveEnvFor selects an engine and finds the environment of the items for it.
func (l *Loaded) resolveEnvFor(engine string) error {
	l.useEngine(engine)
	isFull := len(l.envs) > maxEnvs || len(l.units) > maxUnits || l.comp.Size() > maxParsed
	if isFull && l.workingCopy == nil { // a reset would destroy the working copy
		l.reset()
	}
	var err error
	l.env, err = l.envOf(l.items, l.fingerprint)
	return err
}

// envOf returns the environment of items with the given fingerprint.
func (c *engineCache) envOf(items ns.Items, sum fingerprint) (*cell.Env, error) {
	if env := c.envs[sum]; env != nil {
		return env, nil
	}
	env, err := ns.Env(c.comp, items)
	if err == nil {
		c.envs[sum] = env
	}
	return env, err
}

// apply applies a delta to the items and to their fingerprint.
func (l *Loaded) apply(delta ns.Delta) {
	for key, data := range delta.Put {
		if old, ok := l.items[key]; ok {
			l.fingerprint.remove(key, old)
		}
		l.fingerprint.add(key, data)
		l.items[key] = data
	}
	for _, key := range delta.Delete {
		if old, ok := l.items[key]; ok {
			l.fingerprint.remove(key, old)
			delete(l.items, key)
		}
	}
}

// Rollback discards all engine instances, so that the next run decodes every variable from
// the items. A failed Run has already undone its changes. Call Rollback only if the memory
// of the engines is suspect.
func (l *Loaded) Rollback() error {
	l.Close()
	return l.resolveEnv()
}

// Items returns the current items. The caller must not modify the map. The next method call
// can modify it.
func (l *Loaded) Items() ns.Items { return l.items }

// Patches returns, for some keys in the delta of a Run that has just succeeded, the patch that
// turns the item before the run into the new item. It serves farm's worker.
func (l *Loaded) Patches() map[string]changes.Patch { return l.patches }

// Spent reports whether code of a failed run may still be running and cannot be stopped.
// That code cannot change the namespace, but it uses CPU time and memory. Replace the
// process soon.
func (l *Loaded) Spent() bool { return l.spent }

// Close closes the engine instances. The namespace remains usable.
func (l *Loaded) Close() {
	for _, c := range l.caches {
		c.closeInstances()
	}
}

func (c *engineCache) closeInstances() {
	for _, inst := range c.instances {
		inst.close()
	}
	c.instances = nil
}

// selectEngine switches to the engine that the run requests. It returns an error if the
// namespace already belongs to another engine.
func (l *Loaded) selectEngine(run ns.Run) error {
	if run.Engine == "" || run.Engine == l.engine {
		return nil
	}
	engine, err := ns.ChooseEngine(l.items, run.Engine)
	if err != nil {
		return err
	}
	return l.resolveEnvFor(engine)
}

// Run executes a cell, calls of a function, or both. The delta in the result is already
// applied. If Run fails, the namespace is unchanged. The error is one of package namespace,
// or the error of ctx.
func (l *Loaded) Run(ctx context.Context, run ns.Run) (ns.RunResult, error) {
	// A notebook marks its cells, so that they remove the variables which no longer fit instead of
	// failing. varsToRemove has the variables that the cell must remove in any case.
	_, varsToRemove, isReplacing := cell.CutReplacing(run.Source)
	if isReplacing && !run.Discard && run.Call == "" {
		if l.workingCopy != nil {
			return ns.RunResult{}, ErrWorkingCopy
		}
		l.inRunKeeping = false // runReplacing needs all changes in the items
		return l.runReplacing(ctx, run, varsToRemove)
	}
	return l.runOnce(ctx, run)
}

// runOnce runs the cell and the calls of run. Unlike runReplacing, it never removes a variable to
// make a cell fit.
func (l *Loaded) runOnce(ctx context.Context, run ns.Run) (ns.RunResult, error) {
	l.condition, l.patches = nsimport.Condition{}, nil
	if err := l.checkRun(run); err != nil {
		return ns.RunResult{}, err
	}
	if err := l.resolveEnv(); err != nil {
		return ns.RunResult{}, err
	}
	if err := l.selectEngine(run); err != nil {
		return ns.RunResult{}, err
	}
	if err := ctx.Err(); err != nil {
		return ns.RunResult{}, err
	}
	defer func() { l.importedNamespaces = importedList{} }()
	main, call, err := l.prepare(run)
	if err != nil {
		return ns.RunResult{}, err
	}
	skipsEncoding := l.maySkipEncoding(run, main, call)
	var inst *instance
	if l.workingCopy == nil {
		inst, err = l.instanceFor(main, call)
	} else {
		inst, err = l.instanceWithWorkingCopy(skipsEncoding, main, call)
	}
	if err != nil {
		return ns.RunResult{}, err
	}
	subs := &submissions{task: &run.Task, source: run.Source, sources: &l.sources, lim: l.lim.Limits}
	t := &tx{live: l, inst: inst, run: run, skipsEncoding: skipsEncoding, touched: map[string]cell.Var{}, env: l.env, submissions: subs}
	if omitsJSON := l.opt.Storing.OmitsJSON; omitsJSON != nil {
		t.submissions.omitsJSON = omitsJSON()
	}
	res, err := t.execute(ctx, main, call)
	res.Submissions = t.submissions.close()
	res.VotesToStop = t.submissions.votesToStop.Load()
	l.condition = t.condition(main, len(res.Submissions) > 0)
	if err == nil {
		t.displayWithStringMethods(ctx, main, &res)
	}
	t.cleanUp(err != nil)
	if err != nil {
		return ns.RunResult{}, err
	}
	return res, nil
}

// cleanUp removes the values from the engine that the next run must not see, such as the changes of
// a run that has failed.
func (t *tx) cleanUp(failed bool) {
	l := t.live
	l.importedNamespaces.clearVars()
	// After a run with imports, the variables can share memory with those of other namespaces.
	if t.run.Discard || len(l.importedNamespaces.used) > 0 {
		t.invalidateVars()
	} else if failed {
		t.invalidateChanged()
	}
	if t.run.Discard || failed {
		t.releaseInvalid()
	}
	if (failed && t.broken) || t.inst.eng.Broken() {
		l.closeInstance(t.inst)
	}
	if failed && l.workingCopy != nil {
		l.workingCopy.damaged = true
	}
}

func (l *Loaded) checkRun(run ns.Run) error {
	if len(run.Source) > l.lim.Source {
		return &ns.LimitError{What: "source", Limit: int64(l.lim.Source), Got: int64(len(run.Source))}
	}
	if len(run.Inputs) > l.lim.Inputs && !run.Last { // the worker limits the results that a fold takes
		return &ns.LimitError{What: "inputs", Limit: int64(l.lim.Inputs), Got: int64(len(run.Inputs))}
	}
	return nil
}

// prepare compiles a run with its imported namespaces, and checks that it can start.
func (l *Loaded) prepare(run ns.Run) (main, call *unit, err error) {
	if l.importedNamespaces, err = l.findImportedNamespaces(run); err != nil {
		return nil, nil, err
	}
	if main, call, err = l.compile(run); err != nil {
		return nil, nil, err
	}
	if main != nil && !run.Discard {
		// Refuse a cell now if its namespace could not be stored afterwards.
		if err := cmp.Or(main.Unkeepable, ns.CheckStorable(main.Unit)); err != nil {
			return nil, nil, err
		}
	}
	if err := l.compileImportedNamespaces(run, main, call); err != nil {
		return nil, nil, err
	}
	return main, call, l.checkOmitted(run, main, call)
}

// compile checks the cell and the call of a run. main is nil without a cell, call is nil
// without a call.
func (l *Loaded) compile(run ns.Run) (main, call *unit, err error) {
	env := l.env
	if run.Source != "" || run.Call == "" {
		if main, err = l.unitFor(unitKey{env: env.Hash(), source: run.Source}, env); err != nil {
			return nil, nil, err
		}
		env = main.Env
	}
	if run.Message && env.Find(run.Call) == nil {
		return nil, nil, &ns.CompileError{Msgs: []string{fmt.Sprintf("namespace %s has no function %s", run.Task.Namespace, run.Call)}}
	}
	if run.Call != "" {
		call, err = l.unitFor(unitKey{env: env.Hash(), call: run.Call}, env)
	}
	return main, call, err
}

// instanceFor returns an engine instance in which the units are loaded. A used instance can
// fail to load a unit because of code that it loaded earlier. Only the refusal of a new
// instance is an error.
func (l *Loaded) instanceFor(units ...*unit) (*instance, error) {
	for {
		inst, err := l.compatibleInstance(units)
		if err != nil {
			return nil, err
		}
		isNew := inst.eng.LoadCount() == 0
		err = inst.loadImportedNamespaces(&l.importedNamespaces)
		if err == nil {
			err = inst.loadAll(units)
		}
		if err == nil {
			return inst, nil
		}
		l.closeInstance(inst)
		if isNew {
			return nil, inst.eng.TranslateError(err)
		}
	}
}

// compatibleInstance returns an instance whose declarations do not contradict the units,
// and moves it to the front of the list.
func (l *Loaded) compatibleInstance(units []*unit) (*instance, error) {
	at := slices.IndexFunc(l.instances, func(inst *instance) bool { return l.fits(inst, units) })
	if at < 0 {
		if l.engine == ns.EngineVM && vm.FreeMethodEntries() < minMethodsLeft {
			l.closeInstances() // they hold method entries that the new instance may need
		}
		for _, old := range l.instances {
			old.releaseVars() // otherwise each edit of a function would add a copy of the variables
		}
		inst, err := newInstance(l.engine, l.comp, l.opt)
		if err != nil {
			return nil, err
		}
		l.instances = append(l.instances, inst)
		at = len(l.instances) - 1
	}
	// Move the instance to the front, and close the least recently used one if there are too many.
	inst := l.instances[at]
	copy(l.instances[1:at+1], l.instances[:at])
	l.instances[0] = inst
	if len(l.instances) > maxInstances {
		l.closeInstance(l.instances[maxInstances])
	}
	return inst, nil
}

// fits reports whether an instance can load the units.
func (l *Loaded) fits(inst *instance, units []*unit) bool {
	for _, u := range units {
		if u != nil && !inst.compatible(u.Unit) {
			return false
		}
	}
	return inst.eng.LoadCount() < maxLoads && inst.fitsImportedNamespaces(&l.importedNamespaces)
}

func (c *engineCache) closeInstance(inst *instance) {
	inst.close()
	c.instances = slices.DeleteFunc(c.instances, func(other *instance) bool { return other == inst })
}

var errBug = errors.New("namespace/live: inconsistent state")

// bug returns the error for a state that only a fault in farm can cause.
func bug(format string, args ...any) error {
	return fmt.Errorf("%w: %s", errBug, fmt.Sprintf(format, args...))
}
