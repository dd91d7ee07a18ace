package command

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"farm/internal/command/batch"
)

// newSite returns a folder with some files, in which any change moves the time of a file.
func newSite(t *testing.T, files map[string]string) string {
	t.Helper()
	site := t.TempDir()
	for name, text := range files {
		writeSiteFile(t, filepath.Join(site, name), text)
	}
	err := filepath.WalkDir(site, func(path string, _ os.DirEntry, _ error) error { return os.Chtimes(path, time.Time{}, time.Unix(1, 0)) })
	if err != nil {
		t.Fatal(err)
	}
	return site
}

func writeSiteFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func copyOf(t *testing.T, s *siteFolders) inputFolders {
	t.Helper()
	own, err := s.copyFor(1)
	if err != nil {
		t.Fatal(err)
	}
	return own
}

func TestEachInputHasItsOwnFolders(t *testing.T) {
	large := strings.Repeat("x", maxSiteFileBytes+1)
	site := newSite(t, map[string]string{"7/note": "staged", "7/tmp/large": large})
	s := findSiteFolders([]batch.SitePath{{Name: "BELOW", Value: site + "/7/tmp/", OfJob: true}, {Name: "FAST", Value: site + "/7", OfJob: true},
		{Name: "LATER", Value: site + "/7.later", OfJob: true}, {Name: "NOTE", Value: site + "/7/note", OfJob: true},
		{Name: batch.ScratchVariable, Value: site + "/7.tmp", OfJob: true}}, nil)
	first, second := copyOf(t, s), copyOf(t, s)
	if _, err := os.Stat(first.variables["LATER"]); err == nil {
		t.Error("a folder exists that the site leaves to the script")
	}
	for name := range s.variables {
		writeSiteFile(t, first.variables[name]+"/note", "first")
	}
	first.release()
	for path, want := range map[string]string{
		first.variables["FAST"] + "/note": "first", first.variables["FAST"] + "/tmp/note": "first", first.variables["LATER"] + "/note": "first",
		first.variables[batch.ScratchVariable] + "/note": "", second.variables["LATER"] + "/note": "", second.variables["BELOW"] + "/note": "",
		second.variables["FAST"] + "/note": "staged", second.variables["BELOW"] + "/large": large,
	} {
		if got, _ := os.ReadFile(path); string(got) != want {
			t.Errorf("%s has %.20q, want %.20q", path, got, want)
		}
	}
	if path, has := first.variables["NOTE"]; has {
		t.Errorf("the variable of a file has changed to %s", path)
	}
	if got := s.warning(""); got != "" {
		t.Errorf("inputs that stay in their folders cause the warning %q", got)
	}
}

func TestScratchWithoutID(t *testing.T) {
	site := newSite(t, map[string]string{"of-another-job": ""})
	s := findSiteFolders([]batch.SitePath{{Name: "FAST", Value: site}, {Name: batch.ScratchVariable, Value: site}}, []string{site})
	if path := copyOf(t, s).variables[batch.ScratchVariable]; !isWithin(path, site) || !isEmptyFolder(path) {
		t.Errorf("SLURM_TMPDIR is %q, want an empty folder in %s", path, site)
	}
	if got := s.warning(""); got != "" {
		t.Errorf("farm's own folders cause the warning %q", got)
	}
}

func TestWarningOfSharedFolders(t *testing.T) {
	crowd := map[string]string{}
	for i := range maxSiteEntries + 1 {
		crowd[fmt.Sprint(i)] = ""
	}
	for name, c := range map[string]struct {
		files                   map[string]string
		ofJob, mounted, hasWork bool
		written, want           string
	}{
		"beside the copy":   {files: map[string]string{"tmp/a": ""}, ofJob: true, written: "tmp/b", want: "whole allocation"},
		"through a link":    {files: map[string]string{"a": strings.Repeat("x", maxSiteFileBytes+1)}, ofJob: true, written: "a", want: "whole allocation"},
		"too many entries":  {files: crowd, ofJob: true, want: "cannot copy it"},
		"no ID":             {written: "a", want: "if your site gives each job its own"},
		"no ID, unchanged":  {},
		"has client folder": {hasWork: true, written: "a"},
		"mounted":           {mounted: true, written: "a", want: "a job of sbatch has to itself"},
	} {
		site := newSite(t, c.files)
		s := findSiteFolders(nil, []string{site})
		if !c.mounted {
			s = findSiteFolders([]batch.SitePath{{Name: "FAST", Value: site, OfJob: c.ofJob}}, nil)
		}
		if c.written != "" {
			writeSiteFile(t, filepath.Join(site, c.written), "new")
		}
		client := "/home/ann"
		if c.hasWork {
			client = site + "/project"
		}
		if got := s.warning(client); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: the warning is %q, want %q", name, got, c.want)
		}
	}
}
