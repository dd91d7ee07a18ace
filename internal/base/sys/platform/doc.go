// Package platform hides the system calls that only Linux has, so that the farm command also
// compiles for macOS.
package platform
