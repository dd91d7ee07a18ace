package remote

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// This file builds the command lines of ssh for a host, and reads the user's settings of ssh.

// settingsTimeout limits the time in which ssh prints its settings. These can run commands of the
// user.
const settingsTimeout = 10 * time.Second

// usualLogLevel lets ssh print the words by which loginFailure knows a refusal. The level ERROR
// would omit the server's own messages, such as that an account has expired.
const usualLogLevel = "LogLevel=INFO"

// sshOptions override the user's settings that are meant for interactive sessions. The limits of
// time also end a process whose client was killed while the network was down.
var sshOptions = []string{"-T", "-a", "-x", "-o", "BatchMode=yes", "-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none",
	"-o", "ControlMaster=no", "-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=10", "-o", "ServerAliveCountMax=3"}

// laterOptions are like sshOptions, but OpenSSH before 8.7 refuses them. So ssh gets each only if
// it prints such a setting.
var laterOptions = []struct{ keyword, value string }{{"stdinnull", "no"}, {"sessiontype", "default"}, {"forkafterauthentication", "no"}}

// withPort matches HOST:PORT and USER@HOST:PORT, but no IPv6 address.
var withPort = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^([^:]+):(\d+)$`)
})

// target is a host as ssh knows it.
type target struct {
	options     []string
	destination string
	// settings returns the values that ssh has for the host, by their keywords in lower case.
	settings func() map[string]string
	// jump returns the options that make the refusal of a jump host visible; see audibleJump.
	jump func() []string
}

// newTarget returns the target for a valid name. ssh does not know HOST:PORT, except as an alias in
// the user's settings.
func newTarget(ctx context.Context, name string) *target {
	t := &target{destination: name}
	t.settings = sync.OnceValue(func() map[string]string { return t.readSettings(ctx) })
	t.jump = sync.OnceValue(func() []string { return audibleJump(ctx, t.settings(), maxJumps) })
	if parts := withPort().FindStringSubmatch(name); parts != nil {
		machine := t.readSettings(ctx)["hostname"]
		// For an alias, ssh prints the real hostname, which has no port.
		if machine == "" || withPort().MatchString(machine) {
			destination, port := parts[1], parts[2]
			t.destination = destination
			t.options = []string{"-p", port}
		}
	}
	return t
}

// ssh returns the process that runs a command on the host until ctx ends. It gets a session of its
// own, because Ctrl-C must not cut the tunnel through which the worker learns of it.
func (t *target) ssh(ctx context.Context, command string, options ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "ssh", slices.Concat(sshOptions, t.options, options, []string{"--", t.destination, command})...)
	cmd.Env = withoutPasswords(os.Environ())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // with the ssh of a jump host
	cmd.WaitDelay = exitTimeout / 2
	return cmd
}

// loginOptions returns the further options of ssh for a login by a route.
func (t *target) loginOptions(r route) (options []string) {
	options = []string{"-o", usualLogLevel}
	for _, o := range laterOptions {
		if value, known := t.settings()[o.keyword]; known && value != o.value {
			options = append(options, "-o", o.keyword+"="+o.value)
		}
	}
	if r == ownRoute { // bypass the shared connection (ControlMaster)
		options = append(options, "-o", "ControlPath=none")
	}
	return append(options, t.jump()...) // the first value of an option counts
}

// readSettings asks ssh for the result of target.settings. ssh does not connect for that.
func (t *target) readSettings(ctx context.Context) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	// With -G, ssh prints its settings instead of running the command. A login reports bad
	// settings.
	text, _ := t.ssh(ctx, "true", "-G").Output()
	settings := map[string]string{}
	for line := range strings.Lines(string(text)) {
		keyword, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		settings[keyword] = value
	}
	return settings
}

// controlPath returns the place of the socket of a shared connection, or "" if the user shares
// none.
func (t *target) controlPath() string { return t.settings()["controlpath"] }

// master returns the shared connection that ssh would use now.
func (t *target) master() master {
	socket, err := os.Stat(t.controlPath())
	if err != nil {
		return noMaster
	}
	return master(socket.ModTime().UnixNano())
}
