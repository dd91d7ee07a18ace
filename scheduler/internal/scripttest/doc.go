// Package scripttest tests that a script which starts again is right, or is refused. It contains
// only tests.
//
// They generate scripts, interrupt and edit them, and do other work in between. The oracle is the
// same script in an empty farm.
//
//	script_test.go   scripts, and the cells in them
//	farm_test.go     a scheduler with a model of the worker, the leader and the client
//	history_test.go  the events between two starts, and the checks
//	export_test.go   receipts in exports, also damaged ones
package scripttest
