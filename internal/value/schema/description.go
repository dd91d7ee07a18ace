package schema

// This file has the description that a program gives of its structs, methods and types. Before a
// deployment, the client compares it with the description of the running version, to check that the
// new code can read the stored values. The program fills most fields. The client adds those that
// need the source code or an earlier version.

// DescribeCall is the name of the function that returns a program's Description. Each program with
// methods has it.
const DescribeCall = "farm_describe"

// ReadMark is the line in the comment of a method that permits reads.
const ReadMark = "//farm:read"

// Format is the Description.Format that this version writes. A further field needs a new number
// only if a reader that ignores the field could accept a harmful change.
const Format = 1

// Description has the structs with methods of a program, and their types. A deployment keeps it as
// JSON for years, so its fields keep their names and meanings.
type Description struct {
	Format  int
	Package string   // import path
	Structs []Struct // sorted by name
	Types   []Type   // the first one stands for no type
	// Flags has command-line settings such as "--file rates.csv", of which the farm otherwise gets
	// only the effect. The client adds them.
	Flags []string `json:",omitempty"`
	// Inspected reports whether the client has set Struct.Removes and Field.Hazard. Releases up to
	// 0.11 do not.
	Inspected bool `json:",omitempty"`
}

// Ref is an index of Description.Types.
type Ref int

// Add appends a type.
func (d *Description) Add(t Type) Ref {
	if len(d.Types) == 0 {
		d.Types = []Type{{}}
	}
	d.Types = append(d.Types, t)
	return Ref(len(d.Types) - 1)
}

// Struct is a struct with exported methods.
type Struct struct {
	Name    string
	Methods []Method // sorted by name
	// Obstacle is the reason why no namespace can keep its fields.
	Obstacle string `json:",omitempty"`
	// Nested reports whether the struct is a part of another receiver, so that it is probably no
	// receiver itself.
	Nested bool `json:",omitempty"`
	// Fields refers to a struct type that has one field for each variable of the namespace. It is
	// absent if there is an Obstacle, or if no method can change a field.
	Fields Ref `json:",omitempty"`
	// Declared has the sorted names of the types and imports that this version or an earlier one
	// declares in a namespace.
	Declared []string `json:",omitempty"`
	// Removes reports whether its methods can call farm.RemoveNamespace. The client adds it.
	Removes bool `json:",omitempty"`

	// The descriptions of release 0.11 and earlier lack the following fields.

	// Zeros has the fields of a new object by their names, except for huge arrays. Readers get such
	// a value until a call has stored the field.
	Zeros map[string]Zero `json:",omitempty"`
	// ChecksReceivers reports that a method fails if it sends a message that no deployment or cell
	// can take.
	ChecksReceivers bool `json:",omitempty"`
}

// Zero is the zero value of a field.
type Zero struct {
	Type string // as a namespace declares it
	Unit []byte
}

// Method is an exported method.
type Method struct {
	Name     string
	Params   []Ref `json:",omitempty"` // without the receiver and a first context
	Variadic bool  `json:",omitempty"`
	// The descriptions of release 0.7 lack the following fields.
	Results   []Ref  `json:",omitempty"` // without a final error
	Signature string `json:",omitempty"` // for people, such as "(n int) error". The client adds it
	// Read reports whether the source has ReadMark above the method. The client adds it.
	Read bool `json:",omitempty"`
}

// Kind is the way in which the values of a type are stored. The kind of a number, string or bool is
// the name of its predeclared type, such as "int32".
type Kind string

// The further kinds.
const (
	KindArray     Kind = "array"
	KindSlice     Kind = "slice"
	KindMap       Kind = "map"
	KindPointer   Kind = "pointer"
	KindStruct    Kind = "struct"
	KindInterface Kind = "interface"
	KindLock      Kind = "lock"     // has no data
	KindOpaque    Kind = "opaque"   // only a type with the same ID reads it
	KindBinary    Kind = "binary"   // stores itself with MarshalBinary
	KindProtobuf  Kind = "protobuf" // stores itself in the wire format
)

