//go:build !linux

package worker

import "os"

// selfCommand returns the command that starts a child.
func selfCommand() ([]string, error) {
	exe, err := os.Executable()
	return []string{exe, childTitle}, err
}
