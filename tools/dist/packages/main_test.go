package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"farm/tools/dist/internal/testcmd"
)

// tested is the release that all tests share. unpacked builds it.
var tested = release{checkout: testcmd.Checkout, version: "v1.2.0"}

func TestMain(m *testing.M) {
	var err error
	if tested.out, err = os.MkdirTemp("", "farm-dist-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(tested.out)
	// Commands must not find a farm of the user.
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "FARM_") && name != "FARM_TEST_TOOLS" {
			os.Unsetenv(name)
		}
	}
	os.Setenv("FARM_CONFIG_DIR", filepath.Join(tested.out, "config"))
	syscall.Umask(0o022) // other users run programs in the root folders of tests
	m.Run()
}

// compileForTest links a static binary from the packages that "go build" has left in the build
// cache. The flags of a release would compile all of them again.
func compileForTest(p platform, binary string) error {
	if cgo, _ := output("", nil, "go", "env", "CGO_ENABLED"); *testcmd.Full || cgo != "1" {
		return tested.compile(p, binary)
	}
	_, err := output(tested.checkout, nil, "go", "build", "-ldflags", tested.linkerFlags()+" -linkmode=external -extldflags=-static", "-o", binary, "./cmd/farm")
	return err
}

var buildTested = sync.OnceValue(func() error {
	if err := tested.complete(); err != nil {
		return err
	}
	if err := tested.build([]platform{host}, compileForTest); err != nil {
		return err
	}
	_, err := output(tested.out, nil, "tar", "xf", tested.path(host, ".tar.gz"))
	return err
})

// unpacked builds the release once, and returns the path of a file from its archive.
func unpacked(t *testing.T, name string) string {
	t.Helper()
	if err := buildTested(); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(tested.path(host, ""), name)
}

func needRoot(t *testing.T) {
	t.Helper()
	if os.Geteuid() != 0 {
		testcmd.Skip(t, "chroot needs root")
	}
}

// freeAddresses returns loopback addresses below the ports of outgoing connections.
func freeAddresses(count int) (addresses []string) {
	for len(addresses) < count {
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", 10_000+rand.IntN(22_000))); err == nil {
			defer l.Close()
			addresses = append(addresses, l.Addr().String())
		}
	}
	return addresses
}

// start runs a process group until stop is called or the test ends.
func start(t *testing.T, cmd *exec.Cmd) (stop func()) {
	t.Helper()
	var log bytes.Buffer
	cmd.Stderr, cmd.SysProcAttr = &log, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	stop = sync.OnceFunc(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		cmd.Wait()
		if t.Failed() {
			t.Log(&log)
		}
	})
	t.Cleanup(stop)
	return stop
}

// awaitStatus waits until a URL answers with an HTTP status.
func awaitStatus(t *testing.T, url string, status int) {
	t.Helper()
	client := http.Client{Timeout: time.Minute}
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if response, err := client.Get(url); err == nil {
			response.Body.Close()
			if response.StatusCode == status {
				return
			}
		}
	}
	t.Fatalf("%s does not answer with %d", url, status)
}

func TestParsePlatforms(t *testing.T) {
	for names, want := range map[string]int{"all": 4, "host": 1, "linux/arm64, darwin/amd64": 2, "windows/amd64": 0, "": 0} {
		if got, err := parsePlatforms(names); len(got) != want || (err != nil) != (want == 0) {
			t.Errorf("%q: %v, %v", names, got, err)
		}
	}
}
