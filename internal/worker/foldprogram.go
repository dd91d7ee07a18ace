package worker

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/cell"
	"farm/internal/namespace"
)

// A fold combines the results of a job in a namespace, in several tasks. Each of these tasks brings
// the whole source of the fold program. Running that source again would reset the variables with
// the partial result, so this file finds the part that the namespace still lacks.

// foldProgram lists the declarations of a fold program.
type foldProgram struct {
	imports map[string]string // paths by local name
	decls   map[string]string // sources by item key
	order   []string          // keys of decls in the order of the source
	vars    []string
}

// missingSource returns the part of the fold program that must run before its function is
// called. This is nothing if the namespace already contains the program, and the whole
// program if the namespace has none of its variables. Otherwise it is only the
// declarations, so that existing variables keep their values.
func (e *liveEngine) missingSource(req *request, p *foldProgram) string {
	if e.loadedFold == req.source {
		return ""
	}
	// The program does not compile alone. It runs in the namespace, which then reports its errors.
	if p == nil {
		if e.isDeclared(req.call) {
			return ""
		}
		return req.source
	}
	decls, err := namespace.Declarations(e.namespace.Items())
	if err != nil {
		return req.source
	}
	// equal counts the declarations and imports that the namespace has with the same source. found
	// counts the declarations that it has with any source.
	equal, found := 0, 0
	for _, d := range decls {
		src, declared := p.decls[d.Key]
		if d.Kind == "import" {
			src, declared = p.imports[d.Key]
		}
		if declared && src == d.Source {
			equal++
		}
		if declared && d.Kind != "import" {
			found++
		}
	}
	vars := 0
	for _, v := range p.vars {
		if e.isDeclared(v) {
			vars++
		}
	}
	switch {
	case equal == len(p.decls)+len(p.imports) && vars == len(p.vars):
		return ""
	case vars == 0 && (len(p.vars) > 0 || found == 0): // nothing of the program has run here
		return req.source
	}
	return p.declarations()
}

func (p *foldProgram) declarations() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(p.imports)) {
		fmt.Fprintf(&b, "import %s %q\n", name, p.imports[name])
	}
	for _, k := range p.order {
		b.WriteString(p.decls[k])
		b.WriteByte('\n')
	}
	return b.String()
}

// analyse returns the declarations of the fold program. It returns nil if the program does
// not compile without the namespace, and an error if it needs other namespaces first.
func (e *liveEngine) analyse(req *request) (*foldProgram, error) {
	source := req.source
	if p, ok := e.programs[source]; ok {
		return p, nil
	}
	if len(e.programs) >= maxPrograms {
		clear(e.programs)
	}
	engine, err := namespace.ChooseEngine(e.namespace.Items(), e.engineFor(req))
	var u *cell.Unit
	if err == nil {
		u, err = req.imports.Compile(nil, engine, source)
	}
	if _, ok := errors.AsType[*cell.MissingImportsError](err); ok {
		return nil, err
	}
	if u == nil { // it does not compile alone
		if len(req.imports) == 0 { // otherwise the result can change
			e.programs[source] = nil
		}
		return nil, nil
	}
	p := &foldProgram{imports: u.Env.Imports, decls: map[string]string{}, vars: slices.Sorted(maps.Keys(u.Env.Vars))}
	for _, d := range u.Env.Decls {
		p.decls[d.Key] = d.Source
		p.order = append(p.order, d.Key)
	}
	e.programs[source] = p
	return p, nil
}
