// Package restrict makes the calls of Linux that confine a thread. It decides nothing: package
// confine chooses the rights and writes the filters.
//
// Package launcher imports it, so it must stay as quick to initialize as that package demands. For
// that reason it has its own copies of a few constants from golang.org/x/sys/unix, which a test
// compares.
package restrict
