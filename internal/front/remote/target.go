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

// settingsTimeout limits the time in which ssh prints its settings. These can run commands of the user.
const settingsTimeout = 10 * time.Second

// sshOptions override the user's settings where these are meant for a login. The limits of time also end a process
// whose client was killed while the network was down.
var sshOptions = []string{"-T", "-a", "-x", "-o", "BatchMode=yes", "-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none",
	"-o", "ControlMaster=no", "-o", "ConnectTimeout=20", "-o", "ServerAliveInterval=10", "-o", "ServerAliveCountMax=3"}

// withPort matches HOST:PORT and USER@HOST:PORT, but no IPv6 address.
var withPort = regexp.MustCompile(`^([^:]+):(\d+)$`)

// target is a host as ssh knows it.
type target struct {
	options     []string
	destination string
	// controlPath returns the place of the socket of a shared connection, or "" if the user shares none.
	controlPath func() string
}

// newTarget returns the target for a valid name. ssh does not know HOST:PORT, except as an alias in the user's settings.
func newTarget(ctx context.Context, name string) *target {
	t := &target{destination: name}
	t.controlPath = sync.OnceValue(func() string { return t.setting(ctx, "controlpath") })
	if parts := withPort.FindStringSubmatch(name); parts != nil {
		machine := t.setting(ctx, "hostname")
		if machine == "" || withPort.MatchString(machine) {
			t.options, t.destination = []string{"-p", parts[2]}, parts[1]
		}
	}
	return t
}

// ssh returns the process that runs a command on the host until ctx ends. It gets a session of its own, because Ctrl-C must
// not cut the tunnel through which the worker learns of it.
func (t *target) ssh(ctx context.Context, command string, options ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "ssh", slices.Concat(sshOptions, t.options, options, []string{"--", t.destination, command})...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // with the ssh of a jump host
	cmd.WaitDelay = exitTimeout / 2
	return cmd
}

// options returns the options of ssh that select the route.
func (r route) options() []string {
	if r == ownRoute {
		return []string{"-o", "ControlPath=none"}
	}
	return nil
}

// setting returns the value that ssh would use for a keyword in lower case, or "". ssh does not connect for that.
func (t *target) setting(ctx context.Context, keyword string) string {
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	settings, _ := t.ssh(ctx, "true", "-G").Output() // a login reports bad settings
	for line := range strings.Lines(string(settings)) {
		if value, ok := strings.CutPrefix(line, keyword+" "); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// master returns the shared connection that ssh would use now.
func (t *target) master() master {
	socket, err := os.Stat(t.controlPath())
	if err != nil {
		return noMaster
	}
	return master(socket.ModTime().UnixNano())
}
