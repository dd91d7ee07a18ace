package remote

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// standInSSH runs the command on this machine, after the file HOST.sh if there is one. The hosts
// labN share a home folder.
const standInSSH = `#!/bin/sh
here=${0%/*}
options=
while [ "$1" != -- ]; do options="$options $1"; shift; done
case $options in *-G) cat "$here/$2.settings"; exit ;; esac
echo "${options##*LogLevel=INFO} $2" >>"$here/logins"
export XDG_CACHE_HOME="$here/home-${2%%[0-9]*}"
[ -e "$here/$2.sh" ] && . "$here/$2.sh"
exec sh -c "$3"
`

// lab is a fleet without a farm, whose binary is a text.
type lab struct {
	*testing.T
	fleet   *Fleet
	dir     string
	content []byte
	notices []string
}

func newLab(t *testing.T) *lab {
	l := &lab{T: t, dir: t.TempDir(), content: bytes.Repeat([]byte("farm"), 1e6)}
	l.write("ssh", standInSSH)
	l.write("farm", string(l.content))
	t.Setenv("PATH", l.dir+":"+os.Getenv("PATH"))
	l.fleet = newFleet(Config{Notify: func(n Notice) { l.notices = append(l.notices, n.String()) }})
	l.fleet.ending, l.fleet.draining = t.Context(), t.Context()
	l.fleet.handOverAfter = time.Hour
	var err error
	l.fleet.binary, err = openBinary(l.dir + "/farm")
	l.must(err)
	t.Cleanup(func() { l.must(l.fleet.binary.file.Close()) })
	return l
}

func (l *lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *lab) write(name, text string) {
	path := filepath.Join(l.dir, name)
	l.must(errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o700)))
}

func (l *lab) logins() string {
	text, _ := os.ReadFile(l.dir + "/logins")
	return string(text)
}

func (l *lab) told(text string) int { return strings.Count(strings.Join(l.notices, "\n"), text) }

func (l *lab) host(name string) *host { return l.fleet.newHost(name, func() {}) }

// reach follows host.run until the host is ready for a worker, and reports whether it is.
func (l *lab) reach(h *host) bool {
	for logins := 1; ; logins++ {
		login, err := h.logInWithBinary(l.Context())
		if err == nil {
			login.stop()
			return true
		}
		h.pause = 0
		if !h.handleLoginError(err, logins) || !h.awaitRoute() {
			return false
		}
	}
}

func (l *lab) wantBinary(home string) {
	l.Helper()
	if got, err := os.ReadFile(filepath.Join(l.dir, "home-"+home, "farm/bin", l.fleet.binary.name)); !bytes.Equal(got, l.content) {
		l.Errorf("the home of %s has %d bytes: %v", home, len(got), err)
	}
}

func TestOneCopyForEachHome(t *testing.T) {
	l := newLab(t)
	for _, clone := range []string{"clone", "twin"} { // their marks are equal, but their folders are not
		l.must(os.MkdirAll(l.dir+"/home-"+clone+"/farm", 0o700))
		l.must(os.Symlink("image", l.dir+"/home-"+clone+"/farm/bin.mark"))
	}
	var all sync.WaitGroup
	for _, name := range []string{"lab1", "lab2", "lab3", "lab4", "gpu1", "gpu2", "clone", "twin"} {
		all.Go(func() {
			if !l.reach(l.host(name)) {
				t.Errorf("%s is not used", name)
			}
		})
	}
	all.Wait()
	for _, home := range []string{"lab", "gpu", "clone", "twin"} {
		l.wantBinary(home)
	}
	if l.told("copying farm (0 MB)") != 4 || len(l.notices) != 4 {
		t.Errorf("want four compressed copies: %q", l.notices)
	}
}

func TestAnotherHostCopiesAfterAFailure(t *testing.T) {
	l := newLab(t)
	l.write("broken/gzip", "#!/bin/sh\necho No space left >&2; exit 1\n")
	l.write("lab1.sh", `PATH="$here/broken:$PATH"`)
	if l.reach(l.host("lab1")) || l.told("lab1: not used: No space left") != 1 || !l.reach(l.host("lab2")) {
		t.Errorf("%q", l.notices)
	}
	l.wantBinary("lab")
}

func TestHungCopyHoldsUpNoOtherHost(t *testing.T) {
	l := newLab(t)
	l.fleet.handOverAfter = time.Millisecond
	l.write("hung/gzip", "#!/bin/sh\ntouch \"$0.began\"; exec sleep 600\n")
	l.write("lab1.sh", `PATH="$here/hung:$PATH"`)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- errorOf(l.host("lab1").logInWithBinary(ctx)) }()
	for len(ended) == 0 && errorOf(os.Stat(l.dir+"/hung/gzip.began")) != nil {
		time.Sleep(time.Millisecond)
	}
	if !l.reach(l.host("lab2")) || len(ended) > 0 {
		t.Error("lab2 has not passed lab1")
	}
	cancel()
	<-ended
	l.wantBinary("lab")
}

