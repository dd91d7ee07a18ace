package payload

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
	"farm/internal/credential"
	"farm/internal/testutil/faketime"
	"farm/tasks/internal/conn"
	"farm/tasks/internal/fake"
)

func TestManifestsOfUnchangedFilesAreKept(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	dir := t.TempDir()
	filled := func(name string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, bytes.Repeat([]byte(name), minCachedBundle), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	path := filled("a")
	// describe returns the manifest, or nil if it must not read the file but needs to.
	describe := func(mayRead bool) *Parcel {
		p, err := ScanParcel("data", []bundle.Source{{Name: "a", Path: path}}, false)
		if err != nil {
			t.Fatal(err)
		}
		_, changed := p.List.Stamp()
		if manifestPath(p.List, changed.Add(settleTime/2)) != "" {
			t.Error("a file that has just changed can have a cached manifest")
		}
		p.cachePath = manifestPath(p.List, changed.Add(time.Hour))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		if !mayRead {
			cancel()
		}
		if p.DescribeBundle(ctx) != nil {
			return nil
		}
		return p
	}
	first := describe(true)
	if again := describe(false); again == nil || !proto.Equal(again.Manifest, first.Manifest) {
		t.Error("the unchanged file was read again")
	}
	b, _ := os.ReadFile(first.cachePath)
	b[len(b)-1] ^= 1
	if err := os.WriteFile(first.cachePath, b, 0o600); err != nil || describe(false) != nil || !proto.Equal(describe(true).Manifest, first.Manifest) {
		t.Errorf("a damaged entry was used (%v)", err)
	}
	old, _ := os.Stat(path)
	other := filled("b")
	if err := errors.Join(os.Chtimes(other, old.ModTime(), old.ModTime()), os.Rename(other, path)); err != nil || describe(false) != nil {
		t.Errorf("another file with the same size and time has the old manifest (%v)", err)
	}
}

// deposedStore is a node that asks for all chunks in an offer, and reads them from a current state.
type deposedStore struct {
	api.UnimplementedPartsServer
	kept []byte // the only chunk of the farm, or nil
}

func (deposedStore) Offer(_ context.Context, q *api.OfferParts) (*api.PartsNeeded, error) {
	return &api.PartsNeeded{Hashes: q.Hashes}, nil
}

func (s deposedStore) Get(context.Context, *api.GetParts) (*api.PartsFound, error) {
	return &api.PartsFound{Parts: [][]byte{s.kept}}, nil
}

func TestOfferDoesNotProveThatFilesAreLost(t *testing.T) {
	const content = "files"
	stored := &Parcel{what: "the shared files", Manifest: &api.Manifest{Size: uint64(len(content)), Hashes: chunk.Hashes([]chunk.Hash{chunk.HashOf([]byte(content))})}}
	for kept, want := range map[string]error{content: nil, "": conn.ErrNotFound} {
		faketime.Test(t, func(t *testing.T) {
			n := fake.New(fake.Default)
			api.RegisterPartsServer(n.Server, deposedStore{kept: []byte(kept)})
			n.StartAt(t, fake.AnyPort)
			dialer, err := conn.NewDialer(func() (*credential.Token, error) { return nil, nil })
			if err != nil {
				t.Fatal(err)
			}
			to, err := conn.Open(t.Context(), []string{n.Addr}, time.Minute, dialer)
			if err != nil {
				t.Fatal(err)
			}
			defer to.Close()
			c := NewCarrier(to, "test")
			progress := c.Expect(0)
			defer progress.Close()
			if _, err := c.selectLacking(t.Context(), []*Parcel{stored}, progress); !errors.Is(err, want) {
				t.Errorf("the farm keeps %q: got %v, want %v", kept, err, want)
			}
		})
	}
}
