package main

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// In every tenth round, the part of the first strip and each of the messages to it write files.
const filmProgram = `package film

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"farm"
)

type Strip struct{ Calls int }

func write(name, text string) error { return os.WriteFile(name, []byte(text), 0o644) }

func (s *Strip) Step() error {
	names, me := farm.Group()
	farm.To(names[0]).Send((*Strip).Collect, me)
	if me > 0 || farm.Round()%10 != 1 {
		return nil
	}
	return errors.Join(write(fmt.Sprint("part", farm.Round()), "part"), write("last", "part"))
}

func (s *Strip) Collect(from int) error {
	s.Calls++
	if farm.Round()%10 != 1 {
		return nil
	}
	if _, err := os.Stat("last"); err == nil {
		return errors.New("the folder has the files of another call")
	}
	row := fmt.Sprint("row", farm.Round(), "-", from)
	return errors.Join(write(row, strings.Repeat(farm.Arg("pixel"), 20_000*from)), write("last", fmt.Sprint(s.Calls)))
}
`

func TestFilesOfMessagesOnARealFarm(t *testing.T) {
	tier.Gate(t)
	t.Parallel()
	f := loopFarm{t, t.TempDir()}
	startFarm(t, f.dir)
	for name, text := range map[string]string{"go.mod": "module app\n\ngo 1.26.0\n", "film.go": filmProgram} {
		if err := os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	submit := func(id, said, flags string) {
		t.Helper()
		f.want(0, "", said, strings.Fields("submit --call Strip.Step --arg pixel=ab --id "+id+" --ns "+id+"{0..2} "+flags+" .")...)
	}
	submit("plain", "wrote", "--out-dir plain")
	f.wantFilm("plain/plain0", 1)
	submit("kept", "--id kept --out-dir", "--keep-files")
	f.want(0, "", "wrote", "task", "wait", "--out-dir", "kept", "kept-0")
	f.wantFilm("kept", 1)
	submit("unasked", "--id unasked --out-dir", "")
	submit("lost", "/1; to get them", "--keep-files=false")
	for id, interval := range map[string]string{"ordinary": "1ms", "sprint": "1h"} {
		submit(id, "wrote", "--rounds 25 --store-every "+interval+" --out-dir "+id)
		f.wantFilm(id+"/"+id+"0", 25)
	}
}

// wantFilm checks the files that filmProgram has created in some rounds.
func (f loopFarm) wantFilm(folder string, rounds int) {
	f.Helper()
	want, got := map[string]string{}, map[string]string{}
	for round := 1; round <= rounds; round += 10 {
		want[fmt.Sprint("part", round)] = "part"
		want["last"] = fmt.Sprint(3 * round)
		for from := range 3 {
			want[fmt.Sprint("row", round, "-", from)] = strings.Repeat("ab", 20_000*from)
		}
	}
	files := os.DirFS(filepath.Join(f.dir, folder))
	names, _ := fs.Glob(files, "[^.]*")
	for _, name := range names {
		text, _ := fs.ReadFile(files, name)
		got[name] = string(text)
	}
	if !maps.Equal(got, want) {
		f.Errorf("%s has the files %v, and the last one is %q", folder, names, got["last"])
	}
}
