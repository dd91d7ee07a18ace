package main

import (
	"bytes"
	"fmt"
	"image"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"farm/farmtest"
	"farm/internal/testutil/tier"
	"farm/localfarm"
)

func TestStripsEqualTheWholeFilm(t *testing.T) {
	const rounds = 2
	f := farmtest.New(t, &Strip{})
	group := []string{"film0", "film1", "film2"}
	_, err := f.Loop(group, rounds, (*Strip).Step)
	check(t, err)
	film := hotRows(0, height)
	for range rounds {
		relax(film[height-1], film, film[0])
	}
	for i, name := range group {
		got, err := f.Call(name, (*Strip).Checksum)
		if want := checksum(film[i*height/3 : (i+1)*height/3]); got != want {
			t.Errorf("%s has the checksum %v, want %s: %v", name, got, want, err)
		}
	}
}

// TestShowcase runs the commands of the README while farm dev kills nodes.
func TestShowcase(t *testing.T) {
	tier.Nightly(t)
	binary, err := localfarm.Build(t.TempDir())
	check(t, err)
	source, err := os.Getwd()
	check(t, err)
	f := devFarm{t, binary, t.TempDir()}
	f.start("--kill-every", "10s")
	rounds := 300
	const submit = "submit --id magnet --ns film{0..3} --call Strip.Step --rounds %d --out-dir %s"
	simulate := func(folder string) string { return f.run(fmt.Sprintf(submit, rounds, folder), source) }
	if *pictures {
		args := strings.Fields(fmt.Sprintf(submit, rounds, "frames"))
		f.photograph("../../docs/pictures/loop.png", append(args, source))
	}
	residuals := simulate("frames")
	// A fast machine can end the loop before a kill hits it.
	for !strings.Contains(f.run("task show --json magnet"), `"losses":`) {
		rounds += 300
		residuals = simulate("frames")
	}
	if again := simulate("again"); again != residuals {
		t.Errorf("the second run prints\n%sbut the first one\n%s", again, residuals)
	}

	film := hotRows(0, height)
	for round := 1; round <= rounds; round++ {
		if round%frameEvery == 0 {
			f.wantFrame("frames", round, colours(film))
			f.wantFrame("again", round, colours(film))
		}
		relax(film[height-1], film, film[0])
	}
	want := ""
	for i := range 4 {
		want += fmt.Sprintf("film%d: %q\n", i, checksum(film[i*height/4:(i+1)*height/4]))
	}
	if got := f.run("submit --ns film* --call Strip.Checksum", source); got != want {
		t.Errorf("the checksums are\n%sbut plain Go computes\n%s", got, want)
	}
	t.Logf("\n%s%s%s", residuals, want, f.run("task show magnet"))
}

// devFarm is the folder of a "farm dev".
type devFarm struct {
	t           *testing.T
	binary, dir string
}

func (f devFarm) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(f.t.Context(), f.binary, args...)
	cmd.Dir, cmd.Stderr = f.dir, f.t.Output()
	cmd.Env = append(os.Environ(), "FARM_ADDR=", "FARM_CONFIG_DIR="+filepath.Join(f.dir, "config"))
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	return cmd
}

// start starts the nodes, which run until the test ends.
func (f devFarm) start(flags ...string) {
	dev := f.command(append([]string{"dev"}, flags...)...)
	check(f.t, dev.Start())
	ended := make(chan struct{})
	go func() {
		dev.Wait()
		close(ended)
	}()
	f.t.Cleanup(func() { <-ended })
	for {
		if ready, _ := os.ReadFile(filepath.Join(f.dir, ".farm", "cluster.json")); len(ready) > 0 {
			return
		}
		select {
		case <-ended:
			f.t.Fatal("farm dev has ended")
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// run returns the output of a command, which has the words of the line and then the paths.
func (f devFarm) run(line string, paths ...string) string {
	f.t.Helper()
	out, err := f.command(append(strings.Fields(line), paths...)...).Output()
	check(f.t, err)
	return string(out)
}

func (f devFarm) wantFrame(folder string, round int, want []byte) {
	f.t.Helper()
	file, err := os.ReadFile(filepath.Join(f.dir, folder, "film0", fmt.Sprintf("%04d.png", round)))
	check(f.t, err)
	frame, err := png.Decode(bytes.NewReader(file))
	check(f.t, err)
	if !bytes.Equal(frame.(*image.Paletted).Pix, want) {
		f.t.Errorf("%s: the frame of round %d differs from plain Go", folder, round)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
