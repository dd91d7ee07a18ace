package remote

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"

	"farm/cmd/farm/internal/remote/tunnel"
)

// This file has the binary that hosts receive, and the shell script that each login runs. The
// script prints a greeting, which describes the host and says whether it has the binary. This
// process, the client, answers with steps, one on each line, until the script has installed or
// started the binary.

// binary is the executable of this process. Its file stays open, so an upgrade of farm does not
// change it.
type binary struct {
	file   *os.File
	size   int64
	name   string        // on hosts; it contains a hash of the content
	glibc  glibc         // the version that it needs
	packed func() []byte // returns the result of pack, which it calls only once
}

func openBinary(path string) (*binary, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	hash := sha256.New()
	size, err := io.Copy(hash, file)
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	b := &binary{file: file, size: size, name: fmt.Sprintf("farm-%x", hash.Sum(nil)[:12]), glibc: neededGlibc(file)}
	b.packed = sync.OnceValue(b.pack)
	return b, nil
}

// pack returns the compressed binary, or nil after an error.
func (b *binary) pack() []byte {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err := io.Copy(w, io.NewSectionReader(b.file, 0, b.size))
	if errors.Join(err, w.Close()) != nil {
		return nil
	}
	return packed.Bytes()
}

// contentFor returns the step that installs the binary on a host, and the bytes that follow that
// step. These are compressed if the host has gzip, unless the compression fails or ctx ends first.
func (b *binary) contentFor(ctx context.Context, g greeting) (step string, content *io.SectionReader) {
	if g.hasGzip {
		done := make(chan []byte, 1)
		go func() { done <- b.packed() }()
		select {
		case <-ctx.Done():
		case packed := <-done:
			if packed != nil {
				return stepUnpack, io.NewSectionReader(bytes.NewReader(packed), 0, int64(len(packed)))
			}
		}
	}
	return stepInstall, io.NewSectionReader(b.file, 0, b.size)
}

// greetingWord begins the line in which a host describes itself. The user's shell can print others
// before it.
const greetingWord = "farm-host"

// markWord begins the answer to stepMark.
const markWord = "farm-folder"

// The steps are the lines with which the client answers a greeting. A mark is a random word in the
// host's cache folder, by which the client recognizes hosts that share this folder.
const (
	stepMark    = "mark"    // the host gives its folder the next word as a mark, unless it has one, and answers with the mark
	stepLook    = "look"    // the host greets again
	stepInstall = "install" // the binary follows
	stepUnpack  = "unpack"  // the binary follows, compressed with gzip
	stepAttach  = "attach"  // the input of tunnel.Attach follows
)

// script is the program for the sh of a host. The user's shell reads it first, and may be csh or
// fish, so it becomes one line, and has no single quote, backslash or exclamation mark. It writes
// nothing before the greeting, because the disk may hang.
//
// Hosts can share their folder over NFS. So the mark is a symbolic link, whose creation is atomic
// there. The step "look" runs ls, which makes NFS forget that the binary was missing. The copy is
// put in place with ln rather than mv, because another host may already run the binary.
//
// The worker inherits each exported variable that the script changes, and passes it on to the
// user's commands. So the script's variables have the prefix "farm_".
const script = `farm_dir="${XDG_CACHE_HOME:-$HOME/.cache}/farm/bin"; farm_file="$farm_dir/{name}";
whole() { [ -x "$1" ] && [ $(wc -c <"$1") -eq {size} ]; };
clean() { rm -f "$farm_part"; };
fail() { echo "cannot keep a program in $farm_dir; XDG_CACHE_HOME on that host selects another folder" >&2; exit 1; };
greet() { farm_state=missing; whole "$farm_file" && farm_state=present; farm_tool=none; command -v gzip >/dev/null && farm_tool=gzip;
echo; echo ` + greetingWord + ` $farm_state $(uname -s) $(uname -m) $farm_tool $(command -p getconf GNU_LIBC_VERSION 2>/dev/null); };
greet; farm_copy=;
while [ -z "$farm_copy" ]; do read -r farm_step farm_word || exit; case $farm_step in
` + stepAttach + `) exec "$farm_file" worker --` + tunnel.AttachFlag + `;;
` + stepMark + `) (umask 077; mkdir -p "$farm_dir") || fail; ln -s "$farm_word" "$farm_dir.mark" 2>/dev/null;
echo ` + markWord + ` $(readlink "$farm_dir.mark" 2>/dev/null);;
` + stepLook + `) ls "$farm_dir" >/dev/null 2>&1; greet;;
` + stepInstall + `) farm_copy=cat;;
` + stepUnpack + `) farm_copy="gzip -dc";;
*) exit 1;; esac; done;
umask 077; farm_part=; trap clean EXIT; trap exit HUP PIPE TERM;
mkdir -p "$farm_dir" && farm_part=$(mktemp "$farm_dir/part.XXXXXX") && $farm_copy >"$farm_part" && chmod 700 "$farm_part" && whole "$farm_part" &&
{ ln "$farm_part" "$farm_file" 2>/dev/null || whole "$farm_file" || mv -f "$farm_part" "$farm_file"; } && exit;
fail`

// command returns the command line for a host. Nothing in it comes from the user.
func (b *binary) command() string {
	return "exec sh -c '" + strings.NewReplacer("\n", " ", "{name}", b.name, "{size}", fmt.Sprint(b.size)).Replace(script) + "'"
}

// greeting is what a host says about itself.
type greeting struct {
	hasBinary bool
	platform  string // as in "linux/amd64"
	hasGzip   bool
	glibc     glibc
}

// architectures has the names of Go for the answers of "uname -m" that differ from them.
var architectures = map[string]string{"x86_64": "amd64", "aarch64": "arm64"}

// parseGreeting parses a line such as "farm-host present Linux x86_64 gzip glibc 2.36". The last
// two words can be missing.
func parseGreeting(line string) (g greeting, ok bool) {
	words := strings.Fields(line)
	if len(words) < 5 || words[0] != greetingWord {
		return g, false
	}
	state, system, machine, tool, library := words[1], words[2], words[3], words[4], words[5:]
	arch, renamed := architectures[machine]
	if !renamed {
		arch = machine
	}
	g = greeting{hasBinary: state == "present", platform: strings.ToLower(system) + "/" + arch, hasGzip: tool == "gzip"}
	if len(library) == 2 && library[0] == "glibc" {
		g.glibc = parseGlibc(library[1])
	}
	return g, true
}

// check returns an error if a host cannot run the binary.
func (b *binary) check(g greeting) error {
	if platform := runtime.GOOS + "/" + runtime.GOARCH; g.platform != platform {
		return fmt.Errorf("it is a %.40s machine, but this farm binary is for %s", g.platform, platform)
	}
	if g.glibc != nil && g.glibc.before(b.glibc) {
		return fmt.Errorf("it has glibc %v, but this farm binary needs %v; %s builds one that needs none", g.glibc, b.glibc, staticBuild)
	}
	return nil
}
