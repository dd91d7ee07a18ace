// Package value stores the variables of a namespace as canonical, self-describing bytes, and
// converts these bytes to and from JSON and other Go types. It is not meant for users.
//
// Four internal packages do the work, and their documentation has the rules:
//
//	package    job                                                 imports
//	codec      variables to bytes and back; the format             none of the others
//	track      patches for the changed parts of large variables    codec
//	valuejson  bytes to JSON and back                              codec
//	gotypes    the types of clients and compiled programs          all three
//
// This package names what the rest of farm uses of them, in one file for each of the four. The
// exported fields and methods behind its aliases are visible everywhere, so what only the four
// packages need of such a type is a function, and not a method.
//
// The package also encodes checkpoints, saves the repeated encoding of broadcast numbers, and warns
// of data that a method leaves unsent. Compiled programs contain it, so it can only use the
// standard library.
package value
