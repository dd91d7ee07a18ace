package live

import (
	"context"
	"errors"
	"io"
	"reflect"
	"strings"
	"sync"

	"farm/internal/engine/cell"
	"farm/internal/engine/vm/rtype"
	"farm/internal/engine/yaegi"
	ns "farm/internal/namespace"
	"farm/internal/value/codec"
	"farm/internal/value/track"
)

// engine is one running copy of the vm or of yaegi. The type instance below adds the records of
// what that copy has loaded.
type engine interface {
	// Load declares defs, which must be new to the instance, and prepares the function of
	// the unit. It runs no code. After an error, the instance must not be used again.
	Load(u *cell.Unit, defs []cell.Def) error
	// LoadCount returns the number of calls of Load.
	LoadCount() int
	// Vars returns loaded variables by name: at least the requested ones. The values are
	// addressable and remain valid as long as the instance.
	Vars(names []string) (map[string]reflect.Value, error)
	// Run runs the function of a loaded unit. It returns when the function and its
	// goroutines have ended, or when ctx ends. Tasks that the code submits are added to s.
	Run(ctx context.Context, u *cell.Unit, task *ns.TaskInfo, s *submissions) runStatus
	// Watch observes the end of ctx once for many runs, which is cheaper than once for each. The
	// caller must call stop after them.
	Watch(ctx context.Context) (stop func())
	// Codec returns the adapter through which package codec finds the dynamic types of values in
	// interfaces. It looks up their names in env.
	Codec(env *cell.Env) codec.Engine
	// Host returns the variables of the host that cells can access, such as os.Stdout.
	Host() codec.Host
	// Literals returns the function literals that Codec has encountered in variables, by
	// the names of the declarations that store them.
	Literals() map[string]*cell.Literal
	// Aliased reports whether Codec has encoded a value that will differ when it is restored, such as
	// a copy of another variable's memory, since the last call of Aliased.
	Aliased() bool
	// ErrorText returns the text of the error in v. It can run the error's methods.
	ErrorText(ctx context.Context, v reflect.Value) string
	// CallCompiled runs f, a function of farm's own binary that can call methods of the engine's
	// values, as encoding/json does.
	CallCompiled(ctx context.Context, f func() error) error
	// CompiledSeesMethods reports whether such a function finds the methods that cells declare.
	CompiledSeesMethods() bool
	// Broken reports whether the instance must not be used again.
	Broken() bool
	// Close releases the instance. It must not be used again.
	Close()
	// TranslateError converts an error of Load into an error of package namespace.
	TranslateError(err error) error
}

// runStatus describes how a run ended.
type runStatus struct {
	err    error // an error of package namespace, errExited or the context's error
	broken bool  // do not use the instance again if the task fails
	spent  bool  // code is still running that nothing can stop
}

// errExited is the error of code that ended its cell with exit code 0.
var errExited = errors.New("namespace/live: the code ended the cell")

// engineVar is a variable in an engine instance.
type engineVar struct {
	value reflect.Value
	zero  reflect.Value
	// item is the stored item that equals value; nil makes the next run decode the variable again.
	item []byte
}

func (v *engineVar) clear() {
	v.value.Set(v.zero)
	v.item = nil
}

// instance is an engine instance with its loaded declarations and variables. Declarations
// remain loaded when another namespace becomes current. That is safe, because code can use
// only the names that package cell checked it against.
type instance struct {
	eng   engine
	gate  *outputGate
	defs  map[string]cell.Hash // hashes of the loaded definitions, by their keys
	keys  map[string]string    // key in defs of each loaded name; a group has a key such as "a,b"
	vars  map[string]*engineVar
	units map[int]bool // numbers of the loaded units

	tracker track.Tracker // finds the changes of large variables

	importedNamespaces map[string]*instance // imported namespaces, by their main alias
	// Code can import one namespace under several aliases, but it is loaded under only one, its
	// main alias. This map leads from each alias of all runs so far to the main alias.
	mainAlias   map[string]string
	importLoads int // units that the imported namespaces have loaded
}

func emptyInstance(gate *outputGate) *instance {
	return &instance{gate: gate, defs: map[string]cell.Hash{}, keys: map[string]string{}, vars: map[string]*engineVar{}, units: map[int]bool{},
		importedNamespaces: map[string]*instance{}, mainAlias: map[string]string{}}
}

