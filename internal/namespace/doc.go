// Package namespace defines the durable form of a namespace and the operations on it that need no
// engine: checking a cell, listing variables, reading and setting a variable as JSON, deleting,
// exporting. It is not meant for users.
//
// Its users hold a namespace as data: the command line, the client library and nodes that answer
// reads. The package never runs a cell and links no interpreter. Package live runs cells. This
// package does not know clusters, queues or the log.
//
// # Items
//
// A namespace is a map of items from string keys to byte values. The replicated state stores,
// compares and sends items without looking into them. The keys are:
//
//	i/<local name>   an import
//	d/<key>          a declaration: a function, method, type or constant group
//	v/<name>         a variable
//	h/engine         the engine that runs the namespace's cells
//	h/receipts       only in an export; see [ReceiptsItem]
//
// A namespace without h/engine belongs to yaegi if it has i/ or d/ items. Otherwise its first
// cell chooses the engine.
//
// The key of a declaration is the name of the function or type, "T.M" for method M of type T, or
// the comma-separated names of a constant or type group.
//
// A unit is the encoding of a value with the descriptions of its types, and a root is one variable
// in a unit. The head of a variable is its item without the unit.
//
// Every value starts with the format byte 1. Numbers are unsigned varints (encoding/binary).
// Strings are a varint length followed by the bytes. After the format byte follow:
//
//	import       path string
//	engine       name string
//	declaration  ordinal varint, kind byte (1 type, 2 func, 3 method, 4 const), source string
//	variable     kind byte, type string, then for each kind:
//	             1, own value: number of other variables that share its memory, their sorted
//	                names, and the encoded unit up to the end (see package codec; root 0 is
//	                this variable, the others follow)
//	             2, shared: name string of the variable that owns the unit
//	             3, own value with functions: as 1, but before the unit the number of
//	                declarations that these functions need, and their sorted names (f, T, T.M,
//	                or __lit_… for a function literal)
//
// Ordinals keep declarations in the order in which they were written, because constant groups and
// generic types can depend on it. The type of a variable is a Go type expression in the scope of
// the namespace: its package qualifiers are the local names of the i/ items.
//
// Variables that share memory, such as a pointer to another variable or two slices of one array,
// form one unit. The first of their names in sorted order owns it. Equal namespaces have equal
// items, except for the numbers of the objects in large variables.
//
// # Values and types from Go programs
//
// A client sets a variable with a [Given]: JSON, or a unit with the client's own Go types. For a
// variable that the client has declared, the namespace gains declarations of these types. A
// deployed program keeps the fields of a struct, its receiver, as variables; [Bind] declares them.
// A namespace gets the types of a program without their methods. So a type with JSON methods gets a
// mark, which is a constant such as PriceInGoForm; see gotypes.InGoForm.
package namespace
