package main

import (
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"farm/internal/base/net/ports/portstest"
	"farm/internal/testutil/tier"
)

func TestNodeCheck(t *testing.T) {
	tier.Nightly(t)
	t.Chdir(t.TempDir())
	os.WriteFile("file", nil, 0o600)
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	ports := portstest.Reserve(t, 3)
	valid := []string{"--data", t.TempDir() + "/new/data", "--listen", ports[0], "--raft", ports[1]}
	check := func(args string, code int, want string) {
		t.Helper()
		r := farmCommand(t.Context(), t, nil, "", slices.Concat([]string{"node", "--check"}, valid, strings.Fields(args))...)
		if r.code != code || !strings.Contains(r.err, want) || strings.HasPrefix(r.out, "ok ") != (code == 0) {
			t.Errorf("%s: got %+v, want exit code %d with %q", args, r, code, want)
		}
	}
	check("", exitUsage, "a new farm needs a secret")
	check("--open", 0, "")
	check("--open --cpus 3 --memory 5GiB --resource gpu=0,2", 0, "the node offers slots=3 cpus=3 memory=5GiB gpu=2")
	for _, c := range [][2]string{
		{"--cpus 4097", "1 to 4096 CPUs"},
		{"--no-resources --memory 1GiB", "offers nothing"},
		{"--own-memory 100MiB", "at least 512MiB"},
		{"--no-work --resource gpu=1", "offers nothing"},
		{"--patience 25h", "the patience must be 0 to 24h"},
		{"--config missing", "no such file"},
		{"--config .", "is a directory"},
		{"--secret missing --slots -1", "no such file or directory\nfarm: invalid configuration: a worker"},
		{"--data file", "file is not a folder"},
		{"--log-store bolt", "must be wal or boltdb"},
		{"--listen " + taken.Addr().String(), "address already in use"},
		{"--http " + taken.Addr().String(), "--http: listen"},
		{"--raft " + ports[0], "--listen and --raft are both"},
		{"--join 127.0.0.1:74010", "not a number from 1 to 65535"},
		{"--join " + ports[1], "needs the --listen addresses"},
		{"--bootstrap-expect 3 --join " + ports[0] + "," + ports[2], "are only 2"},
		{"--join other.invalid:7401", "cannot reach a loopback address"},
	} {
		check(c[0], exitUsage, c[1])
	}
	if _, err := os.Stat(valid[1]); err == nil {
		t.Error("the check has created the data folder")
	}

	t.Setenv("FARM_NODE_SECRT", "f")
	check("", exitUsage, "did you mean FARM_NODE_SECRET?")
	node := startNode(t.Context(), t, "", valid...)
	awaitReady(t, node)
	os.Unsetenv("FARM_NODE_SECRT")
	check("", 0, "")
	check("--id other", exitUsage, "belongs to another node")
	check("--log-store boltdb", exitUsage, `contains "wal"`)
	t.Setenv("FARM_NODE_SECRET", "")
	check("", exitUsage, "--secret is empty")
	node.stop()
	if strings.Count(node.errs.String(), "FARM_NODE_SECRT") != 1 {
		t.Errorf("the node did not warn once:\n%s", &node.errs)
	}
}

func TestSettingsDoNotReachLocalFarms(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	newUser(t, "FARM_NODE_CONFIG=missing.toml").want(0, "42", "submit", "-c", "6*7")
}
