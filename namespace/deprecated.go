package namespace

// EngineSSA is the name of the virtual machine.
//
// Deprecated: use [EngineVM].
const EngineSSA = EngineVM

// Result is the result of a successful run.
//
// Deprecated: use [RunResult].
type Result = RunResult

// CheckOn is like Check, for a run that asks for an engine.
//
// Deprecated: use [CheckForEngine].
func CheckOn(items Items, engine, src string) error { return CheckForEngine(items, engine, src) }

// Head returns a variable's item without its data.
//
// Deprecated: use [VariableHead].
func Head(variable []byte) []byte { return VariableHead(variable) }

// Header is like Head, but returns nil for a variable that shares memory.
//
// Deprecated: use [UnsharedHead].
func Header(variable []byte) []byte { return UnsharedHead(variable) }
