package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/api"
	"farm/internal/base/net/ports/portstest"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/chunk/transfer"
)

// filesIn returns the names and contents of the files in a folder.
func filesIn(folder string) string {
	var files []string
	names, _ := filepath.Glob(filepath.Join(folder, "*"))
	for _, name := range names {
		content, _ := os.ReadFile(name)
		files = append(files, filepath.Base(name)+"="+string(content))
	}
	return strings.Join(files, " ")
}

func TestLoopsOfLevel9DeliverTheirLastRound(t *testing.T) {
	t.Parallel()
	film, err := filepath.Abs("testdata/film")
	if err != nil {
		t.Fatal(err)
	}
	ports, secret := portstest.Reserve(t, 2), filepath.Join(t.TempDir(), "secret")
	newUser(t).want(0, "", "secret", "create", secret)
	flags := []string{"--data", t.TempDir(), "--listen", ports[0], "--raft", ports[1], "--secret", secret, "--allow", "programs"}
	u := newUser(t, "FARM_ADDR="+ports[0], "FARM_TOKEN_FILE="+secret)
	level := func() string { return u.want(0, "", "status", "-o", "{{.level}}") }
	submit := func(said, line string) {
		t.Helper()
		u.want(0, said, append(strings.Fields("submit --call Tile.Advance "+line), film)...)
	}
	wantFiles := func(folder, want string) {
		t.Helper()
		if got := filesIn(filepath.Join(u.dir, folder)); got != want {
			t.Errorf("%s has %q, want %q", folder, got, want)
		}
	}

	held := startNode(t.Context(), t, "", append([]string{"--hold-level", "9"}, flags...)...)
	awaitReady(t, held)
	await(t, "the farm has its level", func() bool { return level() == "9" })
	submit("up to round 3 can be missing", "--ns t{0..1} --rounds 4 --id film --out-dir submitted")
	wantFiles("submitted/t1", "frame-4=4 state=4")
	u.want(0, "up to round 3 can be missing", "task", "wait", "--out-dir", "held", "film")
	wantFiles("held/t1", "frame-4=4 state=4")
	u.want(exitUsage, "feature level 10", "logs", "film")

	held.stop()
	awaitReady(t, startNode(t.Context(), t, "", flags...))
	await(t, "the level has risen", func() bool { return level() != "9" })
	u.want(0, "up to round 3 can be missing", "task", "wait", "--out-dir", "upgraded", "film")
	wantFiles("upgraded/t0", "frame-4=4 state=4")
	u.want(0, "some output is missing", "logs", "film")

	submit("wrote 1 file", "--ns t{0..1} --rounds 5 --id film --out-dir continued")
	wantFiles("continued/t0", "state=5")
	u.want(0, "some output is missing", "logs", "film")

	submit("", "--ns u --rounds 1 --id plain")
	u.want(0, "was started without --out-dir", "task", "wait", "--out-dir", "none", "plain")
}

// fakeParts serves the chunks of one value.
type fakeParts struct {
	api.UnimplementedPartsServer
	chunks []chunk.Chunk
}

func (p *fakeParts) Get(context.Context, *api.GetParts) (*api.PartsFound, error) {
	found := &api.PartsFound{}
	for _, c := range p.chunks {
		found.Parts = append(found.Parts, c.Bytes)
	}
	return found, nil
}

// A leader of release 0.9 does not say whether a loop keeps files.
func TestLoopDeliversFilesWithoutSayingThatItKeepsThem(t *testing.T) {
	source := filepath.Join(t.TempDir(), "model")
	if err := os.WriteFile(source, []byte("10"), 0o600); err != nil {
		t.Fatal(err)
	}
	list, err := bundle.Scan(bundle.Source{Name: "model", Path: source})
	if err != nil {
		t.Fatal(err)
	}
	var packed bytes.Buffer
	if _, err := list.WriteTo(&packed); err != nil {
		t.Fatal(err)
	}
	manifest, chunks := transfer.Split(packed.Bytes())
	for want, files := range map[string]*api.Manifest{"model=10": transfer.EncodeManifest(&manifest), "": nil} {
		f, out := newFakeFarm(t), t.TempDir()
		f.parts.chunks = chunks
		f.tasks["fit/1"] = &api.Task{Id: "fit/1", State: "succeeded", Files: files}
		f.answers = func(c *api.Call) *api.Reply {
			switch {
			case c.GetStatus() != nil:
				return &api.Reply{Result: &api.Reply_Status{Status: &api.Status{Leader: "n1", Level: 9}}}
			case c.GetGetStep() != nil:
				loop := &api.Step{Id: "fit", State: "succeeded", Rounds: 1, Done: 1, Namespaces: []string{"a"}, Tasks: []string{"fit/1"}}
				return &api.Reply{Result: &api.Reply_Step{Step: loop}}
			}
			return nil
		}
		r := farmCommand(t.Context(), t, f, "", "task", "wait", "--out-dir", out, "fit")
		if got := filesIn(out); got != want || r.code != 0 || strings.Contains(r.err, "warning") {
			t.Errorf("the folder has %q, want %q: %+v", got, want, r)
		}
	}
}
