// Package released builds the last release of farm from the Git history, and unpacks the stored
// data of releases, for tests with two versions.
package released

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"farm/internal/base/disk"
)

// Release is a published version of farm.
type Release struct {
	Version string // its number, such as 0.12
	Level   int    // its feature level

	commit string
}

// Last is the newest release, and the only one whose nodes, workers and clients work with this
// version.
var Last = Release{Version: "0.12", Level: 12, commit: "56ad95f08afcf9e50b0f08ad96b12090a1b941cd"}

// buildSettings lists the settings of the go command that change an executable.
var buildSettings = []string{
	"GOVERSION", "GOOS", "GOARCH", "GOAMD64", "GOARM64", "GOFLAGS", "GOEXPERIMENT", "GOFIPS140", "CGO_ENABLED",
}

// lockInterval is the time between two attempts to lock the cache.
const lockInterval = 100 * time.Millisecond

// ErrNoHistory means that the source of a release is not available.
var ErrNoHistory = errors.New("a release can only be built with git, in a clone of farm with its whole history (git fetch --unshallow)")

// Binary returns the path of the farm command of the release. The first call builds it from the
// repository of the current folder, and stores it in the user's cache. Other processes wait for
// that build.
func (r Release) Binary(ctx context.Context) (string, error) {
	cache, err := cacheFolder()
	if err != nil {
		return "", err
	}
	name, err := r.binaryName(ctx)
	if err != nil {
		return "", err
	}
	binary := filepath.Join(cache, name)
	if exists(binary) {
		return binary, nil
	}
	err = r.withSource(ctx, cache, func(source string) error {
		if exists(binary) { // another process has built it while this one waited for the lock
			return nil
		}
		// The result is moved in one step, because readers take no lock.
		built := filepath.Join(source, "farm")
		if err := r.build(ctx, source, "./cmd/farm", built); err != nil {
			return err
		}
		return os.Rename(built, binary)
	})
	return binary, err
}

// binaryName returns the name of the release's command in the cache. The name has a digest of the
// inputs of the build, so another version of Go or another setting leads to a new build.
func (r Release) binaryName(ctx context.Context) (string, error) {
	query := exec.CommandContext(ctx, "go", append([]string{"env"}, buildSettings...)...)
	settings, err := query.Output()
	if err != nil {
		return "", fmt.Errorf("read the settings of the go command: %w", err)
	}
	inputs := fmt.Appendf(nil, "%q %q", r.commit, settings)
	return fmt.Sprintf("farm-%s-%.8x", r.Version, sha256.Sum256(inputs)), nil
}

// BuildProgram compiles the package in dir with the library of the release. out is the absolute
// path of the executable. dir can be a module of its own, which needs no requirements.
func (r Release) BuildProgram(ctx context.Context, dir, out string) error {
	cache, err := cacheFolder()
	if err != nil {
		return err
	}
	return r.withSource(ctx, cache, func(source string) error {
		if err := os.CopyFS(filepath.Join(source, "guest"), os.DirFS(dir)); err != nil {
			return err
		}
		if exists(filepath.Join(dir, "go.mod")) {
			if err := r.runGo(ctx, source, "work", "init", ".", "./guest"); err != nil {
				return err
			}
		}
		return r.build(ctx, source, "./guest", out)
	})
}

// build compiles a package of the release's source. The compiler keeps its ordinary flags, so with
// -trimpath in GOFLAGS the release shares all unchanged packages with the checkout.
func (r Release) build(ctx context.Context, source, pkg, out string) error {
	return r.runGo(ctx, source, "build", "-o", out, "-buildvcs=false", "-ldflags=-s -w -X main.version="+r.Version, pkg)
}

// runGo runs the go command in the release's source.
func (r Release) runGo(ctx context.Context, source string, args ...string) error {
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = source
	if messages, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("go %q in release %s: %w\n%s", args, r.Version, err, messages)
	}
	return nil
}

// withSource calls use with a folder that contains the source of the release. The folder is always
// the same, because without -trimpath Go's cache finds a package only under the same path. So one
// process uses it at a time.
func (r Release) withSource(ctx context.Context, cache string, use func(source string) error) error {
	lockFile, err := lock(ctx, filepath.Join(cache, "lock"))
	if err != nil {
		return err
	}
	defer lockFile.Close()
	source := filepath.Join(cache, "source")
	if err := os.RemoveAll(source); err != nil { // a killed process leaves it behind
		return err
	}
	defer os.RemoveAll(source)
	if err := r.Export(ctx, source); err != nil {
		return err
	}
	return use(source)
}

// lock waits until it has locked a file. Closing the file releases the lock.
func lock(ctx context.Context, path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err := disk.TryLock(f, disk.ExclusiveLock)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, disk.ErrLocked) {
			return nil, errors.Join(err, f.Close())
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(fmt.Errorf("wait for the build of a release: %w", context.Cause(ctx)), f.Close())
		case <-time.After(lockInterval):
		}
	}
}

// cacheFolder creates the folder for the farm command of the release, and returns its path.
func cacheFolder() (string, error) {
	base, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(base, "farm", "releases")
	return dir, os.MkdirAll(dir, 0o700)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// storedData is the folder with the data of earlier releases, which is no part of the source.
const storedData = "chaos/compat/testdata/stored"

// Export writes the source of the release to dir.
func (r Release) Export(ctx context.Context, dir string) error {
	top, err := git(ctx, "rev-parse", "--show-toplevel") // git archives only the current folder
	if err != nil {
		return err
	}
	archive, err := git(ctx, "-C", strings.TrimSpace(top.String()), "archive", "--format=tar", r.commit, ":(exclude)"+storedData)
	if err != nil {
		return err
	}
	return Untar(archive, dir)
}

// ReadFile returns a file of the release's source. Its path begins at the top of the repository.
func (r Release) ReadFile(ctx context.Context, path string) ([]byte, error) {
	// The first command tells a missing history from a missing file.
	if _, err := git(ctx, "cat-file", "-e", r.commit); err != nil {
		return nil, err
	}
	content, err := exec.CommandContext(ctx, "git", "cat-file", "blob", r.commit+":"+path).Output()
	if err != nil {
		return nil, fmt.Errorf("read %s of release %s: %w", path, r.Version, err)
	}
	return content, nil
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
