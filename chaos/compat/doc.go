// Package compat tests the two promises of a release. The stored data of every release opens in
// this version, and its work continues. And the last release works with this version: its nodes,
// workers and clients in the same farm, and the programs that follow its manual. The package
// contains only tests, and builds no release but the last one.
//
// # The last release
//
//	upgrade_test.go   a rolling upgrade from real nodes, under the work of load_test.go
//	openwork_test.go  the work that a rule of the open feature level changes, in that upgrade
//	api_test.go       the Go names that the manual and the examples show, listed in testdata/api.txt
//	http_test.go      the HTTP routes, and json_test.go the fields of --json
//	program_test.go   the program testdata/bakery, and repeated commands for stored programs
//	uses_test.go      generated uses of values and subtasks
//	oracle/           the scripts of the manual and the help, and the flags
//
// The tests of Go values (govalues_test.go, roads_test.go) need only this version.
//
// # Stored data
//
// The data is in testdata/stored, which is a module of its own so that users do not download it:
//
//	0.1-*.tar.gz          the folder of an open local farm, for each log store
//	0.2-*.tar.gz          the folder of a secured local farm with its tokens, for each log store
//	0.2-*.backup          a plain and an encrypted backup of the farm with the log store wal
//	0.3-wal.tar.zst       a secured local farm with commands, files and a program for amd64
//	0.4-wal.tar.gz        the same with the rules of jobs, large batches and files of failed runs
//	0.5-wal.tar.gz        the same with chunks in files, classes of retention and second attempts
//	0.6-wal.tar.gz        the same with patched and declared variables, methods and waiting handlers
//	0.7-wal.tar.gz        the same with a deployment for amd64, timers and changed types
//	0.8-wal.tar.gz        a killed node with a service for amd64, replies, named timers and steps
//	0.9-wal.tar.gz        a killed node with loops, recorded steps, far timers, reads and yielded batches
//	0.10-wal.tar.gz       killed nodes with store intervals, loop histories, named setups, kept failures and a pause
//	0.11-wal.tar.gz       a killed node with a fast-path run, jobs that take turns, removed IDs and a schedule
//	0.11-scripts.tar.gz   an open node with scripts that have ended, stopped or been interrupted
//	0.12-wal.tar.gz       a killed node with receipts, pipelines, default loops, long chunks and arrays
//	0.12-program.tar.gz   a killed node with unfinished work of each kind for an executable for amd64
//	*-plain.backup        a backup of the farm of each release from 0.3 on; that of 0.9 also has the
//	                      chunks of the folder, with an executable for amd64
//	0.12-program.backup   a backup of that farm, which also has the chunks of its folder
//	0.1?-killed.tar.gz    an open node whose log, but not its state, has the end of a loop
//	0.1?-upgraded.tar.gz  an open node with the whole log of that release and of the one before
//	0.10-three-*.tar.gz   a secured local farm of three nodes with such logs, killed or stopped
//
// The keys and tokens in these files exist only for the tests. Never change a file that a release
// has written. If an archive has Go source with a name that is gone, the test edits its unpacked
// copy.
//
// The tests run in parallel, but only one of them may start the folder of an archive: a node
// refuses to start while a copy of it runs at its stored address.
//
// Every clone has the data of all releases, so keep it small. A farm without a program needs about
// 0.3 MB in each file, and an executable adds 2.5 MB. So store at most one executable, and leave
// the files of chunks out of the folder's archive, as for 0.9.
//
// # At each release
//
//  1. Let the released binary write a folder and a backup with its new kinds of records, a
//     folder that was killed right after a result, and a folder that it has taken over from the
//     release before. Let it store an executable too. Add them with their tests.
//  2. Set Last in farm/internal/released.
//     oracle/examples_test.go names two pages of that release, which may have other names there.
//  3. Run "go test ./chaos/compat -run WriteAPI -write-api", and read the diff of testdata/api.txt.
//     With -v the test names a file that shows each name.
//  4. Empty changedOnPurpose in api_test.go, corrected in uses_test.go and
//     oracle/testdata/accepted.txt. In worksOfTheOpenLevel, keep only work whose outcome is the
//     same in all phases.
//  5. Add the release's new ways to testdata/bakery, and remove what its manual no longer shows.
package compat
