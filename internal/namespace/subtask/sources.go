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
	syntaxOnly           bool
}

// Limits of the cache of a Sources.
const (
	maxCachedResults = 200     // results
	maxCompilerBytes = 8 << 20 // bytes of source that a compiler reads before it is replaced
)

// Check checks the source of a subtask. For a private namespace, it compiles the source completely.
// For a named namespace, it checks only the syntax, because the declarations can change before the
// task starts.
//
// Hostile source can make the compiler use much time and memory. Call Check only in the process of
// a cell.
func (s *Sources) Check(sub *namespace.Submission) error {
	if sub.Namespace == "" {
		return s.checkProgram(sub.Source, sub.Call, sub.Engine)
	}
	return s.checkSyntax(sub.Source)
}

func (s *Sources) checkProgram(source, call, engine string) error {
	key := sourceKey{source: source, call: call, engine: cmp.Or(engine, namespace.DefaultEngine)}
	return s.checkCached(key, func(comp *cell.Compiler) error {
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

func (s *Sources) checkSyntax(source string) error {
	key := sourceKey{source: source, engine: namespace.DefaultEngine, syntaxOnly: true}
	return s.checkCached(key, func(comp *cell.Compiler) error { return comp.CheckSyntax(source) })
}

// checkCached returns the cached result of a check, or runs it. It empties the cache and replaces
// the compilers when a limit is reached.
func (s *Sources) checkCached(key sourceKey, check func(*cell.Compiler) error) error {
	comp := s.compilers[key.engine]
	isFull := len(s.results) >= maxCachedResults || (comp != nil && comp.Size() > maxCompilerBytes)
	if s.compilers == nil || isFull {
		s.compilers, s.results = map[string]*cell.Compiler{}, map[sourceKey]error{}
	}
	if err, known := s.results[key]; known {
		return err
	}
	if s.compilers[key.engine] == nil {
		s.compilers[key.engine] = cell.NewCompilerFor(namespace.Target(key.engine))
	}
	err := check(s.compilers[key.engine])
	// Accept source that imports namespaces, because only the new task can read their declarations.
	if _, ok := errors.AsType[*cell.MissingImportsError](err); ok {
		err = nil
	}
	s.results[key] = err
	return err
}
