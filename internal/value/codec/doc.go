// Package codec encodes the variables of a namespace as canonical, self-describing bytes, and
// decodes them. Packages track, valuejson and gotypes build on it.
//
// # Purpose
//
// A namespace exists as bytes in the replicated state and as variables in an engine. Encode
// writes variables. Decode restores them in another process. The restored variables equal the
// originals in named types, private fields, nil or empty slices, capacity, NaN and -0, and also
// in their references: pointers into other values, shared maps, slices of one array, and cycles,
// within one variable and between variables. Variables that share memory form one Unit.
//
// Encode refuses a value that it cannot store with *UnserializableError, which has the variable's
// name and the path to the value. It never copies or drops anything silently, except for two
// properties of times: a time.Time loses its monotonic reading, and a time in the zone Local of
// another machine keeps its offset and abbreviation instead of the zone, but is stored as local
// again.
//
// # Terms
//
// The variables of a unit are its roots. An object is a piece of memory: a root, the target of a
// pointer, the array behind a slice, or a map. An engine is the interpreter or the compiled program
// that holds the variables. An engine can wrap the value in an interface in a box, which records
// the type that a cell has declared for the value. The id of a type is its canonical text.
//
// # Parts
//
// A [Plan] describes a type in memory, and a [TypeDesc] describes a type in bytes. Encode first
// walks the [Graph] of the variables, which finds their objects and refuses what cannot be stored,
// and then writes the objects. A [UnitReader] reads any value of a unit without its Go type. A
// [PartWriter] encodes some objects of a unit again.
//
// # Assumptions
//
// The static type of a variable (go/types) determines the encoding. The reflect type determines
// only the layout in memory. Interpreters lose type names and rename private fields, so the codec
// matches the fields of a struct by their order. It refuses a variable whose two types do not
// match.
//
// Roots must not overlap in memory, and nobody may change them during a call. Several goroutines
// may call the functions of this package.
//
// The decoding process must find the types of values in interfaces. It finds predeclared types,
// the types of the standard library in StdTypes and ErrorTypes, and unnamed types that consist of
// these. For types that a cell declares it needs an Engine.
//
// # Changed types
//
// The bytes describe their types. A variable can be restored to a type that has gained fields
// since it was encoded. The new fields are zero. Any other difference causes a *ChangedError or
// *CorruptError. DeclaredTypes returns the types of the namespace that the bytes mention.
//
// # Invariants
//
//   - Bytes that a release has written stay readable. So the numbers of kinds, forms and tags never
//     change.
//   - A finished Plan never changes, and goroutines share it. The package's exported tables are
//     only read.
//   - Encode and Decode call a method of a user's type only through an [Encoding] that package
//     gotypes has put into a Plan. Decode also calls the generated code of protobuf messages.
//   - Malformed data causes a *CorruptError, and the memory for reading is bounded by a multiple of
//     the data's length. Reader, UnitReader and DescPlanner panic with that error, so their callers
//     defer [RecoverError]. That function must also know the errors of track, valuejson and
//     gotypes, so they are all declared here.
//   - The package imports no interpreter, and none of the packages that build on it. It reaches
//     them through [Engine], [ProgramEngine] and [ObjectIndex].
//
// # Canonical encoding
//
// Equal states have equal encodings. The order of the roots, the history of maps and memory
// addresses do not matter. Objects are numbered in the order in which they are first mentioned. Map
// entries are ordered by their encoded keys. Pointers as map keys are ordered by the numbers of
// their objects, or else by the contents that they lead to (see writer.mapByReferences). Encode
// refuses a map if two of these keys look equal. Only package track numbers objects and types in
// other orders, and all readers accept them.
//
// # Format
//
// Notation: u is an unsigned varint and i a zigzag varint of encoding/binary. str is a length u
// followed by that many bytes of text. Numbers of fixed size are little endian, except in
// time.Time.
//
//	unit    = version(1 byte: 1)
//	          u roots, u types, types × type, roots × u type number   static header
//	          u types, types × type                                   types only in interfaces
//	          u objects, objects × object
//	          body of each root in the order of names, then body of each object
//	object  = form(1 byte: 0 single, 1 array, 2 map), u type number,
//	          u elements (array: the capacity) or entries (map); absent for single
//	type    = kind(1 byte; bit 7: named), [str import path, str name], then
//	          array: u length, u element type; slice, pointer: u element type;
//	          map: u key type, u element type;
//	          struct: u fields × (str name, str tag, byte embedded, u type);
//	          interface, func, chan, refused: str text; all others: nothing
//
// The constants of type Kind define the numbers of kinds. Types are numbered from 0 in the order
// of their first mention, depth first, across both lists of types. Decode compares the static
// header byte by byte with the header that it expects for the roots. For a type in an interface,
// it finds the type and compares its description with the one in the data.
//
// The body of a single object is a value. The body of an array consists of its elements. The body
// of a map consists of its entries, key before element, in ascending order of the keys' bytes.
// Keys in interfaces are ordered first by the ids of the types that only they mention, then by
// their bytes.
//
//	bool               1 byte 0 or 1
//	int8, uint8        1 byte
//	other int kinds    i; other uint kinds and uintptr: u
//	float32, float64   the 4 or 8 bytes in memory; complex: real part, imaginary part
//	string             str
//	array, struct      the elements or fields, without separators
//	pointer            0 nil | 1 u object | 2 u object steps | 3 to a value of size zero |
//	                   4 str name, of a variable of the standard library or the host process,
//	                   or of a time zone
//	slice              0 nil | 1 u len, u cap, u object: from element 0 |
//	                   2 u len, u cap, u object, steps | 3 u len, u cap: without memory
//	map                0 nil | 1 u object
//	interface          0 nil | 1 u type number, value | 5 the same, boxed by the engine
//	func               0 nil | 6 str name of its code, u captured × (u type number, value),
//	                   only with an engine that can store functions
//	chan               0 (only nil can be stored); unsafe.Pointer likewise
//	opaque             u bytes: the encoding of the standard library's type
//	steps              u count × u index of an element or field, outermost first
//
// The roots are the objects with the first numbers, from 0. An opaque value is the result of its
// method MarshalBinary, GobEncode or MarshalText, in this order of preference. The exceptions are
// time.Time (see appendTime), strings.Builder (its text), locks (no bytes) and reflect.Value (see
// reflectValueEncoding). An interface of type reflect.Type holds a sample of the type (see
// sampleField).
package codec
