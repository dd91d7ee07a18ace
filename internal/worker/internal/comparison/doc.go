// Package comparison has only tests. They run real commands in a shell and in farm, and demand the
// same files, modes, owners, output and exit code, or a message that names the sandbox. They are
// nightly tests, and need root.
package comparison
