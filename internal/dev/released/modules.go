package released

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// ownModules has the beginnings of the paths of the modules that decide stored bytes or results. A release
// keeps its versions of them. It takes all other modules from the checkout, so that the go command
// compiles large packages such as gRPC only once.
var ownModules = []string{
	"filippo.io/age",
	"github.com/andybalholm/brotli",
	"github.com/bmatcuk/doublestar",
	"github.com/hashicorp/go-msgpack",
	"github.com/hashicorp/raft",
	"github.com/klauspost/compress",
	"github.com/parquet-go/",
	"github.com/pierrec/lz4",
	"github.com/traefik/yaegi",
	"github.com/xuri/",
	"go.etcd.io/bbolt",
	"gonum.org/v1/gonum",
	"mvdan.cc/sh",
}

// requirement matches a line in a require block of go.mod.
var requirement = regexp.MustCompile(`(?m)^\t(\S+) (v\S+)`)

// writeModules writes the go.mod and go.sum with which the release is built to dir.
func (r Release) writeModules(ctx context.Context, checkout, dir string) error {
	mod, sum, err := r.modules(ctx, checkout)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "go.mod"), mod, 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "go.sum"), sum, 0o644)
}

// modules returns the go.mod and go.sum with which the release is built.
func (r Release) modules(ctx context.Context, checkout string) (mod, sum []byte, err error) {
	// The earlier releases store the same bytes with the modules of Level4, and so they share one compilation.
	if r.Level < Level4.Level {
		r = Level4
	}
	oldMod, oldModErr := r.ReadFile(ctx, "go.mod")
	oldSum, oldSumErr := r.ReadFile(ctx, "go.sum")
	mod, modErr := os.ReadFile(filepath.Join(checkout, "go.mod"))
	sum, sumErr := os.ReadFile(filepath.Join(checkout, "go.sum"))
	if err := errors.Join(oldModErr, oldSumErr, modErr, sumErr); err != nil {
		return nil, nil, err
	}
	return []byte(mergeModules(string(oldMod), string(mod))), slices.Concat(oldSum, sum), nil
}

// mergeModules returns the current go.mod with the module path of a release, and with its versions of ownModules.
func mergeModules(release, current string) string {
	moduleLine, _, _ := strings.Cut(release, "\n")
	_, rest, _ := strings.Cut(current, "\n")
	var merged strings.Builder
	fmt.Fprintf(&merged, "%s\n%s", moduleLine, rest)
	versions := map[string]string{}
	for _, match := range requirement.FindAllStringSubmatch(current, -1) {
		versions[match[1]] = match[2]
	}
	for _, match := range requirement.FindAllStringSubmatch(release, -1) {
		path, version := match[1], match[2]
		isOwn := slices.ContainsFunc(ownModules, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
		switch {
		case versions[path] == "":
			fmt.Fprintf(&merged, "\nrequire %s %s\n", path, version)
		case isOwn && versions[path] != version:
			// A mere requirement would give way to a newer version that another module requires.
			fmt.Fprintf(&merged, "\nreplace %s => %s %s\n", path, path, version)
		}
	}
	return merged.String()
}
