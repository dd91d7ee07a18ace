//go:build linux && (amd64 || arm64)

package restrict

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestConstantsEqualThoseOfLinux(t *testing.T) {
	const ofFiles = unix.LANDLOCK_ACCESS_FS_EXECUTE | unix.LANDLOCK_ACCESS_FS_WRITE_FILE | unix.LANDLOCK_ACCESS_FS_READ_FILE |
		unix.LANDLOCK_ACCESS_FS_TRUNCATE | unix.LANDLOCK_ACCESS_FS_IOCTL_DEV
	for name, pair := range map[string][2]int{
		"openat2":         {sysOpenat2, unix.SYS_OPENAT2},
		"create ruleset":  {sysCreateRuleset, unix.SYS_LANDLOCK_CREATE_RULESET},
		"add rule":        {sysAddRule, unix.SYS_LANDLOCK_ADD_RULE},
		"restrict self":   {sysRestrictSelf, unix.SYS_LANDLOCK_RESTRICT_SELF},
		"seccomp":         {int(sysSeccomp()), unix.SYS_SECCOMP},
		"working folder":  {workingFolder, unix.AT_FDCWD},
		"open path":       {openPath, unix.O_PATH},
		"no symlinks":     {resolveNoSymlinks, unix.RESOLVE_NO_SYMLINKS},
		"path beneath":    {rulePathBeneath, unix.LANDLOCK_RULE_PATH_BENEATH},
		"rights of files": {fileRights, ofFiles},
		"no new privs":    {setNoNewPrivileges, unix.PR_SET_NO_NEW_PRIVS},
		"capabilities":    {capabilityVersion, unix.LINUX_CAPABILITY_VERSION_3},
		"mode filter":     {setModeFilter, unix.SECCOMP_SET_MODE_FILTER},
		"new listener":    {newListener, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER},
		"wait killable":   {waitKillableRecv, unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV},
	} {
		if pair[0] != pair[1] {
			t.Errorf("%s is %#x, want %#x", name, pair[0], pair[1])
		}
	}
}
