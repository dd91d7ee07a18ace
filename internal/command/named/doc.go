// Package named finds the files that a command line names, and reports whether they have changed.
// It never starts a process.
//
// A name is a path or pattern in a command line. A result can be reused while each named file is as
// its run has left it. That rule covers inputs, scripts and outputs without telling them apart:
//
//   - The client's Finder lists the names of each line with their present states. A name need not
//     exist.
//   - The worker's Run reports their states at the end of the command.
//   - The scheduler compares the states of an earlier run and of a new submission.
//
// A state is a hash of sizes, times and inode numbers, so large files cost no more than small ones.
// It contains the time of the last change of the inode, which no program can set back.
//
// The end of a run does not prove enough in two cases. A file can change after the command has read
// it, which a Watcher notices. And a folder that all inputs name goes on changing until the end of
// the job, which a journal records.
//
// A command also uses files that its line does not name. So a Visit scans the client's folder
// before a job, and again if the job has run something. A ledger in the user's cache keeps the
// changes, each with the job during which it has happened. A job that would reuse or keep a result
// stops if such a file has changed or appeared since. Visit.Changes applies that rule.
//
// The comments use these terms:
//
//   - A name is common if the lines of all inputs have it, as with a script. It is declared if the
//     user has listed it with a flag such as --file.
//   - The scope of a name is how much of it counts: the entry itself, the tree below it, or the
//     matches of a pattern. The client scans a common folder or pattern only once, and sends the
//     hash as the content of the name.
//   - A command follows a file if a change of the file makes an input run again.
//   - A look, or survey, is one scan of the client's folder.
//   - A product of a command is a file that it has written.
//   - The owners of a file are the commands that have written it, and its followers name it.
//   - A doubt is a warning for the user that a change can go unnoticed.
package named
