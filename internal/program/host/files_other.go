//go:build !linux

package host

// Programs run only on Linux. Other systems compile this package for the user's tests, which never
// call these functions.

func openFiles() int { return 0 }

func stampOf(string) stamp { return stamp{} }

func stampOfOpen(int) stamp { return stamp{} }
