package cell

import (
	"cmp"
	"go/token"
	"go/types"
	"slices"

	"farm/internal/engine/internal/lower"
	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
)

// Target is the engine for which a compiler produces code.
type Target int

const (
	// Yaegi is the interpreter. It gets source code. The compiler rewrites or refuses code that
	// yaegi cannot execute correctly.
	Yaegi Target = iota
	// VM is farm's virtual machine. It gets the checked syntax trees without changes.
	VM
)

// whyMemberForbidden explains why cells cannot use a member ("path.F" or "path.T.M"). It returns ""
// for allowed members.
func (t Target) whyMemberForbidden(name string) string {
	if why := lower.WhyForbidden(name); t == Yaegi && why != "" {
		return why
	}
	return cmp.Or(packages.GonumForbidden[name], forbiddenMembers[name])
}

// whyPackageForbidden explains why cells cannot import a package.
func (t Target) whyPackageForbidden(path string) string {
	isAllowedGonum := packages.IsGonum(path) && slices.Contains(packages.Gonum, path)
	switch {
	case t == Yaegi && (needsVM(path) || isAllowedGonum):
		return "the engine yaegi does not support it: use --engine vm in the first cell of a namespace"
	case isAllowedGonum && !typeinfo.HasGonum():
		return "this farm is built without gonum"
	}
	return whyPackageForbidden(path) // no engine has the package
}

// lacks reports whether the engine lacks an exported member of a package.
func (t Target) lacks(path, name string) bool {
	return t == Yaegi && lower.Lacks(path, name)
}

// FileSet returns the positions of everything that the compiler has parsed.
func (c *Compiler) FileSet() *token.FileSet { return c.fset }

// HostPackages returns the packages that cells see only in part, because the rest would reach the
// worker's process. The engine's host provides these parts. The packages contain no code. They are
// shared and must not be modified.
func HostPackages() []*types.Package { return slices.Clone(partialPackages()) }