func TestHostWithoutGzip(t *testing.T) {
	l := newLab(t)
	l.must(os.Mkdir(l.dir+"/few", 0o700))
	for _, tool := range strings.Fields("sh wc uname mkdir ln ls mktemp cat chmod rm") {
		path, err := exec.LookPath(tool)
		l.must(errors.Join(err, os.Symlink(path, l.dir+"/few/"+tool)))
	}
	l.write("lab1.sh", `PATH="$here/few"`)
	if !l.reach(l.host("lab1")) || l.told("copying farm (4 MB)") != 1 {
		t.Errorf("%q", l.notices)
	}
	l.wantBinary("lab")
}

func errorOf[T any](_ T, err error) error { return err }

func TestEachWaitForAHostEnds(t *testing.T) {
	l := newLab(t)
	for name, c := range map[string]struct {
		wait func(*login) error
		want string
	}{
		"greeting":    {func(g *login) error { return errorOf(g.greet()) }, "has not answered"},
		"mark":        {func(g *login) error { return errorOf(g.readMark()) }, "no progress"},
		"copy":        {func(g *login) error { return g.install(stepInstall, bytes.NewReader(l.content), func() {}) }, "no progress"},
		"end of copy": {func(g *login) error { return g.install(stepInstall, strings.NewReader("x"), func() {}) }, "no progress"},
	} {
		g, err := startLogin(t.Context(), func(ctx context.Context) *exec.Cmd {
			return newTarget(ctx, "lab1").ssh(ctx, "echo touch your key >&2; exec sleep 600")
		})
		l.must(err)
		for g.stderr.String() == "" {
			time.Sleep(time.Millisecond)
		}
		g.timeout = 10 * time.Millisecond
		if text := fmt.Sprint(c.wait(g)); !strings.Contains(text, c.want) || !strings.Contains(text, "touch your key") {
			t.Errorf("%s: %s", name, text)
		}
		g.stop()
	}
}

func TestFirstLogins(t *testing.T) {
	const busy = `echo "kex_exchange_identification: read: Connection reset by peer" >&2; exit 255`
	l := newLab(t)
	l.write("lab1.sh", `[ $(grep -c lab1 "$here/logins") -gt 2 ] || { `+busy+`; }`)
	l.write("lab2.sh", busy)
	l.write("lab3.sh", `echo "me@lab3: Permission denied (publickey)." >&2; exit 255`)
	if !l.reach(l.host("lab1")) {
		t.Errorf("a passing refusal by MaxStartups has cost the host: %q", l.notices)
	}
	if l.reach(l.host("lab2")) || strings.Count(l.logins(), "lab2") != maxFirstLogins || l.told("lab2: not used: kex_exchange") != 1 {
		t.Errorf("a host that stays busy: %q\n%s", l.notices, l.logins())
	}
	if l.reach(l.host("lab3")) || strings.Count(l.logins(), "lab3") != 1 || l.told("lab3: not used: me@lab3: Permission denied") != 1 {
		t.Errorf("a wrong key: %q\n%s", l.notices, l.logins())
	}
}

func TestLoginBesideASilentMaster(t *testing.T) {
	l := newLab(t)
	l.write("lab1.settings", "user me\ncontrolpath "+l.dir+"/socket\n")
	l.write("socket", "")
	h := l.host("lab1")
	h.pause = 0
	if !h.handleLoginError(&loginError{silent, "it does not answer"}, 1) || !h.awaitRoute() || !l.reach(h) {
		t.Fatalf("%q", l.notices)
	}
	if !strings.HasPrefix(l.logins(), " -o ControlPath=none lab1\n") || l.told(bypassText) != 1 {
		t.Errorf("%q\n%s", l.notices, l.logins())
	}
}

func TestSharedConnectionGetsLittleTimeAfterABreak(t *testing.T) {
	l := newLab(t)
	l.write("lab1.settings", "controlpath "+l.dir+"/socket\n")
	l.write("socket", "")
	h := l.host("lab1")
	first := h.greetingTimeout()
	h.workerStarted = time.Now()
	h.handleLoginError(errors.New("ssh has ended"), 1)
	afterBreak := h.greetingTimeout()
	h.handleLoginError(loginFailure("Permission denied (password)."), 2)
	if onlyWay := h.greetingTimeout(); first != answerTimeout || afterBreak != sharedTimeout || onlyWay != answerTimeout {
		t.Errorf("%v at first, %v after a break, %v as the only way", first, afterBreak, onlyWay)
	}
}

