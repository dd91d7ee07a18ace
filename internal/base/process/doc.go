// Package process tunes and watches the running process: its timer slack and core dumps, the
// attributes of its children, the load of the processors, and calls that hang. It hides the system
// calls that only Linux has, so that the farm command also compiles for macOS.
//
// Below it, package openfiles divides the limit of open files, and package quietpipe, which
// compiled programs contain, has the pipes to child processes.
package process
