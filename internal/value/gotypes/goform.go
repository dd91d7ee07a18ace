package gotypes

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"farm/internal/value/codec"
	"farm/internal/value/valuejson"
)

// A type with JSON methods has two forms. The mode Exact stores its Go form, such as 1200 cents.
// The other modes store its JSON, such as 12 dollars. The bytes do not show the form, so a
// namespace marks the types whose Go form it holds. The checks in this file keep one form from
// being read as the other.

// InGoForm is the name of that mark. The options of package valuejson have a callback Methods,
// which tells whether a type of the namespace has a method. That callback reports the mark as if
// the type had a method with this name.
const InGoForm = "InGoForm"

// bypassedPrefix begins the package path of a type whose JSON methods the mode Exact has bypassed.
// Such a path occurs only in a sent unit, and never in the type of a variable.
const bypassedPrefix = "bypassed.json/"

func isBypassed(pkg string) bool { return strings.HasPrefix(pkg, bypassedPrefix) }

// hasGoForm reports whether a sent unit has the Go form of a type with JSON methods.
func (u *openUnit) hasGoForm() bool {
	return slices.ContainsFunc(u.Descs, func(d codec.TypeDesc) bool { return isBypassed(d.Pkg) })
}

// hasJSONForm reports whether a sent unit has JSON that a method has written.
func (u *openUnit) hasJSONForm() bool {
	return slices.ContainsFunc(u.Descs, func(d codec.TypeDesc) bool { return valuejson.IsMarshaled(&d) })
}

// hasNoNames reports whether a type consists only of predeclared types, without structs. A variable
// that has got its type from JSON has such a type.
func hasNoNames(pl *codec.Plan) bool {
	acceptNone := func(*codec.Plan) bool { return false }
	return consistsOf(pl, acceptNone, false /* allowStructs */)
}

// errJSONForm refuses a declaration for a variable that holds the JSON form.
func errJSONForm() error {
	return &codec.MismatchError{Reason: "the type has JSON methods, and the variable may hold their output: " +
		"read it without the declaration, delete it, and set it with the declaration"}
}

// checkWrittenForm returns an error if a sent value has another form than a variable of the given
// type.
func checkWrittenForm(opt valuejson.ReadOptions, p part, to *codec.Plan) error {
	if p.hasGoForm() && hasNoNames(to) {
		return errJSONForm()
	}
	if opt.Methods == nil || !p.hasJSONForm() {
		return nil
	}
	for _, pl := range to.SingleTable().Plans {
		if pl.Pkg == codec.DeclaredPath && opt.Methods(pl.Name, InGoForm) {
			const reason = "the namespace holds the type %s without its JSON methods: set the variable with its declaration"
			return &codec.MismatchError{Reason: fmt.Sprintf(reason, pl.Name)}
		}
	}
	return nil
}

// checkReadForm returns an error if the mode Exact could take the JSON form of a type for its Go
// form.
func checkReadForm(p part, to reflect.Type) error {
	mayBeJSONForm := hasNoNames(p.plan()) || p.hasJSONForm()
	if mayBeJSONForm && ReadsJSON(reflect.Zero(to).Interface()) {
		return errJSONForm()
	}
	return nil
}

// storesGoForm reports whether a part has the Go form of a type that has UnmarshalJSON or
// UnmarshalText.
func storesGoForm(p part, to *codec.Plan) bool {
	d := p.desc()
	if d.Kind != to.Kind || d.Name == "" {
		return false
	}
	isMarked := isBypassed(d.Pkg) || (p.Options.Methods != nil && p.Options.Methods(d.Name, InGoForm))
	if isMarked {
		return true
	}
	// Without a mark, the part has the Go form if it has the same name and fields as the target,
	// and either belongs to a library or cannot be read back from JSON.
	isSame := d.Name == to.Name && (to.Kind != codec.Struct || p.matchFields(to).sameGoNames)
	return isSame && (codec.IsLibrary(d.Pkg) || !p.survivesJSON())
}
