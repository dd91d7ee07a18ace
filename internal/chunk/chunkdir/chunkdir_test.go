package chunkdir

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"farm/internal/chunk"
	"farm/internal/testutil/diskreplay"
)

func chunkOf(text string) chunk.Chunk {
	b := bytes.Repeat([]byte(text), 100)
	return chunk.Chunk{Hash: chunk.HashOf(b), Bytes: b}
}

// After a crash at any moment, a folder has each acknowledged chunk, and no file with wrong
// content.
func TestChunksSurviveEveryCrash(t *testing.T) {
	a, b, c, removed := chunkOf("a"), chunkOf("b"), chunkOf("c"), chunkOf("removed")
	staged := chunkOf("staged")
	steps := []struct {
		node   string
		chunks []chunk.Chunk
		link   bool
	}{
		{"n1", []chunk.Chunk{a, b, removed}, false},
		{"n2", []chunk.Chunk{a, removed}, true},
		{"n1", []chunk.Chunk{b, c}, false},
		{"n2", []chunk.Chunk{b}, false},
		{"n2", []chunk.Chunk{a, b, c}, true},
		{"n1", []chunk.Chunk{staged}, false},
		{"n2", []chunk.Chunk{staged}, true},
	}
	prepare := func(dir string) error {
		return errors.Join(os.Mkdir(filepath.Join(dir, "n1"), 0o700), os.Mkdir(filepath.Join(dir, "n2"), 0o700))
	}
	r := diskreplay.Record(t, prepare, func(dir string, mark func(string)) (err error) {
		nodes := map[string]*Dir{"n1": In(filepath.Join(dir, "n1")), "n2": In(filepath.Join(dir, "n2"))}
		for _, s := range steps {
			var hashes []chunk.Hash
			for i, p := range s.chunks {
				hashes = append(hashes, p.Hash)
				if p.Hash == staged.Hash && !s.link {
					s.chunks[i] = stage(t, nodes[s.node], p)
				}
			}
			if s.link {
				err = errors.Join(err, nodes[s.node].Link(nodes["n1"], hashes))
			} else {
				err = errors.Join(err, nodes[s.node].Write(s.chunks))
			}
			mark("stored")
		}
		return errors.Join(err, nodes["n1"].Remove(removed.Hash))
	})
	for cut := range r.Cuts(t) {
		dir := cut.Store(t)
		for _, node := range []string{"n1", "n2"} {
			checkOnlyIntactFiles(t, cut, In(filepath.Join(dir, node)))
		}
		for _, s := range steps[:len(cut.Marks)] {
			for _, p := range s.chunks {
				got, err := In(filepath.Join(dir, s.node)).Read(p.Hash)
				mayBeGone := s.node == "n1" && p.Hash == removed.Hash && len(cut.Marks) == len(steps)
				if !bytes.Equal(got, p.Bytes) && !mayBeGone {
					t.Errorf("%v: %s has lost a chunk: %v", cut, s.node, err)
				}
			}
		}
	}
}

func checkOnlyIntactFiles(t *testing.T, cut *diskreplay.Cut, d *Dir) {
	t.Helper()
	intact := 0
	err := errors.Join(d.RemoveUnfinished(), d.List(func(hashes []chunk.Hash) error {
		for _, h := range hashes {
			if _, err := d.Read(h); err != nil {
				return err
			}
			intact++
		}
		return nil
	}))
	if files, _ := os.ReadDir(d.path); err != nil || len(files) != intact {
		t.Errorf("%v: %d of %d files are intact: %v", cut, intact, len(files), err)
	}
}

func TestDamagedFilesAreFoundAndReplaced(t *testing.T) {
	p := chunkOf("a")
	for name, content := range map[string][]byte{
		"empty":   {},
		"short":   p.Bytes[1:],
		"changed": slices.Concat([]byte("b"), p.Bytes[1:]),
		"long":    slices.Concat(p.Bytes, make([]byte, chunk.MaxBytes)),
	} {
		written, linked := In(t.TempDir()), In(t.TempDir())
		for _, d := range []*Dir{written, linked} {
			if _, err := d.Read(p.Hash); !errors.Is(err, fs.ErrNotExist) {
				t.Fatalf("a missing chunk: %v", err)
			}
			if err := errors.Join(d.Sync(), os.WriteFile(d.Path(p.Hash), content, 0o600)); err != nil {
				t.Fatal(err)
			}
			if _, err := d.Read(p.Hash); !errors.Is(err, ErrDamaged) {
				t.Errorf("%s: %v", name, err)
			}
		}
		if err := errors.Join(written.Write([]chunk.Chunk{p}), linked.Link(written, []chunk.Hash{p.Hash})); err != nil {
			t.Fatal(err)
		}
		for _, d := range []*Dir{written, linked} {
			if got, err := d.Read(p.Hash); !bytes.Equal(got, p.Bytes) {
				t.Errorf("%s was not replaced: %v", name, err)
			}
		}
	}
}

// stage returns a chunk as a node gets it from a staged file.
func stage(t *testing.T, d *Dir, c chunk.Chunk) chunk.Chunk {
	t.Helper()
	createErr := d.Create()
	name, stageErr := d.Stage(c)
	c, err := d.FindStaged(name)
	if err := errors.Join(createErr, stageErr, err); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestWriteTakesAStagedFile(t *testing.T) {
	d := In(t.TempDir())
	kept, gone := stage(t, d, chunkOf("a")), stage(t, d, chunkOf("b"))
	d.Unstage(gone.Staged)
	before, err := os.Stat(filepath.Join(d.path, kept.Staged))
	if err := errors.Join(err, d.RemoveStaged(time.Hour), d.Write([]chunk.Chunk{kept}), d.RemoveStaged(0)); err != nil {
		t.Fatal(err)
	}
	if after, err := os.Stat(d.Path(kept.Hash)); err != nil || !os.SameFile(before, after) {
		t.Errorf("the staged file was not taken: %v", err)
	}
	if err := d.Write([]chunk.Chunk{gone}); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a removed file: %v", err)
	}
	stored := filepath.Base(d.Path(kept.Hash))
	for _, name := range []string{"", stored, "staged-00-A", kept.Staged + "/../" + stored} {
		if _, err := d.FindStaged(name); err == nil || !strings.Contains(err.Error(), "not the name") {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func TestFilesWithChecksumsAreChecked(t *testing.T) {
	d := In(t.TempDir())
	p := chunk.New(bytes.Repeat([]byte("a"), chunk.MinBytes))
	staged := stage(t, d, p)
	other := make([]byte, len(p.Bytes))
	err := errors.Join(d.Write([]chunk.Chunk{p}), os.WriteFile(d.Path(p.Hash), other, 0o600), os.WriteFile(filepath.Join(d.path, staged.Staged), other, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.ReadWithChecksum(p.Hash); !errors.Is(err, ErrDamaged) {
		t.Errorf("a stored file: %v", err)
	}
	if _, err := d.ReadStaged(staged); !errors.Is(err, ErrDamaged) {
		t.Errorf("a staged file: %v", err)
	}
}
