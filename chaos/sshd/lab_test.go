//go:build linux

package sshd

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"farm/internal/testutil/tier"
	"farm/localfarm"
)

var inside = flag.Bool("inside", false, "the process already runs in its namespaces")

// user is the ID of the account "farmer", which exists only in the namespaces.
const user = 64123

// enter prepares the namespaces of the client. The folder of the test becomes /mnt, which all hosts
// share. The shell stays as process 1, whose end is the end of all other processes.
const enter = `set -e
mount --bind "$0" /mnt
cd /mnt
for folder in /home /run /tmp /var/tmp; do mount -t tmpfs tmpfs $folder; done
mkdir /run/sshd
mkdir -m 1777 shared
{ cat /etc/passwd; echo 'farmer:*:64123:64123::/home/farmer:/bin/sh'; } >passwd
mount --bind passwd /etc/passwd
ip link set lo up
ip link add lab address 02:00:00:00:01:00 type bridge
ip address add 10.77.0.100/24 dev lab
ip link set lab up
ssh-keygen -q -t ed25519 -N '' -f host_key
ssh-keygen -q -t ed25519 -N '' -f user_key
ssh-keygen -q -t ed25519 -N passphrase -f locked_key
cat locked_key.pub >>user_key.pub
mkdir -p /home/farmer/.ssh
mv user_key locked_key locked_key.pub ssh_config /home/farmer/.ssh
mv /home/farmer/.ssh/ssh_config /home/farmer/.ssh/config
echo "* $(cat host_key.pub)" >/home/farmer/.ssh/known_hosts
chown -R farmer: /home/farmer
"$@"`

// boot is process 1 of the host with a number. The host has an empty home folder, and no farm. sshd
// goes into the background before it listens, and writes its PidFile afterwards.
const boot = `set -e
hostname lab$0
for folder in /home /tmp /var/tmp; do mount -t tmpfs tmpfs $folder; done
install -d -o farmer /home/farmer
until ip link show eth$0 >/dev/null 2>&1; do sleep 0.05; done
ip link set lo up
ip address add 10.77.0.$0/24 dev eth$0
ip link set eth$0 up
/usr/sbin/sshd -E /mnt/log$0 -f /mnt/sshd_config -o PidFile=/mnt/up$0
sleep infinity`

// Each host offers one CPU. lab1 is the jump host of lab2, which forbids all forwarding.
const (
	sshdConfig = `HostKey /mnt/host_key
AuthorizedKeysFile /mnt/user_key.pub
UsePAM no
StrictModes no
SetEnv FARM_WORKER_CPUS=1
Match LocalAddress 10.77.0.2
	DisableForwarding yes
`
	sshConfig = `Host two-keys
	IdentityFile ~/.ssh/locked_key
Host *
	IdentityFile ~/.ssh/user_key
Host lab1
	HostName 10.77.0.1
Host lab2
	HostName 10.77.0.2
	ProxyJump lab1
Host lab3
	HostName 10.77.0.3
Host locked locked-twice locked-command locked-key unusual
	HostName 10.77.0.3
Host locked
	ProxyJump stranger@lab1
Host locked-twice
	ProxyJump stranger@lab1,lab3
Host locked-command
	ProxyCommand ssh -W %h:%p stranger@lab1
Host locked-key
	ProxyJump two-keys
Host two-keys
	HostName 10.77.0.1
Host unusual
	StdinNull yes
	SessionType none
	ForkAfterAuthentication yes
Host quiet-*
	LogLevel QUIET
Host quiet-gate quiet-refusing
	HostName 10.77.0.1
Host quiet-*
	HostName 10.77.0.3
Host quiet-refusing quiet-locked
	User stranger
Host quiet-jump
	ProxyJump quiet-refusing:22
Host quiet-jumps
	ProxyJump quiet-refusing,lab3
Host quiet-command
	ProxyCommand ssh -W %h:%p quiet-refusing
Host quiet-open
	ProxyJump quiet-gate,%r@lab3:22
	ControlPath ~/.ssh/shared-%C
Host closed
	HostName 10.77.0.100
`
)

func TestMain(m *testing.M) {
	flag.Parse()
	if !tier.IsNightly || *inside || missingTools() != nil {
		m.Run()
		return
	}
	if err := runInNamespaces(); err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		os.Exit(1)
	}
}

// missingTools returns an error if this machine cannot run the servers.
func missingTools() error {
	if os.Geteuid() != 0 {
		return os.ErrPermission
	}
	for _, program := range []string{"/usr/sbin/sshd", "ssh", "unshare", "ip"} {
		if _, err := exec.LookPath(program); err != nil {
			return err
		}
	}
	return nil
}

func runInNamespaces() error {
	dir, err := os.MkdirTemp("", "farm-sshd-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	self, readErr := os.ReadFile(os.Args[0])
	_, buildErr := localfarm.Build(dir)
	err = errors.Join(readErr, buildErr, os.Chmod(dir, 0o755), os.WriteFile(dir+"/test", self, 0o700),
		os.WriteFile(dir+"/sshd_config", []byte(sshdConfig), 0o644), os.WriteFile(dir+"/ssh_config", []byte(sshConfig), 0o644))
	if err != nil {
		return err
	}
	args := []string{"--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c", enter, dir, "/mnt/test", "-inside"}
	cmd := exec.Command("unshare", append(args, os.Args[1:]...)...)
	cmd.Env = append(os.Environ(), "TMPDIR=/tmp")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// lab has the helpers of a test or benchmark.
type lab struct{ testing.TB }

func newLab(t testing.TB) lab {
	tier.Nightly(t)
	if !*inside {
		tier.Need(t, "root, openssh-server and iproute2", missingTools())
	}
	return lab{t}
}

func (l lab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l lab) await(what string, ok func() bool) {
	l.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			l.Fatalf("not in time: %s", what)
		}
	}
	if _, test := l.TB.(*testing.T); test {
		l.Log(time.Now().Format(time.TimeOnly), what)
	}
}

