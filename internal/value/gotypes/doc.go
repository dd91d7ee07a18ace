// Package gotypes carries values between the types of different Go programs: from a client to a
// namespace, from a sender to a method, and from one version of a program to the next.
//
// # Terms
//
// A unit is a value in the encoding of package codec, with the descriptions of its types. A root is
// a variable in a unit, and a part is any value inside it. A plan describes a type to the codec. A
// sample is a unit of which only the types matter. A variable is declared if its client has used
// tasks.DeclareVar: it then has the client's Go types and travels in the mode Exact.
//
// A unit keeps its values in numbered objects: the roots, the targets of pointers, the arrays
// behind slices, and the maps. A reference is a pointer, slice or map. It has the number of an
// object, and can have steps, which are the indexes of the fields and elements that lead into that
// object.
//
// A type stores itself if farm keeps the result of its MarshalBinary, or a protobuf message in the
// wire format, instead of its fields. A mark is a constant in a namespace that records a fact about
// a type, such as [InGoForm].
//
// # From Go to Go
//
// Each value that a client sets or a cell sends takes the same road, whatever its size.
// [Mode.Encode] encodes it with the sender's type. The receiver has a type of its own, so
// [Mode.Convert] encodes the value again with that type. [Mode.Decode] converts a value and sets a
// variable. [ToGo] reads the same parts, but fills a variable as json.Unmarshal does.
//
// # Compiled programs
//
// A [Receiver] is a struct whose fields are the variables of a namespace. Its [codec.ProgramEngine]
// plans the program's types as the namespace declares them, and Receiver.Decode converts the values
// that another version has stored.
//
// # Invariants
//
//   - A conversion keeps the value, or returns a *codec.MismatchError with the path of the part
//     that would be lost. The documentation of each mode and function names its exceptions.
//   - A conversion between units needs only their bytes, so nodes run it without the user's code.
//   - A program and a cell write the same bytes for the same variables.
//   - A type has the same name in the namespace in every process of a program, in whichever order
//     they meet their types.
//   - A type with JSON methods has a Go form and a JSON form, and neither is read as the other. See
//     [InGoForm].
//   - The numbers of the modes, and the names and marks of types, are stored or sent, so they never
//     change.
package gotypes
