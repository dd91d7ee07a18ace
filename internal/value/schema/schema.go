// Package schema describes the receiver of a program's methods, so that a namespace can declare its
// fields as variables. The receiver is the struct on which the methods are declared. The
// documentation of internal/worker/internal/program explains the whole mechanism.
//
// Programs contain this package and send Receiver as JSON to later workers. So its fields keep
// their names and meanings.
package schema

import "strings"

// Receiver has the declarations that a namespace needs for the fields of a struct.
type Receiver struct {
	Name   string // of the struct, which is one of Types
	Fields []Decl
	Types  []Decl // with their underlying types
	// OwnJSON has the names that get the mark gotypes.InGoForm, because their Types have JSON
	// methods in the program.
	OwnJSON []string `json:",omitempty"`
	// Interfaces and Instances describe the Types that a cell may have declared with methods. A
	// namespace keeps such a declaration if the values of the program fit it. Programs of release
	// 0.10 and earlier send neither.
	Interfaces []Interface `json:",omitempty"`
	Instances  []Instance  `json:",omitempty"`
	// Guarded asks the worker to refuse a call that would lose a stored field. A deployed program
	// does not set it, because its deployment has compared the fields. Nor do the programs of
	// release 0.11 and earlier.
	Guarded bool `json:",omitempty"`
	// Discards has the fields with the tag `farm:"-"`, which gives up the data of an earlier field
	// with that name.
	Discards []string `json:",omitempty"`
}

// RemovedField returns the line of a struct that gives up the data of a field.
func RemovedField(name string) string { return name + " struct{} `farm:\"-\"`" }

// Interface is an interface type with methods. Its Decl has the type any.
type Interface struct {
	Name    string
	Methods []string
	Holds   []string // the Types that implement it, or else their pointers
}

// Instance is an instance of a generic type of the program's own package.
type Instance struct {
	Name   string // of its Decl, such as Series_Point
	Stored string // its name in the values that a cell stores, such as Series[main.Point]
}

// Decl is a name with a type. The type is Go source that can contain results of Imported.
type Decl struct{ Name, Type string }

// separator encloses each placeholder. It occurs in no Go source.
const separator = "\x00"

// Imported returns the placeholder for a type of another package. The namespace chooses the local
// name of that package.
func Imported(pkg, name string) string { return separator + pkg + " " + name + separator }

// Source returns the type, with each placeholder replaced by the result of qualify.
func (d Decl) Source(qualify func(pkg, name string) string) string {
	parts := strings.Split(d.Type, separator)
	for i := 1; i < len(parts); i += 2 { // each second part lies between two separators
		pkg, name, _ := strings.Cut(parts[i], " ")
		parts[i] = qualify(pkg, name)
	}
	return strings.Join(parts, "")
}

// Binding is the answer of a namespace to a Receiver.
type Binding struct {
	Types map[string]string // of the variables, by the names of the fields
	New   []string          // fields that the namespace's declaration of the struct lacks
	Gone  []string          // fields of that declaration that the struct lacks, and whose variables are not zero
	// IsPartial reports that a Receiver with Guarded lacks some fields that the namespace has. The
	// declaration then stays as it is, so that the namespace still knows these fields after a call
	// of older code.
	IsPartial bool `json:",omitempty"`
	// Instances has the names of the Instances whose generic types stay. The program must store
	// them as a cell does.
	Instances []string `json:",omitempty"`
	// Replaced has a sentence for each interface or generic type of the namespace that the fields
	// no longer have.
	Replaced []string `json:",omitempty"`

	// Put and Delete change the imports and declarations.
	Put    map[string][]byte
	Delete []string
}

// ReplacedError is the error of a Receiver that must replace types which the code of the namespace
// needs.
type ReplacedError struct {
	Err      error
	Replaced []string // as in Binding
}

func (e *ReplacedError) Error() string { return e.Err.Error() }
func (e *ReplacedError) Unwrap() error { return e.Err }
