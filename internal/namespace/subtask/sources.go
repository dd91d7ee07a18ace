package subtask

import (
	"cmp"
	"errors"

	"farm/internal/engine/cell"
	"farm/internal/namespace"
)

// Sources checks the source of submitted tasks. It caches the results, because a task often submits
// the same source many times. The zero value is ready. It is not safe for concurrent use.
type Sources struct {
	compilers map[string]*cell.Compiler // by engine
	results   map[sourceKey]error
}

// sourceKey identifies a check: either of a program for an engine with the function to
// call, or of the syntax of a cell.
type sourceKey struct {
	source, call, engine string
	syntax               bool
}

// Limits of the cache of a Sources.
const (
	maxChecked      = 200     // results
	maxCheckedBytes = 8 << 20 // bytes of source that a compiler reads before it is replaced
)

// Check checks the source of a subtask. For a private namespace, it compiles the source completely.
// For a named namespace, it checks only the syntax, because the declarations can change before the
// task starts.
//
// Hostile source can make the compiler use much time and memory. Call Check only in the process of
// a cell.
func (k *Sources) Check(x *namespace.Submission) error {
	if x.Namespace == "" {
		return k.program(x.Source, x.Call, x.Engine)
	}
	return k.syntax(x.Source)
}

func (k *Sources) program(source, call, engine string) error {
	return k.once(sourceKey{source: source, call: call, engine: cmp.Or(engine, namespace.DefaultEngine)}, func(comp *cell.Compiler) error {
		env, err := namespace.Env(comp, nil)
		if err != nil {
			return err
		}
		u, err := comp.Compile(env, source)
		if err != nil || call == "" {
			return err
		}
		_, err = comp.CompileCall(u.Env, call)
		return err
	})
}

func (k *Sources) syntax(source string) error {
	return k.once(sourceKey{source: source, engine: namespace.DefaultEngine, syntax: true}, func(comp *cell.Compiler) error { return comp.CheckSyntax(source) })
}

// once returns the cached result of a check, or runs it. It empties the cache and replaces the
// compilers when a limit is reached.
func (k *Sources) once(key sourceKey, check func(*cell.Compiler) error) error {
	if c := k.compilers[key.engine]; k.compilers == nil || len(k.results) >= maxChecked || c != nil && c.Size() > maxCheckedBytes {
		k.compilers, k.results = map[string]*cell.Compiler{}, map[sourceKey]error{}
	}
	if err, known := k.results[key]; known {
		return err
	}
	if k.compilers[key.engine] == nil {
		k.compilers[key.engine] = cell.NewCompilerFor(namespace.Target(key.engine))
	}
	err := check(k.compilers[key.engine])
	// The source imports namespaces, which only the new task can read.
	if _, ok := errors.AsType[*cell.MissingImportsError](err); ok {
		err = nil
	}
	k.results[key] = err
	return err
}
