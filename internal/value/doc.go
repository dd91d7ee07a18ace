// Package value encodes checkpoints, avoids encoding the same slice of numbers for each receiver of
// a broadcast, and warns of data that a method leaves unsent.
//
// The packages below it store the variables of a namespace as canonical, self-describing bytes, and
// convert these bytes to and from JSON and other Go types. Their documentation has the rules:
//
//	package    job                                                 imports
//	codec      variables to bytes and back; the format             none of the others
//	track      patches for the changed parts of large variables    codec
//	valuejson  bytes to JSON and back                              codec
//	gotypes    the types of clients and compiled programs          all three
//
// Compiled programs contain all of them, so they can only use the standard library.
package value
