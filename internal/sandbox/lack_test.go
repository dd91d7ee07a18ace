//go:build linux && (amd64 || arm64)

package sandbox

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// lackVariable contains the number of a system call. The test binary then prints what a kernel without it lacks.
const lackVariable = "SANDBOX_TEST_LACK"

func checkWithout(call uint32) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, {Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 1, K: call},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)}, {Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	runtime.LockOSThread()
	check(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(program))); errno != 0 {
		panic(errno)
	}
	fmt.Println(errors.Join(CheckPrograms(), CheckCommands()))
}

func TestMissingMechanismIsNamed(t *testing.T) {
	need(t, errors.Join(CheckPrograms(), CheckCommands()))
	for call, name := range map[int]string{unix.SYS_LANDLOCK_CREATE_RULESET: "no Landlock", unix.SYS_SECCOMP: "seccomp filter"} {
		cmd := exec.Command(self)
		cmd.Env = []string{fmt.Sprint(lackVariable, "=", call)}
		if out, err := cmd.CombinedOutput(); err != nil || strings.Count(string(out), name) != 2 {
			t.Errorf("%s: %v: %s", name, err, out)
		}
	}
}

// TestOldestKernel repeats tests with the rules that stand in for later versions of Landlock.
//
//farm:long
func TestOldestKernel(t *testing.T) {
	need(t, errors.Join(CheckPrograms(), CheckCommands()))
	defer func() { maxLandlock = 0 }()
	maxLandlock = 2
	for name, test := range map[string]func(*testing.T){"programs": TestWhatProgramsReach, "commands": TestWhatCommandsReach,
		"ends": TestNoProcessIsLeft, "moving": TestProcessThatKeepsMovingIsKilled, "memory": TestTreeBeyondItsMemoryFailsAlone} {
		t.Run(name, test)
	}
	maxLandlock = 1
	if _, err := startPair(protection{}); err == nil || !strings.Contains(err.Error(), "needs version 2") {
		t.Error(err)
	}
}
