package lower

import (
	"go/types"
	"maps"
	"slices"
	"strings"

	"farm/internal/engine/internal/gosrc"
	"farm/internal/engine/typeinfo"
	"farm/internal/engine/typeinfo/packages"
)

// Many rewrites need a type as source text. They need not handle a failure, because typeSource
// either returns the text or refuses the cell. It can write local types, types whose names a local
// declaration hides, and types of packages that the namespace does not import.

// typeSource returns the source of a type for the place that is being lowered. It refuses the cell
// if there is none.
func (l *lowerer) typeSource(t types.Type) string {
	text, unwritable, _ := l.writeType(t)
	if unwritable != nil {
		l.refuse(l.pos, "this use of the type "+unwritable.String(), "the engine yaegi needs its name, which a cell cannot write: use --engine vm")
		return "int" // the code is never printed
	}
	return text
}

// hasSource reports whether typeSource can write a type.
func (l *lowerer) hasSource(t types.Type) bool {
	_, unwritable, _ := l.writeType(t)
	return unwritable == nil
}

// isWritableAtTopLevel reports whether a declaration of the package can mention all of the given
// types.
func (l *lowerer) isWritableAtTopLevel(list ...types.Type) bool {
	return !slices.ContainsFunc(list, func(t types.Type) bool {
		_, unwritable, local := l.writeType(t)
		return unwritable != nil || local
	})
}

// writeType returns the source of a type. The result unwritable is a part of the type that has no
// source, or nil. The result local reports whether the type mentions a type that is declared in a
// function.
func (l *lowerer) writeType(t types.Type) (text string, unwritable types.Type, local bool) {
	w := &gosrc.TypeWriter{
		Param: func(_ *gosrc.TypeWriter, t *types.TypeParam) { unwritable = t },
		Bad:   func(t types.Type) { unwritable = t },
	}
	w.Named = func(w *gosrc.TypeWriter, t *types.Named) {
		o := t.Obj()
		switch {
		case o.Pkg() == nil || o.Pkg().Path() == "main": // predeclared, or of the namespace
			local = local || isLocal(o)
			w.WriteString(l.nameOf(o))
		case o.Exported() && t.TypeArgs().Len() == 0 && l.canImport(o):
			w.WriteString(l.packageName(o.Pkg().Path()) + "." + o.Name())
		default:
			unwritable = t
		}
	}
	w.WriteType(t)
	return w.String(), unwritable, local
}

// canImport reports whether yaegi has a type of another package.
func (l *lowerer) canImport(o *types.TypeName) bool {
	path := o.Pkg().Path()
	isAllowed := slices.Contains(packages.Allowed, path) && !slices.Contains(packages.VMOnly, path)
	isImported := l.packageName(path) != reservedName(path)
	return (isAllowed || isImported) && !typeinfo.MissingInYaegi(path, o.Name())
}

// packageName returns the local name of a package in lowered code.
func (l *lowerer) packageName(path string) string {
	for _, name := range slices.Sorted(maps.Keys(l.imports)) {
		if l.imports[name] == path {
			return name
		}
	}
	return reservedName(path)
}

// reservedPrefix begins the local name of a package that the namespace does not import.
const reservedPrefix = gosrc.Reserved + "p_"

var pathToName = strings.NewReplacer("/", "_", ".", "_")

// reservedName returns the local name for a package that the namespace does not import.
func reservedName(path string) string { return reservedPrefix + pathToName.Replace(path) }

// reservedPath returns the path of the allowed package for a result of reservedName, or "" for
// another name.
func reservedPath(name string) string {
	if !strings.HasPrefix(name, reservedPrefix) {
		return ""
	}
	if i := slices.IndexFunc(packages.Allowed, func(path string) bool { return reservedName(path) == name }); i >= 0 {
		return packages.Allowed[i]
	}
	return ""
}

// generateFunc returns an expression for a generated function. The parameter code is its source
// after the keyword func, such as "(a int) int { return a }", and the prefix begins its name. The
// result is the name of a new declaration, or a function literal if one of the mentioned types is
// local.
func (l *lowerer) generateFunc(prefix, code string, mentioned ...types.Type) string {
	if !l.isWritableAtTopLevel(mentioned...) {
		return "func" + code
	}
	name, h := helperName(prefix, code)
	l.addHelper(name, h, "func "+name+code)
	return name
}
