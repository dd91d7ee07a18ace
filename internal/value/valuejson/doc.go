// Package valuejson converts between the units of package codec and JSON. It works from the
// descriptions of types in the bytes, so a node can show and set a variable without the user's
// code.
//
// [Marshal] writes a value as encoding/json does, [Export] writes it for a data file, and [Rows]
// writes many values for one table. [View] returns a shortened form for people, and [Display] adds
// the parts that JSON omits. [FromJSON], [InferJSON] and [DecodeJSON] read JSON. Package gotypes
// converts single parts of a value with a [Writer], a [Document] and a [Builder].
//
// # Terms
//
// A unit is the encoding of one or more variables, which are its roots. It begins with a header,
// the table of their types, and a function's parameter index selects a root. An object of a unit is
// the target of pointers or slices, or a map. A plan (codec.Plan) describes a type. A sample is a
// unit of which only the types matter. An opaque value has an encoding of its own, as a time does.
//
// A parameter typ of type int is the number of a type in the header. The kinds of types
// (codec.Kind) are compared by their order: Bool, the signed and unsigned integers up to Uintptr,
// the floats, the complex numbers and String are basic, and all other kinds follow.
//
// # Invariants
//
//   - Marshal returns the complete JSON or an error. Where encoding/json accepts the value, the
//     text equals that of Go 1.26 without HTML escaping, whichever version of Go has built the
//     process. Only the options for results and variables add to it.
//   - Only the forms for people can be cut short, and nothing reads them back.
//   - Functions that take or return a unit call no method of the user's types. If their options
//     report such a method, the error is a *codec.MethodError, or Export asks for a cell. Only
//     [MarshalResult] and the functions whose names end with WithMethods call such methods.
//   - A unit from JSON numbers its objects and types as the codec does.
//   - Malformed bytes cause a *codec.CorruptError, and JSON that does not fit causes a
//     *codec.JSONError. Writer, Document and Builder panic with these errors, so their callers
//     defer [codec.RecoverError].
//   - Buffers whose size depends on the value grow through [codec.Grow], so a value that is too
//     large does not end a node.
package valuejson
