// Package kindtest tests that a kind of work needs only its definition and an executor. Its kind
// "echo" exists only in the test, and no other package knows it.
package kindtest
