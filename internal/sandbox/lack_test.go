//go:build linux && (amd64 || arm64)

package sandbox

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"farm/internal/testutil/tier"
)

// lackVariable contains the number of a system call. The test binary then prints what a kernel
// without it lacks.
const lackVariable = "SANDBOX_TEST_LACK"

func checkWithout(call uint32) {
	imitateLack(call, unix.ENOSYS)
	fmt.Println(errors.Join(CheckPrograms(), CheckCommands()))
}

// imitateLack lets a system call fail.
func imitateLack(call uint32, errno unix.Errno) {
	imitate([]unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, {Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 1, K: call},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(errno)}, {Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	})
}

// rhel9Variable makes the test binary run its tests as on the kernel of RHEL 9.
const rhel9Variable = "SANDBOX_TEST_RHEL9"

// imitateRHEL9 refuses the flag of seccomp that this kernel lacks.
func imitateRHEL9() {
	const secondArgument = 24 // offset in struct seccomp_data
	imitate([]unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, Jf: 3, K: unix.SYS_SECCOMP},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: secondArgument},
		{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, Jf: 1, K: unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EINVAL)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	})
	check(errors.Join(CheckPrograms(), CheckCommands())) // otherwise the tests would be skipped
}

// imitate applies a filter to this process and its children.
func imitate(filter []unix.SockFilter) {
	runtime.LockOSThread()
	check(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(program))); errno != 0 {
		panic(errno)
	}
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

// TestKernelOfRHEL9 repeats the tests of the rules in a process whose kernel lacks a flag of
// seccomp.
func TestKernelOfRHEL9(t *testing.T) {
	tier.Nightly(t)
	need(t, errors.Join(CheckPrograms(), CheckCommands()))
	cmd := exec.Command(self, "-test.v", "-test.run", "^TestWhat(Programs|Commands)Reach$")
	cmd.Env = append(os.Environ(), rhel9Variable+"=1")
	if out, err := cmd.CombinedOutput(); err != nil || strings.Count(string(out), "\n--- PASS") != 2 {
		t.Errorf("%v: %s", err, out)
	}
}

// TestOldestKernel repeats tests with the rules that stand in for later versions of Landlock.
func TestOldestKernel(t *testing.T) {
	tier.Nightly(t)
	tier.NoRace(t, "the test repeats one path with many values")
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
