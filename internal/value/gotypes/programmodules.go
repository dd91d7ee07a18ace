package gotypes

import (
	"reflect"
	"runtime/debug"
	"strings"
	"sync"

	"farm/internal/value/codec"
)

// linkedModules returns the modules of the executable, with the main module first.
var linkedModules = sync.OnceValue(func() []*debug.Module {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return nil
	}
	return append([]*debug.Module{&build.Main}, build.Deps...)
})

// localVersion is the version of a module whose source is in a local folder.
const localVersion = "(devel)"

// libraryOf returns the module of a package. It returns nil for the user's modules and for the
// standard library.
func libraryOf(pkg string) (module *debug.Module) {
	for _, m := range linkedModules() {
		isLonger := module == nil || len(m.Path) > len(module.Path)
		if isLonger && strings.HasPrefix(pkg+"/", m.Path+"/") {
			module = m
		}
	}
	if module == nil || module == linkedModules()[0] || module.Version == localVersion {
		return nil
	}
	return module
}

func isUsersPackage(pkg string) bool { return !codec.IsStdPackage(pkg) && libraryOf(pkg) == nil }

// definingPackage returns the package that decides the content of a type. For
// "type Units apd.BigInt" that is apd.
func definingPackage(rt reflect.Type) string {
	if rt.Kind() == reflect.Struct {
		for f := range rt.Fields() {
			if !f.IsExported() {
				return f.PkgPath
			}
		}
	}
	return rt.PkgPath()
}
