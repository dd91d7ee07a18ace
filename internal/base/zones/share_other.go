//go:build !linux

package zones

import "os/exec"

// Share does nothing, because only Linux keeps child processes from reading the database
// themselves.
func Share(*exec.Cmd) (release func(), err error) { return func() {}, nil }

// Adopt makes time.LoadLocation fall back to the built-in database.
func Adopt() error {
	if err := checkLastResort(setLastResort); err != nil {
		return err
	}
	fallBackTo(builtIn) // the program may also import time/tzdata
	return nil
}
