package worker

import "os"

// selfCommand returns the command that starts a child. It refers to the file that this
// process executes, even if a new version has replaced it under the same name.
func selfCommand() ([]string, error) {
	const self = "/proc/self/exe"
	if _, err := os.Stat(self); err == nil {
		return []string{self, childTitle}, nil
	}
	exe, err := os.Executable()
	return []string{exe, childTitle}, err
}
