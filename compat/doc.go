// Package compat tests that this version of farm works with the releases: with their data folders
// and backups, with programs that use their library, and with their nodes in the same farm.
// The package contains only tests.
//
// The folder testdata contains:
//
//	bd744d1-*.tar.gz  the folder of an open local farm, for each log store
//	shop/             a program that uses farm/tasks and farm/tasks/taskstest of bd744d1
//	names/            a package that uses the deprecated names of bd744d1
//	6eb0433-*.tar.gz  the folder of a secured local farm with its tokens, for each log store
//	6eb0433-*.backup  a plain and an encrypted backup of the farm with the log store wal
//	ledger/           a program that uses the additions of 6eb0433
//
// The keys and tokens in these files exist only for the tests. Add new files for a new release. Never
// change files that a release has written.
package compat
