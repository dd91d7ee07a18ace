package zones

import (
	"archive/zip"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/testutil/tier"
)

// newDatabase returns a folder in which America/Vancouver has the rules of Tokyo.
func newDatabase(t *testing.T, version string) string {
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(dir, "America"), 0o700),
		os.WriteFile(filepath.Join(dir, "America/Vancouver"), readZone(builtIn(), "Asia/Tokyo"), 0o600),
		os.WriteFile(filepath.Join(dir, "tzdata.zi"), []byte("# version "+version+"\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestChoiceOfTheDatabase(t *testing.T) {
	defer func(folders []string) { systemFolders = folders }(systemFolders)
	own, old, newer, unknown := versionOf(builtIn()), newDatabase(t, "2025b"), newDatabase(t, "2099a"), newDatabase(t, "")
	archive := filepath.Join(t.TempDir(), "zones.zip")
	packed, err := Pack(os.DirFS(old), "2025b")
	if err := errors.Join(err, os.WriteFile(archive, packed, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ system, variable, offset, text string }{
		{"", "", "-0700", own + " (built in)"},
		{t.TempDir(), "", "-0700", own + " (built in)"},
		{old, "", "-0700", own + " (built in)"},
		{newDatabase(t, own), "", "+0900", "; built in: " + own},
		{newer, "", "+0900", "2099a (" + newer + "; built in: " + own + ")"},
		{unknown, "", "+0900", "unknown (" + unknown},
		{newer, old, "+0900", "2025b (" + old},
		{"", archive, "+0900", "2025b (" + archive},
	} {
		systemFolders = []string{c.system}
		t.Setenv(zoneinfoVariable, c.variable)
		for name, want := range map[string]string{"America/Vancouver": c.offset, "Europe/Berlin": "+0100"} {
			zone, err := Load(name)
			if err != nil {
				t.Fatal(err)
			}
			if got := time.Date(2026, 12, 25, 20, 0, 0, 0, time.UTC).In(zone).Format("-0700"); got != want || !strings.Contains(Describe(), c.text) {
				t.Errorf("%+v: %s has %s with %s", c, name, got, Describe())
			}
		}
	}
	for _, name := range []string{"Mars/Olympus", "../zoneinfo/UTC", "/etc/localtime", "Europe", "+VERSION"} {
		if _, err := Load(name); err == nil {
			t.Errorf("%s is a zone", name)
		}
	}
}

func TestGoUsesTheLastResort(t *testing.T) {
	ignore := func(func(string) (string, error)) {}
	if err := checkLastResort(ignore); err == nil || !strings.Contains(err.Error(), "build farm with Go") {
		t.Errorf("if Go ignores the function: got %v, want a refusal", err)
	}
	if err := Adopt(); err != nil {
		t.Fatal(err)
	}
	if _, err := time.LoadLocation("Mars/Olympus"); err == nil {
		t.Error("the rules of the check have stayed")
	}
}

// Stored times and schedules can name each zone of the database that comes with Go.
func TestBuiltInHasTheZonesOfGo(t *testing.T) {
	tier.Gate(t)
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	r, err := zip.OpenReader(filepath.Join(strings.TrimSpace(string(root)), "lib/time/zoneinfo.zip"))
	if err != nil {
		t.Skip("this installation of Go has no time zones:", err)
	}
	defer r.Close()
	for _, f := range r.File {
		if _, err := time.LoadLocationFromTZData(f.Name, readZone(builtIn(), f.Name)); err != nil {
			t.Errorf("%s: %v", f.Name, err)
		}
	}
}
