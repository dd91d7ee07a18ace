package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const replicas = 3

// natsConfig makes a server sync each write, as farm does. Unlike farm, it has no TLS.
const natsConfig = `server_name: n%[1]d
listen: %[2]s
cluster { name: peers, listen: %[3]s, routes: [nats://%[4]s] }
jetstream { store_dir: data%[1]d, sync_interval: always }
`

// natsCluster is three NATS servers on loopback.
type natsCluster struct {
	addresses []string // for clients
	servers   []*exec.Cmd
}

// start starts the servers in dir. The caller must call stop, also after an error.
func (c *natsCluster) start(ctx context.Context, dir string) error {
	binary, err := output(exec.CommandContext(ctx, "go", "tool", "-n", "nats-server"))
	if err != nil {
		return err
	}
	free, err := freeAddresses(2 * replicas)
	if err != nil {
		return err
	}
	c.addresses = free[:replicas]
	routes := free[replicas:]
	for i := range replicas {
		file := filepath.Join(dir, fmt.Sprint(i, ".conf"))
		config := fmt.Appendf(nil, natsConfig, i, c.addresses[i], routes[i], strings.Join(routes, ", nats://"))
		if err := os.WriteFile(file, config, 0o600); err != nil {
			return err
		}
		server := command(ctx, dir, strings.TrimSpace(string(binary)), "-c", file)
		if err := server.Start(); err != nil {
			return err
		}
		c.servers = append(c.servers, server)
	}
	return nil
}

func (c *natsCluster) stop() { stop(c.servers...) }

// seconds returns the processor time of the servers.
func (c *natsCluster) seconds() (sum float64) {
	for _, server := range c.servers {
		sum += usageOf(server.Process.Pid).seconds
	}
	return sum
}

func freeAddresses(n int) (addresses []string, err error) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer l.Close()
		addresses = append(addresses, l.Addr().String())
	}
	return addresses, nil
}
