// Command packages builds the files of a release: an archive for each platform, a .deb, an .rpm and
// an image for each Linux platform, and checksums. "make packages" runs it. The same commit, flags
// and Go version give the same bytes.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// platform is a target of the compiler.
type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "/" + p.arch }

var (
	host         = platform{runtime.GOOS, runtime.GOARCH}
	allPlatforms = []platform{{"linux", "amd64"}, {"linux", "arm64"}, {"darwin", "amd64"}, {"darwin", "arm64"}}
)

func main() {
	log.SetFlags(0)
	log.SetPrefix("packages: ")
	var r release
	flag.StringVar(&r.checkout, "checkout", "../..", "`folder` with the source of farm")
	flag.StringVar(&r.out, "out", "../../dist", "`folder` for the results")
	flag.StringVar(&r.version, "version", "", "`version` such as v1.2.3 (default: from Git)")
	flag.StringVar(&r.maintainer, "maintainer", "", "`name` and address of the maintainer of the packages")
	names := flag.String("platforms", "all", "all, host, or a `list` such as linux/amd64,darwin/arm64")
	flag.Parse()
	platforms, err := parsePlatforms(*names)
	if err = errors.Join(err, r.complete()); err == nil {
		err = r.build(platforms, r.compile)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func parsePlatforms(names string) (list []platform, err error) {
	if names == "all" {
		return allPlatforms, nil
	}
	for name := range strings.FieldsSeq(strings.NewReplacer(",", " ", "host", host.String()).Replace(names)) {
		i := slices.IndexFunc(allPlatforms, func(p platform) bool { return p.String() == name })
		if i < 0 {
			return nil, fmt.Errorf("the platform %q is not one of %v", name, allPlatforms)
		}
		list = append(list, allPlatforms[i])
	}
	if len(list) == 0 {
		return nil, errors.New("the list of platforms is empty")
	}
	return list, nil
}

// output runs a program in dir with additional environment variables, and returns its standard
// output.
func output(dir string, env []string, program string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), env...), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(program), strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
