// Package released lists the releases of farm, and builds them from the Git history, for tests with
// two versions.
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
	"slices"
	"strings"
	"time"

	"farm/internal/base/sys/filelock"
	"farm/internal/dev/untar"
)

// Release is a version of farm that this version must work with.
type Release struct {
	Version string // its number, such as 0.8
	Level   int    // its feature level

	commit string
}

// The releases, by their feature levels.
var (
	Level1  = Release{Version: "0.1", Level: 1, commit: "bd744d18485f734dc3422f9d63f7d9900b36dd97"}
	Level2  = Release{Version: "0.2", Level: 2, commit: "6eb0433345be81e1756877a9dbf2abab9c1d4ac2"}
	Level3  = Release{Version: "0.3", Level: 3, commit: "0959399de3553cbe077c7ed2dc69dbd4dd5c54c6"}
	Level4  = Release{Version: "0.4", Level: 4, commit: "c3fa948a1d18ce3e9a30c974a05f6de11af8d1ec"}
	Level5  = Release{Version: "0.5", Level: 5, commit: "0556f48c7b52d2064e74a72feebe31bb18610e7b"}
	Level6  = Release{Version: "0.6", Level: 6, commit: "b9ecfdb1c4868e7ade46c717390275aaa29f5651"}
	Level7  = Release{Version: "0.7", Level: 7, commit: "95a667721ee739bbb140e619f4a237d75ecba0be"}
	Level8  = Release{Version: "0.8", Level: 8, commit: "5f92a182fa7a602f095989d71c586e29228e9a4b"}
	Level9  = Release{Version: "0.9", Level: 9, commit: "baa8fd585ded8868fe796fa333f350f14f7d4c9a"}
	Level10 = Release{Version: "0.10", Level: 10, commit: "a0ee9f978c29ec1809652b92dd9a9163b1402d18"}
	Level11 = Release{Version: "0.11", Level: 11, commit: "1fb10ffb8b2ba7e539463b8282ed2b26eba651a6"}

	// All lists the releases, the oldest first.
	All = []Release{Level1, Level2, Level3, Level4, Level5, Level6, Level7, Level8, Level9, Level10, Level11}
	// Last is the newest release. A test of rules that wait for an upgrade names the release that lacks
	// them instead, because Last can have the level of this version.
	Last = All[len(All)-1]
)

// toolchain builds the releases, because the first two compute wrong values if Go 1.27 builds them.
const toolchain = "go1.26.8"

// buildSettings lists the settings of the go command that change an executable.
var buildSettings = []string{
	"GOOS", "GOARCH", "GOAMD64", "GOARM64", "GOFLAGS", "GOEXPERIMENT", "GOFIPS140", "CGO_ENABLED",
}

// lockInterval is the time between two attempts to lock the cache.
const lockInterval = 100 * time.Millisecond

// ErrNoHistory means that the source of a release is not available.
var ErrNoHistory = errors.New("a release can only be built with git, in a clone of farm with its whole history (git fetch --unshallow)")

// Binary returns the path of the farm command of the release. The first call builds it from the
// repository of the current folder, and stores it in the user's cache. Other processes wait for that build.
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
		if exists(binary) {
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
// inputs of the build, so a change of a module or a setting leads to a new build.
func (r Release) binaryName(ctx context.Context) (string, error) {
	checkout, err := findCheckout(ctx)
	if err != nil {
		return "", err
	}
	mod, _, err := r.modules(ctx, checkout)
	if err != nil {
		return "", err
	}
	query := exec.CommandContext(ctx, "go", append([]string{"env"}, buildSettings...)...)
	settings, err := query.Output()
	if err != nil {
		return "", fmt.Errorf("read the settings of the go command: %w", err)
	}
	inputs := fmt.Appendf(nil, "%q %q %q %q %q", r.commit, toolchain, r.buildFlags(), settings, mod)
	return fmt.Sprintf("farm-%s-%.8x", r.Version, sha256.Sum256(inputs)), nil
}

// BuildProgram compiles the package in dir with the library of the release. out is the absolute path of
// the executable. dir can be a module of its own, which needs no requirements.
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
			workspace := "go " + strings.TrimPrefix(toolchain, "go") + "\n\nuse .\nuse ./guest\n"
			if err := os.WriteFile(filepath.Join(source, "go.work"), []byte(workspace), 0o600); err != nil {
				return err
			}
		}
		return r.build(ctx, source, "./guest", out)
	})
}

// buildFlags returns the flags with which the release builds fastest. The last release has many
// packages in common with the checkout, and with -trimpath in GOFLAGS it finds them in Go's cache,
// so it keeps the compiler's ordinary flags. Earlier releases compile their own packages without
// inlining and the data for debuggers, so their commands do not suit benchmarks.
func (r Release) buildFlags() []string {
	flags := []string{"-buildvcs=false", "-ldflags=-s -w -X main.version=" + r.Version}
	if r != Last {
		flags = append(flags, "-gcflags=./...=-l -dwarf=false")
	}
	return flags
}

// build compiles a package of the release's source.
func (r Release) build(ctx context.Context, source, pkg, out string) error {
	args := slices.Concat([]string{"build", "-o", out}, r.buildFlags(), []string{pkg})
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = source
	cmd.Env = append(cmd.Environ(), "GOTOOLCHAIN="+toolchain, "GOROOT=")
	if messages, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s of release %s: %w\n%s", pkg, r.Version, err, messages)
	}
	return nil
}

// withSource calls use with a folder that contains the source of the release. The folder is always the
// same, because without -trimpath Go's cache finds a package only under the same path. So one
// process uses it at a time.
func (r Release) withSource(ctx context.Context, cache string, use func(source string) error) error {
	held, err := lock(ctx, filepath.Join(cache, "lock"))
	if err != nil {
		return err
	}
	defer held.Close()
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
		err := filelock.Try(f, filelock.Exclusive)
		if err == nil {
			return f, nil
		}
		if !errors.Is(err, filelock.ErrHeld) {
			return nil, errors.Join(err, f.Close())
		}
		select {
		case <-ctx.Done():
			return nil, errors.Join(fmt.Errorf("wait for the build of a release: %w", context.Cause(ctx)), f.Close())
		case <-time.After(lockInterval):
		}
	}
}

// cacheFolder creates the folder for the farm commands of the releases, and returns its path.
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

// Export writes the source of the release to dir, ready for the go command.
func (r Release) Export(ctx context.Context, dir string) error {
	checkout, err := findCheckout(ctx)
	if err != nil {
		return err
	}
	archive, err := git(ctx, "-C", checkout, "archive", "--format=tar", r.commit) // git archives only the current folder
	if err != nil {
		return err
	}
	if err := untar.Extract(archive, dir); err != nil {
		return err
	}
	return r.writeModules(ctx, checkout, dir)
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

// findCheckout returns the top folder of the repository that contains the current folder.
func findCheckout(ctx context.Context) (string, error) {
	top, err := git(ctx, "rev-parse", "--show-toplevel")
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(top.String()), nil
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
