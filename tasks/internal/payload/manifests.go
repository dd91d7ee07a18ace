package payload

import (
	"context"
	"encoding/hex"
	"os"
	"path/filepath"
	"time"

	"google.golang.org/protobuf/proto"

	"farm/internal/api"
	"farm/internal/base/disk"
	"farm/internal/chunk"
	"farm/internal/chunk/bundle"
)

// Hashing a large bundle takes seconds. So the user's cache folder keeps its manifest, under a hash
// of the names, sizes, inodes and times of its files. The cache only saves time, and its errors do
// not matter.

const (
	// minCachedBundle is the size in bytes from which the manifest of a bundle is kept.
	minCachedBundle = 8 << 20
	// maxManifests is the number of manifests in the cache.
	maxManifests = 256
	// settleTime is how long files must have been unchanged. A file system with a coarse clock
	// could otherwise give a later change the same time.
	settleTime = 3 * time.Second
)

// manifestPath returns the file for the manifest of a bundle, or "" if it must not be kept.
func manifestPath(list *bundle.List, now time.Time) string {
	if list.Size() < minCachedBundle {
		return ""
	}
	sum, changed := list.Stamp()
	if now.Sub(changed) < settleTime {
		return ""
	}
	return manifestCache().Path(hex.EncodeToString(sum[:]))
}

func manifestCache() disk.UserCache {
	return disk.UserCache{Name: "manifests", Files: maxManifests}
}

// DescribeBundle sets the manifest of a bundle's parcel, from the cache if possible.
func (p *Parcel) DescribeBundle(ctx context.Context) error {
	if p.cachePath == "" {
		return p.computeManifest(ctx)
	}
	p.Manifest = readManifest(p.cachePath)
	if int64(p.Manifest.GetSize()) == p.Size { // false for a nil manifest
		return nil
	}
	if err := p.computeManifest(ctx); err != nil {
		return err
	}
	writeManifest(p.cachePath, p.Manifest)
	return nil
}

// readManifest returns nil if the file is missing or damaged. A file has the hash of the encoded
// manifest, followed by that encoding.
func readManifest(path string) *api.Manifest {
	b, err := os.ReadFile(path)
	if err != nil || len(b) < chunk.HashBytes {
		return nil
	}
	sum, encoded := chunk.Hash(b), b[chunk.HashBytes:]
	m := &api.Manifest{}
	if chunk.HashOf(encoded) != sum || proto.Unmarshal(encoded, m) != nil {
		return nil
	}
	return m
}

func writeManifest(path string, m *api.Manifest) {
	b, err := proto.Marshal(m)
	if err != nil {
		return
	}
	sum := chunk.HashOf(b)
	manifestCache().Write(filepath.Base(path), append(sum[:], b...))
}

// forgetManifest removes a wrong manifest from the cache.
func forgetManifest(p *Parcel) {
	if p.cachePath != "" {
		_ = os.Remove(p.cachePath)
	}
}
