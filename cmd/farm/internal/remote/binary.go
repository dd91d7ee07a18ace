package remote

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"

	"farm/cmd/farm/internal/remote/tunnel"
)

// binary is the executable of this process. Its file stays open, so an upgrade of farm does not change it.
type binary struct {
	file *os.File
	size int64
	name string // on hosts; it contains a hash of the content
}

func openBinary() (*binary, error) {
	file, err := os.Open("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	hash := sha256.New()
	size, err := io.Copy(hash, file)
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	return &binary{file, size, fmt.Sprintf("farm-%x", hash.Sum(nil)[:12])}, nil
}

func (b *binary) content() io.Reader { return io.NewSectionReader(b.file, 0, b.size) }

// greetingWord begins the line in which a host describes itself. The user's shell can print others before it.
const greetingWord = "farm-host"

// The lines with which the client answers a greeting.
const (
	stepInstall = "install" // the binary follows
	stepAttach  = "attach"  // the input of tunnel.Attach follows
)

// script is the program for the sh of a host. The user's shell reads it first, and may be csh or fish, so it becomes one line,
// and has no single quote, backslash or exclamation mark. It prefers ln to mv, because hosts can share their
// folder, and one of them may already run the binary.
const script = `d="${XDG_CACHE_HOME:-$HOME/.cache}/farm/bin"; f="$d/{name}";
whole() { [ -x "$1" ] && [ $(wc -c <"$1") -eq {size} ]; };
clean() { rm -f "$t"; };
state=missing; whole "$f" && state=present;
echo; echo ` + greetingWord + ` $state $(uname -s) $(uname -m);
read -r step;
[ "$step" = ` + stepAttach + ` ] && exec "$f" worker --` + tunnel.AttachFlag + `;
[ "$step" = ` + stepInstall + ` ] || exit;
umask 077; t=; trap clean EXIT; trap exit HUP PIPE TERM;
mkdir -p "$d" && t=$(mktemp "$d/part.XXXXXX") && cat >"$t" && chmod 700 "$t" && whole "$t" &&
{ ln "$t" "$f" 2>/dev/null || whole "$f" || mv -f "$t" "$f"; } && exit;
echo "cannot keep a program in $d; XDG_CACHE_HOME on that host selects another folder" >&2; exit 1`

// command returns the command line for a host. Nothing in it comes from the user.
func (b *binary) command() string {
	return "exec sh -c '" + strings.NewReplacer("\n", " ", "{name}", b.name, "{size}", fmt.Sprint(b.size)).Replace(script) + "'"
}

// greeting is what a host says about itself.
type greeting struct {
	hasBinary bool
	platform  string // as in "linux/amd64"
}

// architectures has the names of Go for the answers of "uname -m" that differ from them.
var architectures = map[string]string{"x86_64": "amd64", "aarch64": "arm64"}

func parseGreeting(line string) (g greeting, ok bool) {
	words := strings.Fields(line)
	if len(words) != 4 || words[0] != greetingWord {
		return g, false
	}
	arch, renamed := architectures[words[3]]
	if !renamed {
		arch = words[3]
	}
	return greeting{words[1] == "present", strings.ToLower(words[2]) + "/" + arch}, true
}

// check returns an error if the host cannot run this binary.
func (g greeting) check() error {
	if own := runtime.GOOS + "/" + runtime.GOARCH; g.platform != own {
		return fmt.Errorf("it is a %.40s machine, but this farm binary is for %s", g.platform, own)
	}
	return nil
}

// libraryAdvice returns a remedy for a binary that does not start on a host, or "".
func libraryAdvice() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || !slices.Contains(info.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "1"}) {
		return ""
	}
	return "; if that host has an older C library than this machine, build farm with CGO_ENABLED=0"
}
