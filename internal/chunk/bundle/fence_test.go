//go:build unix

package bundle

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// projectWithFarms returns a folder with a local farm in .farm, another in data, a node, a login
// and links to them.
func projectWithFarms(t *testing.T) (dir string, files []string) {
	dir = t.TempDir()
	files = []string{".farm/secret", "data/secret", "data/nodes.json", "data/n1/node.json", "data/n1/LOCK",
		"deep/node/node.json", "deep/node/LOCK", "deep/node/raft/log", "config/logins/a", "token"}
	for _, name := range files {
		must(t, os.MkdirAll(filepath.Dir(dir+"/"+name), 0o777))
		must(t, os.WriteFile(dir+"/"+name, []byte("farm"), 0o600))
	}
	must(t, os.Mkdir(dir+"/out", 0o777))
	for link, to := range map[string]string{"out/dot": "../.farm", "out/raft": "../deep/node/raft", "out/up": ".."} {
		must(t, os.Symlink(to, dir+"/"+link))
	}
	return dir, files
}

func TestOutDirKeepsOutOfFarms(t *testing.T) {
	for _, c := range []struct {
		out, name string
		diverted  bool
	}{
		{".", ".farm/secret", true}, {".", ".FARM/secret", true}, {".", "new/.farm/secret", true}, {".", "data/secret", true},
		{".", "data/new/file", true}, {".", "deep/node/raft/log", true}, {".", "config/logins/a", true}, {".", "token", true},
		{"out", "dot/secret", true}, {"out", "dot/new/file", true}, {"out", "raft/log", true}, {"out", "up/data/n1/LOCK", true},
		{"out", "up/token", true}, {"out/raft/../..", "node/LOCK", true}, {"data", "secret", true}, {"data", "n2/node.json", true},
		{".", "secret", false}, {".", "deep/node.json", false}, {".", ".farmer/a", false}, {"out", "up/result", false},
		{"data", "result", false}, {"data/out", "secret", false},
	} {
		dir, files := projectWithFarms(t)
		out := dir + "/" + c.out
		d, err := OpenOutDir(out, dir+"/config", dir+"/token")
		must(t, err)
		must(t, writeOut(d, "j", Entry{Name: c.name, Kind: File, Size: 1}))
		done, err := d.Flush()
		must(t, err)
		must(t, d.Close())
		want := c.name
		if c.diverted {
			want = ConflictFolder + "/j/" + c.name
		}
		if got, _ := os.ReadFile(out + "/" + want); string(got) != "j" || (len(done.Conflicts) > 0) != c.diverted {
			t.Errorf("%+v: %s has %q, and the conflicts are %v", c, want, got, done.Conflicts)
		}
		for _, name := range files {
			if got, _ := os.ReadFile(dir + "/" + name); string(got) != "farm" {
				t.Errorf("%+v: %s has %q", c, name, got)
			}
		}
	}
}

func TestOutDirCannotBeInAFarm(t *testing.T) {
	dir, _ := projectWithFarms(t)
	for _, out := range []string{".farm", ".farm/new/out", "out/dot", "out/raft/new", "data/n1", "data/running", "config/logins"} {
		if _, err := OpenOutDir(dir+"/"+out, dir+"/config"); err == nil {
			t.Errorf("%s is accepted", out)
		}
	}
}

func TestOwnFoldersCannotLeadIntoAFarm(t *testing.T) {
	dir, _ := projectWithFarms(t)
	must(t, os.Symlink(".farm", dir+"/"+FailedFolder))
	d := openOut(t, dir)
	r, err := NewReader(bytes.NewReader(forge("j", Entry{Name: "a", Kind: File, Size: 1})))
	must(t, err)
	must(t, d.Write(Origin{Folder: "j", Failed: true}, r))
	err = d.Close()
	if _, missing := os.Stat(dir + "/.farm/j"); err == nil || missing == nil {
		t.Errorf("the errors are %v and %v", err, missing)
	}
}

// Users unpack the archive of a job in the folder of their project.
func TestStreamReservesTheLocalFolder(t *testing.T) {
	var names []string
	s := NewStream(func(e Entry, _ io.Reader) error {
		names = append(names, e.Name)
		return nil
	})
	r, err := NewReader(bytes.NewReader(forge("j", Entry{Name: ".farm/secret", Kind: File, Size: 1})))
	must(t, err)
	must(t, s.Write(origin("j"), r))
	if !slices.Equal(names, []string{ConflictFolder + "/j/.farm/secret"}) {
		t.Errorf("the stream has %v", names)
	}
}

func TestProjectsLeaveOutFarms(t *testing.T) {
	dir, _ := projectWithFarms(t)
	must(t, os.RemoveAll(dir+"/out"))
	l, err := Scan(Source{Path: dir, Name: ".", Project: true})
	must(t, err)
	if want := []string{".farm", "data", "deep/node"}; !slices.Equal(l.Omitted(), want) {
		t.Errorf("the bundle lacks %v, want %v", l.Omitted(), want)
	}
}
