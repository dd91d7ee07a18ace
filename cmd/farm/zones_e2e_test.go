package main

import (
	"archive/zip"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"farm/internal/testutil/tier"
)

// The node has a database in which Vancouver has the rules of Tokyo. Its cells and schedules must
// use that, and a replay of its log with another database must give the same state.
func TestTimeZonesOfTheSystem(t *testing.T) {
	tier.Nightly(t)
	builtIn, err := zip.OpenReader("../../internal/base/zones/zoneinfo.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer builtIn.Close()
	database := t.TempDir()
	tokyo, err := fs.ReadFile(builtIn, "Asia/Tokyo")
	if err := errors.Join(err, os.Mkdir(filepath.Join(database, "America"), 0o700), os.WriteFile(filepath.Join(database, "America/Vancouver"), tokyo, 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("ZONEINFO", database)
	u, _, node := singleNode(t, "--id", "n1")
	u.want(0, database+"; built in: 20", "version")
	t.Setenv("ZONEINFO", "")

	const cell = `import "time"
func noon(zone string) time.Time { z, _ := time.LoadLocation(zone); return time.Date(2026, 12, 25, 12, 0, 0, 0, z) }
when := noon("America/Vancouver")
[]time.Time{when, noon("Europe/Berlin")}`
	for _, engine := range []string{"vm", "yaegi"} {
		u.want(0, `["2026-12-25T12:00:00+09:00","2026-12-25T12:00:00+01:00"]`, "exec", "--engine", engine, engine, cell)
	}
	u.want(0, `"2026-12-25T12:00:00+09:00"`, "get", "vm", "when")
	u.want(0, "", "cron", "add", "--tz", "America/Vancouver", "-c", "1", "yearly", "0 12 1 1 *")
	u.want(0, "-01-01T03:00:00", "cron", "show", "--json", "yearly")
	u.want(0, "", "ns", "export", "vm", "file")
	node.stop()
	u.want(0, "a replay of its log gives the same state", "verify", "data")

	other, _, _ := singleNode(t)
	other.want(0, "", "ns", "import", "vm", filepath.Join(u.dir, "file"))
	other.want(0, `"2026-12-24T20:00:00-07:00"`, "exec", "vm", "when")
}