// newInstance creates an instance of the named engine for units that comp compiles.
func newInstance(engineName string, comp *cell.Compiler, opt LoadOptions) (*instance, error) {
	if err := checkSupported(engineName); err != nil {
		return nil, err
	}
	gate := &outputGate{}
	opt.Stdout, opt.Stderr = gatedWriter{gate: gate, out: opt.Stdout}, gatedWriter{gate: gate, out: opt.Stderr}
	if progress := opt.Progress; progress != nil {
		opt.Progress = func(done, total int) {
			gate.mu.Lock()
			defer gate.mu.Unlock()
			if !gate.closed {
				progress(done, total)
			}
		}
	}
	inst := emptyInstance(gate)
	inst.tracker.Notes = opt.Storing.Notes
	var err error
	if engineName == ns.EngineVM {
		inst.eng, err = newVMEngine(comp, opt)
	} else {
		inst.eng, err = newYaegiEngine(opt, gate.close, inst.defs)
	}
	if err != nil {
		return nil, err
	}
	return inst, nil
}

// checkStoredTypes returns an error if package codec does not support this version of Go.
var checkStoredTypes = sync.OnceValue(codec.CheckGoVersion)

// checkSupported refuses all cells of an engine if this build of farm could compute or store wrong
// values with it.
func checkSupported(engine string) error {
	err := checkStoredTypes()
	switch {
	case err != nil:
	case engine == ns.EngineVM:
		err = rtype.Supported()
	default:
		err = yaegi.Supported()
	}
	if err != nil {
		return &ns.NotAllowedError{What: "this cell", Why: err.Error(), Pos: "1:1"}
	}
	return nil
}

// outputGate closes when an engine instance is discarded. Code that still runs there can
// then no longer write into the output of later tasks.
type outputGate struct {
	mu     sync.Mutex
	closed bool
}

func (g *outputGate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

type gatedWriter struct {
	gate *outputGate
	out  io.Writer
}

func (w gatedWriter) Write(p []byte) (int, error) {
	w.gate.mu.Lock()
	defer w.gate.mu.Unlock()
	if w.gate.closed {
		return 0, io.ErrClosedPipe
	}
	return w.out.Write(p)
}

// compatible reports whether the instance has no other declaration under a name that the
// unit uses.
func (inst *instance) compatible(u *cell.Unit) bool {
	if inst.units[u.Number] {
		return true
	}
	for _, def := range u.Defs {
		if h, ok := inst.defs[def.Key]; ok && h != def.Hash {
			return false
		}
		for name := range strings.SplitSeq(def.Key, ",") {
			if key, ok := inst.keys[name]; ok && key != def.Key {
				return false
			}
		}
	}
	return true
}

// loadAll loads the units. It skips those that are nil.
func (inst *instance) loadAll(units []*unit) error {
	for _, u := range units {
		if u == nil {
			continue
		}
		if err := inst.load(u.Unit); err != nil {
			return err
		}
	}
	return nil
}

// load loads the unit, and its definitions that the instance lacks.
func (inst *instance) load(u *cell.Unit) error {
	if inst.units[u.Number] {
		return nil
	}
	var newDefs []cell.Def
	var names []string
	for _, def := range u.Defs {
		if _, ok := inst.defs[def.Key]; !ok {
			newDefs = append(newDefs, def)
			names = append(names, def.Key)
		}
	}
	if err := inst.eng.Load(u, newDefs); err != nil {
		return err
	}
	for _, def := range newDefs {
		inst.defs[def.Key] = def.Hash
		for name := range strings.SplitSeq(def.Key, ",") {
			inst.keys[name] = def.Key
		}
	}
	loadedVars, err := inst.eng.Vars(names)
	if err != nil {
		return err
	}
	for _, name := range names {
		v, ok := loadedVars[name]
		if !ok || !v.CanSet() || inst.vars[name] != nil { // no variable, or a known one
			continue
		}
		zero := reflect.New(v.Type()).Elem()
		zero.Set(v) // no code has run yet, so v is still zero
		inst.vars[name] = &engineVar{value: v, zero: zero}
	}
	inst.units[u.Number] = true
	return nil
}

// releaseVars drops the decoded variables. A run that needs them decodes them again.
func (inst *instance) releaseVars() {
	for name, v := range inst.vars {
		if v.item != nil {
			v.clear()
			inst.tracker.Forget(name)
		}
	}
}

// orDiscard returns w, or io.Discard if w is nil.
func orDiscard(w io.Writer) io.Writer {
	if w == nil {
		return io.Discard
	}
	return w
}

// close releases the instance and discards the output of code that still runs in it.
func (inst *instance) close() {
	inst.gate.close()
	inst.eng.Close()
}
