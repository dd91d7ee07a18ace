package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"farm/tools/dist/internal/testcmd"
)

// rootFolder is a small system for packages. Package managers run the scripts of a package in it
// with chroot, so nothing changes on this machine.
type rootFolder struct {
	t   *testing.T
	dir string
}

func newRootFolder(t *testing.T) rootFolder {
	programs := []string{"sh", "getent", "groupadd", "useradd", "install", "ls", "rm", "rmdir", "stat"}
	testcmd.Need(t, append(programs, "chroot", "ldd")...)
	needRoot(t)
	r := rootFolder{t, t.TempDir()}
	os.Chmod(r.dir, 0o755)
	for _, name := range programs {
		program, _ := exec.LookPath(name)
		r.write("/bin/"+name, testcmd.Read(t, program))
		for _, library := range regexp.MustCompile(`/\S+`).FindAllString(testcmd.Run(t, "", "ldd", program), -1) {
			r.write(library, testcmd.Read(t, library))
		}
	}
	t.Setenv("PATH", os.Getenv("PATH")+":/bin")
	r.write("/etc/passwd", "root:x:0:0::/:/bin/sh\n")
	r.write("/etc/group", "root:x:0:\n")
	r.write("/dev/null", "")
	r.write("/run/systemd/system/running", "")
	r.write("/bin/systemctl", "#!/bin/sh\necho \"$*\" >>/systemctl.log\n")
	return r
}

func (r rootFolder) write(name, content string) { testcmd.Write(r.t, r.dir+name, content) }

func (r rootFolder) read(name string) string { return testcmd.Read(r.t, r.dir+name) }

func (r rootFolder) shell(user, script string) string {
	r.t.Helper()
	return testcmd.Run(r.t, "", "chroot", "--userspec", user, r.dir, "/bin/sh", "-ec", script)
}

func (r rootFolder) wantFiles(exist bool, patterns ...string) {
	r.t.Helper()
	for _, pattern := range patterns {
		if found, _ := filepath.Glob(r.dir + pattern); (found != nil) != exist {
			r.t.Errorf("%s exists: %v, want %v", pattern, !exist, exist)
		}
	}
}

// lifecycle installs an earlier release, changes its settings, upgrades it, and removes it.
func (r rootFolder) lifecycle(install func(*release), remove func()) {
	t := r.t
	const settingsFile, enabled = "/etc/farm/node.toml", "/etc/systemd/system/multi-user.target.wants/farm.service"
	const workerUnit, workerEnabled = "/usr/lib/systemd/system/farm-worker.service", "/etc/systemd/system/multi-user.target.wants/farm-worker.service"
	packaged := []string{"/usr/bin/farm", "/usr/lib/systemd/system/farm.service", "/usr/share/man/man1/farm.1.gz",
		"/usr/share/bash-completion/completions/farm", "/usr/share/zsh/*/_farm", "/usr/share/fish/*/farm.fish", "/usr/share/doc/farm/install.md",
		"/usr/share/farm", "/usr/share/farm/monitoring/alerts.yml", "/usr/share/farm/monitoring/grafana.json", "/usr/share/farm/kubernetes/farm.yaml",
		workerUnit, "/usr/share/farm/kubernetes/worker.yaml", "/usr/share/farm/slurm/worker.sh", "/usr/share/doc/farm/workers.md"}

	install(earlierRelease(t))
	testcmd.Contains(t, r.shell("root", "farm; stat -c '%n %U:%G %a' /var/lib/farm /usr/bin/farm "+settingsFile),
		"earlier", "/var/lib/farm farm:farm 700", "/usr/bin/farm root:root 755", settingsFile+" root:root 644")
	// The user turns on all settings that the file suggests.
	a := freeAddresses(5)
	turnOn := func(file string) string {
		// This root has no /proc and no devices, which the sandbox needs. So it allows and grants
		// nothing.
		text := regexp.MustCompile(`(?m)^#(allow|grant) = .*`).ReplaceAllString(r.read(file), "$1 = []")
		return regexp.MustCompile(`(?m)^#(\w)`).ReplaceAllString(text, "$1")
	}
	settings := turnOn(settingsFile)
	settings = strings.NewReplacer("10.0.0.1:7401", a[0], "10.0.0.2:7401", a[1], "10.0.0.3:7401", a[2], "10.0.0.1:7400", a[3], "127.0.0.1:7402", a[4]).Replace(settings)
	r.write(settingsFile, settings)
	r.write(enabled, "")
	r.shell("farm", "echo tasks >/var/lib/farm/state.db")

	install(&tested)
	r.wantFiles(true, append(packaged, enabled)...)
	r.shell("root", "farm secret create farm.secret; install -m 640 -g farm farm.secret /etc/farm/")
	command := unitValues(r.read("/usr/lib/systemd/system/farm.service"), "ExecStart")[0]
	testcmd.Contains(t, r.shell("farm", "farm version; "+command+" --check"), "farm v1.2.0 ", "ok data=/var/lib/farm api="+a[0])
	r.write("/etc/farm/worker.toml", turnOn("/etc/farm/worker.toml"))
	r.write(workerEnabled, "")
	r.shell("root", "install -m 640 -g farm farm.secret /etc/farm/worker.token")
	testcmd.Contains(t, r.shell("farm", unitValues(r.read(workerUnit), "ExecStart")[0]+" --check"), "ok join=10.0.0.1:7401,")
	if calls := r.read("/systemctl.log"); regexp.MustCompile("start|stop|enable").MatchString(calls) || !strings.Contains(calls, "daemon-reload") {
		t.Errorf("installation and upgrade must only reload the unit:\n%s", calls)
	}

	remove()
	testcmd.Contains(t, r.read("/systemctl.log"), "stop farm.service", "stop farm-worker.service")
	r.wantFiles(false, append(packaged, enabled, workerEnabled)...)
	r.wantFiles(true, settingsFile+"*", "/etc/farm/farm.secret", "/var/lib/farm/state.db")
}

