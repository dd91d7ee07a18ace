// Package diskreplay tests the state that a crash leaves on disk. [Record] runs code in a
// child process and records every change that the process makes in a folder: each creation,
// write, truncation, sync, rename, link and deletion. [Recording.Cuts] then restores the folder
// as it was at each moment at which the process could have died.
//
// The operating system reports the changes (seccomp user notification). So the recording
// includes the changes of all libraries, without hooks in them. It does not include writes
// through memory mappings, which farm does not use.
//
// Only tests use this package. It works on Linux and skips the test on other systems.
package diskreplay
