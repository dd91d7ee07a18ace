package namespace

import (
	"farm/internal/engine/cell"
)

// Names describes the names of a namespace for people who type cells: the declaration behind a
// name and the names that can follow it. It does not see later changes of the namespace. It is
// not safe for concurrent use.
type Names struct {
	compiler *cell.Compiler
	env      *cell.Env
}

// NewNames returns the names of a namespace. It returns ErrCorrupt for malformed items.
func NewNames(items Items) (*Names, error) {
	c, err := compilerFor(items)
	if err != nil {
		return nil, err
	}
	env, err := Env(c, items)
	if err != nil {
		return nil, err
	}
	return &Names{compiler: c, env: env}, nil
}

// Members returns the names that can follow "path." in a cell, sorted: the allowed members of an
// import, or the fields and methods of a variable or field ("x.f"). An unknown path has no
// members.
func (n *Names) Members(path string) []string { return n.compiler.Members(n.env, path) }

// Describe returns the declaration behind a path, such as "var x int" or "func f(a int) string".
// It returns "" for an unknown path.
func (n *Names) Describe(path string) string { return n.compiler.Describe(n.env, path) }

// Top returns the names of the variables, declarations and imports of the namespace, in no
// particular order.
func (n *Names) Top() []string {
	var out []string
	for name := range n.env.Vars {
		out = append(out, name)
	}
	for name := range n.env.Imports {
		out = append(out, name)
	}
	return append(out, n.env.DeclaredNames()...)
}