func TestDeb(t *testing.T) {
	testcmd.Need(t, "dpkg")
	r := newRootFolder(t)
	r.write("/var/lib/dpkg/status", "Package: passwd\nStatus: install ok installed\nVersion: 1\nArchitecture: all\nMaintainer: test\nDescription: useradd\n")
	r.write("/var/lib/dpkg/info/passwd.list", "")
	dpkg := func(args ...string) string {
		return testcmd.Run(t, "", "dpkg", append([]string{"--root", r.dir, "--log", r.dir + "/dpkg.log", "--path-include=*", "--refuse-downgrade"}, args...)...)
	}
	r.lifecycle(func(v *release) { dpkg("--install", v.path(host, ".deb")) }, func() { dpkg("--remove", "farm") })
	testcmd.Contains(t, dpkg("--purge", "farm"), "remains in /var/lib/farm")
	r.wantFiles(false, "/etc/farm/node.toml")
	r.wantFiles(true, "/etc/farm/farm.secret", "/var/lib/farm/state.db")
}

func TestRPM(t *testing.T) {
	testcmd.Need(t, "rpm")
	r := newRootFolder(t)
	rpm := func(args ...string) {
		testcmd.Run(t, "", "rpm", append([]string{"--root", r.dir, "--nodeps", "--noplugins"}, args...)...)
	}
	r.lifecycle(func(v *release) { rpm("--upgrade", v.path(host, ".rpm")) }, func() { rpm("--erase", "farm") })
}

func TestInstallWithExistingDataFolder(t *testing.T) {
	r := newRootFolder(t)
	r.write("/postinstall", testcmd.Read(t, testcmd.Checkout+"/packaging/scripts/postinstall.sh"))
	for prepare, want := range map[string]string{
		"install -d /var/lib/farm":            "farm 700",
		"install -d /var/lib/farm/lost+found": "farm 700", // a new disk
		"install -d /var/lib/farm/raft":       "root 755", // a node that runs without the package
		"install -d -o 4711 /var/lib/farm":    "UNKNOWN 755",
	} {
		if got := r.shell("root", "rm -rf /var/lib/farm; "+prepare+"; /postinstall configure >/dev/null; stat -c '%U %a' /var/lib/farm"); got != want {
			t.Errorf("%s: the folder has %q, want %q", prepare, got, want)
		}
	}
}
