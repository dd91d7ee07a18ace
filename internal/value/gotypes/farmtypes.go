package gotypes

import (
	"reflect"
	"slices"
	"strings"

	"farm/internal/value/codec"
	"farm/internal/value/track"
	"farm/internal/value/valuejson"
)

// A user's program also links the types of farm's runtime. A namespace names a type by the last
// element of its package's path, as in geo_Point, so farm's own packages could affect stored names.
// This file keeps these names independent of how the packages below internal/value are divided.

var codecPath = reflect.TypeFor[codec.Codec]().PkgPath()

// machineryPaths has the packages on which this one builds.
var machineryPaths = []string{codecPath, reflect.TypeFor[track.Tracker]().PkgPath(), reflect.TypeFor[valuejson.Document]().PkgPath()}

// isCodecError reports whether a type is an error of package codec. A method can get such an error
// from farm, and store it.
func isCodecError(rt reflect.Type) bool {
	return rt.PkgPath() == codecPath && reflect.PointerTo(rt).Implements(codec.ErrorType)
}

// isMachinery reports whether a type only serves the packages of machineryPaths. User code never
// gets its values, so it must not compete for a name with a type such as the user's own
// track.Tracker.
func isMachinery(rt reflect.Type) bool {
	return slices.Contains(machineryPaths, rt.PkgPath()) && !isCodecError(rt)
}

// qualifierOf returns the name of a type's package in a namespace. The errors of package codec have
// the qualifier "value", which is a part of their stored names.
func qualifierOf(rt reflect.Type) string {
	if isCodecError(rt) {
		return "value"
	}
	qualifier, _, _ := strings.Cut(rt.String(), ".")
	return qualifier
}
