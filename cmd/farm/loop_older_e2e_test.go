package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"farm/internal/api"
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

// A loop that has ended below feature level 10 has no loop history, but its last round has its
// files.
func TestLoopWithoutAHistoryDeliversItsLastRound(t *testing.T) {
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
			if c.GetGetStep() != nil {
				loop := &api.Step{Id: "fit", State: "succeeded", Rounds: 1, Done: 1, KeepsFiles: true, Namespaces: []string{"a"}, Tasks: []string{"fit/1"}}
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
