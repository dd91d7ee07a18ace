package layout

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// storedData matches the name of a packed data folder or of a backup.
var storedData = regexp.MustCompile(`\.(tar\.\w+|backup)$`)

// maxStoredBytes is enough for the two small folders with which "farm chaos" starts nodes.
const maxStoredBytes = 100_000

// Each user of the library downloads the module. The go command leaves out only the folders that
// have a go.mod of their own, so it includes testdata.
func TestDownloadLacksTheDataOfReleases(t *testing.T) {
	root := moduleRoot(t)
	var names []string
	var total int64
	err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || file == root:
			return err
		case d.IsDir() && isOutsideTheModule(root, file):
			return fs.SkipDir
		case !storedData.MatchString(file):
			return nil
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		names = append(names, file)
		total += info.Size()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if total > maxStoredBytes {
		t.Errorf("users would download %d bytes of stored data; it belongs into chaos/compat/testdata/stored, beside a go.mod:\n%s",
			total, strings.Join(names, "\n"))
	}
}

// isOutsideTheModule reports whether a folder is another module, or has only files that Git
// ignores.
func isOutsideTheModule(root, dir string) bool {
	if strings.HasPrefix(filepath.Base(dir), ".") || dir == filepath.Join(root, "dist") {
		return true
	}
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	return err == nil
}
