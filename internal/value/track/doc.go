// Package track finds what has changed in large variables, and encodes only that, so that a small
// change costs little. It decides which memory a [codec.PartWriter] encodes again, and knows
// neither JSON nor the conversion of types.
//
// A unit is the encoding of one or more variables, and an object is a piece of their memory: a
// variable, the target of a pointer, the array behind a slice, or a map.
//
// # Outlines
//
// When a [Tracker] encodes or decodes a large unit of variables, it keeps an outline. The outline
// lists the objects of the unit, and divides its bytes into pieces. A piece is the encoding of some
// small objects, of a block of a large object, or of neighbouring entries of a large map. After a
// cell or a method, the tracker encodes only the pieces that may have changed, and describes the
// difference as a [changes.Patch]. The process overwrites its own item and sends the patch. The
// worker keeps the item as a list of chunks, and replaces only the chunks that the patch touches.
//
// # Noticing a change
//
// The tracker compares hashes of the memory, which have 64 bits and a random seed. So it does not
// matter who writes: an engine, compiled code or another goroutine. The memory of a map consists of
// the tables of Go's runtime. A large map has a hash for each table and for each entry, and a copy
// of each key, so a changed table shows which keys were set or deleted. The process tests the
// layout of maps before it relies on it. With an unknown version of Go, each step encodes all maps.
//
// # New and dropped objects
//
// A walk from the changed pieces finds the new objects, which get the next numbers in the order of
// their first mention. Each piece knows the objects that it refers to. If a piece loses a
// reference, these lists show which objects are still reachable. The last objects take the numbers
// of the dropped ones, and all pieces that mention these numbers are encoded again. An object that
// is referred to only in part is dropped too, and the walk finds its used parts as new objects.
// Only an array whose first elements are unused is shortened in place.
//
// # Invariants
//
//  1. A patched unit has the same values, objects and types as a complete encoding, perhaps with
//     other numbers. So it has no dropped data, and every release reads it. [changes.Verify] checks
//     this in tests.
//  2. Equal memory means an equal encoding. Memory contains only the addresses of its strings and
//     of the values in its interfaces. These are immutable, and the outline keeps them and all
//     objects alive, so no other value can get their addresses. The hash of an object includes the
//     digits of its big.Int and big.Rat values. A piece with other hidden state, such as a
//     big.Float or a function, is always encoded.
//  3. The variables of a unit share memory, and no other variable that the code can reach refers to
//     that memory.
//  4. The same steps give the same bytes, whatever the addresses of the values are.
//
// The tracker forgets the outline and encodes the whole unit if invariant 3 does not hold, if much
// of the unit is new, if a type disappears from its interfaces, if a unit with pointers as keys
// changes, or if anything fails. Only that encoding reports errors. An outline is never stored, and
// forgetting it is always correct. A decoded unit with an object or a type that no value uses gets
// no outline, so its next encoding is complete and restores invariant 1.
package track
