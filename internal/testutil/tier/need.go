package tier

import (
	"os"
	"os/exec"
	"testing"
)

// Need skips a test if err says that the machine lacks a tool or a right. With
// FARM_TEST_TOOLS=required, which .ci/run sets after it has installed the tools, the test fails
// instead.
func Need(t testing.TB, what string, err error) {
	t.Helper()
	if err == nil {
		return
	}
	if os.Getenv("FARM_TEST_TOOLS") == "required" {
		t.Fatalf("needs %s: %v", what, err)
	}
	t.Skipf("needs %s: %v", what, err)
}

// NeedPrograms is Need for programs on the PATH.
func NeedPrograms(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		_, err := exec.LookPath(program)
		Need(t, program, err)
	}
}

// NeedRoot is Need for the rights of root.
func NeedRoot(t testing.TB) {
	t.Helper()
	if os.Geteuid() != 0 {
		Need(t, "root", os.ErrPermission)
	}
}
