// Package compat tests that this version of farm works with the releases: with their data folders
// and backups, with the programs that they have compiled, with programs that use their library, and with
// their nodes and workers in the same farm. It also compares the exported API, the HTTP routes, the JSON
// fields and the outcomes of generated uses with the last release. The package contains only tests.
//
// The folder testdata has these programs of the releases:
//
//	shop/     a program that uses farm/tasks and farm/tasks/taskstest of 0.1
//	ledger/   a program that uses the additions of 0.2
//	mill/     a program that uses the additions of 0.3
//	probe/    a program for workers that uses package "farm" of 0.3
//	press/    a program that uses the additions of 0.4
//	dairy/    a program that uses the additions of 0.5
//	orchard/  a module with a program that uses the additions of 0.6, and with its test
//	apiary/   a module with a program that uses the additions of 0.7, and with its test
//	harbour/  a module with a program that uses the additions of 0.8, and with its test
//	brewery/  a module with a program that uses the additions of 0.9, and with its test
//	pottery/  a module with a program that uses the additions of 0.10
//
// Their data is in testdata/stored, which is a module of its own so that users do not download it:
//
//	0.1-*.tar.gz      the folder of an open local farm, for each log store
//	0.2-*.tar.gz      the folder of a secured local farm with its tokens, for each log store
//	0.2-*.backup      a plain and an encrypted backup of the farm with the log store wal
//	0.3-wal.tar.zst   the folder of a secured local farm with commands, files and a program for amd64
//	0.3-plain.backup  a backup of that farm
//	0.4-wal.tar.gz    the folder of a secured local farm with the rules of jobs, large batches and files of failed runs
//	0.4-plain.backup  a backup of that farm
//	0.5-wal.tar.gz    the folder of a secured local farm with chunks in files, classes of retention and second attempts
//	0.5-plain.backup  a backup of that farm
//	0.6-wal.tar.gz    the folder of a secured local farm with patched and declared variables, methods and waiting handlers
//	0.6-plain.backup  a backup of that farm
//	0.7-wal.tar.gz    the folder of a secured local farm with a deployment for amd64, timers and changed types
//	0.7-plain.backup  a backup of that farm
//	0.8-wal.tar.gz    the folder of a killed, secured node with a service for amd64, replies, named timers and steps
//	0.8-plain.backup  a backup of that farm
//	0.9-wal.tar.gz    the folder of a killed, secured node with loops, recorded steps, far timers, reads and yielded batches
//	0.9-plain.backup  a backup of that farm, which also has the chunks of the folder, with an executable for amd64
//	0.10-wal.tar.gz   the folders of killed, secured nodes with stretches, journals, named setups, kept failures and a pause
//	0.10-plain.backup a backup of the largest of these farms
//
// The keys and tokens in these files exist only for the tests. Never change files that a release has
// written, or the programs.
//
// A new release needs a line in farm/internal/dev/released, its data and backup, a program that uses its
// additions, and empty lists harmless in api_test.go, needed in names_test.go and corrected in uses_test.go.
// The tests that build the release before it then leave the gate, in farm/internal/dev/suite. So the list
// in openwork_test.go moves to a file and a test of its own, and a list for the next level begins.
//
// Every clone has the data of all releases, so keep it small. A farm without a program needs about
// 0.3 MB in each file, and an executable adds 2.5 MB. So store at most one executable, and leave the
// files of chunks out of the folder's archive, as for 0.9.
package compat
