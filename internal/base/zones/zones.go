// Package zones finds the rules of time zones. They come from the database of the system, unless
// there is none or it is older than the copy in this package. The variable ZONEINFO names a folder
// or zip file that is used whatever its version.
//
// Importing the package makes the copy the last resort of time.LoadLocation, as package
// time/tzdata does with the copy of the Go release.
//
// Machines can have different rules, so the replicated state must never depend on this package.
package zones

import (
	"archive/zip"
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
	_ "unsafe" // for go:linkname
)

// builtInZip is the IANA time zone database, which is in the public domain. The program in the
// folder generate writes it.
//
//go:embed zoneinfo.zip
var builtInZip string

var builtIn = sync.OnceValue(func() fs.FS {
	r, err := zip.NewReader(strings.NewReader(builtInZip), int64(len(builtInZip)))
	if err != nil {
		panic(err)
	}
	return r
})

// setLastResort sets the function that time.LoadLocation calls if it finds no file for a zone.
//
// Go has no public way to do that. ZONEINFO names a file, which a confined process cannot open, and
// time.LoadLocationFromTZData does not reach time.Local or the calls of time.LoadLocation in other
// packages. If Go removes the function, farm does not link. If Go stops using it, Adopt fails.
//
//go:linkname setLastResort time.registerLoadFromEmbeddedTZData
func setLastResort(func(name string) (string, error))

func init() { fallBackTo(builtIn) }

// fallBackTo makes time.LoadLocation use the first of the databases that has a zone.
func fallBackTo(databases ...func() fs.FS) {
	setLastResort(func(name string) (string, error) {
		for _, files := range databases {
			if rules := readZone(files(), name); rules != nil {
				return string(rules), nil
			}
		}
		return "", syscall.ENOENT
	})
}

// checkLastResort returns an error unless time.LoadLocation uses the function that set receives. The
// caller must call fallBackTo afterwards.
func checkLastResort(set func(func(name string) (string, error))) error {
	// The smallest rules have a header, six counts, one offset with two flags, and an empty name.
	const zero, one = "\x00\x00\x00\x00", "\x00\x00\x00\x01"
	const rules = "TZif\x00" + "reserved bytes." + zero + zero + zero + zero + one + one + zero + "\x00\x00" + "\x00"
	set(func(string) (string, error) { return rules, nil })
	if _, err := time.LoadLocation("farm/probe"); err != nil {
		return fmt.Errorf("this worker was built with %s, whose package time does not use farm's time zones; "+
			"build farm with Go 1.27 (GOTOOLCHAIN=go1.27.5), or install a newer farm", runtime.Version())
	}
	return nil
}

const (
	zoneinfoVariable = "ZONEINFO"

	maxZoneBytes     = 1 << 20  // one zone; real ones have less than 4 KiB
	maxDatabaseBytes = 16 << 20 // all zones; real databases have about 1 MiB
)

// systemFolders are the places in which package time looks for the database of the system.
var systemFolders = []string{"/usr/share/zoneinfo", "/usr/share/lib/zoneinfo", "/usr/lib/locale/TZ", "/etc/zoneinfo"}

// database is a database of the system.
type database struct {
	path    string
	version string // such as 2026b; empty if it is unknown
	changed time.Time
	files   fs.FS
}

// systemDatabase returns the database of the system, or nil if the built-in one applies.
func systemDatabase() *database {
	if db := openDatabase(os.Getenv(zoneinfoVariable)); db != nil {
		return db
	}
	for _, path := range systemFolders {
		if db := openDatabase(path); db != nil {
			// Versions such as 2026b sort as texts.
			if db.version != "" && db.version < versionOf(builtIn()) {
				return nil
			}
			return db
		}
	}
	return nil
}

// openDatabase returns the database in a folder or zip file, or nil if that is missing, empty or
// unreadable.
func openDatabase(path string) *database {
	info, err := os.Stat(path)
	if err != nil {
		return nil
	}
	db := &database{path: path, changed: info.ModTime(), files: os.DirFS(path)}
	if !info.IsDir() {
		if !info.Mode().IsRegular() || info.Size() > maxDatabaseBytes {
			return nil
		}
		b, _ := os.ReadFile(path) // without the content there is no archive
		if db.files, err = zip.NewReader(bytes.NewReader(b), int64(len(b))); err != nil {
			return nil
		}
	}
	if entries, _ := fs.ReadDir(db.files, "."); len(entries) == 0 {
		return nil
	}
	db.version = versionOf(db.files)
	return db
}

var versionLine = regexp.MustCompile(`^(?:# version )?(\d{4}[a-z]+)`)

// versionOf returns the release of a database, or "" if it names none.
func versionOf(files fs.FS) string {
	for _, name := range []string{"+VERSION", "tzdata.zi"} {
		if m := versionLine.FindSubmatch(readStart(files, name, 64)); m != nil {
			return string(m[1])
		}
	}
	return ""
}

// readStart returns up to limit bytes of a file, or nil after an error.
func readStart(files fs.FS, name string, limit int64) []byte {
	f, err := files.Open(name)
	if err != nil {
		return nil
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit))
	if err != nil {
		return nil
	}
	return b
}

// readZone returns the rules of a zone, or nil if the database has no such zone.
func readZone(files fs.FS, name string) []byte {
	if b := readStart(files, name, maxZoneBytes); bytes.HasPrefix(b, []byte("TZif")) {
		return b
	}
	return nil
}

// Load is time.LoadLocation with the databases of this package.
func Load(name string) (*time.Location, error) {
	if name == "" || name == "UTC" {
		return time.UTC, nil
	}
	var rules []byte
	if db := systemDatabase(); db != nil {
		rules = readZone(db.files, name)
	}
	if rules == nil {
		rules = readZone(builtIn(), name)
	}
	if rules == nil { // systems have further names, such as posix/Europe/Berlin
		return time.LoadLocation(name)
	}
	return time.LoadLocationFromTZData(name, rules)
}

// Portable reports whether the name of a zone means the same on all machines that have it. The
// names localtime and posixrules are settings of a machine. Only some systems have the folders
// posix and right, or accept a path such as ./UTC.
func Portable(name string) bool {
	first, _, _ := strings.Cut(strings.ToLower(name), "/")
	dependsOnMachine := slices.Contains([]string{"localtime", "posixrules", "posix", "right"}, first)
	return name == "" || (fs.ValidPath(name) && !dependsOnMachine)
}

// Describe names the database that is in use, and the built-in one.
func Describe() string {
	builtInVersion := versionOf(builtIn())
	if db := systemDatabase(); db != nil {
		return fmt.Sprintf("tzdata %s (%s; built in: %s)", cmp.Or(db.version, "unknown"), db.path, builtInVersion)
	}
	return fmt.Sprintf("tzdata %s (built in)", builtInVersion)
}

// Pack returns the zones of a database as a zip file. It omits the name localtime, which is a
// setting of the machine, and the variants in the folders posix and right.
func Pack(files fs.FS, version string) ([]byte, error) {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	add := func(name string, content []byte) error {
		w, err := archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Store})
		if err == nil {
			_, err = w.Write(content)
		}
		if out.Len() > maxDatabaseBytes {
			return fmt.Errorf("the zones have more than %d bytes", maxDatabaseBytes)
		}
		return err
	}
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == "posix" || name == "right"):
			return fs.SkipDir
		case entry.IsDir() || name == "localtime":
			return nil
		}
		if rules := readZone(files, name); rules != nil {
			return add(name, rules)
		}
		return nil
	})
	err = errors.Join(err, add("+VERSION", []byte(version+"\n")), archive.Close())
	return out.Bytes(), err
}