func (l lab) ip(line string) {
	l.Helper()
	if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
		l.Fatalf("ip %s: %v: %s", line, err, out)
	}
}

// host is a machine with an sshd.
type host struct {
	*exec.Cmd
	network string // its namespace
}

// oldHost is the number of the host whose kernel seems to have no Landlock.
const oldHost = 2

// startHost starts the host labN.
func (l lab) startHost(n int) host {
	cmd := exec.Command("unshare", "--uts", "--pid", "--mount-proc", "--kill-child", "sh", "-c", boot, strconv.Itoa(n))
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if n == oldHost {
		l.must(startWithoutLandlock(cmd))
	} else {
		l.must(cmd.Start())
	}
	up := fmt.Sprint("/mnt/up", n)
	l.Cleanup(func() {
		_ = cmd.Process.Kill() // the test may have done that
		_ = cmd.Wait()
		// The next host needs the name of the cable, which the kernel removes in its own time. It
		// may have done so already.
		_ = exec.Command("ip", "link", "delete", fmt.Sprint("cable", n)).Run()
		l.must(os.Remove(up))
	})
	// A host keeps its hardware address when it starts again, because the client remembers that
	// address for a while.
	l.ip(fmt.Sprintf("link add cable%d type veth peer name eth%[1]d address 02:00:00:00:00:%02[1]d netns %d", n, cmd.Process.Pid))
	l.ip(fmt.Sprintf("link set cable%d master lab up", n))
	l.await(fmt.Sprintf("lab%d is up", n), func() bool { return exists(up) })
	network, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", cmd.Process.Pid))
	l.must(err)
	return host{cmd, network}
}

// startWithoutLandlock starts a command from a thread whose seccomp filter it inherits.
func startWithoutLandlock(cmd *exec.Cmd) error {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_LANDLOCK_CREATE_RULESET, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
			started <- errno
			return
		}
		started <- cmd.Start()
	}()
	return <-started
}

// processes returns the command lines of the user's processes in a network namespace, by their IDs.
func processes(network string) map[int]string {
	found := map[int]string{}
	dirs, _ := filepath.Glob("/proc/[0-9]*")
	for _, dir := range dirs {
		own, _ := os.Readlink(dir + "/ns/net")
		line := textOf(dir + "/cmdline")
		if own == network && line != "" && strings.Contains(textOf(dir+"/status"), fmt.Sprintf("\nUid:\t%d\t", user)) {
			id, _ := strconv.Atoi(filepath.Base(dir))
			found[id] = strings.ReplaceAll(line, "\x00", " ")
		}
	}
	return found
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// textOf returns the content of a file, or "" if there is none.
func textOf(path string) string {
	b, _ := os.ReadFile(path)
	return string(b)
}

// newFolder returns an empty folder of the user on the client.
func (l lab) newFolder() string {
	dir, err := os.MkdirTemp("/home/farmer", "work")
	l.must(err)
	l.must(os.Chown(dir, user, user))
	return dir
}

// command is a farm command of the user.
type command struct {
	*exec.Cmd
	out, errs string // paths
}

// start starts a command in a folder. Spaces separate the words of line, and each of more is one
// further word. The first word can set a variable, as in a shell.
func (l lab) start(dir, line string, more ...string) command {
	logs := l.TempDir()
	env, words := []string{"HOME=/home/farmer", "PATH=/usr/bin:/bin"}, strings.Fields(line)
	if strings.Contains(words[0], "=") {
		env, words = append(env, words[0]), words[1:]
	}
	c := command{exec.CommandContext(l.Context(), "/mnt/farm", append(words, more...)...), logs + "/out", logs + "/err"}
	// The files belong to root, and farm writes a secret to such a file only if it is private.
	out, outErr := os.OpenFile(c.out, os.O_WRONLY|os.O_CREATE, 0o600)
	errs, errErr := os.OpenFile(c.errs, os.O_WRONLY|os.O_CREATE, 0o600)
	l.must(errors.Join(outErr, errErr))
	c.Dir, c.Stdout, c.Stderr = dir, out, errs
	c.Env = env
	c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user}, Setpgid: true}
	l.must(errors.Join(c.Start(), out.Close(), errs.Close()))
	l.Cleanup(func() {
		if l.Failed() {
			l.Logf("farm %s:\n%s", line, textOf(c.errs))
		}
	})
	return c
}

// finish returns the output of a command that must succeed.
func (l lab) finish(c command) string {
	l.Helper()
	l.must(c.Wait())
	return textOf(c.out)
}

func (l lab) awaitText(path, text string) {
	l.Helper()
	l.await(text, func() bool { return strings.Contains(textOf(path), text) })
}

// startFarm runs "farm dev" in a new folder, and returns that.
func (l lab) startFarm() string {
	dir := l.newFolder()
	dev := l.start(dir, "dev")
	l.Cleanup(func() { _ = dev.Wait() }) // the end of the context has killed it
	l.await("the farm runs", func() bool { return exists(dir + "/.farm/cluster.json") })
	return dir
}
