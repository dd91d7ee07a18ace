// Package released builds the farm command of a release from the Git history, for tests with
// nodes of two versions.
package released

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"farm/internal/dev/untar"
)

// Release is a version of farm that this version must work with.
type Release struct {
	Version string
	Level   int // its feature level

	sourceCommit  string
	modulesCommit string // has the go.mod and go.sum for the build, if sourceCommit does not
}

// The releases, by their feature levels.
var (
	// Level1 is built with other versions of hashicorp/raft (v1.7.3), raft-boltdb (v2.3.1) and
	// go-metrics (v0.5.4) than its source names.
	Level1 = Release{Version: "bd744d1", Level: 1, sourceCommit: "bd744d18485f734dc3422f9d63f7d9900b36dd97", modulesCommit: "80c374f54bc47684bed42b304f3bc2f6ef188d68"}
	Level2 = Release{Version: "6eb0433", Level: 2, sourceCommit: "6eb0433345be81e1756877a9dbf2abab9c1d4ac2"}

	// All lists the releases, the oldest first.
	All = []Release{Level1, Level2}
	// Last is the newest release.
	Last = All[len(All)-1]
)

// toolchain builds the releases, because they compute wrong values if Go 1.27 builds them.
const toolchain = "go1.26.8"

// ErrNoHistory means that the source of a release is not available.
var ErrNoHistory = errors.New("a release can only be built with git, in a clone of farm with its whole history (git fetch --unshallow)")

// Binary returns the path of the farm command of the release. The first call builds it from the
// repository of the current folder, and stores it in the user's cache.
func (r Release) Binary(ctx context.Context) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	name := fmt.Sprintf("farm-%s-%s-%s-%s", r.Version, toolchain, runtime.GOOS, runtime.GOARCH)
	binary := filepath.Join(cache, "farm", "releases", name)
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	if err := os.MkdirAll(filepath.Dir(binary), 0o700); err != nil {
		return "", err
	}
	// Another process may build the same file, so the result is moved there in one step.
	source, err := os.MkdirTemp(filepath.Dir(binary), "building-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	if err := r.Export(ctx, source); err != nil {
		return "", err
	}
	build := exec.CommandContext(ctx, "go", "build", "-buildvcs=false", "-ldflags", "-X main.version="+r.Version, "-o", name, "./cmd/farm")
	build.Dir, build.Env = source, append(os.Environ(), "GOTOOLCHAIN="+toolchain, "GOROOT=")
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build release %s: %w\n%s", r.Version, err, out)
	}
	return binary, os.Rename(filepath.Join(source, name), binary)
}

// Export writes the source of the release to dir.
func (r Release) Export(ctx context.Context, dir string) error {
	if err := export(ctx, r.sourceCommit, dir); err != nil || r.modulesCommit == "" {
		return err
	}
	return export(ctx, r.modulesCommit, dir, "go.mod", "go.sum")
}

// export writes the files of a commit to dir: either all files or the named ones.
func export(ctx context.Context, commit, dir string, files ...string) error {
	root, err := git(ctx, "rev-parse", "--show-toplevel") // git archives only the current folder
	if err != nil {
		return err
	}
	archive, err := git(ctx, append([]string{"-C", strings.TrimSpace(root.String()), "archive", "--format=tar", commit}, files...)...)
	if err != nil {
		return err
	}
	return untar.Extract(archive, dir)
}

func git(ctx context.Context, args ...string) (*bytes.Buffer, error) {
	var out, messages bytes.Buffer
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Stdout, cmd.Stderr = &out, &messages
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%w: %w: %s", ErrNoHistory, err, bytes.TrimSpace(messages.Bytes()))
	}
	return &out, nil
}
