package main

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// release has the settings that all files of a release share.
type release struct {
	checkout, out string // folders
	version       string // without "v"
	maintainer    string
	time          time.Time // time of all files
}

// complete checks the settings and fills in the missing ones.
func (r *release) complete() (err error) {
	r.maintainer = cmp.Or(r.maintainer, "farm <farm@example.com>")
	if r.out, err = filepath.Abs(r.out); err != nil {
		return err
	}
	if r.time, err = sourceTime(r.checkout); err != nil {
		return err
	}
	if r.version == "" {
		if r.version, err = gitVersion(r.checkout, r.time); err != nil {
			return err
		}
	}
	r.version, err = parseVersion(r.version)
	return err
}

// compile builds a farm command that needs no C library.
func (r *release) compile(p platform, binary string) error {
	_, err := output(r.checkout, []string{"CGO_ENABLED=0", "GOOS=" + p.os, "GOARCH=" + p.arch},
		"go", "build", "-trimpath", "-buildvcs=false", "-ldflags", r.linkerFlags(), "-o", binary, "./cmd/farm")
	return err
}

func (r *release) linkerFlags() string { return "-s -w -X main.version=v" + r.version }

// path returns the path of one file of the release.
func (r *release) path(p platform, extension string) string {
	return filepath.Join(r.out, fmt.Sprintf("farm_%s_%s_%s%s", r.version, p.os, p.arch, extension))
}

// build writes all files of the release.
func (r *release) build(platforms []platform, compile func(p platform, binary string) error) error {
	scratch, err := os.MkdirTemp("", "farm-packages-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	binary := filepath.Join(scratch, "farm")
	log.Print("building version ", r.version)
	// sharedFiles runs a binary for this machine, to get the shell completions and the manual.
	if err := errors.Join(os.MkdirAll(r.out, 0o755), compile(host, binary)); err != nil {
		return err
	}
	files, err := sharedFiles(r.checkout, binary)
	if err != nil {
		return err
	}
	for _, p := range platforms {
		log.Print(p)
		if err := compile(p, binary); err != nil {
			return err
		}
		program, err := os.ReadFile(binary)
		if err != nil {
			return err
		}
		files["farm"] = treeFile{data: program, mode: 0o755}
		if err := r.writePlatform(p, files); err != nil {
			return err
		}
	}
	return r.writeChecksums()
}

func (r *release) writePlatform(p platform, files fileTree) error {
	var g errgroup.Group
	g.Go(func() error {
		archive, err := files.tar(filepath.Base(r.path(p, ""))+"/", r.time)
		if err != nil {
			return err
		}
		return os.WriteFile(r.path(p, ".tar.gz"), compress(archive), 0o644)
	})
	if p.os == "linux" {
		g.Go(func() error { return r.writePackages(p, files) })
		g.Go(func() error { return r.writeImage(p, files) })
	}
	return g.Wait()
}

// writePackages writes the .deb and the .rpm.
func (r *release) writePackages(p platform, files fileTree) error {
	dir, err := os.MkdirTemp("", "farm-nfpm-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := files.write(dir, r.time); err != nil {
		return err
	}
	// The pattern "tool" means the tools in go.mod, of which nfpm is the only one. Unlike "go
	// tool", "go build" follows GOFLAGS, and so shares the cache with other builds.
	nfpm := filepath.Join(dir, "nfpm")
	if _, err := output(filepath.Join(r.checkout, "tools", "dist"), nil, "go", "build", "-buildvcs=false", "-o", nfpm, "tool"); err != nil {
		return err
	}
	env := []string{"ARCH=" + p.arch, "VERSION=" + packageVersion(r.version), "MAINTAINER=" + r.maintainer, fmt.Sprint("SOURCE_DATE_EPOCH=", r.time.Unix())}
	for _, extension := range []string{".deb", ".rpm"} {
		if _, err := output(dir, env, nfpm, "package", "--config", "packaging/nfpm.yaml", "--target", r.path(p, extension)); err != nil {
			return err
		}
	}
	return nil
}

// writeChecksums lists the files of this version in the format of sha256sum.
func (r *release) writeChecksums() error {
	entries, err := os.ReadDir(r.out)
	if err != nil {
		return err
	}
	var sums []byte
	for _, e := range entries {
		if e.IsDir() || !strings.HasPrefix(e.Name(), "farm_"+r.version+"_") {
			continue
		}
		data, err := os.ReadFile(filepath.Join(r.out, e.Name()))
		if err != nil {
			return err
		}
		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(data), e.Name())
	}
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), sums, 0o644)
}
