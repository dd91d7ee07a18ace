// Package layout contains the tests that check farm's imports and files. It has no other code.
//
// The file tables_test.go has the layers of farm's folders, and the packages that can use each
// external module. The tests fail for an import from a higher layer, and for a folder or a
// dependency that the tables lack. They also check that the scheduler links only pure packages, and
// that package tasks links no engine.
package layout