// Type is a type as farm stores or sends it.
type Type struct {
	Kind Kind   `json:",omitempty"`
	Text string `json:",omitempty"` // for people
	ID   string `json:",omitempty"` // of a named type: its name in stored values
	// Std marks a struct or interface of the standard library, and an interface without a name or
	// without methods. For such an interface, Holds has only the types of the program's module.
	Std     bool `json:",omitempty"`
	OwnJSON bool `json:",omitempty"` // in a parameter: it has JSON methods
	Len     int  `json:",omitempty"`
	Key     Ref  `json:",omitempty"`
	Elem    Ref  `json:",omitempty"`

	// Message marks a stored protobuf message of a program that converts messages by the numbers of
	// their fields.
	Message bool `json:",omitempty"`
	// Module and Version name the library that defines a stored type.
	Module  string `json:",omitempty"`
	Version string `json:",omitempty"`

	Fields   []Field  `json:",omitempty"`
	Discards []string `json:",omitempty"` // the fields with the tag `farm:"-"`, also promoted ones
	// Former has the fields of earlier versions that this struct discards or has moved. Each one is
	// the only field of a struct, and of its embedded structs. The client adds them.
	Former []Ref `json:",omitempty"`

	Holds []Ref `json:",omitempty"` // the named types that implement an interface, or else their pointers
	// Use tells why the executable contains a named type that an interface can hold. The client
	// adds it.
	Use Use `json:",omitempty"`

	// Package is the import path of a named number, string or bool outside the standard library.
	Package string `json:",omitempty"`
	// Constants has the constants of such a type, and then those that earlier versions have
	// removed. If a field takes its values from a list with iota that has no named type, the field
	// gets its own copy of its Type, with the constants of that list. The client adds the
	// constants. Releases 0.7 and 0.8 record none.
	Constants []Constant `json:",omitempty"`
}

// Held returns the named type of an element of Type.Holds. An element without an ID is a pointer to
// that type.
func (d *Description) Held(held Ref) Ref {
	if t := d.Types[held]; t.ID == "" {
		return t.Elem
	}
	return held
}

// Use is the reason why an executable contains a type. It is empty if the reason is unknown, as in
// the descriptions of releases 0.7 and 0.8.
type Use string

// The reasons.
const (
	Used  Use = "used"  // the code of this version or of an earlier one needs the type at run time
	Spare Use = "spare" // farm links the type only in case a stored interface holds it
)

// Constant is a package-level constant. Equal values have equal texts.
type Constant struct {
	Name, Value string
	// Releases up to 0.11 record neither of the following fields.
	Role    Role `json:",omitempty"`
	Removed bool `json:",omitempty"` // only an earlier version has it
}

// Role is the purpose of a constant. It is empty for an amount, such as a fee or a limit.
type Role string

// The roles.
const (
	Label   Role = "label"   // its value stands for its name, as in a list with iota
	Derived Role = "derived" // it counts other constants of its type, or is computed from them
)

// Field is a stored field of a struct.
type Field struct {
	Name    string
	Type    Ref
	JSON    string `json:",omitempty"` // in a parameter: its tag for JSON
	Removed bool   `json:",omitempty"` // it only keeps the name of a removed field
	Number  int    `json:",omitempty"` // in a stored protobuf message
	// Embedded marks an embedded struct into which the fields of an earlier version can move.
	Embedded bool `json:",omitempty"`
	// Open marks an embedded struct whose fields can move out of it in a later version.
	Open bool `json:",omitempty"`
	// EmbedsPointer marks an embedded pointer whose value the program keeps when its type is
	// renamed, as from *Base to *Core.
	EmbedsPointer bool `json:",omitempty"`
	// Hazard tells why the code would misread the field in another process, and names the remedy.
	// The client adds it.
	Hazard string `json:",omitempty"`
}
