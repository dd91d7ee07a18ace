package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// nodeKind is the way in which a job gets its three secured nodes.
type nodeKind int

const (
	devNodes      nodeKind = iota // "farm dev", whose nodes share the files of large chunks
	separateNodes                 // "farm node" three times, as on three machines
	ownNodes                      // the job's command starts a local farm
)

// folder returns the name of the folder with the data of all nodes.
func (k nodeKind) folder() string {
	if k == separateNodes {
		return "nodes"
	}
	return ".farm"
}

// startNodes starts a farm in the contender's folder, or nothing for ownNodes. The caller must stop
// the processes, also after an error.
func (c contender) startNodes(ctx context.Context, kind nodeKind) ([]*exec.Cmd, error) {
	switch kind {
	case devNodes:
		return c.serve(ctx, "is ready at", "dev")
	case separateNodes:
		return c.startSeparateNodes(ctx)
	default:
		return nil, nil
	}
}

func (c contender) startSeparateNodes(ctx context.Context) ([]*exec.Cmd, error) {
	free, err := freeAddresses(2 * replicas)
	if err != nil {
		return nil, err
	}
	if err := c.shell(ctx, `"$farm" secret create secret`); err != nil {
		return nil, err
	}
	listen, raft := free[:replicas], free[replicas:]
	var lines []string
	for i := range replicas {
		lines = append(lines, fmt.Sprintf("node --id m%[1]d --data %[2]s/m%[1]d --listen %[3]s --raft %[4]s --join %[5]s --bootstrap-expect %[6]d --secret secret --allow commands",
			i, separateNodes.folder(), listen[i], raft[i], strings.Join(listen, ","), replicas))
	}
	nodes, err := c.serve(ctx, "ready ", lines...)
	if err != nil {
		return nodes, err
	}
	login := `"$farm" login --token-file secret ` + listen[0]
	return nodes, retry(ctx, func() error { return c.shell(ctx, login) })
}

// serve starts the farm command once for each line of arguments, and waits until each process has
// printed a text.
func (c contender) serve(ctx context.Context, ready string, lines ...string) (servers []*exec.Cmd, err error) {
	var logs []string
	for i, line := range lines {
		log := filepath.Join(c.dir, fmt.Sprint(i, ".log"))
		server := command(ctx, c.dir, "sh", "-c", `exec "$0" `+line+` >"$1" 2>&1`, c.path, log)
		if err := server.Start(); err != nil {
			return servers, err
		}
		servers = append(servers, server)
		logs = append(logs, log)
	}
	return servers, retry(ctx, func() error {
		for _, log := range logs {
			printed, _ := os.ReadFile(log)
			if !bytes.Contains(printed, []byte(ready)) {
				return fmt.Errorf("the farm is not ready: %s", printed)
			}
		}
		return nil
	})
}
