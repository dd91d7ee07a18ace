package remote

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// This file keeps ssh from sending passwords, because failed logins can lock the account. The
// option BatchMode does not reach the ssh that connects to a jump host. Without a terminal, that
// ssh answers each question for a password with an empty one, which counts as a failed login. The
// environment does reach it, also through several hops and through a ProxyCommand. So SSH_ASKPASS
// names this executable, which ends the asking ssh before it can answer.

// askpassVariable has the path of the executable in the processes below ssh.
const askpassVariable = "FARM_SSH_ASKPASS"

// localQuestions are parts of the questions whose answers never reach a server. After a refusal,
// ssh tries its next key or gives up.
var localQuestions = []string{"Enter passphrase for", "Enter PIN for", "(yes/no", "Please type 'yes'"}

// init takes over a process that ssh has started in order to ask the user. ssh passes the question
// as the only argument, and takes the exit code 1 for a refusal to answer.
func init() {
	if len(os.Args) != 2 || os.Args[0] != os.Getenv(askpassVariable) {
		return
	}
	question := os.Args[1]
	isNoInput := os.Getenv("SSH_ASKPASS_PROMPT") != "" // a notice, or a request for a confirmation
	isLocal := slices.ContainsFunc(localQuestions, func(part string) bool { return strings.Contains(question, part) })
	if !isNoInput && !isLocal {
		fmt.Fprintf(os.Stderr, "Permission denied (a jump host asks %.100q).\n", strings.TrimSpace(question))
		killAsker()
	}
	os.Exit(1)
}

// killAsker kills the parent of this process. If ssh has ended already, the new parent is outside
// its session, and stays.
func killAsker() {
	parent := os.Getppid()
	session, sessionErr := unix.Getsid(0)
	parentSession, parentErr := unix.Getsid(parent)
	if errors.Join(sessionErr, parentErr) == nil && session == parentSession {
		_ = unix.Kill(parent, unix.SIGKILL) // ssh may have ended
	}
}

// withoutPasswords returns an environment in which no ssh without a terminal sends a password.
func withoutPasswords(env []string) []string {
	self, err := os.Executable()
	if err != nil {
		self = fmt.Sprintf("/proc/%d/exe", os.Getpid())
	}
	// The value "force" would also break a ProxyCommand that gives its ssh a terminal, and OpenSSH
	// before 8.4 ignores it.
	env = append(env, "SSH_ASKPASS="+self, askpassVariable+"="+self, "SSH_ASKPASS_REQUIRE=")
	if os.Getenv("DISPLAY") == "" { // without one, ssh starts no such program
		env = append(env, "DISPLAY=none")
	}
	return env
}
