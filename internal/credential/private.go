package credential

import (
	"os"
	"path/filepath"
	"slices"
)

// packagedFolders contain the secrets and the data of the packaged services.
var packagedFolders = []string{"/etc/farm", "/var/lib/farm"}

// PossiblePlaces returns the files and folders in which this user can keep tokens of any farm. They
// need not exist.
func PossiblePlaces() []string {
	places := slices.Concat(runningFolders(), packagedFolders)
	if file := os.Getenv(FileVariable); file != "" {
		places = append(places, file)
	}
	if dir, err := os.UserConfigDir(); err == nil {
		places = append(places, filepath.Join(dir, "farm")) // also if ConfigVariable replaces it
	}
	return places
}

// Places returns those of PossiblePlaces that exist, so that a worker can hide them from the code
// that it runs. It creates the configuration folder, so that the result also covers later logins.
func Places() []string {
	if dir, err := ConfigFolder(); err == nil {
		_ = os.MkdirAll(dir, 0o700) // a user who cannot create it has no logins
	}
	places := slices.DeleteFunc(PossiblePlaces(), func(path string) bool {
		_, err := os.Stat(path)
		return err != nil
	})
	slices.Sort(places)
	return slices.Compact(places)
}