func TestReasonsOfALostHost(t *testing.T) {
	l := newLab(t)
	h := l.host("lab1")
	h.workerStarted = time.Now()
	for _, words := range []string{"Broken pipe", "No route to host", "No route to host"} {
		h.handleLoginError(loginFailure(words), 1)
	}
	var goesOn []bool
	for range maxRefusals {
		goesOn = append(goesOn, h.handleLoginError(loginFailure("Permission denied (publickey)."), 1))
	}
	eachOnce := l.told("Broken pipe") == 1 && l.told("No route to host") == 1 && l.told("makes no further login") == 1
	if !eachOnce || l.told("Permission denied") != maxRefusals || !slices.Equal(goesOn, []bool{true, true, false}) {
		t.Errorf("%v, %q", goesOn, l.notices)
	}
}

func TestPorts(t *testing.T) {
	l := newLab(t)
	l.write("lab1:2222.settings", "hostname lab1:2222\n")
	l.write("alias:22.settings", "hostname lab7\n")
	for name, want := range map[string]string{
		"lab1:2222": "[-p 2222] lab1", "me@lab1:2222": "[-p 2222] me@lab1", "alias:22": "[] alias:22",
		"fd00::7": "[] fd00::7", "ssh://lab1:2222": "[] ssh://lab1:2222", "lab1": "[] lab1",
	} {
		to := newTarget(t.Context(), name)
		if got := fmt.Sprint(to.options, " ", to.destination); got != want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestOldLibraryIsRefused(t *testing.T) {
	l := newLab(t)
	login, g, err := l.host("lab1").logIn(t.Context())
	l.must(err)
	login.stop()
	for _, c := range []struct {
		host, binary string
		runs         bool
	}{{"2.28", "2.34", false}, {"2.4", "2.34", false}, {"2.34", "2.34", true}, {"2.34", "2.3.4", true}, {"", "2.34", true}, {"2.17", "", true}} {
		g.glibc = parseGlibc(c.host)
		if err := (&binary{glibc: parseGlibc(c.binary)}).check(g); (err == nil) != c.runs {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// The shell of this machine is an executable that needs its C library and runs with it.
func TestLibraryOfThisMachine(t *testing.T) {
	if exec.Command("getconf", "GNU_LIBC_VERSION").Run() != nil {
		t.Skip("this machine has no glibc")
	}
	l := newLab(t)
	shell, err := openBinary("/bin/sh")
	l.must(err)
	defer shell.file.Close()
	login, g, err := l.host("lab1").logIn(t.Context())
	l.must(err)
	login.stop()
	if shell.glibc == nil || g.glibc == nil || shell.check(g) != nil {
		t.Errorf("the shell needs %v, and the machine has %v", shell.glibc, g.glibc)
	}
}

func TestLibraryAdviceIsOnlyForABinaryThatDoesNotStart(t *testing.T) {
	if libraryAdvice() == "" {
		t.Skip("this binary needs no C library")
	}
	for answer, want := range map[string]bool{"": true, "echo answer;": false} {
		l, err := startLogin(t.Context(), func(ctx context.Context) *exec.Cmd {
			return exec.CommandContext(ctx, "sh", "-c", "read -r step; "+answer+" echo failure >&2; exit 1")
		})
		if err != nil {
			t.Fatal(err)
		}
		defer l.stop()
		if err := errors.Join(l.attach(), drain(l)); err != nil {
			t.Fatal(err)
		}
		<-l.exited
		if err := l.exitError(); strings.Contains(err.Error(), staticBuild) != want {
			t.Errorf("after %q: %v", answer, err)
		}
	}
}

func drain(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

// The shell stands for the ssh of a jump host, which would send an empty password after the failure
// of its SSH_ASKPASS.
func TestQuestionsOfAJumpHost(t *testing.T) {
	for question, goesOn := range map[string]bool{
		"me@jump's password: ": false, "(me@jump) Verification code: ": false,
		"Enter passphrase for key '/home/me/.ssh/id_rsa': ": true, "Are you sure you want to continue connecting (yes/no/[fingerprint])? ": true,
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `"$SSH_ASKPASS" "$0" || echo no answer`, question)
		cmd.Env = withoutPasswords([]string{"SSH_ASKPASS=/bin/true"})
		out, _ := cmd.CombinedOutput() // the shell can be killed
		if strings.Contains(string(out), "no answer") != goesOn {
			t.Errorf("%q: the output is %q", question, out)
		}
		if isRefusal := causeOf(loginFailure(string(out))) == refused; isRefusal == goesOn {
			t.Errorf("%q counts as a refusal: %v", question, isRefusal)
		}
	}
}
