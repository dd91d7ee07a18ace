// Package layout contains the tests that check farm's imports and files. It has no other code. The
// table in layout_test.go lists the farm packages that each package can import, and the
// packages that can use each external module. The test fails for a new package or
// dependency until the table contains it.
package layout
